package dashboard

import (
	"context"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/dashboard/view"
	"isthmus.dev/isthmus/mesh"
)

// readMap reads all clusters; region says of which region they are told apart where there are many.
func readMap(ctx context.Context, c clients, a ask) (any, error) {
	q := a.said()
	members, err := c.federation.ListClusters(ctx, &admin.ListClustersRequest{})
	if err != nil {
		return nil, err
	}
	calls, err := c.mesh.Stat(ctx, &admin.StatRequest{Kind: "cluster"})
	if err != nil {
		return nil, err
	}
	edges, err := adminrpc.Whole(c.mesh.Edges(ctx, &admin.EdgesRequest{ByPair: true}))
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
func readMissed(ctx context.Context, c clients, edges *admin.EdgesResponse) (*admin.StatResponse, error) {
	for _, e := range edges.GetEdges() {
		if e.GetLost() > 0 {
			return c.mesh.Stat(ctx, &admin.StatRequest{Kind: "gateway"})
		}
	}
	return nil, nil
}

func readMatrix(ctx context.Context, c clients, _ ask) (any, error) {
	members, err := c.federation.ListClusters(ctx, &admin.ListClustersRequest{})
	if err != nil {
		return nil, err
	}
	edges, err := adminrpc.Whole(c.mesh.Edges(ctx, &admin.EdgesRequest{ByPair: true}))
	return view.MatrixOf(members, edges), err
}

// What is asked for one picture of services.
const (
	usualHops    = 2
	busiestEdges = 1000
)

// readGraph reads the services of cluster=NAME, or what is around service=NAMESPACE/NAME, so many hops away.
func readGraph(ctx context.Context, c clients, a ask) (any, error) {
	q := a.said()
	namespace, name, _ := strings.Cut(q.Get("service"), "/")
	of := &admin.ListServicesRequest{Namespace: namespace, Name: name, In: q.Get("cluster")}
	hops := uint64(usualHops)
	if text := q.Get("hops"); text != "" {
		var err error
		if hops, err = strconv.ParseUint(text, 10, 4); err != nil {
			return nil, status.Errorf(codes.InvalidArgument, "invalid hops %q: must be a number from 0 to 15", text)
		}
	}
	if !mesh.IsLabel(of.GetIn()) && (!mesh.IsLabel(namespace) || !mesh.IsLabel(name)) {
		return nil, status.Error(codes.InvalidArgument, "invalid graph request: use graph?cluster=NAME or graph?service=NAMESPACE/NAME")
	}
	known, err := readServices(ctx, c, of)
	if err != nil {
		return nil, err
	}
	edges, err := adminrpc.Whole(c.mesh.Edges(ctx, &admin.EdgesRequest{ByService: true, In: of.GetIn(), Namespace: namespace, Name: name, Hops: uint32(hops), Busiest: busiestEdges}))
	if err != nil {
		return nil, err
	}
	missed, err := readMissed(ctx, c, edges)
	return view.GraphOf(edges, known, of.GetIn(), missed), err
}
