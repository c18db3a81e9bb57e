package addresses

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/mesh"
)

func TestAnnouncedAddressIsUsedOnceTheMemberRespondsThere(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.announce(first + "," + second)
		time.Sleep(10 * time.Minute)
		f.expect("the load balancers are not ready", "west", westAt)
		if got := f.checks(); got != "gateway-announced" {
			t.Errorf("checks: got %q, want a warning about the announcement", got)
		}
		f.listen("west", second)
		f.expect("one is ready", "west", second)
		f.listen("west", first, second)
		f.expect("both are ready", "west", first+","+second)
		if got := f.checks(); got != "" {
			t.Errorf("checks: got %q, want none", got)
		}
		f.restart()
		f.expect("after a leader change", "west", first+","+second)
		f.listen("west", westAt)
		f.announce(westAt)
		f.expect("it has moved back", "west", westAt)
	})
}

func TestLaterDocumentEntryWins(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.listen("west", first, second, third)
		f.announce(first)
		f.list("north", northAt)
		f.expect("a document about another member", "west", first)
		f.list("west", second)
		f.expect("a document about this member", "west", second)
		f.list("west", westAt)
		f.expect("the first entry again", "west", westAt)

		r := f.announcement(third)
		r.Seq, r.Listed = r.GetSeq()+1, first
		f.must(f.receive("west", r))
		f.list("west", first)
		f.expect("the member had that document when it announced", "west", third)
	})
}

func TestBadAnnouncementsChangeNothing(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.set(func() {
			f.names = map[string]string{"link.example.com": "169.254.0.9", "self.example.com": "127.0.0.1"}
		})
		for list, want := range map[string]codes.Code{
			"127.0.0.1:1": codes.InvalidArgument, "gw.localhost:1": codes.InvalidArgument, "169.254.0.9:1": codes.InvalidArgument,
			"[fe80::1]:1": codes.InvalidArgument, "[::ffff:169.254.0.9]:1": codes.InvalidArgument, "0.0.0.0:1": codes.InvalidArgument,
			"": codes.InvalidArgument, first + "," + first: codes.InvalidArgument, strings.Repeat(",", 1<<20): codes.InvalidArgument,
			first + ",169.254.0.9:1": codes.InvalidArgument,
			northAt:                  codes.OK, "link.example.com:1": codes.OK, "self.example.com:1": codes.OK,
		} {
			if err := f.receive("west", f.announcement(list)); status.Code(err) != want {
				t.Errorf("%.40q: got %v, want %s", list, err, want)
			}
			f.expect(fmt.Sprintf("%.40q", list), "west", westAt)
		}
		if dialled := slices.Compact(locked(f, func() []string { return slices.Clone(f.dialled) })); !slices.Equal(dialled, []string{northAt}) {
			t.Errorf("dialled %v, want only north's address", dialled)
		}
		f.list("west", "")
		for _, name := range []mesh.ClusterName{"west", "east", ""} {
			if err := f.receive(name, f.announcement(first)); status.Code(err) != codes.PermissionDenied {
				t.Errorf("%q, which is evicted or not another member: got %v", name, err)
			}
		}
	})
}

func TestReplayedAnnouncementIsRejected(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.listen("west", first, second)
		old := f.announcement(first)
		f.must(f.receive("west", old))
		f.announce(second)
		if f.receive("west", old) == nil {
			t.Error("accepted an announcement after a later one")
		}
		f.expect("replayed", "west", second)
		f.list("west", second)
		f.restart()
		if f.receive("west", old) == nil {
			t.Error("accepted an announcement after a later document entry")
		}
		f.expect("replayed after a restart", "west", second)
	})
}

func TestNewAddressEverySecondIsLimited(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		const seconds = 100
		used, at := map[string]bool{}, ""
		for i := range seconds {
			at = fmt.Sprint("198.51.100.9:", i+1)
			f.listen("west", at)
			f.announce(at)
			time.Sleep(time.Second)
			west, _ := f.Trust().Member("west")
			used[join(west.Gateways)] = true
		}
		if limit := changesAtOnce + int(seconds*time.Second/changeEvery); len(used) > limit {
			t.Errorf("%d addresses were used, want at most %d", len(used), limit)
		}
		f.expect("the last address", "west", at)
	})
}

func TestAnnouncedNameIsResolved(t *testing.T) {
	simulate(t, func(_ *testing.T, f *fixture) {
		f.listen("west", first)
		f.announce("west.example.com:1")
		f.expect("no DNS record yet", "west", westAt)
		f.set(func() { f.names["west.example.com"] = "198.51.100.1" })
		f.expect("with a record", "west", first)
	})
}

func TestGossipReplacesOnlyAnAddressThatFails(t *testing.T) {
	simulate(t, func(_ *testing.T, f *fixture) {
		say := func(seq uint64, at string) {
			f.set(func() {
				f.down, f.said = []mesh.ClusterName{"west"}, gossip.Meta{Seq: seq, Gateways: []netip.AddrPort{netip.MustParseAddrPort(at)}}
			})
		}
		f.listen("west", westAt, first)
		say(1, first)
		f.expect("the address in use works", "west", westAt)
		say(0, first)
		f.listen("west", first, "169.254.0.9:1")
		f.expect("replayed from before the document", "west", westAt)
		say(1, "169.254.0.9:1")
		f.expect("link-local", "west", westAt)
		say(1, first)
		f.expect("current", "west", first)
	})
}

