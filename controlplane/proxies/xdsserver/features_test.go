package xdsserver

import (
	"slices"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/feature"
	"isthmus.dev/isthmus/xds/hostload"
	"isthmus.dev/isthmus/xds/stream"
)

// announce opens a stream with a list of features, and returns the first resources of each type that it requests.
func (p *plane) announce(instance string, features []string, types ...string) (state xds.State) {
	client, cancel := p.open(instance)
	defer cancel()
	for i, typeURL := range types {
		m := stream.RequestMessage(xds.Request{TypeURL: typeURL, Subscribe: []string{xds.Wildcard}})
		if i == 0 {
			m.Node = &corev3.Node{ClientFeatures: features}
		}
		if err := client.Send(m); err != nil {
			p.t.Fatal(err)
		}
	}
	for pending := slices.Clone(types); len(pending) > 0; {
		m, err := client.Recv()
		if err != nil {
			p.t.Fatalf("wait for %q: %v", pending, err)
		}
		state = state.Apply(m.TypeUrl, stream.Response(m).Resources, nil)
		pending = slices.DeleteFunc(pending, func(typeURL string) bool { return typeURL == m.TypeUrl })
		p.say(client, xds.Request{TypeURL: m.TypeUrl, Nonce: m.Nonce})
	}
	return state
}

func TestAnnouncedFeatureRequestsItsResource(t *testing.T) {
	p := newPlane(t, nil)
	p.publish(1)
	state := p.announce("client", feature.Headless.Names(), xds.OnDemandType)
	if _, ok := state.Get(xds.OnDemandType, hostload.HeadlessKey); !ok {
		t.Errorf("a proxy that loads headless Services lacks %s", hostload.HeadlessKey)
	}
}

func TestEveryProxyGetsTheSameListeners(t *testing.T) {
	p := newPlane(t, nil)
	p.publish(1)
	want := p.announce("current", feature.Set(0).Names(), xds.ListenerType).Version(xds.ListenerType)
	if got := p.announce("future", []string{feature.FinalForm, "isthmus.unknown"}, xds.ListenerType).Version(xds.ListenerType); got != want {
		t.Errorf("a proxy with other names gets the listeners %s, want %s", got, want)
	}
}

// until: 10, because agents strip the marks for control planes of 0.8.0
func TestReturningAgentIsSentOnlyChangedListeners(t *testing.T) {
	p := newPlane(t, nil)
	p.publish(1)
	held := xds.NewClient(p.announce("client", feature.Set(0).Names(), xds.ListenerType))
	held.Subscribe(xds.ListenerType, xds.Wildcard)
	first := held.Connect()[0]
	first.StripMarks()
	delete(first.InitialVersions, translate.OutboundListener)
	client, _ := p.open("client")
	p.say(client, first)
	m, err := client.Recv()
	if err != nil || len(first.InitialVersions) == 0 || len(m.Resources) != 1 {
		t.Errorf("an agent that has %d listeners and lacks one is sent %d (%v)", len(first.InitialVersions), len(m.GetResources()), err)
	}
}
