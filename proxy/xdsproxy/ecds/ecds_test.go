package ecds

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	chainv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/filter_chain/v3"
	jwtv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/jwt_authn/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"pgregory.net/rapid"

	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/packed"
)

const testRoutes, testFilter, testSlot = "http.80", "guard", "guard|http.80"

// Envoy rejects a chain with the first name everywhere, and one with the second only in a slot.
const rejected, rejectedInSlot = "bad", "odd"

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func unpack[M proto.Message](a *anypb.Any, into M) M { return must(into, a.UnmarshalTo(into)) }

// gateway is an agent with a model of Envoy. The name of the only virtual host says which chain its routes need.
type gateway struct {
	driver  *rewrite.Driver
	slots   *Slots
	stream  *Stream
	session *xds.Session
	input   xds.State

	toEnvoy []xds.Response
	toAgent []xds.Request

	routes *routev3.RouteConfiguration
	slot   string // the name of its chain
	last   string // the chain that the slot was last sent
	builds int    // of the slot's filters
}

func newGateway() *gateway {
	g := &gateway{slots: New(true)}
	g.driver = rewrite.New(g.slots.Steps()...)
	g.restartEnvoy()
	return g
}

func (g *gateway) restartEnvoy() {
	g.stream, g.session, g.routes, g.slot, g.last, g.toEnvoy = g.slots.Stream(), xds.NewSession(xds.Config{}), nil, "", "", nil
	g.toAgent = []xds.Request{
		{TypeURL: xds.RouteType, Subscribe: []string{testRoutes}}, {TypeURL: xds.ExtensionType, Subscribe: []string{testSlot}},
	}
}

// configure sets a chain, or none, and publishes.
func (g *gateway) configure(chain string, revision int) {
	config := &routev3.RouteConfiguration{
		Name: testRoutes, VirtualHosts: []*routev3.VirtualHost{{Name: chain, Domains: []string{fmt.Sprint(revision)}}},
	}
	if chain != "" {
		filters := &chainv3.FilterChain{Filters: []*corev3.TypedExtensionConfig{{Name: chain}}}
		config.TypedPerFilterConfig = map[string]*anypb.Any{testFilter: packed.New(&chainv3.FilterChainConfigPerRoute{FilterChain: filters})}
	}
	g.input = g.input.Apply(xds.RouteType, []xds.Resource{must(xds.New(testRoutes, config))}, nil)
	g.publish()
}

func (g *gateway) publish() { g.send(g.session.Update(g.driver.Apply(g.input))) }

func (g *gateway) send(responses []xds.Response) {
	for _, r := range responses {
		g.stream.Sent(r)
	}
	g.toEnvoy = append(g.toEnvoy, responses...)
}

func (g *gateway) agentReads() {
	if len(g.toAgent) > 0 {
		g.stream.Asked(g.toAgent[0])
		g.send(g.session.Request(g.toAgent[0]))
		g.toAgent = g.toAgent[1:]
	}
}

func (g *gateway) envoyReads() {
	if len(g.toEnvoy) == 0 {
		return
	}
	response := g.toEnvoy[0]
	verdict := xds.Request{TypeURL: response.TypeURL, Nonce: response.Nonce}
	for _, r := range response.Resources {
		if !g.accept(r) {
			verdict.Nack = "invalid"
		}
	}
	g.toEnvoy, g.toAgent = g.toEnvoy[1:], append(g.toAgent, verdict)
}

func (g *gateway) accept(r xds.Resource) bool {
	if r.Body.TypeUrl == xds.RouteType {
		config := unpack(r.Body, &routev3.RouteConfiguration{})
		if inlineChain(config) == rejected {
			return false
		}
		g.routes = config
		return true
	}
	chain := unpack(unpack(r.Body, &corev3.TypedExtensionConfig{}).TypedConfig, &chainv3.FilterChainConfig{}).DefaultFilterChain
	name := chain.Filters[0].Name
	if name == g.last {
		return true
	}
	g.last = name
	if name == rejected || name == rejectedInSlot {
		return false
	}
	g.slot = name
	g.builds++
	return true
}

