package dashboard

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/dashboard/view"
	"isthmus.dev/isthmus/internal/hint"
)

const (
	// tapEvery is how often a browser is told of calls: a person sees no difference to at once.
	tapEvery = 250 * time.Millisecond
	// mostWaiting calls wait for a browser that reads slowly; then the oldest are left out, and counted.
	mostWaiting = 500
	// mostRecent calls are remembered, to tell when there is a trace of one: the page shows no more.
	mostRecent = 500
)

// tap shows single calls as they happen, from, to, path, method and status say which, until the browser goes: tap?to=reviews.shop. Unlike
// pages, each browser has a stream of its own, which is the lease that keeps proxies telling. Its events are numbered, for none stands
// for another. Why there is nothing is told as an event, too.
func (s *Server) tap(w http.ResponseWriter, r *http.Request) error {
	if !s.streams.begin(r.Header.Get("Cookie")) {
		return hint.Wrap(status.Errorf(codes.ResourceExhausted, "this browser has reached the limit of %d streams", mostStreams), "close another dashboard tab")
	}
	defer s.streams.end(r.Header.Get("Cookie"))
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	send, number := events(w, r), 0
	tell := func(name string, text []byte) bool {
		number++
		return send("event: %s\nid: %d\ndata: %s", name, number, text)
	}
	stream, err := s.openTap(ctx, r)
	s.audit(r, "tap", err, "filter", r.URL.RawQuery[:min(len(r.URL.RawQuery), 512)])
	if err != nil {
		tell("failure", newEvent(ask{}, nil, err).text)
		return nil
	}
	waiting, ended := &basket{}, make(chan error, 1)
	go func() { ended <- waiting.fill(stream) }() // ends with ctx
	tick, still, look := time.NewTicker(tapEvery), time.NewTicker(stillThere), time.NewTicker(readEvery)
	defer tick.Stop()
	defer still.Stop()
	defer look.Stop()
	var recent untraced
	tell("data", tapped(view.Tapped{})) // it is open
	for {
		var next view.Tapped
		select {
		case <-ctx.Done():
			return nil
		case err := <-ended:
			tell("failure", newEvent(ask{}, nil, err).text)
			return nil
		case <-still.C:
		case <-look.C:
			if next.Traced = recent.found(ctx, s.feeds.clients(time.Time{}).within(viewerOf(r).View).mesh); len(next.Traced) == 0 {
				continue
			}
		case <-tick.C:
			if !waiting.take(&next) {
				continue
			}
			recent.add(next.Calls)
		}
		next.Omitted = waiting.omitted()
		if !tell("data", tapped(next)) {
			return nil
		}
	}
}

func (s *Server) openTap(ctx context.Context, r *http.Request) (adminrpc.Mesh_TapClient, error) {
	if !s.allowTap {
		err := hint.Code(status.Error(codes.PermissionDenied, "live requests are disabled in this dashboard"), "tap_off")
		return nil, hint.Wrap(err, "restart it with isthmus dashboard --allow-tap")
	}
	if viewerOf(r).Tap.IsEmpty() {
		return nil, scope.Denied("you have no permission to watch live requests")
	}
	if len(r.URL.RawQuery) > longestQuery {
		return nil, status.Errorf(codes.InvalidArgument, "the request filter has %d bytes; the limit is %d", len(r.URL.RawQuery), longestQuery)
	}
	q := r.URL.Query()
	filter, err := adminrpc.ParseTapFilter(q.Get("from"), q.Get("to"), q.Get("path"), q.Get("method"), q.Get("status"), q.Get("min"))
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	return s.feeds.clients(time.Time{}).within(viewerOf(r).Tap).mesh.Tap(ctx, &adminpb.TapRequest{Filter: filter, Most: tappb.DefaultMost})
}

func tapped(t view.Tapped) []byte {
	if t.Calls == nil {
		t.Calls = []view.Call{}
	}
	text, _ := json.Marshal(t) // strings and numbers can always be written
	return text
}

// basket holds calls between a control plane that tells and a browser that reads.
type basket struct {
	mu            sync.Mutex // guards all
	calls         []view.Call
	silent        map[string]string // news only
	matched, told uint64            // calls that there were, and that were taken from here
}

// fill takes what is told until there is no more, and says why.
func (b *basket) fill(stream adminrpc.Mesh_TapClient) error {
	for {
		r, err := stream.Recv()
		if err != nil {
			return err
		}
		b.put(r)
	}
}

func (b *basket) put(r *adminpb.TapResponse) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if why := r.GetSilent(); why != "" {
		if b.silent == nil {
			b.silent = map[string]string{}
		}
		b.silent[r.GetCluster()] = why
	}
	b.matched += r.GetTold().GetMatched()
	for _, c := range r.GetTold().GetCalls() {
		b.calls = append(b.calls, view.CallOf(c))
	}
	if more := len(b.calls) - mostWaiting; more > 0 {
		b.calls = append([]view.Call(nil), b.calls[more:]...)
	}
}

// take gives what waits, if anything does.
func (b *basket) take(out *view.Tapped) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	out.Calls, out.Silent = b.calls, b.silent
	b.told += uint64(len(b.calls))
	b.calls, b.silent = nil, nil
	return len(out.Calls) > 0 || len(out.Silent) > 0
}

// omitted is about how many calls were matched, and are neither shown nor waiting.
func (b *basket) omitted() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.matched - min(b.matched, b.told+uint64(len(b.calls)))
}

// untraced are calls that were shown and of which no trace was known then: proxies tell of them later, and of few.
type untraced []string

func (u *untraced) add(calls []view.Call) {
	for _, c := range calls {
		if c.TraceID != "" {
			*u = append(*u, c.TraceID)
		}
	}
	*u = (*u)[max(0, len(*u)-mostRecent):]
}

// found takes out those of which there is a trace now. Without an answer there are none: it is asked again.
func (u *untraced) found(ctx context.Context, mesh adminrpc.MeshClient) (ids []string) {
	if len(*u) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, readLate)
	defer cancel()
	r, err := mesh.ListTraces(ctx, &adminpb.ListTracesRequest{Limit: mostTraces})
	if err != nil {
		return nil
	}
	known := map[string]bool{}
	for _, t := range r.GetTraces() {
		known[t.GetId()] = true
	}
	rest := (*u)[:0]
	for _, id := range *u {
		if known[id] {
			ids = append(ids, id)
		} else {
			rest = append(rest, id)
		}
	}
	*u = rest
	return ids
}
