//go:build integration

package suspect

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/proxy/rewrite/direct"
	"isthmus.dev/isthmus/proxy/rewrite/dualstack"
	"isthmus.dev/isthmus/proxy/rewrite/upstreamlimit"
	"isthmus.dev/isthmus/proxy/rewrite/websocket"
	"isthmus.dev/isthmus/proxy/tcpconn/deadport"
	"isthmus.dev/isthmus/proxy/xdsproxy"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/xds"
)

// sidecarSteps returns a function that makes the steps of a sidecar. They share what does not follow from the configuration.
func sidecarSteps(s *sidecar) func(*Detector, *websocket.Twins) *rewrite.Driver {
	return func(d *Detector, twins *websocket.Twins) *rewrite.Driver {
		return rewrite.New(slices.Concat(dualstack.New(mesh.Sidecar, quiet).Steps(), d.Steps(), direct.New("", d).Steps(),
			deadport.New(quiet).Steps(), s.loader.Steps(), twins.Steps(), upstreamlimit.New(1000, 0).Steps())...)
	}
}

// equalsScratch mixes the resources of all configurations so far at random, while verdicts change and Envoy requests twins.
// Padding and keepalives depend on the past by design, and have their own tests.
func equalsScratch(t *testing.T, s *sidecar) {
	seed := rand.Uint64()
	random, newDriver := rand.New(rand.NewPCG(seed, 0)), sidecarSteps(s)
	var pool []xds.Resource
	var peers []peer
	for _, state := range s.history {
		for _, typeURL := range rewrite.Types {
			pool = slices.AppendSeq(pool, state.All(typeURL))
		}
	}
	slices.SortFunc(pool, func(a, b xds.Resource) int { return strings.Compare(a.Name+a.Version, b.Name+b.Version) })
	for _, r := range pool {
		for p := range endpoints(decodeAssignment(r)) {
			peers = append(peers, p)
		}
	}
	detector, twins, request := New(Config{}), &websocket.Twins{}, xds.Request{TypeURL: xds.ClusterType}
	driver, state := newDriver(detector, twins), s.sent
	for step := range 60 {
		for range 15 {
			switch r, n := pool[random.IntN(len(pool))], random.IntN(20); {
			case n == 0:
				detector.marks.Store(&marks{suspects: map[peer]verdict{peers[random.IntN(len(peers))]: []verdict{suspected, abandoned}[step%2]}})
			case n == 1:
				request.Subscribe = append(request.Subscribe, twinPrefix+r.Name)
				twins.Observe(request)
			case n < 8:
				state = state.Apply(r.Body.TypeUrl, nil, []string{r.Name})
			default:
				state = state.Apply(r.Body.TypeUrl, []xds.Resource{r}, nil)
			}
		}
		freshDetector, freshTwins := New(Config{}), &websocket.Twins{}
		freshDetector.marks.Store(detector.marks.Load())
		freshTwins.Observe(request)
		got, want := driver.Apply(state), newDriver(freshDetector, freshTwins).Apply(state)
		for _, typeURL := range rewrite.Types {
			if stale, left := xds.Diff(got, want, typeURL); len(stale)+len(left) > 0 {
				t.Fatalf("seed %d, step %d, %s: %q are stale or missing, and %q are left over", seed, step, typeURL, stale, left)
			}
		}
	}
}

// followsTheChange counts the resources that the steps get when a host comes and its endpoints change.
func followsTheChange(t *testing.T, s *sidecar) {
	withHost := func(state xds.State, i int) xds.State {
		all := []xds.Resource{listenerAt(t, s.sent, s.names[ratingsHost], 8080)}
		for _, typeURL := range rewrite.Types {
			all = append(all, of(s.sent, typeURL, ratingsHost)...)
		}
		for _, r := range all {
			renamed := strings.NewReplacer("ratings", fmt.Sprintf("host%03d", i), "_8080", fmt.Sprintf("_1%03d", i))
			copied := xds.Encoded(renamed.Replace(r.Name), r.Body.MessageName(), []byte(renamed.Replace(string(r.Body.Value))))
			state = state.Apply(r.Body.TypeUrl, []xds.Resource{copied}, nil)
		}
		return state
	}
	work := func(hosts int) (seen counter) {
		state := s.sent
		for i := range hosts {
			state = withHost(state, i)
		}
		detector := New(Config{})
		detector.marks.Store(&marks{suspects: map[peer]verdict{{address: netip.MustParseAddrPort(ratingsPod + ":8080")}: suspected}})
		loaded := withHost(state, hosts)
		s.serve(t, xdsproxy.Config{
			Tunnels: &seen, Suspects: detector, Demand: s.loader, DeadPorts: deadport.New(quiet), Upstreams: upstreamlimit.New(1000, 0),
			Families: dualstack.New(mesh.Sidecar, quiet), Direct: direct.New("", detector), PortOffset: portOffset,
		}, state, loaded, assign(t, loaded, meshtest.ClusterName(ledgerHost, 9001), ledgerPod+":1"))
		return seen[1:]
	}
	if few, many := work(3), work(30); !slices.Equal(few, many) || few[0] == 0 || few[1] != 1 {
		t.Errorf("a new host and an endpoint change rewrite %v resources among 3 hosts, and %v among 30; want the same, and 1", few, many)
	}
}

// counter is a rewrite that counts its resources in each publication.
type counter []int

func (c *counter) Steps() []rewrite.Step {
	step := rewrite.Step{Prepare: func(*rewrite.Pass) { *c = append(*c, 0) }, Each: rewrite.Funcs{}}
	for _, typeURL := range rewrite.Types {
		step.Each[typeURL] = func(_ *rewrite.Call, r xds.Resource) xds.Resource {
			(*c)[len(*c)-1]++
			return r
		}
	}
	return []rewrite.Step{step}
}
