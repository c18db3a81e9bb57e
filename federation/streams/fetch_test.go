//go:build integration

package streams

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
)

// threeNodes starts east, whose documents are watched, and two publishers.
func threeNodes(t *testing.T, prepare func(first *node)) (receiver, first, second *node) {
	f := newFederation(t)
	f.set(member(east, 1, "shop"), member(west, 2, "shop"), member(third, 3, "shop"))
	receiver, first, second = f.node(east), f.node(west), f.node(third)
	first.keep, second.keep = true, true
	prepare(first)
	for _, n := range []*node{receiver, first, second} {
		n.start()
	}
	settle(10 * time.Second)
	return receiver, first, second
}

func (n *node) wantDocuments(reason string, want ...string) {
	n.t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	if !slices.Equal(n.documents, want) {
		n.t.Errorf("%s: %s has received the documents %q, want %q", reason, n.name, n.documents, want)
	}
}

// claim announces a document that the node does not have.
func (n *node) claim(seq uint64) {
	n.mu.Lock()
	n.document = DocumentVersion{Term: 1, Seq: seq}
	n.mu.Unlock()
	n.publisher.DocumentChanged()
}

// stall makes a node hang on every fetch until the test ends.
func stall(n *node) {
	n.shortcut = func(DocumentVersion, [][32]byte) []*documentpb.Signed {
		<-n.t.Context().Done()
		return nil
	}
}

func TestDocumentIsFetchedAtOnceFromOneMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		receiver, first, second := threeNodes(t, func(*node) {})
		var want []string
		for i := range 5 {
			want = append(want, fmt.Sprint(i))
			first.issue(want[i])
			second.issue(want[i])
			settle(50 * time.Millisecond) // three messages
			receiver.wantDocuments("announced by two", want...)
		}
		settle(time.Minute)
		receiver.wantDocuments("later", want...)
	})
}

func TestSilentMemberLosesItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		receiver, silent, honest := threeNodes(t, stall)
		silent.issue("eviction")
		settle(50 * time.Millisecond)
		honest.issue("eviction")
		settle(fetchSilence / 2)
		receiver.wantDocuments("while the first has its turn")
		settle(fetchSilence)
		receiver.wantDocuments("after its turn", "eviction")
	})
}

func TestFalseAnnouncementsDelayNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		receiver, liar, honest := threeNodes(t, func(*node) {})
		var want []string
		for i := range 20 {
			liar.claim(uint64(1000 + i))
			settle(15 * time.Millisecond)
			want = append(want, fmt.Sprint(i))
			honest.issue(want[i])
			settle(100 * time.Millisecond)
			receiver.wantDocuments("beside a liar", want...)
		}
	})
}

func TestCatalogueWaitsForItsDocumentAndEndpointsDoNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		receiver, silent, exporter := threeNodes(t, stall)
		silent.issue("one")
		settle(50 * time.Millisecond)
		exporter.issue("one")
		exporter.publish(service("reviews", 1))
		exporter.publish(service("reviews", 2))
		settle(fetchSilence / 2)
		receiver.want("a new signer, before the document", third, false)
		settle(fetchSilence)
		receiver.want("a new signer, after the document", third, true, "reviews=2")

		receiver.subscriber.turn.take(&fetcher{received: func() int64 { return 0 }}, DocumentVersion{}, time.Now())
		exporter.issue("two")
		exporter.publish(service("reviews", 1))
		settle(100 * time.Millisecond)
		receiver.wantDocuments("while another stream has the turn", "one")
		receiver.want("the same signer", third, true, "reviews=1")
	})
}

// until: 10, see lastWithoutInterest
func TestOldSubscriberIsRejectedByName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, _, _ := threeNodes(t, func(*node) {})
		old.stop()
		conn, err := old.dialer.Dial(t.Context(), west, mesh.ALPNSync)
		if err != nil {
			t.Fatal(err)
		}
		client, err := tunnel.Client(conn)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = client.Close() }()
		stream, err := peerrpc.NewSyncClient(client).Subscribe(t.Context())
		if err == nil {
			err = stream.Send(&cataloguepb.SubscribeRequest{Kind: &cataloguepb.SubscribeRequest_Hello{Hello: &cataloguepb.Hello{}}})
		}
		if err == nil {
			_, err = stream.Recv()
		}
		if !strings.Contains(fmt.Sprint(err), "runs release 0.3.0") {
			t.Errorf("the stream ended with %v", err)
		}
	})
}

func TestFewOfManySubscribersAreInvitedAtOnce(t *testing.T) {
	p := &Publisher{streams: map[mesh.ClusterName]*stream{}}
	for i := range 1000 {
		if i == firstOffers && p.offerDelay() != 0 {
			t.Errorf("one of %d subscribers has to wait", i)
		}
		p.streams[mesh.ClusterName(fmt.Sprint(i))] = nil
	}
	invited := 0
	for range 100_000 {
		if wait := p.offerDelay(); wait == 0 {
			invited++
		} else if wait < offerWait || wait > 2*offerWait {
			t.Fatalf("a subscriber waits %v", wait)
		}
	}
	if want := 100 * firstOffers; invited < want/2 || invited > 2*want {
		t.Errorf("%d subscribers were invited in 100 rounds, want about %d", invited, want)
	}
}

func TestSlowFetchKeepsItsTurnForALimitedTime(t *testing.T) {
	var turn fetchTurn
	began := time.Now()
	now := began
	dripping := func(name mesh.ClusterName) *fetcher {
		return &fetcher{peer: name, received: func() int64 { return int64(now.Sub(began)/time.Second) * fetchProgress }}
	}
	var got []time.Duration
	for ; len(got) < 4; now = now.Add(time.Second) {
		if ok, _ := turn.take(dripping(mesh.ClusterName(fmt.Sprint(len(got)))), DocumentVersion{}, now); ok {
			got = append(got, now.Sub(began))
		}
	}
	if want := []time.Duration{0, fetchPatience, 3 * fetchPatience, 7 * fetchPatience}; !slices.Equal(got, want) {
		t.Errorf("fetches began after %v, want %v", got, want)
	}
}
