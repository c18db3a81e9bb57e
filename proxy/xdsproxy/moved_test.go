package xdsproxy

import (
	"crypto/x509"
	"io"
	"slices"
	"testing"

	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/identity"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/xds"
)

func TestMovedSlotsAreReportedFromAcceptanceUntilConfirmation(t *testing.T) {
	key, err := ca.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	c := newChain(nil, &identity.Identity{Key: key, Chain: []*x509.Certificate{{Raw: []byte("leaf")}}})
	with := func(name, version string) xds.State {
		body := &anypb.Any{TypeUrl: xds.EndpointType, Value: []byte(version)}
		return c.state.Apply(xds.EndpointType, []xds.Resource{{Name: name, Version: version, Body: body}}, nil)
	}
	c.hub.cfg.Kind = mesh.EastWest
	reconnect := func(state xds.State) {
		c.hub.take(linkEvent{err: io.EOF})
		c.hub.settle()
		c.state = state
		c.connect()
		c.hub.take(linkEvent{served: true})
	}
	expect := func(when string, envoyRuns bool, want ...string) uint64 {
		t.Helper()
		for c.step(envoyRuns) {
		}
		got, batch := c.hub.MovedSlots()
		if !slices.Equal(got, want) {
			t.Errorf("%s: moved slots are %v, want %v", when, got, want)
		}
		return batch
	}

	reconnect(with("slot", "1"))
	c.start()
	expect("at the start", true)
	reconnect(with("other", "1"))
	expect("after it missed only a new resource", true)
	c.set(with("slot", "2"))
	expect("before Envoy has a change", false)
	first := expect("once Envoy has it", true, "slot")
	reconnect(with("slot", "3"))
	expect("on the next stream", true, "slot")
	c.hub.ConfirmMoved(first)
	second := expect("after a change that the confirmation may have preceded", true, "slot")
	c.hub.ConfirmMoved(first)
	expect("after a repeated confirmation", true, "slot")
	c.hub.ConfirmMoved(second)
	expect("after both confirmations", true)
}
