package xdsproxy

import (
	"crypto/x509"
	"io"
	"testing"

	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/proxy/internal/identity"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/xds"
)

func TestCaughtUpOnlyAfterMissedEndpoints(t *testing.T) {
	key, err := ca.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	c := newChain(nil, &identity.Identity{Key: key, Chain: []*x509.Certificate{{Raw: []byte("leaf")}}})
	with := func(name, version string) xds.State {
		body := &anypb.Any{TypeUrl: xds.EndpointType, Value: []byte(version)}
		return c.state.Apply(xds.EndpointType, []xds.Resource{{Name: name, Version: version, Body: body}}, nil)
	}
	reconnect := func(state xds.State) {
		c.hub.take(linkEvent{err: io.EOF})
		c.hub.settle()
		if c.hub.CaughtUp() {
			t.Error("the report outlasts its stream")
		}
		c.state = state
		c.connect()
		c.hub.take(linkEvent{served: true})
	}
	expect := func(when string, envoyRuns, want bool) {
		t.Helper()
		for c.step(envoyRuns) {
		}
		if got := c.hub.CaughtUp(); got != want {
			t.Errorf("%s: caught up is %v, want %v", when, got, want)
		}
	}

	reconnect(with("slot", "1"))
	c.start()
	expect("at the start", true, false)
	reconnect(c.state)
	expect("after an outage without a change", true, false)
	c.hub.catchUp.resumed = c.hub.catchUp.resumed.Add(-2 * catchUpTime)
	c.set(with("slot", "2"))
	expect("after a later change on an open stream", true, false)
	reconnect(with("other", "1"))
	expect("after it missed only a new resource", true, false)
	reconnect(with("slot", "3"))
	expect("before Envoy has the missed change", false, false)
	expect("once Envoy has it", true, true)
	reconnect(c.state)
	expect("on the next stream", true, false)
}