func inlineChain(config *routev3.RouteConfiguration) string {
	if chain := config.GetTypedPerFilterConfig()[testFilter]; chain != nil {
		return unpack(chain, &chainv3.FilterChainConfigPerRoute{}).FilterChain.Filters[0].Name
	}
	return ""
}

func (g *gateway) usesSlot() bool { return g.routes.GetTypedPerFilterConfig()[testSlot] != nil }

func (g *gateway) settle() {
	for g.publish(); len(g.toAgent)+len(g.toEnvoy) > 0; g.publish() {
		g.agentReads()
		g.envoyReads()
	}
}

// check fails unless a request would pass exactly the chain of Envoy's routes.
func (g *gateway) check(t *rapid.T) {
	if g.routes == nil || g.usesSlot() && g.slot == "" { // the listener still waits
		return
	}
	runs := inlineChain(g.routes)
	if g.usesSlot() {
		runs += g.slot
	}
	if want := g.routes.VirtualHosts[0].Name; runs != want {
		t.Fatalf("routes that need the chain %q run %q", want, runs)
	}
}

func TestRoutesRunTheirOwnChainInEveryOrderOfMessages(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := newGateway()
		chains := rapid.SampledFrom([]string{"a", "b", "", rejected, rejectedInSlot})
		for _, step := range rapid.SliceOfN(rapid.IntRange(0, 30), 200, 200).Draw(t, "steps") {
			switch {
			case step == 30:
				g.restartEnvoy()
			case step > 26:
				g.configure(chains.Draw(t, "chain"), rapid.IntRange(0, 1).Draw(t, "revision"))
			default:
				[]func(){g.publish, g.agentReads, g.envoyReads}[step%3]()
			}
			g.check(t)
		}
		g.configure("a", 2)
		g.settle()
		builds := g.builds
		g.configure("a", 3)
		g.settle()
		g.check(t)
		if !g.usesSlot() || g.builds != builds {
			t.Fatalf("after another route's change, the slot is in use: %t, and was built %d more times", g.usesSlot(), g.builds-builds)
		}
	})
}

func TestRoutesThatDisableAFilterDisableItsSlot(t *testing.T) {
	routes := func() []*routev3.Route {
		off := map[string]*anypb.Any{testFilter: packed.New(&routev3.FilterConfig{Disabled: true})}
		return []*routev3.Route{{TypedPerFilterConfig: off}, {}}
	}
	config := &routev3.RouteConfiguration{
		TypedPerFilterConfig: map[string]*anypb.Any{testFilter: packed.New(&chainv3.FilterChainConfigPerRoute{})},
		VirtualHosts:         []*routev3.VirtualHost{{Routes: routes()}},
	}
	useSlot(config, testFilter, testSlot)
	var got []string
	for _, r := range config.VirtualHosts[0].Routes {
		got = append(got, strings.Join(slices.Sorted(maps.Keys(r.TypedPerFilterConfig)), " "))
	}
	if want := []string{testFilter + " " + testSlot, ""}; !slices.Equal(got, want) {
		t.Errorf("the routes disable %q, want %q", got, want)
	}
}

func TestSlotFetchesKeysWithoutWaitingForItsListener(t *testing.T) {
	remote := &jwtv3.JwtProvider_RemoteJwks{RemoteJwks: &jwtv3.RemoteJwks{AsyncFetch: &jwtv3.JwksAsyncFetch{}}}
	filter := packed.New(&jwtv3.JwtAuthentication{Providers: map[string]*jwtv3.JwtProvider{"a": {JwksSourceSpecifier: remote}}})
	chain := &chainv3.FilterChain{Filters: []*corev3.TypedExtensionConfig{{TypedConfig: filter}}}
	inRoute := packed.New(&chainv3.FilterChainConfigPerRoute{FilterChain: chain})
	slot := unpack(extension(testSlot, inRoute.Value), &corev3.TypedExtensionConfig{})
	filter = unpack(slot.TypedConfig, &chainv3.FilterChainConfig{}).DefaultFilterChain.Filters[0].TypedConfig
	if !unpack(filter, &jwtv3.JwtAuthentication{}).Providers["a"].GetRemoteJwks().AsyncFetch.FastListener {
		t.Error("fast_listener is not set")
	}
}
