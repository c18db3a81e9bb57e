package replica

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/testport"
)

func TestSucceedListsTheLatestLeadersAtOtherAddresses(t *testing.T) {
	stored, leaders := []byte("damaged"), []Announcement{}
	for i, step := range []struct {
		host byte
		want []int // indexes of earlier steps
	}{{1, nil}, {2, []int{0}}, {2, []int{0}}, {1, []int{2}}, {3, []int{3, 2}}, {4, []int{4, 3, 2}}, {5, []int{5, 4, 3, 2}}, {6, []int{6, 5, 4, 3}}} {
		leader := NewAnnouncement("leader", netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, step.host}), 15011))
		var want []Announcement
		for _, earlier := range step.want {
			want = append(want, leaders[earlier])
		}
		data, got, err := leader.Succeed(stored)
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("leader %d has the predecessors %v (%v), want %v", i, got, err, want)
		}
		if parsed, err := ParseAnnouncement(data); err != nil || parsed != leader {
			t.Fatalf("followers read %v (%v), want %v", parsed, err, leader)
		}
		stored, leaders = data, append(leaders, leader)
	}
}

func TestDismissRetriesUntilTheLeaderIsGone(t *testing.T) {
	l, err := net.Listen("tcp", testport.Reserve(t).String())
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	leader := NewAnnouncement("leader", l.Addr().(*net.TCPAddr).AddrPort())
	dismissed := make(chan struct{})
	running.Go(func() { leader.Dismiss(ctx); close(dismissed) })
	first, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	first.Close()

	var server LinkServer
	notices := server.Listener(ProtocolDismiss)
	context.AfterFunc(ctx, func() { notices.Close() })
	serving, stop := context.WithCancel(ctx)
	defer stop()
	running.Go(func() { _ = server.Serve(serving, l, leader, slog.New(slog.DiscardHandler)) })
	NewAnnouncement("earlier", leader.Address).Dismiss(ctx)
	if ctx.Err() != nil {
		t.Fatal("Dismiss keeps connecting to a later leader at the same address")
	}
	notice, err := notices.Accept()
	if err != nil {
		t.Fatal("the leader was not told after a failed attempt")
	}
	notice.Close()
	stop()
	if <-dismissed; ctx.Err() != nil {
		t.Error("Dismiss keeps connecting to a leader that has exited")
	}
}
