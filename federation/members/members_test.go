package members

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/federation/federationtest"
	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/mesh"
)

type stream = streams.PeerStatus

func TestVerdict(t *testing.T) {
	now, held := time.Now(), mesh.CatalogueVersion{Revision: 1}
	for _, tt := range []struct {
		name         string
		gossip, want gossip.State
		stream       stream
		skew         time.Duration
		reason       string
	}{
		{"open", gossip.Ready, gossip.Ready, stream{Connected: true, Version: held}, 0, ""},
		{"idle", gossip.Ready, gossip.Ready, stream{Idle: true, Version: held}, 0, ""},
		{"only others can fetch", gossip.Ready, gossip.Suspect, stream{Idle: true, Version: held, LastError: "timeout"}, 0, "timeout"},
		{"relayed exporter", gossip.Ready, gossip.Suspect, stream{Idle: true, Version: held, Unreachable: true, Via: "hub"}, 0, "through hub"},
		{"no catalogue", gossip.Ready, gossip.Suspect, stream{Idle: true}, 0, "not arrived"},
		{"down", gossip.Dead, gossip.Dead, stream{Version: held, LastError: "refused"}, 0, "refused"},
		{"before the fetch", gossip.Dead, gossip.Dead, stream{Idle: true, Version: held}, 0, "recent news"},
		{"stopped", gossip.Left, gossip.Left, stream{Version: held, LastError: "refused"}, 0, "shut down"},
		{"wrong clock", gossip.Dead, gossip.Dead, stream{LastError: "TLS"}, -6 * time.Minute, "at least 6m0s behind"},
		{"clock corrected", gossip.Ready, gossip.Ready, stream{Connected: true, Version: held}, time.Hour, ""},
		{"a later outage", gossip.Dead, gossip.Dead, stream{LastSeen: now.Add(time.Second), LastError: "refused"}, time.Hour, "refused"},
	} {
		tt.stream.Cluster = "west"
		s := New(Config{
			Streams: func() []stream { return []stream{tt.stream} },
			Gossip:  func() []gossip.Peer { return []gossip.Peer{{Name: "west", State: tt.gossip}} },
		})
		s.skews.Store(mesh.ClusterName("west"), skew{tt.skew, now})
		if v := s.Verdicts()[0]; v.State != tt.want || !strings.Contains(v.Reason, tt.reason) || (v.Reason == "") != (tt.reason == "") {
			t.Errorf("%s: %s because %q, want %s because %q", tt.name, v.State, v.Reason, tt.want, tt.reason)
		}
	}
}

func TestSince(t *testing.T) {
	now := time.Now()
	before, after := now.Add(-time.Second), now.Add(time.Second)
	for _, tt := range []struct {
		stream stream
		want   Report
	}{
		{stream{Connected: true, Told: after}, Reported},
		{stream{Connected: true, Told: before}, Awaited},
		{stream{Told: after, Failed: before, LastError: "refused"}, Awaited},
		{stream{Failed: after, LastError: "refused"}, Silent},
		{stream{Idle: true, Told: after}, Unasked},
		{stream{Idle: true, Failed: before, LastError: "refused"}, Silent},
	} {
		if got := (&Contact{PeerStatus: tt.stream}).Since(now); got != tt.want {
			t.Errorf("Since = %d for %+v, want %d", got, tt.stream, tt.want)
		}
	}
}

func TestOnlyOtherMembersAreAdmitted(t *testing.T) {
	trust := &mesh.Trust{Self: "west", Members: []mesh.Member{{Name: "east"}, {Name: "west"}}}
	s := New(Config{Trust: func() *mesh.Trust { return trust }})
	from := func(cluster mesh.ClusterName) context.Context {
		state := tls.ConnectionState{PeerCertificates: []*x509.Certificate{federationtest.New(t).Leaf(cluster, mesh.PathFederation).Leaf}}
		return peer.NewContext(t.Context(), &peer.Peer{AuthInfo: credentials.TLSInfo{State: state}})
	}
	for _, tt := range []struct {
		name string
		err  error
		want codes.Code
	}{
		{"no certificate", s.admit(t.Context()), codes.Unauthenticated},
		{"not a member", s.admit(from("south")), codes.PermissionDenied},
		{"this cluster", s.admit(from("west")), codes.PermissionDenied},
		{"another member", s.admit(from("east")), codes.OK},
	} {
		if status.Code(tt.err) != tt.want {
			t.Errorf("%s: %v, want %s", tt.name, tt.err, tt.want)
		}
	}
}
