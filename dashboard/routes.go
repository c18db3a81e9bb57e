package dashboard

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/draft"
	"isthmus.dev/isthmus/config/draft/preview"
	"isthmus.dev/isthmus/dashboard/view"
	"isthmus.dev/isthmus/mesh/redact"
)

func readRoutes(ctx context.Context, c clients, _ ask) (any, error) {
	r, err := c.mesh.ListRoutes(ctx, &adminpb.ListRoutesRequest{})
	return view.RoutesOf(r), err
}

// routeNamed reads the last segment of a route's URL: KIND:NAME, or the name of a VirtualService.
func routeNamed(segment string) (kind, name string) {
	kinds, name, err := draft.Reference(segment, ":")
	if err != nil || name == "" { // without a name, Get would list all routes
		return config.KindVirtualService, segment // no object has such a name
	}
	return kinds[0], name
}

// readRoute shows one route and how it became what it is.
func readRoute(ctx context.Context, c clients, a ask) (any, error) {
	kind, name := routeNamed(a.name)
	history, err := c.config.History(ctx, &adminpb.HistoryRequest{Kind: kind, Namespace: a.namespace, Name: name})
	if err != nil {
		return nil, err
	}
	policies, err := c.config.Get(ctx, &adminpb.GetRequest{Kind: config.KindDestinationRule, AllNamespaces: true})
	if err != nil {
		return nil, err
	}
	var versions []*adminpb.Object
	for _, v := range history.GetObjects() {
		versions = append(versions, withoutCredentials(v))
	}
	return view.RouteOf(versions, policies.GetObjects())
}

// withoutCredentials returns an object as a page may show it.
func withoutCredentials(o *adminpb.Object) *adminpb.Object {
	o = proto.CloneOf(o)
	o.Json = redact.JSON(o.GetJson())
	return o
}

// readDraft shows what other weights would do: w are the weights, and route is whose.
func readDraft(ctx context.Context, c clients, a ask) (any, error) {
	q := a.said()
	weights, err := draft.ParseWeights(q.Get("w"))
	if err != nil {
		return nil, err
	}
	kind, name := routeNamed(a.name)
	old, err := c.config.Get(ctx, &adminpb.GetRequest{Kind: kind, Namespace: a.namespace, Name: name})
	if err != nil {
		return nil, err
	}
	if len(old.GetObjects()) == 0 {
		return nil, status.Errorf(codes.NotFound, "%s %s/%s not found", kind, a.namespace, name)
	}
	next, err := draft.Weigh(old.GetObjects()[0], q.Get("route"), weights)
	if err != nil {
		return nil, err
	}
	difference, err := draft.Draft{Old: withoutCredentials(next.Old), Next: redact.JSON(next.Next)}.Diff()
	if err != nil {
		return nil, err
	}
	tried, err := c.config.Apply(ctx, next.Request(true))
	if err != nil {
		return nil, err
	}
	shown, unavailable := preview.Of(ctx, c.mesh, next, &adminpb.ExplainRequest{From: q.Get("from")})
	var moved *adminpb.ForecastResponse
	// A forecast moves all requests of a sidecar to the host, so it is right only if this route handles them all.
	if _, all, _ := draft.RoutesOf(next.Old); len(all) == 1 && next.Route.Matches == 0 && !shown.Gateway {
		moved, err = c.mesh.Forecast(ctx, &adminpb.ForecastRequest{Changes: []*adminpb.ExplainChange{next.Change()}, Namespace: a.namespace})
	}
	out := view.DraftOf(next, difference, tried, shown, moved)
	if unavailable != nil { // a route without clients in this cluster can still be changed
		out.Unavailable = status.Convert(unavailable).Message()
	}
	return out, err
}
