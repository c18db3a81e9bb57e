package story

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/demo/story/meter"
	"isthmus.dev/isthmus/mesh"
)

const (
	// roundEvery is how often all control planes are asked: as often as there are new counts.
	roundEvery = 2 * time.Second
	// askLimit is how long one may take; a frozen one takes it all.
	askLimit = time.Second
	// behind is how long ago calls may have been that no control plane knows of yet: Envoys tell every 2 seconds, and so does
	// who asks.
	behind = 3 * time.Second
	// recent is what the table calls now.
	recent = 6 * time.Second
	// all is as far back as control planes know.
	all = time.Hour
	// remembered is how many points are kept: those of two minutes.
	remembered = 60
	// asksAtOnce bounds the load of a round.
	asksAtOnce = 8
)

// watch asks every cluster's control plane what its sidecars have counted, round after round.
type watch struct {
	sockets map[string]string // by cluster
	// round is told of every round that was added, and which sidecars are connected.
	round func(meter.Point, map[sidecar]bool)

	mu     sync.Mutex
	points []meter.Point // guarded by mu; the newest last, the first is empty
	added  chan struct{} // guarded by mu: closed and replaced with every round
}

func newWatch(doc control.Document) *watch {
	w := &watch{sockets: map[string]string{}, points: make([]meter.Point, 1), added: make(chan struct{})}
	for _, c := range doc.Clusters {
		w.sockets[c.Name] = c.Admin
	}
	return w
}

// run goes on until ctx ends.
func (w *watch) run(ctx context.Context) {
	ticker := time.NewTicker(roundEvery)
	defer ticker.Stop()
	for {
		at := time.Now().Add(-behind)
		told, connected := w.ask(ctx)
		if ctx.Err() != nil {
			return
		}
		w.add(at, told, connected)
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// add makes a point of a round.
func (w *watch) add(at time.Time, told map[string]meter.Told, connected map[sidecar]bool) {
	w.mu.Lock()
	point := w.points[len(w.points)-1].Next(at, told)
	w.points = append(w.points, point)
	if len(w.points) > remembered {
		w.points = slices.Clone(w.points[1:])
	}
	close(w.added)
	w.added = make(chan struct{})
	w.mu.Unlock()
	w.round(point, connected)
}

// state is the newest point and what is closed when there is another one.
func (w *watch) state() (meter.Point, <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.points[len(w.points)-1], w.added
}

// at is the newest point that has nothing of what came after a time.
func (w *watch) at(t time.Time) meter.Point {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range slices.Backward(w.points) {
		if !p.At.After(t) {
			return p
		}
	}
	return w.points[0]
}

// upTo waits until all that was before a time is counted.
func (w *watch) upTo(ctx context.Context, t time.Time) (meter.Point, error) {
	return w.until(ctx, time.Until(t)+time.Minute, func(p meter.Point) bool { return !p.At.Before(t) })
}

// errLate says that what was waited for did not come.
var errLate = errors.New("timed out")

// until waits for a point as wanted, at most for a limit.
func (w *watch) until(ctx context.Context, limit time.Duration, wanted func(meter.Point) bool) (meter.Point, error) {
	timeout := time.NewTimer(limit)
	defer timeout.Stop()
	for {
		point, added := w.state()
		if wanted(point) {
			return point, nil
		}
		select {
		case <-ctx.Done():
			return meter.Point{}, ctx.Err()
		case <-timeout.C:
			return meter.Point{}, fmt.Errorf("after %s: %w", limit, errLate)
		case <-added:
		}
	}
}

// ask makes a round. Clusters that do not answer are missing in it.
func (w *watch) ask(ctx context.Context) (told map[string]meter.Told, connected map[sidecar]bool) {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	var mu sync.Mutex
	told, connected = map[string]meter.Told{}, map[sidecar]bool{}
	var g errgroup.Group
	g.SetLimit(asksAtOnce)
	for cluster, socket := range w.sockets {
		g.Go(func() error {
			one, proxies, err := askOne(ctx, cluster, socket)
			if err != nil {
				return nil // it does not answer: that is all there is to know
			}
			mu.Lock()
			defer mu.Unlock()
			told[cluster] = one
			for _, p := range proxies {
				if p.GetConnected() && p.GetKind() == string(mesh.Sidecar) {
					_, instance, _ := strings.Cut(p.GetInstance(), "/")
					connected[sidecar{cluster, instance}] = true
				}
			}
			return nil
		})
	}
	_ = g.Wait() // its functions give no errors
	return told, connected
}

func askOne(ctx context.Context, cluster, socket string) (meter.Told, []*adminpb.Proxy, error) {
	conn, err := control.DialAdmin(socket)
	if err != nil {
		return meter.Told{}, nil, err
	}
	defer conn.Close()
	client := adminrpc.NewMeshClient(conn)
	status, err := client.ProxyStatus(ctx, &adminpb.ProxyStatusRequest{})
	if err != nil {
		return meter.Told{}, nil, err
	}
	whole, err := adminrpc.Whole(client.Edges(ctx, &adminpb.EdgesRequest{WindowMs: all.Milliseconds()}))
	if err != nil {
		return meter.Told{}, nil, err
	}
	now, err := adminrpc.Whole(client.Edges(ctx, &adminpb.EdgesRequest{WindowMs: recent.Milliseconds()}))
	if err != nil {
		return meter.Told{}, nil, err
	}
	return meter.Told{
		All: meter.Read(cluster, whole.GetEdges()), Span: time.Duration(whole.GetSpanMs()) * time.Millisecond,
		Now: meter.Read(cluster, now.GetEdges()), Seconds: float64(now.GetSpanMs()) / 1000,
	}, status.GetProxies(), nil
}
