package behaviour

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// smallRequests are sent during [Load.Waits]. More of them would fill the narrowest link with their TLS handshakes.
const smallRequests = 20

// Load is a behaviour that needs a link to itself: transfers that start at once, each on a connection of its own, and small
// requests beside them. The server of a download closes as soon as it has written everything.
type Load struct {
	Count, Size int
	Download    bool
	// Waits is how long the link needs to carry the transfers.
	Waits time.Duration
}

// Loaded is what the applications saw of a [Load].
type Loaded struct {
	// Failures counts the transfers and small requests that failed, by their last note and the first error with that note.
	Failures []string
	// Took is the time until the last transfer ended.
	Took time.Duration
	// Requests are the durations of the small requests, in ascending order. There is at least one.
	Requests []time.Duration
}

// Median returns the median duration of the small requests.
func (l Loaded) Median() time.Duration { return l.Requests[(len(l.Requests)-1)/2] }

func (l Loaded) String() string {
	const unit = 10 * time.Millisecond
	return fmt.Sprintf("%v; %d small requests, median %v, slowest %v",
		l.Took.Round(unit), len(l.Requests), l.Median().Round(unit), slices.Max(l.Requests).Round(unit))
}

// Play runs the load at a target.
func (l Load) Play(ctx context.Context, servers *Servers, protocol Protocol, target Target) (result Loaded) {
	var mu sync.Mutex // guards failed and result.Requests
	failed := map[string][]Outcome{}
	play := func(f func(*cell)) {
		c := &cell{servers: servers, route: Route{protocol: target}, protocol: protocol}
		defer func() { // run may end the goroutine
			mu.Lock()
			defer mu.Unlock()
			if !c.outcome.Complete {
				failed[c.outcome.Last()] = append(failed[c.outcome.Last()], c.outcome)
			}
		}()
		c.run(ctx, behaviour{waits: l.Waits, play: f})
	}
	request := func(c *cell) {
		client, begun := &keptClient{protocol: protocol, target: target}, time.Now()
		defer client.close()
		o := c.request(client, 0)
		mu.Lock()
		result.Requests = append(result.Requests, time.Since(begun))
		mu.Unlock()
		c.record(o)
	}

	var transfers, requests sync.WaitGroup
	begun := time.Now()
	for range l.Count {
		transfers.Go(func() { play(l.transfer) })
	}
	running, stop := context.WithCancel(ctx)
	requests.Go(func() {
		for sent := 0; sent == 0 || sent < smallRequests && running.Err() == nil; sent++ {
			sleep(running, l.Waits/smallRequests)
			requests.Go(func() { play(request) })
		}
	})
	transfers.Wait()
	result.Took = time.Since(begun)
	stop()
	requests.Wait()

	slices.Sort(result.Requests)
	for _, note := range slices.Sorted(maps.Keys(failed)) {
		result.Failures = append(result.Failures, fmt.Sprintf("%d times %s %q", len(failed[note]), note, failed[note][0].Details))
	}
	return result
}

// transfer records only what the client reads. That ends the cell at once if a proxy responds with an error.
func (l Load) transfer(c *cell) {
	id, arrivals := c.servers.expect()
	s, err := dial(c.ctx, c.protocol, c.route[c.protocol], id)
	c.must(err, "the client cannot connect")
	c.workers.Go(func() {
		select {
		case s := <-arrivals:
			l.serve(c, c.side("server", s))
		case <-c.ctx.Done():
		}
	})
	client, size := c.side("client", s), l.Size
	if !l.Download {
		size = 1
		c.workers.Go(func() { client.end(l.Size) })
	} else if !c.is(WebSockets) { // a close frame would ask the server to end
		client.closeWrite()
	}
	c.record(client.receive(size))
	c.record(client.receiveEnd())
}

// serve is the server of a transfer. It aborts an upload that is incomplete, which the client then reports.
func (l Load) serve(c *cell, server side) {
	switch {
	case l.Download && (c.is(WebSockets) || !server.receiveEnd().final):
		server.finish(l.Size)
	case !l.Download && !server.receive(l.Size).final && !server.receiveEnd().final:
		server.finish(1)
	default:
		server.abort()
	}
}
