package cli_test

import (
	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/adminpb"
)

// Events has two events; of anything by the name of nobody there is none.
func (f *fake) Events(request *adminpb.EventsRequest, stream grpc.ServerStreamingServer[adminpb.Event]) error {
	if err := f.note("Mesh/Events", request); err != nil {
		return err
	}
	if request.GetName() == "nobody" {
		return nil
	}
	for _, e := range []*adminpb.Event{
		{Id: 7, Type: "Normal", Reason: "Joined", Object: "Cluster west", Cluster: "east", Message: `it may export from the namespaces ["shop"]`, Count: 1, FirstUnixMs: 1766222400000, LastUnixMs: 1766222400000},
		{Id: 9, Type: "Warning", Reason: "NoEndpoints", Object: "Service shop/reviews", Message: "none\x1b[2J of its workloads answers; there are 2", Count: 3, FirstUnixMs: 1766222400250, LastUnixMs: 1766222460500},
	} {
		if err := stream.Send(e); err != nil {
			return err
		}
	}
	return nil
}
