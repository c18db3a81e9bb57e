// Package tap shows calls as they happen. Agents open streams, as for all that a control plane wants to know of them; while somebody looks,
// they are told what to show, again and again, and a proxy that is told nothing more for some seconds shows nothing (proxy/telemetry/tap.go).
package tap

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/xds/accesslog"
)

const (
	// maxViewers bounds who looks at a time, those in other clusters among them.
	maxViewers = 16
	// MaxRate bounds what one viewer is shown, in calls a second.
	MaxRate = 1000
	// beat is how often wishes are repeated, and the share of calls follows how many there are.
	beat = time.Second
	// room is how many messages may wait for a viewer.
	room = 256
	// maxCalls bounds a message of an agent.
	maxCalls = 1000
)

// Hub is between agents and viewers. Use New.
type Hub struct {
	log     *slog.Logger
	renewed bell.Bell // rung when viewers change, and at each beat of one

	mu      sync.Mutex // guards the following and the wishes in viewers
	viewers map[uint64]*viewer
	last    uint64
	// leader and forward replace the viewers on a replica that does not lead; see Follow.
	leader  *tappb.Wishes
	forward func(*tappb.Told)
}

type viewer struct {
	wish *tappb.Wish // never changed, but replaced
	in   chan *tappb.Told
}

// New makes a hub that nobody watches yet.
func New(log *slog.Logger) *Hub { return &Hub{log: log, viewers: map[uint64]*viewer{}} }

// Agents is what agents speak to. It implements workloadrpc.TapServer.
type Agents struct {
	workloadrpc.UnimplementedTapServer
	Hub *Hub
	// Identify gives the proxy at the other end of a stream, from its certificate.
	Identify func(context.Context) (mesh.ProxyID, error)
}

// Tap serves one agent until its stream ends.
func (a *Agents) Tap(stream grpc.BidiStreamingServer[tappb.Told, tappb.Wishes]) error {
	h := a.Hub
	proxy, err := a.Identify(stream.Context())
	if err != nil {
		return status.Error(codes.Unauthenticated, err.Error())
	}
	ctx, cancel := context.WithCancel(stream.Context())
	var telling sync.WaitGroup
	defer telling.Wait()
	defer cancel()
	telling.Go(func() {
		h.SendWishes(ctx, stream.Send) // a broken stream is reported by its Recv
	})
	for {
		told, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := Read(told); err != nil {
			h.log.Warn("a proxy sent an invalid tap event", "node", proxy, "err", err)
			return status.Error(codes.InvalidArgument, err.Error())
		}
		h.Hand(told)
	}
}

// Read checks and cleans what somebody tells of calls, in place.
func Read(told *tappb.Told) error {
	if n := len(told.GetCalls()); n > maxCalls {
		return status.Errorf(codes.InvalidArgument, "%d tap events in one message (limit %d)", n, maxCalls)
	}
	for _, c := range told.GetCalls() {
		if err := accesslog.ReadCall(c); err != nil {
			return err
		}
	}
	told.Matched = min(told.GetMatched(), 1<<32)
	return nil
}

// SendWishes passes what the viewers want to send, at each change and each second while there are any, until ctx ends or send fails.
func (h *Hub) SendWishes(ctx context.Context, send func(*tappb.Wishes) error) {
	idle := true
	for range h.renewed.Watch(ctx) {
		wishes := h.wishes()
		if idle && len(wishes.Wishes) == 0 {
			continue
		}
		idle = len(wishes.Wishes) == 0
		if send(wishes) != nil {
			return
		}
	}
}

// Follow makes the agents serve the viewers of the leader's hub. forward receives their events and must not block. Nil arguments end that.
func (h *Hub) Follow(wishes *tappb.Wishes, forward func(*tappb.Told)) {
	h.mu.Lock()
	h.leader, h.forward = wishes, forward
	h.mu.Unlock()
	h.renewed.Ring()
}

func (h *Hub) wishes() *tappb.Wishes {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.leader != nil {
		return h.leader
	}
	out := &tappb.Wishes{}
	for _, v := range h.viewers {
		out.Wishes = append(out.Wishes, v.wish)
	}
	return out
}

// Hand gives events to the viewer that wants them. A viewer that reads too slowly misses some.
func (h *Hub) Hand(told *tappb.Told) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.forward != nil {
		h.forward(told)
	} else if v := h.viewers[told.GetId()]; v != nil {
		select {
		case v.in <- told:
		default:
		}
	}
}

// Watch shows calls, at most so many a second over all proxies, until ctx ends or take fails. At each second take is told how many there
// were, and which share of them is looked at.
func (h *Hub) Watch(ctx context.Context, filter *tappb.Filter, most uint32, take func(*tappb.Told) error) error {
	most = min(max(most, 1), MaxRate)
	v := &viewer{in: make(chan *tappb.Told, room)}
	id, err := h.enter(v, filter, most)
	if err != nil {
		return err
	}
	defer h.leave(id)
	ticks := time.NewTicker(beat)
	defer ticks.Stop()
	share, shown, matched := uint32(traffic.WholeShare), uint32(0), uint64(0)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case told := <-v.in:
			matched += told.GetMatched()
			calls := told.GetCalls()
			calls = calls[:min(len(calls), int(most-shown))]
			shown += uint32(len(calls))
			if len(calls) > 0 {
				if err := take(&tappb.Told{Calls: calls}); err != nil {
					return err
				}
			}
		case <-ticks.C:
			if err := take(&tappb.Told{Matched: matched, Share: share}); err != nil {
				return err
			}
			share = shareFor(most, matched)
			shown, matched = 0, 0
			h.wish(v, &tappb.Wish{Id: id, Filter: filter, Share: share, Most: most})
		}
	}
}

// shareFor is which share of calls to look at, of 10,000, when so many came in the last second: a few more than can be shown.
func shareFor(most uint32, matched uint64) uint32 {
	if matched <= uint64(most) {
		return traffic.WholeShare
	}
	return uint32(max(1, min(traffic.WholeShare, uint64(most)*traffic.WholeShare*5/4/matched)))
}

func (h *Hub) enter(v *viewer, filter *tappb.Filter, most uint32) (uint64, error) {
	h.mu.Lock()
	if len(h.viewers) >= maxViewers {
		h.mu.Unlock()
		err := hint.Code(status.Errorf(codes.ResourceExhausted, "the limit of %d concurrent tap sessions is reached", maxViewers), "too_many_viewers")
		return 0, hint.Wrap(err, "retry when another session has ended")
	}
	h.last++
	id := h.last
	v.wish = &tappb.Wish{Id: id, Filter: filter, Share: traffic.WholeShare, Most: most}
	h.viewers[id] = v
	h.mu.Unlock()
	h.renewed.Ring()
	return id, nil
}

func (h *Hub) wish(v *viewer, wish *tappb.Wish) {
	h.mu.Lock()
	v.wish = wish
	h.mu.Unlock()
	h.renewed.Ring()
}

func (h *Hub) leave(id uint64) {
	h.mu.Lock()
	delete(h.viewers, id)
	h.mu.Unlock()
	h.renewed.Ring()
}
