package checks

import (
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/mesh"
)

func TestHostLoadsReportsRecentFailures(t *testing.T) {
	failed := time.Unix(1000, 0)
	reports := map[mesh.WorkloadName]proxies.Facts{
		{Namespace: "shop", Name: "web-1"}: {LoadFailure: &proxies.LoadFailure{Target: "10.96.0.7", Reason: "the control plane is unreachable", Time: failed}},
		{Namespace: "shop", Name: "web-2"}: {},
	}
	const want = "DNS queries or connections have failed: shop/web-1 could not load 10.96.0.7 12s ago (the control plane is unreachable)"
	if got := HostLoads(reports, failed.Add(12*time.Second)); len(got) != 1 || got[0].Message != want {
		t.Errorf("got %+v, want %q", got, want)
	}
	if got := HostLoads(reports, failed.Add(loadFailureAge)); got != nil {
		t.Errorf("an old failure is reported: %+v", got)
	}
}
