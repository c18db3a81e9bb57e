package xdsserver

import (
	"slices"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/controlplane/proxies/quarantine"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/feature"
)

// connection selects the configuration of one stream. It is owned by that stream.
type connection struct {
	*Server
	id     mesh.ProxyID
	proxy  *proxy
	number uint64 // see proxy.latest
	waker  *waker
	greet  func()
	// announced is a feature.Set. The goroutine that receives sets it before it passes on the first request.
	announced atomic.Uint32

	demand    demand
	selection *build.Selection // never nil, and never changed
	selected  bool             // false while it waits for its first configuration
	concerned bool             // whether a step has woken it
	takesAll  bool
	returned  bool        // whether the proxy had configuration before this stream
	poll      *time.Timer // runs while a host or the whole configuration is held
	partOf    *build.Plan // the plan of the last result of sinceRestore
	course    *course
	rejected  *quarantine.Quarantine
}

// begin precedes each check of the client's identity, and the call of state that follows, so that no later step goes unnoticed.
func (c *connection) begin() {
	c.streams.watchAll(c.waker)
	c.concerned = c.waker.concerned.Swap(false)
}

// request is stream.Source.Rewrite.
func (c *connection) request(req xds.Request) (xds.Request, error) {
	if !c.demand.started {
		features := feature.Set(c.announced.Load())
		c.selection = new(build.NewSelection(features))
		if req.TypeURL == xds.OnDemandType {
			req.Subscribe = slices.Concat(req.Subscribe, features.Keys())
		}
	}
	req.RestoreMarks() // until: 10, because agents strip them for control planes of 0.8.0
	c.returned = c.returned || len(req.InitialVersions) > 0
	return c.demand.request(req)
}

// state is stream.Source.State.
func (c *connection) state() (state xds.State, ok bool) {
	plan := c.plan.Load()
	if plan == nil || !plan.Serves() || !c.demand.started {
		return xds.State{}, false
	}
	if c.returned && c.restore.incomplete(plan, c.cfg.Now) {
		c.stopPolling()
		c.poll = time.AfterFunc(restorePoll, c.waker.wake)
		return c.sinceRestore(plan)
	}
	c.partOf = nil
	c.greet()
	if c.selected && c.concerned {
		c.course.changed(c.cfg.Now())
	}
	c.selected = true
	held := c.release(&c.demand, plan)
	if c.stopPolling(); len(held) > 0 {
		c.poll = time.AfterFunc(holdPoll, c.waker.wake)
	}
	state, selection := plan.Select(c.id, c.demand.current, *c.selection)
	c.selection = &selection
	c.takeAll(c.selection.TakesAll())
	if c.takesAll && c.selection.Incomplete() {
		c.selected = false // the plans that it waits for are no changes
		return xds.State{}, false
	}
	state = c.withReserve(state) // first: it changes the state's versions, by which the quarantine recognizes a verdict
	state = c.rejected.Apply(quarantine.Source{Proxy: c.id, Plan: *plan, Demand: c.demand.current, Selection: selection}, state)
	c.demand.selected(selection)
	if c.id.Kind == mesh.Edge { // it has every import, and subscribes only to report their use
		held = append(held, c.demand.usedHosts()...)
	}
	c.recordHosts(c.id, c.proxy, c.number, selection, held)
	if c.poll == nil && c.rejected.Idle() {
		c.streams.rest(c.waker, c.selection, c.cfg.Now())
	}
	return state, !c.selection.Incomplete()
}

func (c *connection) takeAll(all bool) {
	if all != c.takesAll {
		c.takesAll = all
		c.setTakesAll(c.waker, all)
	}
}

func (c *connection) stopPolling() {
	if c.poll != nil {
		c.poll.Stop()
		c.poll = nil
	}
}

func (c *connection) close() {
	c.stopPolling()
	c.setTakesAll(c.waker, false)
	c.streams.remove(c.waker)
}
