package cli_test

import (
	"context"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
)

// fakeWorkloads has two versions of one application, which share a service account.
type fakeWorkloads struct {
	adminrpc.UnimplementedInspectionServer
}

func (fakeWorkloads) ListWorkloads(context.Context, *adminrpc.ListWorkloadsRequest) (*adminrpc.ListWorkloadsResponse, error) {
	return &adminrpc.ListWorkloadsResponse{Items: []*adminrpc.WorkloadSummary{
		{Namespace: "shop", Name: "tool-v1-abc", Workload: "tool-v1", App: "tool", ServiceAccount: "robot"},
		{Namespace: "shop", Name: "tool-v2-def", Workload: "tool-v2", App: "tool", ServiceAccount: "robot"},
	}}, nil
}
