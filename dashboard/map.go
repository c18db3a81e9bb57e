package dashboard

import (
	"context"
	"net/url"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/dashboard/view"
	"isthmus.dev/isthmus/mesh"
)

// readMap reads all clusters; region says of which region they are told apart where there are many.
func readMap(ctx context.Context, c clients, a ask) (any, error) {
	q := a.said()
	members, err := c.federation.ListClusters(ctx, &adminpb.ListClustersRequest{})
	if err != nil {
		return nil, err
	}
	calls, err := c.mesh.Stat(ctx, &adminpb.StatRequest{Kind: "cluster"})
	if err != nil {
		return nil, err
	}
	edges, err := adminrpc.Whole(c.mesh.Edges(ctx, &adminpb.EdgesRequest{ByPair: true}))
	if err != nil {
		return nil, err
	}
	missed, err := readMissed(ctx, c, edges)
	var n uint64
	for _, s := range missed.GetStats() {
		n += s.GetCalls().GetErrors()
	}
	out := view.MapOf(members, calls, edges, q.Get("region"), n)
	if a.at != 0 {
		out.Ageless()
	}
	return out, err
}

// readMissed reads for which connections this cluster's gateways found no server, if anything got lost.
func readMissed(ctx context.Context, c clients, edges *adminpb.EdgesResponse) (*adminpb.StatResponse, error) {
	for _, e := range edges.GetEdges() {
		if e.GetLost() > 0 {
			return c.mesh.Stat(ctx, &adminpb.StatRequest{Kind: "gateway"})
		}
	}
	return nil, nil
}

func readMatrix(ctx context.Context, c clients, _ ask) (any, error) {
	members, err := c.federation.ListClusters(ctx, &adminpb.ListClustersRequest{})
	if err != nil {
		return nil, err
	}
	edges, err := adminrpc.Whole(c.mesh.Edges(ctx, &adminpb.EdgesRequest{ByPair: true}))
	return view.MatrixOf(members, edges), err
}

// Limits of one service graph.
const (
	usualHops    = 2
	busiestEdges = 2000
	mostUnserved = 20 // services that are looked up one by one, see readUnserved
)

// readGraph reads the service graph of all clusters. The parameters cluster=NAME and namespace=NAME narrow it, and
// service=NAMESPACE/NAME selects what is within hops=N of one service.
func readGraph(ctx context.Context, c clients, a ask) (any, error) {
	request, err := graphRequest(a.said())
	if err != nil {
		return nil, err
	}
	of := &adminpb.ListServicesRequest{Namespace: request.GetNamespace(), Name: request.GetName(), In: request.GetIn()}
	known, err := readServices(ctx, c, a, of)
	if err != nil {
		return nil, err
	}
	edges, err := adminrpc.Whole(c.mesh.Edges(ctx, request))
	if err != nil {
		return nil, err
	}
	if err := readUnserved(ctx, c, edges, &known); err != nil {
		return nil, err
	}
	missed, err := readMissed(ctx, c, edges)
	return view.GraphOf(edges, known, of.GetIn(), missed), err
}

func graphRequest(q url.Values) (*adminpb.EdgesRequest, error) {
	r := &adminpb.EdgesRequest{ByService: true, In: q.Get("cluster"), Namespace: q.Get("namespace"), Hops: usualHops, Busiest: busiestEdges}
	for _, key := range []string{"cluster", "namespace"} {
		if name := q.Get(key); name != "" && !mesh.IsLabel(name) {
			return nil, status.Errorf(codes.InvalidArgument, "invalid %s %.80q: must be a DNS label", key, name)
		}
	}
	if service := q.Get("service"); service != "" {
		r.Namespace, r.Name, _ = strings.Cut(service, "/")
		if !mesh.IsLabel(r.GetNamespace()) || !mesh.IsLabel(r.GetName()) {
			return nil, status.Errorf(codes.InvalidArgument, "invalid service %.80q: use NAMESPACE/NAME", service)
		}
	}
	if text := q.Get("hops"); text != "" {
		hops, err := strconv.ParseUint(text, 10, 4)
		if err != nil {
			return nil, status.Errorf(codes.InvalidArgument, "invalid hops %q: must be a number from 0 to 15", text)
		}
		r.Hops = uint32(hops)
	}
	return r, nil
}

// readUnserved adds the services outside the selection for which requests found no endpoint, so that the graph can draw
// them in their cluster.
func readUnserved(ctx context.Context, c clients, edges *adminpb.EdgesResponse, known *view.Services) error {
	listed := map[[2]string]bool{}
	for _, s := range known.Items {
		listed[[2]string{s.Namespace, s.Name}] = true
	}
	left := mostUnserved
	for _, e := range edges.GetEdges() {
		name := [2]string{e.GetServiceNamespace(), e.GetService()}
		if left == 0 || e.GetDestination().GetCluster() != "" || name[0] == "" || listed[name] {
			continue
		}
		listed[name] = true
		left--
		list, err := c.mesh.ListServices(ctx, &adminpb.ListServicesRequest{Namespace: name[0], Name: name[1]})
		if err != nil {
			return err
		}
		known.Items = append(known.Items, view.ServicesOf(list, nil).Items...)
	}
	return nil
}
