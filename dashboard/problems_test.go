//go:build integration

package dashboard

import (
	"testing"

	"isthmus.dev/isthmus/api/rpc/scope"
)

func TestFederationChartKeepsTheViewersScope(t *testing.T) {
	viewer := scope.Of("shop")
	for _, page := range []string{"charts?all=1", "charts?all=1&namespace=shop"} {
		if a, err := findFor(viewer, page); err != nil || a.scope != viewer {
			t.Errorf("%s: scope %v, %v", page, a.scope.Namespaces(), err)
		}
	}
}
