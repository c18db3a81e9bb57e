//go:build integration

package dashboard

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/scope"
)

// inspectionConn responds with objects of the namespaces shop and bank.
type inspectionConn struct{ grpc.ClientConnInterface }

func (inspectionConn) Invoke(_ context.Context, _ string, request, response any, _ ...grpc.CallOption) error {
	shop, bank := &adminrpc.ObjectLink{Namespace: "shop", Name: "own"}, &adminrpc.ObjectLink{Namespace: "bank", Name: "other"}
	both := []*adminrpc.ObjectLink{shop, bank}
	var out proto.Message
	switch r := request.(type) {
	case *adminrpc.ServiceAccessRequest:
		access := &adminrpc.ServiceAccessResponse{Policies: both}
		if !r.GetScoped() {
			access.PolicyYaml = "principals: [east.fed.test/ns/bank/sa/batch]"
		}
		out = access
	case *adminrpc.ListWorkloadsRequest:
		out = &adminrpc.ListWorkloadsResponse{Items: []*adminrpc.WorkloadSummary{{Namespace: "shop", Name: "own"}, {Namespace: "bank"}}}
	case *adminrpc.ListGatewayObjectsRequest:
		out = &adminrpc.ListGatewayObjectsResponse{Items: []*adminrpc.GatewaySummary{
			{Object: shop, Routes: both}, {Object: bank, Servers: []*adminrpc.GatewayServer{{Hosts: []string{"bank.test"}}}},
		}}
	default:
		out = &adminrpc.DescribeResponse{Object: shop, Policies: both}
	}
	proto.Merge(response.(proto.Message), out)
	return nil
}

func TestInspectionPagesApplyTheViewersScope(t *testing.T) {
	read := func(viewer scope.Scope, path string) (string, error) {
		a, err := findFor(viewer, path)
		if err != nil {
			return "", err
		}
		data, err := pages[a.page](t.Context(), clientsOf(inspectionConn{}, time.Time{}).within(a.scope), a)
		if err != nil {
			return "", err
		}
		text, err := json.Marshal(data)
		return string(text), err
	}
	for _, path := range []string{"access/shop/own", "workloads", "workload/shop/own", "gateways", "object/shop/Gateway:own"} {
		if got, err := read(scope.All(), path); err != nil || !strings.Contains(got, "bank") {
			t.Errorf("%s for an unrestricted viewer: %s, %v", path, got, err)
		}
		if got, err := read(scope.Of("shop"), path); err != nil || strings.Contains(got, "bank") || !strings.Contains(got, `"own"`) {
			t.Errorf("%s for a viewer of shop: %s, %v", path, got, err)
		}
		if _, err := read(scope.Of("bank"), path); strings.Contains(path, "/") && status.Code(err) != codes.PermissionDenied {
			t.Errorf("%s for a viewer of bank: %v", path, err)
		}
	}
}
