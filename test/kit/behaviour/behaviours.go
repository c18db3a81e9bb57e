package behaviour

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	// late exceeds the two minutes for which Linux tracks a half-closed flow, and the 130 s of the proxies' TCP keepalive.
	late = 140 * time.Second
	// pause is below the 8 s that the mesh promises to survive.
	pause = 6 * time.Second
	// hang is well above the 30 s within which the mesh promises to give up on a request.
	hang = 50 * time.Second
	// longestGiveUp is longer than any timer that could mistake a quiet peer for a dead one.
	longestGiveUp = 40 * time.Second
	// stall is how long slow readers read nothing.
	stall = 20 * time.Second

	// small fits into one socket buffer, so a writer needs no reader.
	small = 10_000
	// large outlasts a proxy's buffer, so the writer's close arrives while bytes are still waiting.
	large = 3 << 20
	// huge fills a wide HTTP/2 window and every buffer behind it.
	huge = 16 << 20
)

// The names of the behaviours.
const (
	Idle                 = "idle for minutes"
	IdlePool             = "a pool is idle for minutes"
	ClientClosesAtOnce   = "the client writes and closes at once"
	ClientClosesEarly    = "the client closes, and the server notices late"
	ServerCloses         = "the server closes"
	ServerClosesEarly    = "the server closes, and the client notices late"
	ClientHalfCloses     = "the client half-closes"
	ClientHalfClosesLong = "the client half-closes, and the reply is late"
	ServerHalfCloses     = "the server half-closes"
	ServerHalfClosesLong = "the server half-closes, and the client's bytes are late"
	ClientResets         = "the client resets"
	ServerResets         = "the server resets"
	ServerResetsReply    = "the client half-closes, and the server resets"
	SlowClient           = "the client reads slowly"
	SlowDownload         = "the client half-closes and reads slowly"
	SlowServer           = "the server reads slowly"
	StalledReaders       = "both readers stall for minutes"
	ManySlowClients      = "many clients read slowly"
	BesideSlowRequest    = "a one-way stream beside a slow request"
	JobExits             = "a job writes and exits"
	PeerPauses           = "the peer pauses"
	PeerHangs            = "the peer hangs"
	ServerMoves          = "the server moves"
)

type routeKind int

const (
	steadyRoute routeKind = iota
	disturbedRoute
	jobRoute
)

type behaviour struct {
	name      string
	protocols []Protocol
	// waits is how long a cell takes by design.
	waits time.Duration
	play  func(*cell)
	route routeKind
	// steps are applied in turn, each when all cells have called awaitStep.
	steps []func(Faults)
	// longestFreeze, unless zero, is the freeze above which the results mean nothing.
	longestFreeze time.Duration
}

var (
	// A gRPC client that closes cancels its call, and so loses bytes without a mesh too.
	withoutGRPC = slices.Concat(Requests, WebSockets, Bytes)
	// A gRPC server's status ends both directions, and a WebSocket's close frame asks for the other one.
	halfClosable = slices.Concat(Requests, Bytes)
)

var behaviours = []behaviour{
	{name: Idle, protocols: All, waits: late, play: idle},
	{name: IdlePool, protocols: append([]Protocol{GRPC}, Requests...), waits: late, play: idlePool},
	{name: ClientClosesAtOnce, protocols: withoutGRPC, play: clientClosesAtOnce},
	{name: ClientClosesEarly, protocols: withoutGRPC, waits: late, play: clientClosesEarly},
	{name: ServerCloses, protocols: All, play: serverCloses(0)},
	{name: ServerClosesEarly, protocols: All, waits: late, play: serverCloses(late)},
	{name: ClientHalfCloses, protocols: All, play: clientHalfCloses(0)},
	{name: ClientHalfClosesLong, protocols: All, waits: late, play: clientHalfCloses(late)},
	{name: ServerHalfCloses, protocols: halfClosable, play: serverHalfCloses(time.Second)},
	{name: ServerHalfClosesLong, protocols: Bytes, waits: late, play: serverHalfCloses(late)},
	{name: ClientResets, protocols: All, play: clientResets},
	{name: ServerResets, protocols: All, play: serverResets},
	{name: ServerResetsReply, protocols: All, play: serverResetsReply},
	{name: SlowClient, protocols: All, waits: stall, play: slowClient},
	{name: SlowDownload, protocols: append([]Protocol{GRPC}, Bytes...), waits: stall, play: slowDownload},
	{name: SlowServer, protocols: All, waits: stall, play: slowServer},
	{name: StalledReaders, protocols: All, waits: late, play: stalledReaders},
	{name: ManySlowClients, protocols: All, waits: 3 * stall, play: manySlowClients},

	{name: BesideSlowRequest, protocols: All, waits: longestGiveUp, play: besideSlowRequest, route: disturbedRoute},
	{name: JobExits, protocols: Bytes, play: jobExits, route: jobRoute, steps: []func(Faults){Faults.Freeze, endJobsAndThaw}},
	{
		name: PeerPauses, protocols: All, waits: 3 * pause, play: peerPauses, route: disturbedRoute, longestFreeze: pause + time.Second,
		steps: []func(Faults){func(Faults) {}, after(pause-time.Second/2, Faults.Freeze), after(pause, Faults.Thaw)},
	},
	{
		name: PeerHangs, protocols: All, waits: hang, play: peerHangs, route: disturbedRoute,
		steps: []func(Faults){Faults.Freeze, after(hang, func(Faults) {}), Faults.Thaw},
	},
	{name: ServerMoves, protocols: All, waits: time.Minute, play: serverMoves, route: disturbedRoute, steps: []func(Faults){Faults.Move}},
}

