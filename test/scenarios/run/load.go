package run

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/scenarios/oracle"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

const (
	// patience exceeds the 8 to 9 s after which the mesh gives up on a silent peer.
	patience = 15 * time.Second
	users    = 6
	// stalledBytes is more than all buffers between a server and a client hold.
	stalledBytes   = 24 << 20
	stalledClients = 4
	// resumePatience is how long resumed calls may take. Another fault can hold them until a later event.
	resumePatience = 30 * time.Second
)

// caller is a loadgen.Caller, here or in a pod.
type caller interface {
	Do(context.Context, loadgen.Call) loadgen.Outcome
	Resume()
}

// source makes the calls of a flow.
type source struct {
	flow          scenario.Flow
	caller        caller
	address, host string
	// open counts the stalled calls and the sessions, and abandon has a function to end each.
	open    sync.WaitGroup
	abandon []func()
	// verified is the last series that met an expectation, and sticky the Sticky of that. settleFlow owns them.
	verified []oracle.Call
	sticky   string
}

// load sends every flow on a fixed schedule, and records all calls.
type load struct {
	scheduled context.Context // ends the schedules
	end       func()
	running   sync.WaitGroup
	sources   map[string]*source // by flow; owned by the test's goroutine
	callers   map[string]caller  // by pod; likewise

	mu       sync.Mutex // guards the rest
	lastID   int
	sent     map[string]int // by flow
	calls    []oracle.Call
	receipts map[int][]oracle.Receipt
}

func newLoad(ctx context.Context) *load {
	l := &load{sources: map[string]*source{}, callers: map[string]caller{}, sent: map[string]int{}, receipts: map[int][]oracle.Receipt{}}
	l.scheduled, l.end = context.WithCancel(ctx)
	return l
}

// connect starts a flow.
func (r *runner) connect(f scenario.Flow) (err error) {
	port := strconv.Itoa(f.Port)
	s := &source{flow: f}
	from := r.state.Pod(f.From)
	switch f.From {
	case scenario.Ingress:
		ingress, visitor := r.status().Clusters[0].Ingress, new(loadgen.Caller)
		r.t.Cleanup(visitor.Close)
		s.caller, s.host, s.address = visitor, scenario.IngressHost(f.To, f.Port), ingress.HTTP
		if f.Kind == loadgen.CallTLS {
			s.address = ingress.HTTPS
		}
	case scenario.Plaintext:
		from.Cluster, s.host = r.state.Pod(f.To).Cluster, r.pods[f.To].Address
	default:
		s.host = r.state.Service(f.To).Host(f.By)
	}
	if s.caller == nil {
		s.address = net.JoinHostPort(s.host, port)
		if f.Kind != loadgen.CallTLS {
			s.host = s.address
		}
		key := from.Cluster + "/" + from.Name
		if r.load.callers[key] == nil {
			if r.load.callers[key], err = r.bed.StartCaller(r.t.Context(), from.Cluster, from.Name); err != nil {
				return err
			}
		}
		s.caller = r.load.callers[key]
	}
	r.load.sources[f.Name] = s
	r.load.running.Go(func() { r.load.schedule(s) })
	return nil
}

func (l *load) schedule(s *source) {
	tick := time.NewTicker(s.flow.Interval())
	defer tick.Stop()
	for {
		select {
		case <-l.scheduled.Done():
			return
		case <-tick.C:
			l.running.Go(func() { l.call(s) })
		}
	}
}

// stop ends the schedules and waits for the calls in flight.
func (l *load) stop() {
	l.end()
	for name := range l.sources {
		l.running.Go(func() { l.resume(name) })
	}
	l.running.Wait()
}

func (l *load) stall(flow string) {
	for range stalledClients {
		l.hold(flow)
	}
	time.Sleep(2 * time.Second) // for the buffers to fill; if they have not, the event only tests less
}

// hold starts a call that lasts until resume: a stalled download for a GET, and otherwise a session.
func (l *load) hold(flow string) {
	s := l.sources[flow]
	ctx, abandon := context.WithCancel(context.Background())
	s.abandon = append(s.abandon, abandon)
	s.open.Go(func() { l.send(ctx, s, true) })
}

// endSessions lets the sessions complete. A proxy that shuts down would wait 30 s for them.
func (l *load) endSessions() {
	for _, s := range l.sources {
		s.caller.Resume()
	}
}

