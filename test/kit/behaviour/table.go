// Package behaviour compares what applications see of a connection with and without a mesh.
//
// A cell of the table is one behaviour, in one protocol, on one path. Its control is the same behaviour and protocol over
// loopback. Both ends of every connection are in the calling process. The caller supplies the paths as functions that dial,
// and the servers as listeners, so this package does not know how they are set up.
package behaviour

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

// Protocol is what an application speaks, and how its port is configured.
type Protocol string

// The protocols of the table.
const (
	HTTP               Protocol = "HTTP"
	UndeclaredHTTP     Protocol = "undeclared HTTP"
	WebSocket          Protocol = "WebSocket"
	DedicatedWebSocket Protocol = "dedicated WebSocket"
	GRPC               Protocol = "gRPC"
	TCP                Protocol = "TCP"
	UndeclaredTCP      Protocol = "undeclared TCP"
)

// Families of protocols that applications speak alike.
var (
	Requests   = []Protocol{HTTP, UndeclaredHTTP}
	WebSockets = []Protocol{WebSocket, DedicatedWebSocket}
	Bytes      = []Protocol{TCP, UndeclaredTCP}
	All        = slices.Concat(Requests, WebSockets, []Protocol{GRPC}, Bytes)
)

// Target is a server's port, as a client reaches it.
type Target struct {
	// Host is the value of the Host header.
	Host string
	// Dial resolves the server's name anew. The connection must have no TCP keepalive, which would hide lost state.
	Dial func(context.Context) (net.Conn, error)
}

// Route has a Target for each protocol that a path carries. It must have one for HTTP.
type Route map[Protocol]Target

// Path leads from a client to two servers.
type Path struct {
	Name string
	// Steady leads to a server that is never disturbed.
	Steady Route
	// Disturbed leads to a server named [Old], on which the [Faults] act. No other traffic may reach it.
	Disturbed Route
	// Job leads to that server from a client that can exit. It may be nil.
	Job Route
	// Large selects downloads that fill the widest HTTP/2 window, for a caller that measures memory.
	Large bool
}

// Old is the name of the servers that [Faults.Move] replaces.
const Old = "old"

// Faults act on all paths at once.
type Faults interface {
	// Freeze stops the proxies in front of the disturbed servers, and Thaw resumes them.
	Freeze()
	Thaw()
	// EndJobs makes the clients of the Job routes exit. It does not wait for their proxies.
	EndJobs()
	// Move starts servers at other addresses, and then stops the disturbed ones.
	Move()
}

// Result is what the applications of one cell saw, and those of its control.
type Result struct {
	Behaviour, Path  string
	Protocol         Protocol
	Outcome, Control Outcome
}

// Outcome lists what the applications read, up to the first surprise.
type Outcome struct {
	Notes []string
	// Details has the errors behind the notes. They differ between runs.
	Details []string
	// Complete is set if the behaviour was played to its end.
	Complete bool
}

// Last returns the last note.
func (o Outcome) Last() string {
	if len(o.Notes) == 0 {
		return ""
	}
	return o.Notes[len(o.Notes)-1]
}

// Table is ready to run.
type Table struct {
	servers *Servers
	paths   []Path // the control is the first
	faults  Faults
	control *loopback
}

// New adds the control to some paths, whose listeners servers must serve.
func New(servers *Servers, paths []Path, faults Faults) (*Table, error) {
	control, err := newLoopback(servers)
	if err != nil {
		return nil, fmt.Errorf("start the control: %w", err)
	}
	return &Table{servers: servers, paths: append([]Path{control.path()}, paths...), faults: faults, control: control}, nil
}

// Close stops the control's servers.
func (t *Table) Close() { t.control.close() }

// Reach waits until every route leads to a server.
func (t *Table) Reach(ctx context.Context) error {
	return t.reach(ctx, func(p Path) []Route { return []Route{p.Steady, p.Disturbed, p.Job} })
}

func (t *Table) reach(ctx context.Context, routes func(Path) []Route) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var all sync.WaitGroup
	failed := make(chan error, len(t.paths))
	for _, p := range t.paths {
		all.Go(func() {
			for _, route := range routes(p) {
				for protocol, target := range route {
					if err := Reach(ctx, protocol, target); err != nil {
						failed <- fmt.Errorf("%s, %s to %s: %w", p.Name, protocol, target.Host, err)
						return
					}
				}
			}
		})
	}
	all.Wait()
	close(failed)
	return <-failed
}

// Run plays all cells. The behaviours that need a disturbed server take turns, beside all others.
func (t *Table) Run(ctx context.Context) ([]Result, error) {
	results := make([][]Result, len(behaviours))
	var steady sync.WaitGroup
	for i, b := range behaviours {
		if b.route == steadyRoute {
			steady.Go(func() { results[i] = t.play(ctx, b, nil) })
		}
	}
	var err error
	for i, b := range behaviours {
		if b.route != steadyRoute && err == nil {
			results[i], err = t.playDisturbed(ctx, b)
		}
	}
	steady.Wait()
	return slices.Concat(results...), err
}

// playDisturbed repeats a behaviour whose pause a busy machine has lengthened, because the mesh may then give up.
func (t *Table) playDisturbed(ctx context.Context, b behaviour) ([]Result, error) {
	for range 3 {
		if err := t.reach(ctx, func(p Path) []Route { return []Route{p.Disturbed} }); err != nil {
			return nil, fmt.Errorf("before %q: %w", b.name, err)
		}
		faults := &timedFaults{Faults: t.faults, control: t.control}
		if results := t.play(ctx, b, faults); b.longestFreeze == 0 || faults.frozenFor <= b.longestFreeze {
			return results, nil
		}
	}
	return nil, fmt.Errorf("%q: the machine is too busy to keep the pause below %v", b.name, b.longestFreeze)
}

// timedFaults measures the freeze, and moves the control's server too.
type timedFaults struct {
	Faults
	control   *loopback
	frozenAt  time.Time
	frozenFor time.Duration
}

func (f *timedFaults) Freeze() {
	f.frozenAt = time.Now()
	f.Faults.Freeze()
}

func (f *timedFaults) Thaw() {
	f.Faults.Thaw()
	f.frozenFor = time.Since(f.frozenAt)
}

func (f *timedFaults) Move() {
	f.control.move()
	f.Faults.Move()
}

func (t *Table) play(ctx context.Context, b behaviour, faults Faults) []Result {
	steps := make([]step, len(b.steps))
	var cells []*cell
	for _, p := range t.paths {
		route := map[routeKind]Route{steadyRoute: p.Steady, disturbedRoute: p.Disturbed, jobRoute: p.Job}[b.route]
		for _, protocol := range slices.Sorted(maps.Keys(route)) {
			if slices.Contains(b.protocols, protocol) {
				cells = append(cells, &cell{servers: t.servers, path: p, route: route, protocol: protocol, steps: steps})
			}
		}
	}
	for i := range steps {
		steps[i].arrived.Add(len(cells))
		steps[i].done = make(chan struct{})
	}
	var all sync.WaitGroup
	for _, c := range cells {
		all.Go(func() { c.run(ctx, b) })
	}
	for i, act := range b.steps {
		steps[i].arrived.Wait()
		act(faults)
		close(steps[i].done)
	}
	all.Wait()
	controls := map[Protocol]Outcome{}
	var results []Result
	for _, c := range cells {
		if c.path.Name == controlName {
			controls[c.protocol] = c.outcome
			continue
		}
		results = append(results, Result{b.name, c.path.Name, c.protocol, c.outcome, controls[c.protocol]})
	}
	return results
}
