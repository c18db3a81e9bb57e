package cli_test

import (
	"context"
	"math"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/internal/hint"
)

// Query knows two series, of which one has a gap and one what no number says.
func (*fake) Query(_ context.Context, r *adminpb.QueryRequest) (*adminpb.QueryResponse, error) {
	if r.GetExpression() == "sum(" {
		return nil, rpcerror.Status(hint.Code(status.Error(codes.InvalidArgument, "1:5: parse error: unclosed left parenthesis"), "usage"))
	}
	out := &adminpb.QueryResponse{StartUnixMs: 1_700_000_000_000, StepMs: r.GetStepMs(), Rest: 3, Warnings: []string{"the metric might be\x1b[31m no counter"}}
	east, west := []float64{2.5}, []float64{math.Inf(1)}
	if r.GetSpanMs() > 0 {
		east, west = []float64{2, math.NaN(), 1}, []float64{math.NaN(), math.NaN(), math.NaN()}
	}
	out.Series = []*adminpb.QuerySeries{{Labels: map[string]string{"__name__": "up", "cluster": "east"}, Values: east}, {Labels: map[string]string{"cluster": "west"}, Values: west}}
	return out, nil
}

func (*fake) ListMetrics(context.Context, *adminpb.ListMetricsRequest) (*adminpb.ListMetricsResponse, error) {
	return &adminpb.ListMetricsResponse{Metrics: []*adminpb.Metric{{Name: "istio_requests_total", Type: "counter", Help: "Requests."}}}, nil
}
