package cli_test

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
)

// canary is a rule with two subsets, in three versions; the first is the newest.
var canary = []*adminpb.Object{version(12, "v1", 90, "v2", 10), version(11, "v1", 100, "v2", 0), version(5, "v1", 50, "v2", 50)}

func version(n int64, pairs ...any) *adminpb.Object {
	var route []string
	for i := 0; i < len(pairs); i += 2 {
		route = append(route, fmt.Sprintf(`{"destination":{"host":"ratings","subset":%q},"weight":%d}`, pairs[i], pairs[i+1]))
	}
	return &adminpb.Object{ApiVersion: "networking.istio.io/v1", Kind: "VirtualService", Namespace: "shop", Name: "ratings", Version: n, Json: []byte(
		`{"apiVersion":"networking.istio.io/v1","kind":"VirtualService","metadata":{"name":"ratings","namespace":"shop"},"spec":{"hosts":["ratings"],"http":[{"name":"canary","route":[` +
			strings.Join(route, ",") + `]}]}}`)}
}

func (f *fake) ListRoutes(_ context.Context, request *adminpb.ListRoutesRequest) (*adminpb.ListRoutesResponse, error) {
	all := []*adminpb.Route{
		{Host: "ratings.shop.svc.cluster.local", Object: "VirtualService shop/ratings", AcceptedBy: []*adminpb.RouteAcceptance{
			{Cluster: "north", Accepted: true}, {Cluster: "west", Reason: "this cluster has a rule of its own"},
		}},
		{Host: "payroll.hr.svc.clusterset.local", Object: "DestinationRule hr/payroll", Producer: "west", AcceptedBy: []*adminpb.RouteAcceptance{
			{Cluster: "east", Accepted: true, Reason: "spec.trafficPolicy: 1 counts as 8 here"},
		}},
	}
	response := &adminpb.ListRoutesResponse{}
	for _, r := range all {
		if strings.Contains(r.Object, " "+request.GetNamespace()) && strings.HasSuffix(r.Object, request.GetName()) {
			response.Routes = append(response.Routes, r)
		}
	}
	return response, nil
}

func (f *fake) History(_ context.Context, request *adminpb.HistoryRequest) (*adminpb.HistoryResponse, error) {
	if request.GetName() != "ratings" {
		return nil, status.Errorf(codes.NotFound, "VirtualService %s/%s does not exist", request.GetNamespace(), request.GetName())
	}
	return &adminpb.HistoryResponse{Objects: canary}, nil
}
