// Package federation is the federation's core: everything between this control plane and the others, as one owner.
//
// It keeps this cluster's membership and the chain of federation documents, publishes what the cluster exports and
// takes over what the others do, and listens to gossip for who is alive. The rest of a control plane tells it with plain
// functions ([Config]) what there is to export, and is told in updates what has come. It knows no control plane and no
// configuration language.
//
// The package implements the catalogue streams, gossip and the exchange of documents. It delegates the rest to the
// packages below it.
package federation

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
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/authority"
	"isthmus.dev/isthmus/federation/authority/catchup"
	"isthmus.dev/isthmus/federation/authority/transfer"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/checks"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/gateways/addresses"
	"isthmus.dev/isthmus/federation/gateways/reach"
	"isthmus.dev/isthmus/federation/gateways/resolve"
	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/federation/hubs"
	"isthmus.dev/isthmus/federation/hubs/hubrelay"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/observe/exchange"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/federation/streams/peering"
	"isthmus.dev/isthmus/federation/streams/streamplan"
	"isthmus.dev/isthmus/federation/trustlink"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/trust/crosscert"
	"isthmus.dev/isthmus/trust/rotation"
	"isthmus.dev/isthmus/trust/store"
)

// Config of a Core. All functions have to be set.
type Config struct {
	// Dir is the control plane's data folder; "trust" and "federation" are made in it.
	Dir string
	// Keeper has what must not be lost of it where it outlives the disk; nil: nobody does.
	Keeper store.Keeper
	// State is the stored state, if the caller has opened it; nil: New opens it.
	State *State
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
	// WatchGateways signals when the part of View that concerns gateways may have changed. Nil: it never changes.
	WatchGateways func(context.Context) <-chan struct{}
	// Watch gives a value at the start and after each change of View, until ctx ends.
	Watch func(ctx context.Context) <-chan struct{}
	// Send hands updates to the owner of the state: trust, the catalogues of others, and that each source has delivered
	// its first state.
	Send func(ctx context.Context, updates ...mesh.Update) error
	// Admit parses and restricts the rules that travel with another cluster's service.
	Admit func(mesh.ClusterName, *mesh.ExportedService) *rule.Producer
	// Accepted is what has become here of the rules that a member exports.
	Accepted func(of mesh.ClusterName) []rule.Acceptance
	// PreviewDrain predicts where this cluster's traffic goes while a member, or one of its services, is drained.
	// Nil: members get no preview.
	PreviewDrain func(of mesh.ClusterName, service mesh.ServiceName) (*peerrpc.PreviewDrainResponse, error)
	// ReportChanges reports what changed about a service here. Nil: members get no report.
	ReportChanges func(viewer mesh.ClusterName, r *adminrpc.ChangesRequest) *adminrpc.ChangeReport
	// IstioRoots returns the roots in the setting trustIstio, in DER, and whether that is known yet. Nil: there are none.
	IstioRoots func() (roots [][]byte, known bool)
	// ListClients reports which local workloads call a service. Nil: members get no list.
	ListClients func(viewer mesh.ClusterName, r *peerrpc.ListClientsRequest) *peerrpc.ListClientsResponse
	// Progress is how far this cluster's proxies have followed the roots; Progressed gives a value at the start and after
	// each change of it, until ctx ends.
	Progress   func() Progress
	Progressed func(ctx context.Context) <-chan struct{}
	// RootIssuer certifies the root CAs while this cluster is the authority. Nil: users import the certificates.
	RootIssuer crosscert.Issuer
	// RootCertificateLifetime is requested from RootIssuer; 0 means a year.
	RootCertificateLifetime time.Duration
	// Peering decides with which members this cluster streams in a large federation.
	Peering peering.Options
	// HubPorts are where this cluster carries members that can only dial out. The zero value carries none.
	HubPorts tunnels.Ports
	// KeepsTunnels, if set, is called when this cluster is the authority of a federation with such members.
	KeepsTunnels func(context.Context) error
	// Calls are what clusters tell each other of calls.
	Calls Calls
	Log   *slog.Logger // nil: none

	dial reach.Dial // replaces TCP in the simulation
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
	config     Config
	log        *slog.Logger
	membership *membership.Membership
	tunnel     *tunnel.Server
	gateways   *resolve.Book
	addresses  *addresses.Service
	hubs       *hubs.Service
	believer   *catchup.Believer
	plan       *streamplan.Plan
	members    *members.Set
	publisher  *streams.Publisher
	subscriber *streams.Subscriber
	reach      *reach.Monitor
	gossip     *gossip.List
	exporter   *exporter
	refused    checks.Refusals
	moved      bell.Bell                        // rung when Members or LeftOut may be others
	signs      atomic.Pointer[x509.Certificate] // that of the last signer
	drainMarks atomic.Pointer[drainMarks]       // nil before the first catalogue

	unsupported unsupportedMembers

	records   *authority.Records
	authority *authority.Controller
	certifier *authority.Certifier
	client    *authority.Client
	transfer  *transfer.Service
	catchUp   *authority.CatchUp
	inquiry   *authority.Inquiry
	telemetry *exchange.Service
	reporter  *exchange.Reporter
	links     *trustlink.Service
	checker   *checks.Checker
	verifier  *checks.Verifier
	dialer    *tunnel.Dialer    // direct only
	relay     *hubrelay.Service // any route
}