// resume completes the held calls of a flow. Those of its caller's other flows go on too.
func (l *load) resume(flow string) {
	s, done := l.sources[flow], make(chan struct{})
	go func() {
		s.open.Wait()
		close(done)
	}()
	for patience := time.After(resumePatience); ; {
		s.caller.Resume() // repeatedly, because a call may only just have started
		select {
		case <-done:
			return
		case <-patience:
			for _, abandon := range s.abandon {
				abandon()
			}
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// call makes and records one call that reads its response.
func (l *load) call(s *source) oracle.Call { return l.send(context.Background(), s, false) }

// burst makes n calls at once.
func (l *load) burst(f scenario.Flow, n int) []oracle.Call {
	calls := make([]oracle.Call, n)
	var all sync.WaitGroup
	for i := range calls {
		all.Go(func() { calls[i] = l.call(l.sources[f.Name]) })
	}
	all.Wait()
	return calls
}

func (l *load) send(ctx context.Context, s *source, hold bool) oracle.Call {
	f := s.flow
	l.mu.Lock()
	l.lastID++
	l.sent[f.Name]++
	id, user := l.lastID, fmt.Sprint("user-", l.sent[f.Name]%users)
	l.mu.Unlock()
	call := loadgen.Call{
		Order: loadgen.Order{
			ID: id, Kind: f.Kind, Up: f.Bytes, Down: f.Bytes, Work: time.Duration(f.WorkMs) * time.Millisecond,
			Fail: f.Fail, Drop: f.Drop, Abrupt: f.Abrupt,
		},
		Address: s.address, Host: s.host, Path: f.Path() + "?" + scenario.UserParameter + "=" + user,
		Header: map[string]string{scenario.UserHeader: user},
		Slow:   f.Slow, Pause: time.Duration(f.PauseMs) * time.Millisecond, Reuse: f.Reuse, Patience: patience,
	}
	if f.Kind == loadgen.CallGet {
		call.Up = 0
	}
	if f.Marked {
		call.Header[scenario.MarkedHeader] = "yes"
	}
	if f.Token != scenario.NoToken {
		call.Header["authorization"] = "Bearer " + f.Token.JWT()
	}
	switch {
	case hold && f.Kind == loadgen.CallGet:
		call.Stall, call.Down, call.Patience = true, stalledBytes, time.Hour
	case hold:
		call.Hold, call.Patience = true, time.Hour
	}
	c := oracle.Call{Flow: f, User: user, Stalled: call.Stall, Session: call.Hold, Start: time.Now()}
	c.Outcome = s.caller.Do(ctx, call)
	switch {
	case f.Doomed():
		c.Answer, c.Err = l.arrival(id, 200*time.Millisecond, c.Err)
	case f.Kind == loadgen.CallSend && c.Err == "":
		c.Answer, c.Err = l.arrival(id, patience, "the client wrote and closed, but the bytes did not arrive")
	}
	c.End = time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if got := l.receipts[id]; c.Err != "" && len(got) > 0 && got[len(got)-1].Stage == loadgen.Unclosed {
		c.Err += "; at the server, " + loadgen.NoClose
	}
	l.calls = append(l.calls, c)
	return c
}

// arrival waits until a server has received the whole of a call that has no response, or else returns the failure.
func (l *load) arrival(id int, limit time.Duration, failure string) (loadgen.Answer, string) {
	for end := time.Now().Add(limit); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		l.mu.Lock()
		complete := scenario.Filter(l.receipts[id], func(r oracle.Receipt) bool { return r.Stage == loadgen.Complete })
		l.mu.Unlock()
		if len(complete) > 0 {
			return complete[0].Answer, ""
		}
	}
	return loadgen.Answer{}, failure
}

func (l *load) receive(r loadgen.Receipt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.receipts[r.ID] = append(l.receipts[r.ID], oracle.Receipt{Receipt: r, At: time.Now()})
}

func (l *load) history(steps []oracle.Step) oracle.History {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := oracle.History{Steps: steps, Calls: slices.Clone(l.calls), Receipts: maps.Clone(l.receipts)}
	slices.SortFunc(h.Calls, func(a, b oracle.Call) int { return cmp.Compare(a.ID, b.ID) })
	return h
}
