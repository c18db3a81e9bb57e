package tap

import (
	"context"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds/accesslog"
)

// again is when a cluster is asked again that does not tell.
const again = 3 * time.Second

// Mesh is the clusters of a federation, as this one sees them.
type Mesh struct {
	Self func() mesh.ClusterName // "" while in no federation
	// Others are the other members, Connection that to one of them; nil: it is away.
	Others     func() []mesh.ClusterName
	Connection func(mesh.ClusterName) grpc.ClientConnInterface
}

// WatchAll is [Hub.Watch] over all clusters; each tells of its own proxies. Which of them do not is said once.
func (h *Hub) WatchAll(ctx context.Context, m Mesh, filter *tappb.Filter, most uint32, take func(*adminpb.TapResponse) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	all, failed := make(chan *adminpb.TapResponse), make(chan error, 1)
	say := func(r *adminpb.TapResponse) error {
		select {
		case all <- r:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	self := m.Self()
	asking.Go(func() {
		failed <- h.Watch(ctx, filter, most, func(t *tappb.Told) error { return say(&adminpb.TapResponse{Cluster: string(self), Told: t}) })
	})
	for _, other := range m.Others() {
		asking.Go(func() { follow(ctx, m, other, &tappb.Wish{Filter: filter, Most: most}, say) })
	}
	var second int64
	var shown int
	for {
		select {
		case err := <-failed:
			return err
		case r := <-all:
			if now := time.Now().Unix(); now != second {
				second, shown = now, 0
			}
			if t := r.GetTold(); t != nil {
				t.Calls = t.Calls[:min(len(t.Calls), int(most)-shown)]
				if shown += len(t.Calls); len(t.Calls) == 0 && t.Matched == 0 && t.Share == 0 {
					continue
				}
			}
			if err := take(r); err != nil {
				return err
			}
		}
	}
}

// follow asks another cluster until ctx ends.
func follow(ctx context.Context, m Mesh, other mesh.ClusterName, wish *tappb.Wish, say func(*adminpb.TapResponse) error) {
	silent := false
	for {
		err := fmt.Errorf("the cluster is not connected")
		if conn := m.Connection(other); conn != nil {
			err = ask(ctx, conn, other, wish, say)
		}
		if ctx.Err() != nil {
			return
		}
		if !silent && say(&adminpb.TapResponse{Cluster: string(other), Silent: accesslog.Clean(status.Convert(err).Message(), accesslog.MaxText)}) != nil {
			return
		}
		silent = true
		select {
		case <-ctx.Done():
			return
		case <-time.After(again):
		}
	}
}

// ask passes on what a cluster tells of itself, until it ends. One that tells more than anybody may see is not heard any longer.
func ask(ctx context.Context, conn grpc.ClientConnInterface, other mesh.ClusterName, wish *tappb.Wish, say func(*adminpb.TapResponse) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := peerrpc.NewSyncClient(conn).Tap(ctx, wish)
	if err != nil {
		return err
	}
	var second int64
	messages := 0
	for {
		told, err := stream.Recv()
		if err != nil {
			return err
		}
		if now := time.Now().Unix(); now != second {
			second, messages = now, 0
		}
		if messages++; messages > MaxRate {
			return fmt.Errorf("the cluster sent more tap events than requested")
		}
		if err := Read(told); err != nil {
			return fmt.Errorf("the cluster sent an invalid tap event: %w", err)
		}
		told.Calls = own(other, told.Calls)
		if err := say(&adminpb.TapResponse{Cluster: string(other), Told: told}); err != nil {
			return err
		}
	}
}

// own are the calls that a cluster can have seen: those of its own workloads.
func own(cluster mesh.ClusterName, calls []*tappb.Call) []*tappb.Call {
	out := calls[:0]
	for _, c := range calls {
		here := c.GetSource()
		if c.GetServer() {
			here = c.GetDestination()
		}
		if here.GetCluster() == string(cluster) {
			out = append(out, c)
		}
	}
	return out
}