func after(d time.Duration, act func(Faults)) func(Faults) {
	return func(f Faults) {
		time.Sleep(d)
		act(f)
	}
}

func endJobsAndThaw(f Faults) {
	f.EndJobs()
	after(pause/2, Faults.Thaw)(f)
}

// greet returns a stream that has carried bytes in both directions.
func (c *cell) greet() (client, server side) {
	client, server = c.open()
	c.transfer(client, server, small)
	c.transfer(server, client, small)
	return client, server
}

func idle(c *cell) {
	client, server := c.greet()
	c.sleep(late)
	c.conclude(client, server)
}

func (c *cell) request(client *keptClient, delay time.Duration) observation {
	if _, err := client.name(c.ctx, delay); err != nil {
		return observation{"a request failed", err, true}
	}
	return observation{note: "a request succeeded"}
}

func idlePool(c *cell) {
	client := &keptClient{protocol: c.protocol, target: c.route[c.protocol]}
	defer client.close()
	c.record(c.request(client, 0))
	c.sleep(late)
	c.record(c.request(client, 0))
}

func clientClosesAtOnce(c *cell) {
	client, accept := c.dial()
	client.finish(small)
	server := accept()
	c.record(server.receive(small))
	c.record(server.receiveEnd())
}

// clientClosesEarly has a silent server, because a close with unread bytes would be a reset.
func clientClosesEarly(c *cell) {
	client, server := c.open()
	c.transfer(client, server, small)
	client.finish(small)
	c.sleep(late)
	c.record(server.receive(small))
	c.record(server.receiveEnd())
}

func serverCloses(unnoticed time.Duration) func(*cell) {
	return func(c *cell) {
		client, server := c.greet()
		c.endRequest(client, server)
		server.finish(small)
		c.sleep(unnoticed)
		c.record(client.receive(small))
		c.record(client.receiveEnd())
	}
}

// endRequest completes an HTTP request. Other protocols keep the client's direction open.
func (c *cell) endRequest(client, server side) {
	if c.is(Requests) {
		client.closeWrite()
		c.record(server.receiveEnd())
	}
}

func clientHalfCloses(delay time.Duration) func(*cell) {
	return func(c *cell) {
		client, server := c.open()
		client.end(small)
		c.record(server.receive(small))
		c.record(server.receiveEnd())
		c.sleep(delay)
		c.reply(server, client)
	}
}

func serverHalfCloses(delay time.Duration) func(*cell) {
	return func(c *cell) {
		client, server := c.greet()
		server.closeWrite()
		c.record(client.receiveEnd())
		c.sleep(delay)
		c.reply(client, server)
	}
}

func clientResets(c *cell) {
	client, server := c.greet()
	client.abort()
	c.recordEnd(server)
}

func serverResets(c *cell) {
	client, server := c.greet()
	server.abort()
	c.recordEnd(client)
}

func serverResetsReply(c *cell) {
	client, server := c.open()
	client.closeWrite()
	c.record(server.receiveEnd())
	c.transfer(server, client, small)
	server.abort()
	c.recordEnd(client)
}

// recordEnd is for a behaviour in which an abort is no surprise.
func (c *cell) recordEnd(s side) {
	o := s.receiveEnd()
	o.final = c.ctx.Err() != nil
	c.record(o)
}

// readPause makes a large transfer take about 10 s.
const readPause = 200 * time.Millisecond

func slowClient(c *cell) {
	client, server := c.open()
	c.endRequest(client, server)
	c.downloadSlowly(client, server)
}

func slowDownload(c *cell) {
	client, server := c.open()
	client.closeWrite()
	c.record(server.receiveEnd())
	c.downloadSlowly(client, server)
}

// downloadSlowly has a server that closes as soon as it has written everything.
func (c *cell) downloadSlowly(client, server side) {
	c.workers.Go(func() { server.finish(large) })
	c.record(client.receiveSlowly(large, readPause))
	c.record(client.receiveEnd())
}

