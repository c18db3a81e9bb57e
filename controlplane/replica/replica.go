// Package replica connects the replicas of a control plane. The [Leader] sends each [Follower] the state that only the leader
// knows, and receives what the follower learns from its proxies. docs/design/replicas.md gives the reasons.
//
// A root CA rotation's gate also waits for:
//
//   - Each connected follower, until it has reported its certificates and stopped issuing under the previous root.
//   - A lost follower, for 35 s, because a follower without a leader issues only renewals after 30 s. It counts from the last report
//     that the leader confirmed, so delayed messages cannot extend that time. A new leader also waits 35 s, for followers that it has
//     never seen.
//   - After such a wait, each registered workload, until its proxy reports a certificate that is in the ledger. A proxy with an
//     unknown one is told to renew.
//
// A silent replica's proxies count as disconnected, and a connected proxy counts even if the ledger lacks it. A lagging follower may
// hold retired roots, so it rejects proxies that name a later trust epoch in their handshake.
package replica

import (
	"encoding/gob"
	"fmt"
	"net"
	"sync"
	"time"

	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/controlplane/proxies/xdsserver"
	"isthmus.dev/isthmus/controlplane/replica/mirror"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/trust/identity"
)

// The ALPN protocols of the link.
const (
	// protocolStream carries reports to the leader and updates to the follower, as gob. Replicas of two releases meet during an
	// upgrade, so fields may be added but not renamed, and an incompatible change needs a new protocol.
	protocolStream = "isthmus-stream/1"
	// protocolRelay carries the gRPC calls of proxies and machines that only the leader can serve.
	protocolRelay = "isthmus-relay/1"
)

const (
	// Each end sends a message at least once per heartbeat, and closes a stream that is silent for streamTimeout.
	heartbeat, streamTimeout = time.Second, 5 * time.Second
	// contactTimeout is how long a follower acts without hearing from a leader. It outlasts an election.
	contactTimeout = 30 * time.Second
	// silence is how long a lost follower may still issue first certificates.
	silence = contactTimeout + streamTimeout
	// lostGrace is how long a lost follower's workloads keep their health. Their proxies have moved by then.
	lostGrace = contactTimeout + 15*time.Second
	// dismissFor is how long a leader tries to reach a predecessor that does not respond. Its address may be gone for good.
	dismissFor = time.Hour
)

// update is a message from the leader. Every field is optional.
type update struct {
	// Authority is an encoded authorityData.
	Authority []byte
	Changes   []mirror.Change
	// Complete is set in the first message with state, which has all of it.
	Complete bool
	// Share is the number of proxies that the follower should have; 0: unchanged.
	Share    int
	Siblings map[string][]mesh.Host
	Orders   []order
	// Wishes is an encoded tappb.Wishes, if HasWishes.
	Wishes    []byte
	HasWishes bool
	Question  *question
	// Confirmed is the Clock of the last report that the leader has received. Heartbeats have it.
	Confirmed time.Duration
	// LedgerNearLimit comes with Confirmed. It is set while the leader may soon refuse certificates.
	LedgerNearLimit bool
}

type order struct {
	Stream uint64
	Order  proxies.Order
}

// question has an encoded workloadpb.Question.
type question struct {
	ID       uint64
	Proxy    mesh.ProxyID
	Question []byte
}

// report is a message from a follower. Every field is optional, and the leader handles them in this order.
type report struct {
	// Hello is set in the first message.
	Hello *hello
	// Clock is the age of the stream when the follower sent the report.
	Clock  time.Duration
	Issued []identity.Issued
	// Applied says that the follower has reported every certificate that it issued with another basis.
	Applied *goal
	Health  []healthEvent
	XDS     []xdsserver.Change
	Counts  *counts
	// Tap are encoded tappb.Told messages.
	Tap    [][]byte
	Answer *answer
	// Serving is sent when the follower accepts proxies, Draining when it starts to shut down, and Goodbye in its last message.
	Serving, Draining, Goodbye bool
}

type hello struct {
	Name string
	// Instance distinguishes the processes that have had this name.
	Instance string
	// Release is the follower's version.Release, or 0 for version.Unannounced.
	Release int `json:",omitempty"`
}

// goal is what a root CA rotation waits for.
type goal struct {
	Roots []mesh.RootID
	Basis identity.Basis
}

// healthEvent opens a health stream if Proxy is set, closes it if Closed is, and otherwise has an encoded workloadpb.HealthReport.
type healthEvent struct {
	Stream uint64
	Proxy  *mesh.ProxyID
	Report []byte
	Closed bool
}

// counts are the metrics that a follower has received over a period.
type counts struct {
	Cluster mesh.ClusterName
	Period  time.Duration
	Rows    map[traffic.Series]traffic.Counts
	Lost    uint64
	Open    *telemetry.OpenReport // the latest; nil if the period has none
}

// answer has the parts of a response to a question, or an encoded google.rpc.Status.
type answer struct {
	ID    uint64
	Parts [][]byte
	Error []byte
}

// stream is one end of a connection with protocolStream.
type stream[In, Out any] struct {
	net.Conn
	decoder *gob.Decoder

	mu      sync.Mutex // guards encoder
	encoder *gob.Encoder
}

func newStream[In, Out any](conn net.Conn) *stream[In, Out] {
	s := &stream[In, Out]{Conn: conn, encoder: gob.NewEncoder(conn)}
	s.decoder = gob.NewDecoder(s)
	return s
}

// Read applies the timeout to each read, so that a large message may take longer.
func (s *stream[In, Out]) Read(p []byte) (int, error) {
	if err := s.SetReadDeadline(time.Now().Add(streamTimeout)); err != nil {
		return 0, err
	}
	return s.Conn.Read(p)
}

func (s *stream[In, Out]) receive() (*In, error) {
	var m In
	if err := s.decoder.Decode(&m); err != nil {
		return nil, fmt.Errorf("receive: %w", err)
	}
	return &m, nil
}

func (s *stream[In, Out]) send(m *Out) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	// A peer may send heartbeats although it has stopped reading. What waits for it would then grow without limit.
	if err := s.SetWriteDeadline(time.Now().Add(contactTimeout)); err != nil {
		return fmt.Errorf("send: %w", err)
	}
	if err := s.encoder.Encode(m); err != nil {
		return fmt.Errorf("send: %w", err)
	}
	return nil
}

// beat sends the results of message until done is closed.
func (s *stream[In, Out]) beat(done <-chan struct{}, message func() *Out) error {
	for ticks := time.Tick(heartbeat); ; {
		select {
		case <-done:
			return nil
		case <-ticks:
		}
		if err := s.send(message()); err != nil {
			return err
		}
	}
}

// wake signals on a channel of capacity 1.
func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
