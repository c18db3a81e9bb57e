package xdsproxy

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"testing"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"pgregory.net/rapid"

	"isthmus.dev/isthmus/proxy/identity"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/stream"
)

// chain is a control plane, a hub and an Envoy in one goroutine, joined by queues that the test empties when it likes.
type chain struct {
	t     *rapid.T
	hub   *Proxy
	state xds.State    // of the control plane
	up    *xds.Session // nil: no stream
	wire  *clientEnd   // the hub's end of it
	down  []xds.Response

	envoy    *xds.Client  // nil: none runs
	local    *xds.Session // the agent's end of its stream
	number   int64
	sequence uint64
	toEnvoy  []xds.Response
	boot     bool        // Envoy has not asked for listeners yet
	given    []xds.State // to any Envoy, by sequence
}

// clientEnd collects what the hub sends.
type clientEnd struct {
	clientStream
	sent []xds.Request
}

func (e *clientEnd) Send(m *discoveryv3.DeltaDiscoveryRequest) error {
	e.sent = append(e.sent, stream.Request(m))
	return nil
}

// fakeIdentity has a fixed certificate and records the trust anchors that it receives.
type fakeIdentity struct {
	Identity
	current            *identity.Identity
	preferred, anchors []byte
}

func identityOf(c *proxytest.CA) *fakeIdentity {
	return &fakeIdentity{current: &identity.Identity{Key: c.Intermediate.Signer, Chain: c.Intermediate.Chain}}
}

func (f *fakeIdentity) Current() *identity.Identity { return f.current }
func (f *fakeIdentity) Prefers(pem []byte) bool     { return bytes.Equal(pem, f.preferred) }
func (f *fakeIdentity) SetAnchors(pem []byte) error { f.anchors = pem; return nil }

func newChain(t *rapid.T, id *identity.Identity) *chain {
	return &chain{t: t, hub: New(Config{Identity: &fakeIdentity{current: id}, Log: slog.New(slog.DiscardHandler)})}
}

// connect opens a new stream to the control plane.
func (c *chain) connect() {
	c.up, c.down = xds.NewSession(xds.Config{Authoritative: true, MaxResources: 2}), nil
	c.down = append(c.down, c.up.Update(c.state)...)
	c.wire = &clientEnd{}
	c.hub.take(linkEvent{stream: c.wire})
	c.after()
}

// set gives the control plane another state.
func (c *chain) set(state xds.State) {
	c.state = state
	if c.up != nil {
		c.down = append(c.down, c.up.Update(state)...)
	}
}

// after brings what the hub has said where it belongs.
func (c *chain) after() {
	c.hub.settle()
	for c.wire != nil && len(c.wire.sent) > 0 {
		r := c.wire.sent[0]
		c.wire.sent = c.wire.sent[1:]
		c.down = append(c.down, c.up.Request(r)...)
	}
	if p := c.hub.published.Load(); c.local != nil && p != nil && p.sequence != c.sequence {
		c.sequence = p.sequence
		c.given = append(c.given, make([]xds.State, max(0, int(p.sequence)+1-len(c.given)))...)
		c.given[p.sequence] = p.state
		c.toEnvoy = append(c.toEnvoy, c.local.Update(p.state)...)
		c.report()
	}
}

// pass lets a tick pass, as the hub does: only while something waits for it.
func (c *chain) pass() {
	if c.hub.verdict.waits() {
		c.hub.verdict.tick(tick)
	}
}

func (c *chain) report() {
	r := envoyReport{stream: c.number, sequence: c.sequence, types: c.local.Status(nil), process: c.number, secretIDs: secretIDs{serial: fmt.Sprint(c.sequence)}}
	if err := c.hub.observe(r); err != nil {
		c.t.Fatal(err)
	}
	c.after()
}

// start starts an Envoy: it asks for clusters first.
func (c *chain) start() {
	c.number++
	c.envoy, c.local, c.sequence, c.toEnvoy, c.boot = xds.NewClient(xds.State{}), xds.NewSession(xds.Config{}), 0, nil, true
	c.say(c.envoy.Subscribe(xds.ClusterType, xds.Wildcard), c.envoy.Subscribe(xds.EndpointType, xds.Wildcard))
	c.after()
}

