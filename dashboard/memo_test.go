package dashboard

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
)

type counting struct {
	grpc.ClientConnInterface
	requests atomic.Int64
}

func (c *counting) Invoke(_ context.Context, _ string, _, response any, _ ...grpc.CallOption) error {
	c.requests.Add(1)
	response.(*adminpb.ListServicesResponse).Services = []*adminpb.Service{{Name: "reviews"}}
	return nil
}

func TestViewersShareARequestButNoMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plane := &counting{}
		client := adminrpc.NewMeshClient(newMemo(plane))
		for period := range int64(2) {
			for range 50 {
				list, err := client.ListServices(t.Context(), &adminpb.ListServicesRequest{})
				if err != nil || list.GetServices()[0].GetName() != "reviews" {
					t.Fatalf("got %v, %v", list, err)
				}
				list.Services[0].Name = "filtered"
			}
			if got := plane.requests.Load(); got != period+1 {
				t.Errorf("%d requests after %d periods", got, period+1)
			}
			time.Sleep(2 * time.Second)
		}
	})
}
