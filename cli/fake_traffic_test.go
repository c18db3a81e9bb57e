package cli_test

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh/traffic"
)

// took is how long n requests took: half of them up to 5 ms, the others up to 250.
func took(n uint64) []uint64 {
	out := make([]uint64, len(traffic.Bounds)+1)
	out[2], out[7] = n/2, n-n/2
	return out
}

func (f *fake) Stat(_ context.Context, request *adminpb.StatRequest) (*adminpb.StatResponse, error) {
	if request.GetWhy() && request.GetName() == "reviews" {
		timeout := &adminpb.Cause{Reason: "UT", Text: "the route's timeout expired", Status: "504", Flags: "UT"}
		return &adminpb.StatResponse{Diagnosis: &adminpb.Diagnosis{
			Failures: []*adminpb.Failure{{Cause: timeout, Cluster: "west", Version: "v2", ClientCluster: "east", Number: 4}},
			Dependencies: []*adminpb.Dependency{{
				Hops: 1, ClientNamespace: "shop", Client: "reviews", Namespace: "shop", Name: "ratings", Cluster: "north",
				Number: 9, Errors: 3, Cause: timeout, Deepest: true,
			}},
		}}, nil
	}
	if request.GetName() == "vault" {
		cause := func(workload, policy string, n uint64) []*adminpb.Denial {
			return []*adminpb.Denial{{Source: &adminpb.Party{Cluster: "east", Workload: workload}, Reason: "authorization", Policy: policy, Number: n}}
		}
		return &adminpb.StatResponse{SpanMs: 60_000, Stats: []*adminpb.Stat{{
			Namespace: "shop", Name: "vault", Cluster: "west", Calls: &adminpb.Calls{Number: 100}, State: "fresh",
			Denials: &adminpb.Denials{Denied: 50, Causes: cause("batch", "shop/closed", 50), WouldDeny: 30, DryRun: cause("web", "shop/trial", 30)},
		}}}, nil
	}
	if request.GetKind() == "route" {
		return &adminpb.StatResponse{SpanMs: 60_000, Stats: []*adminpb.Stat{
			{Namespace: "shop", Name: "reviews", Cluster: "west", Object: "VirtualService shop/reviews", Rule: "canary", Calls: &adminpb.Calls{Number: 100, Errors: 1, PerSecond: 1.7, Took: took(100)}, ByCallers: true, State: "fresh"},
			{Namespace: "shop", Name: "reviews", Object: "VirtualService shop/reviews", Rule: "http[1]", Calls: &adminpb.Calls{}, ByCallers: true, State: "fresh"},
		}}, nil
	}
	if request.GetKind() == "gateway" {
		return &adminpb.StatResponse{SpanMs: 60_000, Stats: []*adminpb.Stat{
			{Cluster: "east", Calls: &adminpb.Calls{Number: 9, Errors: 9, PerSecond: 0.2}, State: "fresh", Passed: &adminpb.Passed{}},
			{Namespace: "shop", Name: "reviews", Cluster: "east", Calls: &adminpb.Calls{Number: 3, PerSecond: 0.05}, State: "fresh", Passed: &adminpb.Passed{Open: new(uint64(1)), Opened: 4, Sent: 3000, Received: 100}},
		}}, nil
	}
	all := []*adminpb.Stat{
		{Namespace: "hr", Name: "payroll", Cluster: "east", Calls: &adminpb.Calls{}, ByServers: true, AgeSeconds: 0.5, State: "fresh"},
		{Namespace: "shop", Name: "reviews", Calls: &adminpb.Calls{Number: 3, Errors: 3, PerSecond: 0.05}, ByCallers: true, AgeSeconds: 0.5, State: "fresh"},
		{Namespace: "shop", Name: "reviews", Cluster: "north", State: "unknown"},
		{Namespace: "shop", Name: "reviews", Cluster: "west", Calls: &adminpb.Calls{Number: 60_000, Errors: 1, Attempts: 60_020, PerSecond: 1000, Took: took(60_000)}, ByCallers: true, ByServers: true, AgeSeconds: 42, State: "stale"},
	}
	response := &adminpb.StatResponse{SpanMs: 60_000}
	for _, s := range all {
		if (request.GetNamespace() == "" || s.GetNamespace() == request.GetNamespace()) && (request.GetName() == "" || s.GetName() == request.GetName()) {
			response.Stats = append(response.Stats, s)
		}
	}
	return response, nil
}