func (c *chain) say(requests ...xds.Request) {
	for _, r := range requests {
		c.toEnvoy = append(c.toEnvoy, c.local.Request(r)...)
	}
	c.report()
}

func (c *chain) kill() {
	if c.envoy == nil {
		return
	}
	c.envoy, c.local = nil, nil
	_ = c.hub.observe(envoyReport{stream: c.number, gone: true})
	c.after()
}

// step lets one message arrive; false when none is under way.
func (c *chain) step(envoyRuns bool) bool {
	if len(c.down) > 0 {
		r := c.down[0]
		c.down = c.down[1:]
		var m discoveryv3.DeltaDiscoveryResponse
		if err := proto.Unmarshal(stream.ResponseMessage(r).Materialize(), &m); err != nil {
			c.t.Fatal(err)
		}
		c.hub.take(linkEvent{message: &m})
		c.after()
		return true
	}
	if !envoyRuns || c.envoy == nil || len(c.toEnvoy) == 0 {
		return false
	}
	r := c.toEnvoy[0]
	c.toEnvoy = c.toEnvoy[1:]
	if err := c.envoy.Receive(r); err != nil {
		c.t.Fatal(err)
	}
	var bad []string
	for _, x := range r.Resources {
		if string(x.Body.Value) == "bad" {
			bad = append(bad, x.Name)
		}
	}
	req, _ := c.envoy.Ack(r.TypeURL)
	if len(bad) > 0 {
		// It was accepted above: once more, to be refused.
		req.Nack = "bad"
		for _, name := range bad {
			c.dropped(r.TypeURL, name)
		}
	}
	if c.boot && r.TypeURL == xds.ClusterType {
		c.boot = false
		c.say(req, c.envoy.Subscribe(xds.ListenerType, xds.Wildcard), c.envoy.Subscribe(xds.RouteType, xds.Wildcard), c.envoy.Subscribe(xds.SecretType, xds.Wildcard))
		return true
	}
	c.say(req)
	return true
}

// dropped: Envoy has no longer what it refused.
func (c *chain) dropped(typeURL, name string) {
	_ = c.envoy.Receive(xds.Response{TypeURL: typeURL, Nonce: "none", Removed: []string{name}})
	_, _ = c.envoy.Ack(typeURL)
}

// shown: no secret that Envoy has is older than those that it is said to show and verify by.
func (c *chain) shown() {
	said, _ := strconv.Atoi(c.hub.uptake.taken.serial) // 0: nothing
	if c.envoy == nil || said == 0 {
		return
	}
	for r := range c.envoy.State().All(xds.SecretType) {
		if !slices.ContainsFunc(c.given[said:], func(s xds.State) bool { g, _ := s.Get(xds.SecretType, r.Name); return g.Version == r.Version }) {
			c.t.Fatalf("Envoy is said to have the secrets of publication %d, its %s is older", said, r.Name)
		}
	}
}

// honest: where the control plane believes that the proxy is up to date, it is.
func (c *chain) honest() {
	c.shown()
	if c.up == nil {
		return
	}
	for _, s := range c.up.Status(nil) {
		if !s.Synced || !forEnvoy(s.TypeURL) || slices.Contains(c.hub.Behind(), s.TypeURL) {
			continue
		}
		for r := range c.state.All(s.TypeURL) {
			var got xds.Resource
			if c.envoy != nil {
				got, _ = c.envoy.State().Get(s.TypeURL, r.Name)
			}
			if got.Version != r.Version {
				c.t.Fatalf("%s %s is called synced at %s, Envoy has %q", s.TypeURL, r.Name, r.Version, got.Version)
			}
		}
	}
}

// drawUpstream is a State in which now and then a resource is one that Envoy refuses.
func drawUpstream(t *rapid.T) xds.State {
	var s xds.State
	for _, typ := range xds.Types {
		for i := range rapid.IntRange(1, 4).Draw(t, "size") {
			name, content := fmt.Sprint("x", i), rapid.SampledFrom([]string{"1", "2", "3", "4", "bad"}).Draw(t, "content")
			if !forEnvoy(typ) || (typ == xds.SecretType && content == "bad") {
				continue
			}
			s = s.Apply(typ, []xds.Resource{{Name: name, Version: "v-" + content, Body: &anypb.Any{TypeUrl: typ, Value: []byte(content)}}}, nil)
		}
	}
	return s
}

