package chart

import (
	"slices"
	"testing"
)

func TestGatewaysAndEdgeProxiesReadOnlyTheRootCAs(t *testing.T) {
	want := []string{"| get | configmaps | isthmus-system | isthmus-root |"}
	for _, account := range []string{"isthmus-gateway", "isthmus-edge"} {
		if got := permissionsOf(t, "", account); !slices.Equal(got, want) {
			t.Errorf("%s has the permissions %q, want %q", account, got, want)
		}
	}
}