func (f *fake) Edges(request *adminpb.EdgesRequest, stream grpc.ServerStreamingServer[adminpb.EdgesResponse]) error {
	if err := f.note("Mesh/Edges", request); err != nil {
		return err
	}
	if slices.Contains([]string{"nobody", "payroll", "tool", "tool.shop", "robot"}, request.GetName()) {
		return stream.Send(&adminpb.EdgesResponse{SpanMs: 60_000})
	}
	web := &adminpb.Party{Cluster: "east", Namespace: "shop", Workload: "web-v1", Principal: "east.mesh.example.com/ns/shop/sa/web"}
	for _, e := range []*adminpb.Edge{
		{Source: &adminpb.Party{}, Destination: &adminpb.Party{Cluster: "east", Namespace: "shop", Workload: "web-v1"}, ServiceNamespace: "shop", Service: "web", Protocol: "http", Mtls: new(false),
			Servers: &adminpb.Calls{Number: 7, Attempts: 7, Took: took(7)}, AgeSeconds: 0.5},
		{Source: web, Destination: &adminpb.Party{}, Service: "api.example.com", Protocol: "http", Callers: &adminpb.Calls{Number: 5, Attempts: 5, Took: took(5)}, AgeSeconds: 0.5},
		{Source: web, Destination: &adminpb.Party{Cluster: "west", Namespace: "shop", Workload: "reviews-v1"}, ServiceNamespace: "shop", Service: "reviews", Protocol: "http", Mtls: new(true),
			Callers: &adminpb.Calls{Number: 100, Errors: 2, Attempts: 104, Took: took(100)}, Servers: &adminpb.Calls{Number: 101, Attempts: 101}, Lost: new(uint64(3)), AgeSeconds: 12},
	} {
		if err := stream.Send(&adminpb.EdgesResponse{SpanMs: 60_000, Edges: []*adminpb.Edge{e}}); err != nil {
			return err
		}
	}
	return nil
}

// traced is a request of web's that went to west at the second attempt.
func traced() []*adminpb.Span {
	const ms = 1_000_000
	span := func(id, parent, cluster, workload, name, kind string, after, took int64, code string) *adminpb.Span {
		return &adminpb.Span{
			Id: id, Parent: parent, Cluster: cluster, Namespace: "shop", Workload: workload, Name: name, Kind: kind, StartNs: after * ms, TookNs: took * ms,
			Failed: code == "503", Attributes: map[string]string{"http.response.status_code": code},
		}
	}
	const get = "GET reviews.shop.svc.clusterset.local"
	all := []*adminpb.Span{
		span("01", "", "east", "web-v1", get, "client", 0, 100, "200"), span("02", "01", "north", "reviews-v1", get, "server", 10, 20, "503"),
		span("03", "01", "west", "reviews-v1", get, "server", 50, 40, "200"),
	}
	all[0].Attributes["isthmus.tried"] = "north slot 1, west slot 0"
	return all
}

func (f *fake) ListTraces(_ context.Context, request *adminpb.ListTracesRequest) (*adminpb.ListTracesResponse, error) {
	if request.GetService() == "unasked" {
		return &adminpb.ListTracesResponse{TracingOff: true, RootNamespace: "istio-system"}, nil
	}
	if name := request.GetService(); name == "nobody" || name == "untraced" {
		return &adminpb.ListTracesResponse{TracingOff: name == "untraced"}, nil
	}
	return &adminpb.ListTracesResponse{Traces: []*adminpb.Trace{{
		Id: "4bf92f3577b34da6a3ce929d0e0e4736", Root: traced()[0], TookNs: 100_000_000, Spans: 3, Failed: 1, Clusters: []string{"east", "west"},
	}}}, nil
}

func (f *fake) GetTrace(context.Context, *adminpb.GetTraceRequest) (*adminpb.GetTraceResponse, error) {
	return &adminpb.GetTraceResponse{Spans: traced(), Missing: []string{"north"}, Hidden: 2}, nil
}