// TestTruth: whatever stands still, dies, comes back or is refused, the control plane never believes that Envoy has what
// it has not; and when all run again, everything that is good arrives.
func TestTruth(t *testing.T) {
	key, err := ca.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	id := &identity.Identity{Key: key, Chain: []*x509.Certificate{{Raw: []byte("leaf")}}}
	rapid.Check(t, func(t *rapid.T) {
		c := newChain(t, id)
		c.state = drawUpstream(t)
		c.connect()
		c.start()
		stopped := false
		for range rapid.IntRange(0, 60).Draw(t, "steps") {
			switch rapid.IntRange(0, 14).Draw(t, "step") {
			case 0:
				c.set(drawUpstream(t))
			case 1:
				c.connect()
			case 2:
				c.kill()
			case 3:
				if c.envoy == nil {
					c.start()
				}
			case 4:
				stopped = !stopped
			case 5, 6:
				for range rapid.IntRange(1, 120).Draw(t, "ticks") {
					c.pass()
				}
				c.after()
			default:
				for range rapid.IntRange(1, 40).Draw(t, "messages") {
					c.step(!stopped)
					c.honest()
				}
			}
			c.honest()
		}
		if c.envoy == nil {
			c.start()
		}
		for n := 0; c.step(true) || c.up.Waiting() || c.local.Waiting() || n < 3; n++ {
			if n > 10000 {
				t.Fatal("never comes to rest")
			}
			c.down = append(c.down, c.up.Tick()...)
			c.toEnvoy = append(c.toEnvoy, c.local.Tick()...)
			c.report()
			c.pass()
			c.after()
			c.honest()
		}
		for _, typ := range envoyTypes {
			for r := range c.state.All(typ) {
				if got, _ := c.envoy.State().Get(typ, r.Name); string(r.Body.Value) != "bad" && got.Version != r.Version {
					t.Fatalf("%s %s: Envoy has %q, want %q", typ, r.Name, got.Version, r.Version)
				}
			}
		}
		for _, s := range c.up.Status(nil) {
			for r := range c.state.All(s.TypeURL) {
				if bad := string(r.Body.Value) == "bad"; bad != slices.Contains(s.Refused, r.Name) {
					t.Fatalf("%s %s is at %s, and the control plane has these as rejected: %v", s.TypeURL, r.Name, r.Version, s.Refused)
				}
			}
		}
	})
}

// TestLateRejectionSurvivesEnvoyRestart restarts Envoy while the agent requests a rejected route again. The new Envoy has not
// requested routes when the response arrives, so the agent acknowledges it, and must report the rejection once more.
func TestLateRejectionSurvivesEnvoyRestart(t *testing.T) {
	key, err := ca.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	id := &identity.Identity{Key: key, Chain: []*x509.Certificate{{Raw: []byte("leaf")}}}
	rapid.Check(t, func(t *rapid.T) {
		c := newChain(t, id)
		bad := xds.Resource{Name: "route", Version: "v-bad", Body: &anypb.Any{TypeUrl: xds.RouteType, Value: []byte("bad")}}
		c.state = c.state.Apply(xds.RouteType, []xds.Resource{bad}, nil)
		c.connect()
		c.start()
		for c.step(false) {
		}
		for range rapid.IntRange(1, 3).Draw(t, "restarts") {
			for len(c.down) == 0 && c.step(true) {
			}
			if len(c.down) == 0 {
				t.Fatal("the agent did not request the rejected route again")
			}
			c.kill()
			c.start()
			for c.step(false) {
			}
		}
		for c.step(true) {
		}
		status := c.up.Status(nil)
		routes := status[slices.IndexFunc(status, func(s xds.TypeStatus) bool { return s.TypeURL == xds.RouteType })]
		if !slices.Equal(routes.Refused, []string{"route"}) {
			t.Fatalf("the control plane has these routes as rejected: %v", routes.Refused)
		}
	})
}
