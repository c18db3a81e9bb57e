package checks

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

func TestSockDiagNamesOnlyTheProxiesThatLackIt(t *testing.T) {
	reports := map[mesh.WorkloadName]proxies.Facts{{Namespace: "shop", Name: "healthy"}: {}}
	if got := SockDiag(reports); got != nil {
		t.Errorf("got %v, want no check", got)
	}
	reports[mesh.WorkloadName{Namespace: "shop", Name: "confined"}] = proxies.Facts{SockDiagError: "permission denied"}
	const want = "sock_diag: shop/confined (permission denied);"
	if got := SockDiag(reports); len(got) != 1 || got[0].Status != health.Warn || !strings.Contains(got[0].Message, want) {
		t.Errorf("got %v, want a warning with %q", got, want)
	}
}
