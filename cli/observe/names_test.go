package observe

import (
	"context"
	"testing"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
)

type fixedPods struct{ adminrpc.InspectionClient }

func (fixedPods) ListWorkloads(
	context.Context, *adminrpc.ListWorkloadsRequest, ...grpc.CallOption,
) (*adminrpc.ListWorkloadsResponse, error) {
	return &adminrpc.ListWorkloadsResponse{Items: []*adminrpc.WorkloadSummary{
		{Namespace: "shop", Name: "web-v1-a", Workload: "web-v1", App: "web", ServiceAccount: "default", Services: []string{"www"}},
		{Namespace: "shop", Name: "web-v2-a", Workload: "web-v2", App: "web", ServiceAccount: "canary", Services: []string{"www"}},
		{Namespace: "shop", Name: "db-0", Workload: "db", App: "db", ServiceAccount: "default"},
	}}, nil
}

func TestTapGetsANameThatProxiesKnow(t *testing.T) {
	for text, want := range map[string]string{
		"web-v1-a.shop": "web-v1", "shop/canary": "web-v2", "web": "web", "web-v2": "web-v2", "svc/www": "web", "remote": "remote",
		"default": "default names several applications",
	} {
		s := adminrpc.ParseTapSubject(text, "")
		err := resolveSubject(t.Context(), command.Client{Inspection: fixedPods{}}, s, true)
		if got := s.GetName(); err == nil && got != want || err != nil && err.Error() != want {
			t.Errorf("--from %s: got %q (%v), want %q", text, got, err, want)
		}
	}
}