func slowServer(c *cell) {
	client, server := c.open()
	c.workers.Go(func() { client.end(large) })
	c.record(server.receiveSlowly(large, readPause))
	c.record(server.receiveEnd())
	c.reply(server, client)
}

func stalledReaders(c *cell) {
	client, server := c.greet()
	c.workers.Go(func() { client.end(large) })
	sent := c.background(func() observation {
		server.send(large)
		return observation{}
	})
	c.sleep(late)
	c.record(client.receive(large))
	c.record(server.receive(large))
	c.record(server.receiveEnd())
	sent()
	c.reply(server, client)
}

func manySlowClients(c *cell) {
	c.sleep(2 * stall) // the other transfers are over
	if c.path.Large && c.protocol == HTTP {
		c.stallDownloads(30, huge)
		return
	}
	c.stallDownloads(8, large/12)
}

// stallDownloads starts downloads that are not read for a while. A request beside them must not have to wait.
func (c *cell) stallDownloads(count, size int) {
	var clients []side
	for range count {
		client, server := c.open()
		client.closeWrite()
		c.workers.Go(func() {
			if o := server.receiveEnd(); !o.final {
				server.end(size)
			}
		})
		clients = append(clients, client)
	}
	c.sleep(stall)
	other := &keptClient{protocol: c.protocol, target: c.route[c.protocol]}
	defer other.close()
	c.record(c.request(other, 0))
	for _, client := range clients {
		if o := client.receive(size); o.final {
			c.record(o)
		}
		if o := client.receiveEnd(); o.final {
			c.record(o)
		}
	}
	c.record(observation{note: "the clients read all"})
}

// Download plays one cell outside a table: count clients stall, and then complete, downloads that fill every buffer.
func Download(ctx context.Context, servers *Servers, target Target, count int) error {
	c := &cell{servers: servers, route: Route{HTTP: target}, protocol: HTTP}
	var running sync.WaitGroup
	running.Go(func() { c.run(ctx, behaviour{waits: stall, play: func(c *cell) { c.stallDownloads(count, huge) }}) })
	running.Wait()
	if !c.outcome.Complete {
		return fmt.Errorf("%s: %q", c.outcome.Last(), c.outcome.Details)
	}
	return nil
}

// slowRequest starts a GET to the cell's port, or to the same server's HTTP port.
func (c *cell) slowRequest(delay time.Duration) (result func() observation) {
	client := &keptClient{protocol: HTTP, target: c.route[HTTP]}
	if c.is(Requests) || c.is(WebSockets) {
		client.target = c.route[c.protocol]
	}
	return c.background(func() observation {
		defer client.close()
		return c.request(client, delay)
	})
}

// besideSlowRequest has a server that only listens, so a proxy sees no sign of life on the stream.
func besideSlowRequest(c *cell) {
	client, server := c.open()
	slow := c.slowRequest(4 * time.Second)
	for range longestGiveUp / time.Second {
		client.send(100)
		if o := server.receive(100); o.final {
			c.record(o)
		}
		c.sleep(time.Second)
	}
	c.record(slow())
	c.conclude(client, server)
}

// jobExits writes more than the server's socket takes unread, while the server's proxy is frozen.
func jobExits(c *cell) {
	const size = 500_000
	client, server := c.open()
	c.awaitStep()
	client.finish(size)
	c.awaitStep()
	c.record(server.receive(size))
	c.record(server.receiveEnd())
}

// awaitReply returns a stream whose client has sent its request.
func (c *cell) awaitReply() (client, server side) {
	client, server = c.open()
	c.transfer(client, server, small)
	c.endRequest(client, server)
	return client, server
}

// peerPauses has a GET in flight too, which may make a proxy less patient.
func peerPauses(c *cell) {
	client, server := c.awaitReply()
	c.awaitStep()
	slow := c.slowRequest(2*pause + 2*time.Second)
	c.awaitStep()
	c.awaitStep()
	c.record(slow())
	c.reply(server, client)
}

// peerHangs tells a client that got an error during the hang from one that had to wait for its end.
func peerHangs(c *cell) {
	client, server := c.awaitReply()
	c.awaitStep()
	read := make(chan observation, 1)
	c.workers.Go(func() { read <- client.receive(small) })
	c.awaitStep()
	early := len(read) > 0
	c.awaitStep()
	server.end(small)
	o := <-read
	if early {
		o.note += " during the hang"
	}
	c.record(o)
	c.record(client.receiveEnd())
}

func serverMoves(c *cell) {
	client := &keptClient{protocol: c.protocol, target: c.route[c.protocol]}
	defer client.close()
	c.record(c.request(client, 0))
	moved := c.background(func() observation {
		if err := client.await(c.ctx, func(name string) bool { return name != Old }); err != nil {
			return observation{"the client never reached the new server", err, true}
		}
		return observation{note: "the client reached the new server"}
	})
	c.awaitStep()
	c.record(moved())
}
