package streams

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync"
	"time"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/streams/streamplan"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
)

// ownFile is the file of this cluster's own catalogue.
const ownFile = "own"

// history is how many catalogues a publisher remembers to make deltas from.
const history = 8

// publication is a published catalogue, and the form from which each subscriber gets its part.
type publication struct {
	holding *catalog.Holding
	edition *catalog.Edition
}

// PublisherConfig configures a Publisher.
type PublisherConfig struct {
	// Dir keeps the published catalogue.
	Dir string
	// Revision is the least that versions have; 0: Dir says where to go on.
	Revision uint64
	// Advanced writes down that a higher revision is used from now on, because somebody has published under this one; nil: Dir has it.
	Advanced func(revision uint64) error
	// Trust is the present trust section; nil while in no federation.
	Trust func() *mesh.Trust
	// Verifier is made from the present anchors.
	Verifier func() *anchor.Verifier
	// Signer is the present leaf of path [mesh.PathCatalog].
	Signer func() (catalog.Signer, error)
	// Document is the newest document held, ChainAfter those after a version, oldest first. Where the document held of
	// that very version has another hash, the chain begins with it: the peer has to learn that there are two.
	Document func() DocumentVersion
	// Marks are those of the peer's hello, see [SubscriberConfig].Marks.
	ChainAfter func(v DocumentVersion, marks [][32]byte) []*documentpb.Signed
	// Shortcut is ChainAfter for subscribers that can skip documents. Nil: ChainAfter serves them too.
	Shortcut func(v DocumentVersion, marks [][32]byte) []*documentpb.Signed
	// Subscribed, if not nil, is told when a member opens a stream: it is up, so the own stream to it may be tried at
	// once ([Subscriber.Nudge]). It must not wait.
	Subscribed func(mesh.ClusterName)
	// Kept is sent beside documents; nil: nothing is.
	Kept *Kept
	// Plan is shared with the [Subscriber]. Without one, no notices about other members are sent.
	Plan *streamplan.Plan
	// Peer tells who calls; nil means [tunnel.PeerCluster].
	Peer func(context.Context) (mesh.ClusterName, bool)
	Log  *slog.Logger // nil: none
}

// Validate names the field that is missing.
func (c *PublisherConfig) Validate() error {
	switch {
	case c.Dir == "":
		return errors.New("streams.PublisherConfig needs the field Dir")
	case c.Trust == nil || c.Verifier == nil || c.Signer == nil:
		return errors.New("streams.PublisherConfig needs the fields Trust, Verifier and Signer")
	case c.Document == nil || c.ChainAfter == nil:
		return errors.New("streams.PublisherConfig needs the fields Document and ChainAfter")
	}
	return nil
}

// Publisher keeps this cluster's catalogue and serves syncrpc.Sync. Its methods may be called from any goroutine.
type Publisher struct {
	peerrpc.UnimplementedSyncServer
	config PublisherConfig
	disk   disk

	members mesh.MemberIndex

	publishing sync.Mutex // one publication at a time; taken before mu

	mu sync.Mutex // guards everything below
	// recorded is the highest version that may have been used, from disk, from publishing or from evidence.
	recorded mesh.CatalogueVersion
	// loaded is the catalogue of before the restart, if it still verifies; it is served once services are known
	// to be the same.
	loaded *catalog.Holding
	// known is what the catalogue of before the restart says of its services.
	known immutable.Map[mesh.ServiceName, catalog.Known]
	work  catalog.Work
	// recent are the published catalogues, the present one last.
	recent []publication
	// changed is closed and replaced when there is something new for the streams.
	changed chan struct{}
	streams map[mesh.ClusterName]*stream
	// gone is when the last stream of a cluster ended that has none.
	gone map[mesh.ClusterName]time.Time
	// vouched is the first version that the present intermediate vouches for.
	vouched mesh.CatalogueVersion
	// question is the number of the latest, see AskRules.
	question uint64
	heard    bell.Bell // rung when a subscriber came, went, acknowledged, reported or answered
}

