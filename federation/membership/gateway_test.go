package membership_test

import (
	"fmt"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

// TestGatewayAddressesAreValidated only validates: none of these addresses is dialled.
func TestGatewayAddressesAreValidated(t *testing.T) {
	key, err := ca.NewKey()
	must(t, err)
	for _, authority := range []string{"192.0.2.1:15443", "127.0.0.1:15443"} {
		f := &federation{t: t, clock: new(atomic.Int64)}
		f.east = f.open(t.TempDir())
		_, err := f.east.Found(membership.FoundRequest{Cluster: "east", Federation: "fed.test", Gateways: []string{authority}})
		must(t, err)
		a := f.east.Authority()
		_, err = a.Admit(t.Context(), join.Admission{Cluster: "west", Key: key.Public()})
		must(t, err)
		oneMachine := authority == "127.0.0.1:15443"
		for address, want := range map[string]bool{
			"10.0.0.1:1": true, "[2001:db8::1]:1": true, "west.example.com:1": true,
			"127.0.0.2:1": oneMachine, "[::1]:1": oneMachine, "[::ffff:127.0.0.1]:1": oneMachine, "west.localhost:1": oneMachine,
			"169.254.1.1:1": false, "[::ffff:169.254.1.1]:1": false, "[fe80::1]:1": false,
			"255.255.255.255:1": false, "0.1.2.3:1": false, "[::ffff:0.0.0.0]:1": false,
		} {
			gateways, err := document.ParseGateways([]string{"192.0.2.2:1", address})
			must(t, err) // documents of earlier releases may contain it
			_, admitted := a.Admit(t.Context(), join.Admission{Cluster: "west", Key: key.Public(), Gateways: gateways})
			for step, err := range map[string]error{
				"join":   a.Check(join.Admission{Cluster: "north", Key: key.Public(), Gateways: gateways}),
				"rejoin": a.Check(join.Admission{Cluster: "west", Rejoin: true, Key: key.Public(), Gateways: gateways}),
				"admit":  admitted,
				"move":   a.Move(t.Context(), "west", gateways),
			} {
				if (err == nil) != want || err != nil && hint.Of(err) == "" {
					t.Errorf("authority at %s, %s with %s: %v; want accepted: %v, or a hint", authority, step, address, err, want)
				}
			}
		}
	}
}

func TestFoundRejectsLinkLocalGateway(t *testing.T) {
	f := &federation{t: t, clock: new(atomic.Int64)}
	_, err := f.open(t.TempDir()).Found(membership.FoundRequest{Cluster: "east", Federation: "fed.test", Gateways: []string{"169.254.1.1:1"}})
	if err == nil {
		t.Error("founded with a link-local gateway")
	}
}

func TestMovesCannotFlushRetainedDocuments(t *testing.T) {
	f := &federation{t: t, clock: new(atomic.Int64)}
	dir := t.TempDir()
	f.east = f.open(dir)
	_, err := f.east.Found(membership.FoundRequest{Cluster: "east", Federation: "fed.test", Gateways: []string{"192.0.2.1:15443"}})
	must(t, err)
	for _, name := range []mesh.ClusterName{"west", "north"} {
		key, err := ca.NewKey()
		must(t, err)
		_, err = f.east.Authority().Admit(t.Context(), join.Admission{Cluster: name, Key: key.Public()})
		must(t, err)
	}
	port := 0
	move := func(c mesh.ClusterName) error {
		port++
		return f.east.Authority().Move(t.Context(), c, []mesh.Gateway{{Address: netip.MustParseAddrPort(fmt.Sprint("192.0.2.2:", port))}})
	}
	// An offline member can catch up for as long as its intermediate lives. West moves as often as it may in that time.
	const step, limit = 10 * 24 * time.Hour, 500
	moves := 0
	for elapsed := time.Duration(0); elapsed <= ca.IntermediateLife; elapsed += step {
		f.clock.Store(int64(elapsed))
		before := moves
		for err = move("west"); err == nil; err = move("west") {
			if moves++; moves > limit {
				t.Fatalf("west wrote more than %d of the 1,000 retained documents within %v", limit, elapsed)
			}
		}
		if status.Code(err) != codes.ResourceExhausted || moves == before {
			t.Fatalf("after %v: %d more moves, then %v; want some, then ResourceExhausted", elapsed, moves-before, err)
		}
	}
	f.east = f.open(dir)
	if move("west") == nil {
		t.Error("a restart of the authority renewed west's budget")
	}
	if err := move("north"); err != nil {
		t.Errorf("west used up north's budget: %v", err)
	}
}

func TestLargeDocumentsStillAllowSixteenMoves(t *testing.T) {
	f := &federation{t: t, clock: new(atomic.Int64)}
	f.east = f.open(t.TempDir())
	_, err := f.east.Found(membership.FoundRequest{Cluster: "east", Federation: "fed.test", Gateways: []string{"192.0.2.1:15443"}})
	must(t, err)
	key, err := ca.NewKey()
	must(t, err)
	_, err = f.east.Authority().Admit(t.Context(), join.Admission{Cluster: "west", Key: key.Public()})
	must(t, err)
	var namespaces []string
	for i := range 1000 {
		namespaces = append(namespaces, fmt.Sprintf("n%062d", i))
	}
	_, err = f.east.Grant("west", namespaces, false)
	must(t, err)
	moves := -1
	for ; err == nil && moves < 100; moves++ {
		address := netip.MustParseAddrPort(fmt.Sprint("192.0.2.2:", 100+moves))
		err = f.east.Authority().Move(t.Context(), "west", []mesh.Gateway{{Address: address}})
	}
	if moves != 16 || status.Code(err) != codes.ResourceExhausted {
		t.Errorf("%d moves, then %v; want 16, then ResourceExhausted", moves, err)
	}
}
