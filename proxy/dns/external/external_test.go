package external

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/trust/store"
	"isthmus.dev/isthmus/xds"
)

var (
	wildcard      = &Entry{Host: "*.example", VIP: netip.MustParseAddr("240.240.0.1"), Ports: []uint32{443}, Resolves: true}
	first, second = netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
)

// fixture has an upstream that gives every name the address upstream, or fails if that is invalid.
type fixture struct {
	*Hosts
	upstream netip.Addr
	kernel   map[netip.Addr]netip.Addr
}

func newFixture(t *testing.T) *fixture {
	dir, err := store.Open(filepath.Join(t.TempDir(), "state"))
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{upstream: first, kernel: map[netip.Addr]netip.Addr{}}
	f.Hosts = New(Config{
		Store: dir, Log: slog.New(slog.DiscardHandler),
		Lookup: func(context.Context, string) Answer {
			if !f.upstream.IsValid() {
				return Answer{}
			}
			return Answer{Outcome: Found, Addresses: []netip.Addr{f.upstream}, TTL: 5 * time.Second}
		},
		Translate: func(virtual, actual netip.Addr, replace bool) error {
			if replace || !f.kernel[virtual].IsValid() {
				f.kernel[virtual] = actual
			}
			return nil
		},
	})
	return f
}

func TestAddressFollowsItsNameAcrossOutagesAndRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		alias, _ := f.Resolve(t.Context(), "a.example", wildcard)
		for _, upstream := range []netip.Addr{second, {}} {
			f.upstream = upstream
			time.Sleep(5 * time.Second)
			if got, _ := f.Resolve(t.Context(), "a.example", wildcard); got != alias || f.kernel[alias] != second {
				t.Errorf("upstream %s: got %s leading to %s, want %s leading to %s", upstream, got, f.kernel[got], alias, second)
			}
		}
		stopped, stop := context.WithCancel(t.Context())
		stop()
		f.persist(stopped)
		if got := New(f.cfg).Real(t.Context(), alias); got != second {
			t.Errorf("after a restart %s leads to %s, want %s", alias, got, second)
		}
	})
}

func TestAliasesAreDistinctAndLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		reserved := f.freeAlias("0.example")
		index, err := xds.New(xds.OnDemandIndex, &workloadpb.OnDemand{Index: &workloadpb.OnDemandIndex{Reserved: []string{reserved.String()}}})
		if err != nil {
			t.Fatal(err)
		}
		f.Update(xds.State{}.Apply(xds.OnDemandType, []xds.Resource{index}, nil))
		taken := map[netip.Addr]bool{reserved: true, wildcard.VIP: true}
		for i := range maxBindings {
			alias, _ := f.Resolve(t.Context(), fmt.Sprint(i, ".example"), wildcard)
			if taken[alias] {
				t.Fatalf("name %d got %s, which is taken", i, alias)
			}
			taken[alias] = true
		}
		if got, _ := f.Resolve(t.Context(), "more.example", wildcard); got != wildcard.VIP {
			t.Errorf("a name beyond the limit got %s, want the shared VIP", got)
		}
		time.Sleep(2 * minIdle)
		if got, _ := f.Resolve(t.Context(), "more.example", wildcard); got == wildcard.VIP || len(f.bindings) != maxBindings {
			t.Errorf("got %s with %d names, want an idle name to be displaced", got, len(f.bindings))
		}
	})
}

func TestNoPortIsUnlistedInAStoredEntryWithoutPorts(t *testing.T) {
	f := newFixture(t)
	alias, _ := f.Resolve(t.Context(), "a.example", wildcard)
	table, err := xds.New(wildcard.Host, &workloadpb.NameTable{Addresses: map[string]string{wildcard.Host: wildcard.VIP.String()}})
	if err != nil {
		t.Fatal(err)
	}
	f.Update(xds.State{}.Apply(xds.NameTableType, []xds.Resource{table}, nil))
	if to, _ := f.At(alias); !to.Entry.Lists(443) {
		t.Error("a connection would skip the entry's rules")
	}
}