// NewPublisher makes a publisher; [Publisher.Load] comes next.
func NewPublisher(c PublisherConfig) (*Publisher, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	if c.Peer == nil {
		c.Peer = tunnel.PeerCluster
	}
	if c.Plan == nil {
		c.Plan = fullMesh(c.Trust)
	}
	if c.Subscribed == nil {
		c.Subscribed = func(mesh.ClusterName) {}
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	return &Publisher{config: c, disk: disk{c.Dir}, changed: make(chan struct{}), streams: map[mesh.ClusterName]*stream{}, gone: map[mesh.ClusterName]time.Time{}}, nil
}

// Load reads what was published before a restart, so that versions go on above it. A damaged file is reported and
// ignored: the other members then say what they hold (see Evidence in the protocol).
func (p *Publisher) Load() error {
	if err := p.disk.open(); err != nil {
		return err
	}
	s, err := p.disk.read(ownFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var v mesh.CatalogueVersion
	var known immutable.Map[mesh.ServiceName, catalog.Known]
	if err == nil {
		v, known, err = catalog.Recorded(s)
	}
	if err == nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.recorded, p.known = v, known
		if from, ok := p.self(); ok {
			// An error means that it has to be signed anew.
			p.loaded, _ = catalog.Verify(s, from, nil)
		}
		return nil
	}
	p.config.Log.Warn("this cluster's stored catalogue is damaged, restarting its version numbers", "err", err)
	return nil
}

// self is this cluster as an exporter; false while in no federation.
func (p *Publisher) self() (catalog.Exporter, bool) {
	t := p.config.Trust()
	if t == nil {
		return catalog.Exporter{}, false
	}
	m, ok := t.Member(t.Self)
	return catalog.Exporter{Federation: t.Federation, Member: m, Verifier: p.config.Verifier()}, ok
}

// Known is what the catalogue of before the restart says of its services ([catalog.View].Known); empty before
// [Publisher.Load].
func (p *Publisher) Known() immutable.Map[mesh.ServiceName, catalog.Known] {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known
}

// Work is what publishing took since the start.
func (p *Publisher) Work() catalog.Work {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.work
}

// Publish makes an export the catalogue of this cluster. It signs nothing where the services are those already published
// by the present incarnation with the present signer, so it may be called whenever something might have changed: the
// services, the document, the signer's certificate. While in no federation nothing is published.
func (p *Publisher) Publish(e catalog.Exports) error {
	p.publishing.Lock()
	defer p.publishing.Unlock()
	self, ok := p.self()
	if !ok {
		return nil
	}
	signer, err := p.config.Signer()
	if err != nil {
		return fmt.Errorf("publish catalogue: %w", err)
	}
	p.mu.Lock()
	present, version := p.present(), p.recorded
	if present == nil {
		present = p.loaded
	}
	p.mu.Unlock()
	if present.Announces(e) && present.Version() == version && version.Incarnation == self.Member.Incarnation && version.Revision >= p.config.Revision && signedBy(present, signer) {
		return p.take(present, signer)
	}
	next, err := catalog.Sign(p.draft(self, next(version, self.Member.Incarnation, p.config.Revision)), e, signer)
	if err != nil {
		return fmt.Errorf("publish catalogue: %w", err)
	}
	if err := p.disk.write(ownFile, next, true); err != nil {
		return fmt.Errorf("publish catalogue: %w", err)
	}
	return p.take(next, signer)
}

func (p *Publisher) draft(self catalog.Exporter, v mesh.CatalogueVersion) catalog.Draft {
	return catalog.Draft{Cluster: self.Member.Name, Federation: self.Federation, Version: v, IssuedUnix: time.Now().Unix()}
}

// next is the version after held, of that revision or a higher one.
func next(held mesh.CatalogueVersion, incarnation, revision uint64) mesh.CatalogueVersion {
	if held.Incarnation != incarnation || held.Revision < max(revision, 1) {
		return mesh.CatalogueVersion{Incarnation: incarnation, Revision: max(revision, 1), Sequence: 1}
	}
	held.Sequence++
	return held
}

func signedBy(h *catalog.Holding, s catalog.Signer) bool {
	chain := h.Manifest.GetChain()
	return len(chain) > 0 && len(s.Chain) > 0 && bytes.Equal(chain[0], s.Chain[0])
}

// take makes h, which signer has signed, the present catalogue and tells the streams. It needs publishing.
func (p *Publisher) take(h *catalog.Holding, signer catalog.Signer) error {
	if p.Published() == h {
		return nil
	}
	e, err := catalog.NewEdition(h.Wire(), catalog.VersionToWire(h.Version()), signer.Key)
	if err != nil {
		return fmt.Errorf("publish catalogue: %w", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.loaded = nil
	if before := p.present(); before == nil || !sameIntermediate(before.Manifest.GetChain(), h.Manifest.GetChain()) {
		p.vouched = h.Version()
	}
	p.recorded, p.work = h.Version(), p.work.Add(h.Work)
	p.recent = append(p.recent, publication{h, e})
	if len(p.recent) > history {
		p.recent = append(p.recent[:0:0], p.recent[1:]...)
	}
	p.wake()
	return nil
}

// present needs mu.
func (p *Publisher) present() *catalog.Holding {
	if len(p.recent) == 0 {
		return nil
	}
	return p.recent[len(p.recent)-1].holding
}

// wake needs mu.
func (p *Publisher) wake() {
	close(p.changed)
	p.changed = make(chan struct{})
}

// Forget removes what was published: this cluster is in no federation any more, and its next name numbers anew.
func (p *Publisher) Forget() error {
	p.publishing.Lock()
	defer p.publishing.Unlock()
	p.mu.Lock()
	p.recorded, p.loaded, p.recent, p.known = mesh.CatalogueVersion{}, nil, nil, immutable.Map[mesh.ServiceName, catalog.Known]{}
	p.wake()
	p.mu.Unlock()
	return p.disk.remove(ownFile)
}

// DocumentChanged tells the streams that there may be documents their peers lack, or that a peer may have ceased to be
// a member.
func (p *Publisher) DocumentChanged() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.wake()
}

// Current is the version published; zero if none.
func (p *Publisher) Current() mesh.CatalogueVersion { return p.Published().Version() }

// Published is the present catalogue; nil if there is none.
func (p *Publisher) Published() *catalog.Holding {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.present()
}

// look gives the present catalogue, and a channel that closes when there is something newer.
func (p *Publisher) look() (*catalog.Holding, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.present(), p.changed
}

// find gives a remembered catalogue; nil if there is none of that version.
func (p *Publisher) find(v mesh.CatalogueVersion) *catalog.Edition {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range p.recent {
		if r.holding.Version() == v {
			return r.edition
		}
	}
	return nil
}

// believe takes a manifest of this cluster that a peer holds. Where it is genuine and above the present version, the
// same services are published above it: the record of it was lost.
func (p *Publisher) believe(signed *cataloguepb.SignedManifest) error {
	p.publishing.Lock()
	defer p.publishing.Unlock()
	self, ok := p.self()
	if !ok {
		return errors.New("this cluster has not joined a federation")
	}
	v, err := catalog.VerifyEvidence(signed, self)
	if err != nil {
		return err
	}
	p.mu.Lock()
	present, recorded := p.present(), p.recorded
	p.mu.Unlock()
	if present == nil || v.Incarnation != self.Member.Incarnation || v.Compare(recorded) <= 0 {
		return nil
	}
	signer, err := p.config.Signer()
	if err != nil {
		return err
	}
	// A higher revision, so that nothing this cluster may have signed besides can be above it.
	above := mesh.CatalogueVersion{Incarnation: v.Incarnation, Revision: v.Revision + 1, Sequence: 1}
	h, err := catalog.Resign(present, p.draft(self, above), signer)
	if err != nil {
		return err
	}
	if p.config.Advanced != nil {
		if err := p.config.Advanced(above.Revision); err != nil {
			return err
		}
	}
	if err := p.disk.write(ownFile, h, true); err != nil {
		return err
	}
	p.config.Log.Warn("another member holds a newer version of this cluster's catalogue; version numbers continue from that version", "version", fmt.Sprintf("%d.%d", v.Revision, v.Sequence))
	return p.take(h, signer)
}
