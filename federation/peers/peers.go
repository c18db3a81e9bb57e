// Package peers is the federation's core: everything between this control plane and the others, as one owner.
//
// It keeps this cluster's membership and the chain of federation documents, publishes what the cluster exports and
// takes over what the others do, and listens to gossip for who is alive. The rest of a control plane tells it with plain
// functions ([Config]) what there is to export, and is told in updates what has come. It knows no control plane and no
// configuration language.
//
//	peers.go      the parts, and the order in which they start
//	port.go       what answers on the federation's port
//	export.go     this cluster's catalogue
//	document.go   the federation document, and what is wrong with those of others
//	return.go     the way back of a cluster that slept through a rotation
//	liveness.go   gossip
//	observe.go    what clusters tell each other of calls
//	report.go     how far this cluster has followed the roots, and the others
//	rotation.go   the authority's lead when they change
//	authority.go  what a member asks of the authority
//	link.go       trust domains of others
//	kept.go       what the authority could be replaced with: the recovery file and the audit log at the members
//	restore.go    a member in the place of a lost authority
//	check.go      what an operator should know
package peers

import (
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"math"
	"net"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	docpb "isthmus.dev/isthmus/api/document"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/catchup"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/federation/link"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/resolve"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/transport"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/trust/store"
)

// Config of a Core. All functions have to be set.
type Config struct {
	// Dir is the control plane's data folder; "trust" and "federation" are made in it.
	Dir string
	// Keeper has what must not be lost of it where it outlives the disk; nil: nobody does.
	Keeper store.Keeper
	// Revision is the least one of what this cluster publishes: higher than that of any process that published before. 0: the disk says where to go on.
	Revision uint64
	// Advanced writes down that a higher one had to be used; nil: the disk has it.
	Advanced func(revision uint64) error
	// Now is the clock by which stored certificates, documents and join tokens are judged; nil: time.Now.
	Now func() time.Time
	// Listen opens the socket where gateways hand over what is for the control plane. It is closed by Run.
	Listen func(context.Context) (net.Listener, error)
	// View is what there is to export now; [catalog.View].Known is not looked at. False: the state is not complete yet,
	// and an export of it would withdraw what is only not loaded.
	View func() (catalog.View, bool)
	// Watch gives a value at the start and after each change of View, until ctx ends.
	Watch func(ctx context.Context) <-chan struct{}
	// Send hands updates to the owner of the state: trust, the catalogues of others, and that each source has delivered
	// its first state.
	Send func(ctx context.Context, updates ...mesh.Update) error
	// Admit parses and restricts the rules that travel with another cluster's service.
	Admit func(mesh.ClusterName, *mesh.ExportedService) *rule.Producer
	// Accepted is what has become here of the rules that a member exports.
	Accepted func(of mesh.ClusterName) []rule.Acceptance
	// Progress is how far this cluster's proxies have followed the roots; Progressed gives a value at the start and after
	// each change of it, until ctx ends.
	Progress   func() Progress
	Progressed func(ctx context.Context) <-chan struct{}
	// Calls are what clusters tell each other of calls.
	Calls Calls
	Log   *slog.Logger // nil: none
}

// Validate names the field that is missing.
func (c *Config) Validate() error {
	switch {
	case c.Dir == "":
		return errors.New("peers.Config needs the field Dir")
	case c.Listen == nil || c.Send == nil || c.Admit == nil || c.Accepted == nil:
		return errors.New("peers.Config needs the fields Listen, Send, Admit and Accepted")
	case c.View == nil || c.Watch == nil:
		return errors.New("peers.Config needs the fields View and Watch")
	case c.Progress == nil || c.Progressed == nil:
		return errors.New("peers.Config needs the fields Progress and Progressed")
	case c.Calls.Served == nil || c.Calls.Observers == nil || c.Calls.Pulse == nil || c.Calls.Told == nil:
		return errors.New("peers.Config needs the fields Calls.Served, Calls.Observers, Calls.Pulse and Calls.Told")
	}
	return nil
}

