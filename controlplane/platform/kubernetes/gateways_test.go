package kubernetes

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

// publishedPath is a member whose authority cluster accepts every move.
type publishedPath struct {
	platform.State
	mu   sync.Mutex // guards the following
	hubs []string
	log  []string // the changes, without repetitions of the Service's address
}

func (p *publishedPath) Snapshot() *world.Snapshot { return &world.Snapshot{Trust: p.trust()} }

func (p *publishedPath) trust() *mesh.Trust {
	p.mu.Lock()
	defer p.mu.Unlock()
	self := mesh.Member{Name: "shop"}
	for _, hub := range p.hubs {
		self.Via = append(self.Via, mesh.Tunnel{Hub: mesh.ClusterName(hub)})
	}
	return &mesh.Trust{Self: "shop", Members: []mesh.Member{self}}
}

func (p *publishedPath) use(_ context.Context, hubs []string) ([]mesh.Gateway, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hubs, p.log = hubs, append(p.log, strings.Join(hubs, ","))
	return nil, nil
}

func (p *publishedPath) move(context.Context, []string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hubs = nil; len(p.log) == 0 || p.log[len(p.log)-1] != "Service" {
		p.log = append(p.log, "Service")
	}
	return nil
}

func TestGatewayAddressFollowsTheDeclaredHubs(t *testing.T) {
	// One control plane, which runs for a minute.
	type run struct {
		via     string // the Helm value
		hubs    string // set before it starts, by a join token or a command
		address bool   // likewise
		want    string // the changes that it publishes
	}
	for why, runs := range map[string][]run{
		"declared hubs are set once":          {{via: "east,west", want: "east,west"}, {via: "east,west"}},
		"they follow the declaration":         {{want: "Service"}, {via: "east", want: "east"}, {via: "west", want: "west"}},
		"they end with it":                    {{via: "east", want: "east"}, {want: "Service"}},
		"also after an address by command":    {{address: true}, {via: "east", want: "east"}, {want: "Service"}},
		"hubs from a token are kept":          {{hubs: "east"}, {}},
		"a declaration replaces them":         {{hubs: "east", via: "west", want: "west"}},
		"or adopts them":                      {{hubs: "east", via: "east"}, {want: "Service"}},
		"an ended declaration has no effects": {{via: "east", want: "east"}, {want: "Service"}, {hubs: "west"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			leaders, err := store.OpenKept(filepath.Join(t.TempDir(), "leader"), memoryKeeper{})
			if err != nil {
				t.Fatal(err)
			}
			p := &publishedPath{}
			for i, r := range runs {
				g := gateways{via: r.via, leaders: leaders, state: p, monitor: reconcile.NewMonitor(), log: slog.New(slog.DiscardHandler)}
				g.find = func(context.Context) ([]string, string, error) { return []string{"192.0.2.1:15443"}, "", nil }
				if p.log = nil; r.hubs != "" {
					p.hubs = []string{r.hubs}
				}
				if r.address {
					_, err = g.Gateways(t.Context(), []string{"198.51.100.1:443"})
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				failed := g.follow(ctx, platform.ControlPlane{UseHubs: p.use, MoveGateways: p.move, Membership: platform.Membership{Trust: p.trust}})
				cancel()
				if err != nil || failed != nil || !slices.Equal(p.log, strings.Fields(r.want)) {
					t.Errorf("%s, run %d: published %q with errors %v and %v, want %q", why, i+1, p.log, err, failed, r.want)
				}
			}
		})
	}
}

func TestDeclaredHubsExcludeOtherAddresses(t *testing.T) {
	g := gateways{via: "east"}
	if got, err := g.Gateways(t.Context(), nil); len(got) > 0 || err != nil {
		t.Errorf("a join gets the addresses %v and error %v, want neither", got, err)
	}
	if _, err := g.Gateways(t.Context(), []string{"198.51.100.1:443"}); hint.CodeOf(err) != "usage" {
		t.Errorf("an address by command: got %v, want a usage error", err)
	}
}