// New reads this cluster's standing from disk and makes the parts; [Core.Run] comes next.
func New(config Config) (*Core, error) {
	if err := config.Validate(); err != nil {
		return nil, err
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	var err error
	if config.State == nil {
		if config.State, err = Open(StateConfig{Dir: config.Dir, Keeper: config.Keeper, Now: config.Now, Log: config.Log}); err != nil {
			return nil, err
		}
	}
	records, m := config.State.records, config.State.Membership()
	c := &Core{config: config, log: config.Log, records: records, membership: m, gateways: config.State.gateways}
	certificate := func() (*tls.Certificate, error) { return m.Certificate(mesh.PathFederation) }
	dialer := &tunnel.Dialer{Trust: c.gateways.Trust, Verifier: m.Verifier, Certificate: certificate, Connect: config.dial}
	dialer.Unresolved = c.gateways.Unresolved
	c.plan = streamplan.New(config.Peering, m.Trust)
	c.dialer = dialer
	c.members = c.newMembers()
	c.relay = hubrelay.New(hubrelay.Config{Direct: dialer, Trust: m.Trust, Mutual: c.plan.Mutual, Log: c.log})
	c.client = &authority.Client{Membership: m, Dial: c.relay.Dial}
	c.catchUp = authority.NewCatchUp(authority.CatchUpConfig{
		Membership: m, Dialer: c.relay, Document: c.document, Take: c.takeDocuments, Offer: c.offerDocuments, Log: c.log,
	})
	c.inquiry = &authority.Inquiry{Membership: m, OnLoopback: c.gateways.OnLoopback, Take: c.takeDocuments, Log: c.log}
	if err := c.newStreams(filepath.Join(config.Dir, "federation")); err != nil {
		return nil, err
	}
	c.gossip, err = gossip.New(gossip.Config{
		Trust: config.State.moves.Trust, Sign: c.signGossip, Verify: c.verifyGossip, MostProbed: config.Peering.MostProbed, Log: c.log,
		Dial: func(ctx context.Context, member mesh.ClusterName) (net.Conn, error) {
			return c.catchUp.Dial(ctx, member, mesh.ALPNGossip)
		},
	})
	if err != nil {
		return nil, err
	}
	c.addresses = c.newAddresses(dialer)
	c.hubs = c.newHubs()
	c.believer = &catchup.Believer{Trust: m.Trust, Document: m.Roster().Current, Roots: m.Roster().Vouching}
	c.tunnel, err = tunnel.NewServer(tunnel.Config{
		Trust: m.Trust, Verifier: m.Verifier, Certificate: certificate, JoinCertificate: m.JoinCertificate,
		Gossip: c.gossip.Accept, Late: c.lateMember, Adrift: c.plan.Adrift, Log: c.log,
	})
	if err != nil {
		return nil, err
	}
	c.links, err = trustlink.New(trustlink.Config{Membership: m, Dir: filepath.Join(config.Dir, "endpoint"), Keeper: config.Keeper, Log: c.log})
	if err != nil {
		return nil, err
	}
	c.exporter = &exporter{view: c.exportView, watchGateways: config.WatchGateways, publish: c.publish, moved: c.moved.Ring, log: c.log}
	c.telemetry = exchange.New(exchange.Config{
		Calls: config.Calls, Trust: m.Trust, View: config.View, Published: c.publisher.Published, Held: c.subscriber.Held, Log: c.log,
		Members: c.members,
	})
	c.authority = authority.New(authority.Config{
		Membership: m, Subscribers: c.publisher, Members: c.members, Reports: c.reporter.Reports, Reported: c.reporter.Watch, Document: c.document, Log: c.log,
	})
	c.certifier = &authority.Certifier{Membership: m, Issuer: config.RootIssuer, Lifetime: config.RootCertificateLifetime, Records: records, Log: c.log}
	c.certifier.IstioRoots = c.askIstioRoots
	c.checker = &checks.Checker{
		Membership: m, Refusals: &c.refused, Document: c.document, Exports: c.exporter.exports, Contacts: c.members.Contacts, Metrics: c.Telling,
		Links: c.links, Authority: c.authority, CatchUpFailures: c.catchUp.Failures, Unresolved: c.gateways.Failed, OneWay: c.relay.OneWay,
		Certifier: c.certifier, Resolved: c.gateways.Trust,
	}
	c.transfer = c.newTransfer()
	c.verifier = &checks.Verifier{
		Membership: m, Audit: records.Audit, Dial: c.relay.Dial, Contacts: c.members.Contacts, Missing: c.publisher.Missing, Holders: c.authority.Holders,
		Proxies: func() rotation.Proxies { return config.Progress().Proxies },
	}
	return c, nil
}

// newStreams makes both ends of the catalogue streams, which keep what they have below folder, and the reporter that uses both.
func (c *Core) newStreams(folder string) (err error) {
	m := c.membership
	c.publisher, err = streams.NewPublisher(streams.PublisherConfig{
		Dir: filepath.Join(folder, "own"), Revision: c.config.Revision, Advanced: c.config.Advanced, Trust: m.Trust, Verifier: m.Verifier, Signer: c.signer,
		Document: c.document, Plan: c.plan, Log: c.log,
		ChainAfter: func(v streams.DocumentVersion, marks [][32]byte) []*documentpb.Signed {
			return m.Roster().Since(document.Version{Term: v.Term, Seq: v.Seq}, marks, math.MaxInt)
		},
		Shortcut: func(v streams.DocumentVersion, marks [][32]byte) []*documentpb.Signed {
			return m.Roster().Shortcut(document.Version{Term: v.Term, Seq: v.Seq}, marks)
		},
		// A member that subscribes is alive.
		Subscribed: func(member mesh.ClusterName) { c.subscriber.Nudge(member) },
		Kept:       &streams.Kept{Recovery: m.SharedRecovery, Entries: c.records.EntriesAfter},
	})
	if err != nil {
		return err
	}
	c.reporter = exchange.NewReporter(exchange.ReporterConfig{
		Membership: m, Subscribers: c.publisher, Progress: c.config.Progress, Progressed: c.config.Progressed, Signer: c.signer, Log: c.log,
		Plan: c.plan,
	})
	latency, err := store.OpenKept(filepath.Join(folder, "latency"), c.config.Keeper)
	if err != nil {
		return err
	}
	c.reach = reach.New(reach.Config{
		Dir: latency, Trust: c.gateways.Trust, Contacts: c.members.Contacts, Send: c.config.Send, Probe: c.config.dial.Probe, Log: c.log,
	})
	c.subscriber, err = streams.NewSubscriber(streams.SubscriberConfig{
		Dir: filepath.Join(folder, "peers"), Trust: m.Trust, Verifier: m.Verifier, Producer: c.config.Admit, Accepted: c.config.Accepted,
		Keys:     c.keys,
		Document: c.document, Documents: c.takeDocuments, Report: c.reporter.ReportTo, Marks: m.Roster().Marks, Log: c.log,
		Keep:       &streams.Keep{Recovery: c.records.TakeRecovery, Head: c.records.Audit.Head, Entries: c.records.TakeEntries},
		StaleAfter: staleAfter, Plan: c.plan, Idle: &streamplan.Idle{Dial: c.catchUp.DialStream, Reached: c.reachedIdle},
		// What a stream has found out outranks gossip.
		Reachable: func(member mesh.ClusterName, reachable bool) {
			c.gossip.Report(member, reachable)
			if reachable {
				c.catchUp.Answered(member)
			}
		},
		Dial: func(ctx context.Context, member mesh.ClusterName) (net.Conn, error) {
			conn, err := c.catchUp.DialStream(ctx, member)
			if err == nil {
				c.relay.Subscribing(member, conn)
			}
			return conn, err
		},
		Beside: func(ctx context.Context, member mesh.ClusterName, conn grpc.ClientConnInterface) {
			defer c.members.Offer(member, conn)()
			var routes sync.WaitGroup
			defer routes.Wait()
			routes.Go(func() { c.relay.Follow(ctx, member, conn) })
			routes.Go(func() { c.addresses.Announce(ctx, member, conn) })
			c.telemetry.Follow(ctx, member, conn)
		},
		Send: func(ctx context.Context, updates ...mesh.Update) error {
			defer c.moved.Ring()
			return c.reach.Send(ctx, updates...)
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
	c.inquiry.First(ctx)
	// The document first: catalogues on disk are verified by it.
	if err := c.config.Send(ctx, mesh.SetTrust{Trust: c.gateways.Trust()}, mesh.Synced{Source: mesh.SourceTrust}); err != nil {
		return err
	}
	if err := c.subscriber.LoadAll(ctx); err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	c.serve(ctx, group, listener)
	group.Go(func() error { return c.catchUp.Run(ctx, c.members) })
	group.Go(func() error { return c.takeOffers(ctx) })
	group.Go(func() error { return c.subscriber.Run(ctx) })
	group.Go(func() error { return c.reach.Run(ctx) })
	group.Go(func() error { return c.gossip.Run(ctx) })
	group.Go(func() error { return c.telemetry.Run(ctx) })
	group.Go(func() error { return c.followLiveness(ctx) })
	group.Go(func() error { return c.holdStreams(ctx) })
	group.Go(func() error { return c.gateways.Run(ctx) })
	group.Go(func() error { return c.addresses.Run(ctx) })
	group.Go(func() error { return c.hubs.Run(ctx) })
	group.Go(func() error { return c.followDocument(ctx) })
	group.Go(func() error {
		return c.exporter.run(ctx, c.config.Watch(ctx), c.membership.Renewed(ctx), c.publisher.Known())
	})
	group.Go(func() error { return c.followKept(ctx) })
	group.Go(func() error { return c.reporter.Run(ctx, c.subscriber.Reported) })
	group.Go(func() error { return c.authority.Run(ctx) })
	group.Go(func() error { return c.authority.Confirm(ctx) })
	group.Go(func() error { return c.inquiry.Run(ctx) })
	group.Go(func() error { return c.transfer.Run(ctx) })
	group.Go(func() error { return c.certifier.Run(ctx) })
	group.Go(func() error { return c.links.Run(ctx) })
	group.Go(func() error { return c.membership.Run(ctx, c.client.Renew) })
	return group.Wait()
}

// Membership is this cluster's standing: alone, member or authority. To end it use [Core.Leave].
func (c *Core) Membership() *membership.Membership { return c.membership }

// Work is what this cluster's own catalogues took, and those of each other member, since the start.
func (c *Core) Work() (own catalog.Work, others map[mesh.ClusterName]catalog.Work) {
	own, others = c.publisher.Work().Add(c.exporter.spent()), map[mesh.ClusterName]catalog.Work{}
	for _, peer := range c.members.Contacts() {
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