// Core is the owner. Its methods may be called from any goroutine.
type Core struct {
	config      Config
	log         *slog.Logger
	membership  *membership.Membership
	tunnel      *tunnel.Server
	gateways    *resolve.Book
	dialer      *tunnel.Dialer
	publisher   *streams.Publisher
	subscriber  *streams.Subscriber
	gossip      *gossip.List
	exporter    *exporter
	observers   observers
	tracers     tracers
	connections connections
	sync, join  *grpc.Server
	late        *grpc.Server // of members that catch up
	refused     refusals
	believer    *catchup.Believer
	lost        lost
	own         atomic.Pointer[ownReport]        // written by followProgress
	reported    bell.Bell                        // rung when own is another
	course      atomic.Pointer[Course]           // written by leadRotation
	since       time.Time                        // when this control plane was made
	moved       bell.Bell                        // rung when Members or LeftOut may be others
	signs       atomic.Pointer[x509.Certificate] // that of the last signer
	logs        logs
	links       links
	endpoint    *link.Endpoint
	heldWithin  time.Duration // heldWithin, but in tests
}

// New reads this cluster's standing from disk and makes the parts; [Core.Run] comes next.
func New(config Config) (*Core, error) {
	if err := config.Validate(); err != nil {
		return nil, err
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	c := &Core{config: config, log: config.Log, heldWithin: heldWithin, since: time.Now()}
	if err := c.openLogs(); err != nil {
		return nil, err
	}
	m, err := membership.Open(membership.Config{
		Dir: config.Dir, Keeper: config.Keeper, Now: config.Now, Log: config.Log, Journal: c.logs.federation, OnLoopback: func() bool { return c.gateways.OnLoopback() },
	})
	if err != nil {
		return nil, err
	}
	c.membership = m
	certificate := func() (*tls.Certificate, error) { return m.Certificate(mesh.PathFederation) }
	found, err := store.Open(filepath.Join(config.Dir, "federation", "gateways"))
	if err != nil {
		return nil, err
	}
	c.gateways = resolve.Open(resolve.Config{Dir: found, Trust: m.Trust, Watch: m.Roster().Watch, Log: c.log})
	c.dialer = &tunnel.Dialer{Trust: c.gateways.Trust, Verifier: m.Verifier, Certificate: certificate}
	if err := c.newStreams(filepath.Join(config.Dir, "federation")); err != nil {
		return nil, err
	}
	c.gossip, err = gossip.New(gossip.Config{
		Trust: m.Trust, Sign: c.signGossip, Verify: c.verifyGossip, Log: c.log,
		Dial: func(ctx context.Context, member mesh.ClusterName) (net.Conn, error) {
			return c.dial(ctx, member, mesh.ALPNGossip)
		},
	})
	if err != nil {
		return nil, err
	}
	c.believer = &catchup.Believer{Trust: m.Trust, Document: m.Roster().Current, Roots: m.Roster().Vouching}
	c.tunnel, err = tunnel.NewServer(tunnel.Config{
		Trust: m.Trust, Verifier: m.Verifier, Certificate: certificate, JoinCertificate: m.JoinCertificate,
		Gossip: c.gossip.Accept, Late: c.lateMember, Log: c.log,
	})
	if err != nil {
		return nil, err
	}
	if err := c.newEndpoint(); err != nil {
		return nil, err
	}
	c.newObservers()
	c.exporter = &exporter{view: config.View, publish: c.publisher.Publish, moved: c.moved.Ring, log: c.log}
	c.sync, c.join, c.late = c.servers()
	return c, nil
}

// newStreams makes both ends of the catalogue streams, which keep what they have below folder.
func (c *Core) newStreams(folder string) (err error) {
	m := c.membership
	c.publisher, err = streams.NewPublisher(streams.PublisherConfig{
		Dir: filepath.Join(folder, "own"), Revision: c.config.Revision, Advanced: c.config.Advanced, Trust: m.Trust, Verifier: m.Verifier, Signer: c.signer,
		Document: c.document, Log: c.log,
		ChainAfter: func(v streams.DocumentVersion, marks [][32]byte) []*docpb.Signed {
			return m.Roster().Since(document.Version{Term: v.Term, Seq: v.Seq}, marks, math.MaxInt)
		},
		// A member that subscribes is alive.
		Subscribed: func(member mesh.ClusterName) { c.subscriber.Nudge(member) },
		Kept:       &streams.Kept{Recovery: m.SharedRecovery, Entries: c.entriesAfter},
	})
	if err != nil {
		return err
	}
	c.subscriber, err = streams.NewSubscriber(streams.SubscriberConfig{
		Dir: filepath.Join(folder, "peers"), Trust: m.Trust, Verifier: m.Verifier, Producer: c.config.Admit, Accepted: c.config.Accepted,
		Document: c.document, Documents: c.takeDocuments, Report: c.reportTo, Marks: m.Roster().Marks, Log: c.log,
		Keep: &streams.Keep{Recovery: c.takeRecovery, Head: c.logs.federation.Head, Entries: c.takeEntries},
		// What a stream has found out outranks gossip.
		Reachable: func(member mesh.ClusterName, reachable bool) {
			c.gossip.Report(member, reachable)
			if reachable {
				c.lost.answered(member)
			}
		},
		Dial: c.dialStream, Beside: c.beside,
		Send: func(ctx context.Context, updates ...mesh.Update) error {
			defer c.moved.Ring()
			return c.config.Send(ctx, updates...)
		},
	})
	return err
}

// Run serves and follows the federation until ctx ends.
func (c *Core) Run(ctx context.Context) error {
	listener, err := c.config.Listen(ctx)
	if err != nil {
		return err
	}
	defer listener.Close() // again, where what serves it was never reached
	if err := c.publisher.Load(); err != nil {
		return err
	}
	// The document first: catalogues on disk are verified by it.
	if err := c.config.Send(ctx, mesh.SetTrust{Trust: c.gateways.Trust()}, mesh.Synced{Source: mesh.SourceTrust}); err != nil {
		return err
	}
	if err := c.subscriber.LoadAll(ctx); err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return c.tunnel.Serve(ctx, listener) })
	group.Go(func() error { return transport.Serve(ctx, c.sync, c.tunnel.Sync()) })
	group.Go(func() error { return transport.Serve(ctx, c.join, c.tunnel.Join()) })
	group.Go(func() error { return transport.Serve(ctx, c.late, c.tunnel.CatchUp()) })
	group.Go(func() error { return c.followRefusals(ctx) })
	group.Go(func() error { return c.subscriber.Run(ctx) })
	group.Go(func() error { return c.gossip.Run(ctx) })
	group.Go(func() error { return c.observers.exporter.Run(ctx) })
	group.Go(func() error { return c.followLiveness(ctx) })
	group.Go(func() error { return c.gateways.Run(ctx) })
	group.Go(func() error { return c.followDocument(ctx) })
	group.Go(func() error {
		return c.exporter.run(ctx, c.config.Watch(ctx), c.membership.Renewed(ctx), c.publisher.Known())
	})
	group.Go(func() error { return c.followKept(ctx) })
	group.Go(func() error { return c.followProgress(ctx) })
	group.Go(func() error { return c.leadRotation(ctx) })
	group.Go(func() error { return c.watchLinks(ctx) })
	group.Go(func() error { return c.endpoint.Run(ctx) })
	group.Go(func() error { return c.membership.Run(ctx, c.renew) })
	return group.Wait()
}

