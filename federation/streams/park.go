package streams

import (
	"bytes"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/federation/catalog"
)

// Beyond any of these limits, a parked message is judged by the document that this cluster holds.
const (
	maxParked      = 256
	maxParkedBytes = catalog.MaxBytes
	parkFor        = 30 * time.Second
)

// parked holds the messages of a stream that wait for a document which their publisher announced before them.
type parked struct {
	messages []parkedMessage // oldest first
	bytes    int
	// releasing is set while one of them is handled.
	releasing bool
}

type parkedMessage struct {
	message *cataloguepb.SubscribeResponse
	size    int
	needs   offer
	until   time.Time
}

// expiry is when the oldest message stops waiting, or zero.
func (p *parked) expiry() time.Time {
	if len(p.messages) == 0 {
		return time.Time{}
	}
	return p.messages[0].until
}

// park reports whether m has to wait, and stores it if so. A catalogue under the signer of the one held needs no new
// document, so endpoint changes do not wait for one.
func (s *session) park(m *cataloguepb.SubscribeResponse) bool {
	p := &s.fetcher.parked
	manifest := manifestOf(m)
	if p.releasing || manifest == nil && m.GetRecovery() == nil && m.GetAudit() == nil {
		return false
	}
	// Catalogues stay in order among themselves, and so do the other messages.
	queued := slices.ContainsFunc(p.messages, func(o parkedMessage) bool { return (manifestOf(o.message) == nil) == (manifest == nil) })
	if !queued && (manifest != nil && s.knowsSigner(manifest) || !s.fetcher.newest.needed(s.subscriber.config.Document())) {
		return false
	}
	size := proto.Size(m)
	p.messages = append(p.messages, parkedMessage{message: m, size: size, needs: s.fetcher.newest, until: time.Now().Add(parkFor)})
	p.bytes += size
	return true
}

func manifestOf(m *cataloguepb.SubscribeResponse) *cataloguepb.SignedManifest {
	if snapshot := m.GetSnapshot(); snapshot != nil {
		return snapshot.GetManifest()
	}
	return m.GetDelta().GetManifest()
}

// knowsSigner reports whether a manifest has the certificates of the catalogue held. A partial one then omits them.
func (s *session) knowsSigner(m *cataloguepb.SignedManifest) bool {
	return s.held != nil && (len(m.GetChain()) == 0 || slices.EqualFunc(m.GetChain(), s.held.Manifest.GetChain(), bytes.Equal))
}

// release handles the parked messages that need not or cannot wait any longer.
func (s *session) release(ctx context.Context, have DocumentVersion, now time.Time) error {
	p := &s.fetcher.parked
	p.releasing = true
	defer func() { p.releasing = false }()
	for len(p.messages) > 0 {
		first := p.messages[0]
		// The publisher's own documents may be on a branch that this cluster rejects.
		coming := first.needs.needed(have) && s.fetcher.futile != attempt{have, s.fetcher.newest.version}
		if coming && now.Before(first.until) && len(p.messages) <= maxParked && p.bytes <= maxParkedBytes {
			break
		}
		p.messages, p.bytes = slices.Delete(p.messages, 0, 1), p.bytes-first.size
		if err := s.handle(ctx, first.message); err != nil {
			return err
		}
	}
	return nil
}
