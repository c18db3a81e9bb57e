package xdsproxy

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/feature"
	"isthmus.dev/isthmus/xds/stream"
)

// link is the stream of configuration from the control plane: it opens it, and opens it again when it ends. The Proxy
// reads its events and calls its methods, from one goroutine.
type link struct {
	uplink *transport.Uplink
	log    *slog.Logger
	// features are announced on every stream.
	features feature.Set
	live     atomic.Bool // the control plane speaks
	events   chan linkEvent
	closed   chan struct{} // nobody reads events any more

	// Owned by the Proxy's goroutine.
	streams    sync.WaitGroup
	disconnect context.CancelFunc
	up         clientStream
	introduced bool // the stream's first request, which says who speaks, is sent
	wait       backoff.Backoff
	retry      <-chan time.Time // when to connect again; nil: not now
	hurried    time.Time        // when hurry last took effect
	failed     bool             // since the last message
	renewed    bool             // the stream ends because the certificate is a new one
	abandoned  bool             // see abandon; the next stream clears it
}

type clientStream = grpc.BidiStreamingClient[discoveryv3.DeltaDiscoveryRequest, discoveryv3.DeltaDiscoveryResponse]

// linkEvent is one thing that happened on the stream: exactly one field is set.
type linkEvent struct {
	stream  clientStream
	served  bool // the response headers have arrived, which is all that a current proxy gets
	message *discoveryv3.DeltaDiscoveryResponse
	err     error
}

func newLink(up *transport.Uplink, features feature.Set, log *slog.Logger) *link {
	return &link{
		uplink: up, features: features, log: log, events: make(chan linkEvent), closed: make(chan struct{}),
		wait: backoff.Backoff{Min: 100 * time.Millisecond, Max: 5 * time.Second},
	}
}

// connect opens a stream in place of the one before.
func (l *link) connect(ctx context.Context) {
	if l.disconnect != nil {
		l.disconnect()
	}
	l.retry = nil
	ctx, l.disconnect = context.WithCancel(ctx)
	l.streams.Go(func() { l.read(ctx) })
}

// close ends the stream and waits for its end.
func (l *link) close() {
	close(l.closed)
	l.disconnect()
	l.streams.Wait()
}

// opened notes a new stream.
func (l *link) opened(s clientStream) { l.up, l.introduced, l.abandoned = s, false, false }

// abandonLimit is how long an abandoned stream stays open if it remains silent.
const abandonLimit = 10 * time.Second

// abandon stops using the stream, whose server no longer knows what the agent has. It ends at the next response, because a
// control plane that is only busy should not get new connections too.
func (l *link) abandon() {
	if l.up != nil {
		time.AfterFunc(abandonLimit, l.disconnect)
	}
	l.up, l.abandoned = nil, true
}

// heard notes that the control plane speaks.
func (l *link) heard() {
	if !l.live.Swap(true) {
		l.wait.Reset()
		l.failed = false
		l.log.Info("connected to the control plane")
	}
}

// lost notes the end of a stream; retry then says when to connect again.
func (l *link) lost(err error) {
	l.up = nil
	if was := l.live.Swap(false); (was || !l.failed) && !l.renewed {
		l.log.Warn("control plane unreachable, using the last known configuration", "err", err)
	}
	l.failed, l.renewed = true, false
	l.retry = time.After(l.wait.Next())
}

// hurry shortens the pause before the next attempt to connect, because the workload waits. It does so at most once a second.
func (l *link) hurry() {
	if l.retry != nil && time.Since(l.hurried) >= time.Second {
		l.wait.Reset()
		l.retry, l.hurried = time.After(0), time.Now()
	}
}

// renew ends the stream, so that the next one shows the new certificate.
func (l *link) renew() {
	if l.up != nil {
		l.renewed = true
		l.disconnect()
	}
}

// send sends requests; without a stream they are dropped, for the next one starts anew.
func (l *link) send(requests ...xds.Request) {
	for _, r := range requests {
		if l.up == nil {
			return
		}
		m := stream.RequestMessage(r)
		if !l.introduced {
			m.Node, l.introduced = node(l.features), true
		}
		_ = l.up.Send(m) // a broken stream is reported by its Recv
	}
}

// node says which program speaks; who it is, its certificate says.
func node(features feature.Set) *corev3.Node {
	return &corev3.Node{
		UserAgentName: "isthmus-proxy", UserAgentVersionType: &corev3.Node_UserAgentVersion{UserAgentVersion: version.String()},
		ClientFeatures: features.Names(),
	}
}

// read opens one stream and reads it until it ends.
func (l *link) read(ctx context.Context) {
	event := func(e linkEvent) bool {
		select {
		case l.events <- e:
			return true
		case <-l.closed:
			return false
		}
	}
	if err := l.follow(ctx, event); err != nil {
		event(linkEvent{err: err})
	}
}

// follow passes on a stream's events. It returns why the stream ended, or nil if event returns false.
func (l *link) follow(ctx context.Context, event func(linkEvent) bool) error {
	conn, err := l.uplink.Acquire()
	if err != nil {
		return err
	}
	defer conn.Release()
	defer conn.Retire() // another replica may serve what this one rejects
	stream, err := discoveryv3.NewAggregatedDiscoveryServiceClient(conn.Client).DeltaAggregatedResources(ctx)
	if err != nil {
		return err
	}
	if !event(linkEvent{stream: stream}) {
		return nil
	}
	if headers, _ := stream.Header(); headers != nil { // Recv reports a failure
		conn.Confirm()
		if !event(linkEvent{served: true}) {
			return nil
		}
	}
	for {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		if !event(linkEvent{message: m}) {
			return nil
		}
	}
}
