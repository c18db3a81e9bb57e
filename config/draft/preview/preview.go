// Package preview asks a control plane how a draft would split the requests of its route, for the CLI and the dashboard.
package preview

import (
	"cmp"
	"context"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/config/draft"
)

// Of previews a draft with a request that its route matches. given has the parts of the request that the user chose, if any.
func Of(ctx context.Context, c adminrpc.MeshClient, d draft.Draft, given *adminpb.ExplainRequest) (draft.Preview, error) {
	r, err := c.PreviewRoute(ctx, &adminrpc.PreviewRouteRequest{
		Kind: d.Old.GetKind(), Namespace: d.Old.GetNamespace(), Name: d.Old.GetName(), Route: d.Route.ID,
		Changes: []*adminpb.ExplainChange{d.Change()},
		From:    given.GetFrom(), Host: given.GetHost(), Port: given.GetPort(), Path: given.GetPath(),
	})
	if status.Code(err) == codes.Unimplemented { // until: 10
		r, err = byExplain(ctx, c, d, given)
	}
	return draft.Preview{
		From: r.GetFrom(), Gateway: r.GetGateway(), Host: r.GetHost(), Request: r.GetRequest(),
		Shifts: draft.Shifts(r.GetHost(), r.GetNow(), r.GetThen()),
	}, err
}

// byExplain previews a request of a sidecar for the first host, because the control plane cannot choose one.
//
// until: 10
func byExplain(
	ctx context.Context, c adminrpc.MeshClient, d draft.Draft, given *adminpb.ExplainRequest,
) (*adminrpc.PreviewRouteResponse, error) {
	hosts, _, _ := draft.RoutesOf(d.Old) // the draft was made from it
	namespace := d.Old.GetNamespace()
	request := &adminpb.ExplainRequest{
		From: given.GetFrom(), Namespace: namespace, Host: cmp.Or(given.GetHost(), draft.FullHost(append(hosts, "")[0], namespace)),
		Port: given.GetPort(), Path: cmp.Or(given.GetPath(), "/"), Method: "GET",
	}
	proxies, err := c.ProxyStatus(ctx, &adminpb.ProxyStatusRequest{})
	for _, p := range proxies.GetProxies() {
		if given.GetFrom() == "" && p.GetKind() == "sidecar" && !strings.HasPrefix(request.GetFrom(), namespace+"/") {
			request.From = p.GetInstance()
		}
	}
	now, errNow := c.Explain(ctx, request)
	request.Changes = []*adminpb.ExplainChange{d.Change()}
	then, errThen := c.Explain(ctx, request)
	return &adminrpc.PreviewRouteResponse{
		From: now.GetFrom(), Host: now.GetHost(), Request: "GET " + request.GetPath(), Now: now.GetShares(), Then: then.GetShares(),
	}, cmp.Or(err, errNow, errThen)
}
