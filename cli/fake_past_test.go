package cli_test

import (
	"context"

	"isthmus.dev/isthmus/api/adminpb"
)

// Past is five minutes long: the control plane has started then.
func (*fake) Past(context.Context, *adminpb.PastRequest) (*adminpb.PastResponse, error) {
	return &adminpb.PastResponse{FromUnixMs: 1766222100000, NowUnixMs: 1766222400000}, nil
}

// Compare has three differences, unless it is asked up to a time.
func (f *fake) Compare(_ context.Context, request *adminpb.CompareRequest) (*adminpb.CompareResponse, error) {
	if err := f.note("Mesh/Compare", request); err != nil || request.GetToUnixMs() != 0 {
		return &adminpb.CompareResponse{}, err
	}
	return &adminpb.CompareResponse{Differences: []*adminpb.Difference{
		{Kind: "Cluster", Name: "west", Before: "ready", After: "dead"},
		{Kind: "Endpoints", Name: "shop/reviews", Cluster: "west", Before: "4/4", After: "0/4"},
		{Kind: "Finding", Name: "VirtualService shop/reviews", After: "IS0101 \x1b[2Jno such host"},
	}, Rest: 7}, nil
}