// Membership is this cluster's standing: alone, member or authority. To end it use [Core.Leave].
func (c *Core) Membership() *membership.Membership { return c.membership }

// Work is what this cluster's own catalogues took, and those of each other member, since the start.
func (c *Core) Work() (own catalog.Work, others map[mesh.ClusterName]catalog.Work) {
	own, others = c.publisher.Work().Add(c.exporter.spent()), map[mesh.ClusterName]catalog.Work{}
	for _, peer := range c.subscriber.Status() {
		others[peer.Cluster] = peer.Work
	}
	return own, others
}

// signer is the present leaf that signs catalogues. The first who is given another one has gossip signed by it, too.
func (c *Core) signer() (catalog.Signer, error) {
	cert, err := c.membership.Certificate(mesh.PathCatalog)
	if err != nil {
		return catalog.Signer{}, err
	}
	key, ok := cert.PrivateKey.(crypto.Signer)
	if !ok {
		return catalog.Signer{}, errors.New("the private key for signing catalogues does not support signing")
	}
	if old := c.signs.Swap(cert.Leaf); old != nil && old != cert.Leaf {
		c.gossip.TrustChanged() // what this cluster says of itself was signed by the one before, which nobody can verify soon
	}
	return catalog.Signer{Key: key, Chain: cert.Certificate}, nil
}