func TestOwnAddressIsPublishedWhenTheAuthorityReturns(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.set(func() { f.authority = status.Error(codes.Unavailable, "down") })
		f.must(f.Set(t.Context(), []string{first}))
		f.must(f.Set(t.Context(), []string{second}))
		f.restart()
		f.expect("the authority is down", "east", second)
		if got := f.checks(); got != "gateway-published" {
			t.Errorf("checks: got %q, want a warning about the document", got)
		}
		f.list("east", first)
		f.expect("the earlier request had arrived", "east", second)
		f.set(func() { f.authority, f.requests = nil, nil })
		f.expect("the authority is back", "east", second)
		if got := locked(f, func() []string { return f.requests }); !slices.Equal(got, []string{second}) || f.Pending() != nil {
			t.Errorf("requested %v, pending %v; want one accepted request for %s", got, f.Pending(), second)
		}
		f.list("east", second)
		f.list("east", first)
		f.expect("a rejoin with another address", "east", first)
	})
}

func TestRejectedOwnAddressChangesNothing(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.set(func() { f.authority = status.Error(codes.ResourceExhausted, "too often") })
		f.must(f.Set(t.Context(), []string{first}))
		for _, at := range []string{"127.0.0.1:1", "169.254.0.9:1", northAt, "nonsense"} {
			if f.Set(t.Context(), []string{at}) == nil {
				t.Errorf("accepted %s", at)
			}
		}
		f.set(func() { f.authority = status.Error(codes.InvalidArgument, "no") })
		if f.Set(t.Context(), []string{second}) == nil {
			t.Error("accepted an address that the authority rejects")
		}
		f.set(func() { f.authority, f.storeDown = nil, true })
		if f.Set(t.Context(), []string{third}) == nil {
			t.Error("accepted an address that cannot be stored")
		}
		f.expect("after the rejections", "east", first)
		f.set(func() { f.storeDown = false })
		f.listen("east", northAt)
		f.must(f.Set(t.Context(), []string{northAt})) // it was reassigned
	})
}

func TestLearnedAddressIsUsedWhileTheStoreIsDown(t *testing.T) {
	simulate(t, func(_ *testing.T, f *fixture) {
		f.set(func() { f.storeDown = true })
		f.listen("west", first)
		f.announce(first)
		f.expect("the store is down", "west", first)
		f.set(func() { f.storeDown = false })
		time.Sleep(time.Minute)
		f.restart()
		f.expect("stored later", "west", first)
		f.set(func() { f.files[tableFile] = []byte(`{"format":1,"entries":{"west":{"gateways":"?"}}}`) })
		f.restart()
		f.expect("the file is damaged", "west", westAt)
	})
}

func TestOverrideLastsUntilItIsRemovedOrOutdated(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		override := func(addresses ...string) Overridden {
			result, err := f.Override(t.Context(), "west", addresses)
			f.must(err)
			return result
		}
		if override(first).Unreachable == nil {
			t.Error("no warning about an address that does not respond")
		}
		f.restart()
		f.announce(westAt)
		f.expect("the member announces the document's address", "west", first)
		f.listen("west", first, second)
		f.announce(second)
		f.expect("the override works", "west", first)
		f.listen("west", second)
		f.expect("the member has moved on", "west", second)
		override(third)
		f.list("west", first)
		f.expect("a later document entry", "west", first)
		override(third)
		override()
		f.expect("removed", "west", first)
		for name, at := range map[mesh.ClusterName]string{"east": third, "south": third, "west": northAt, "north": "169.254.0.9:1"} {
			if _, err := f.Override(t.Context(), name, []string{at}); err == nil {
				t.Errorf("accepted %s for %s", at, name)
			}
		}
	})
}

func TestProbeObjectsOnlyWhileTheOldAddressAloneWorks(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		for _, c := range []struct {
			listening []string
			premature bool
		}{{[]string{westAt}, true}, {[]string{westAt, first}, false}, {[]string{first}, false}, {nil, false}} {
			f.listen("west", c.listening...)
			if got, err := f.probe(t.Context(), "west", first); err != nil || got != c.premature {
				t.Errorf("listening at %v: got %t, %v; want %t", c.listening, got, err, c.premature)
			}
		}
		if _, err := f.probe(t.Context(), "west", "169.254.0.9:1"); status.Code(err) != codes.InvalidArgument {
			t.Errorf("link-local: got %v", err)
		}
		f.listen("west", first)
		began := time.Now()
		for range 20 {
			_, err := f.probe(t.Context(), "west", first)
			f.must(err)
		}
		if took := time.Since(began); took < (20-probesAtOnce)*publishRetry {
			t.Errorf("20 probes took %s of simulated time, want them limited", took)
		}
	})
}
