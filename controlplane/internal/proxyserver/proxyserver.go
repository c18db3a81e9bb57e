// Package proxyserver serves this cluster's proxies: certificates, xDS, health reports and telemetry.
package proxyserver

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/controlplane/internal/gatewaysecrets"
	"isthmus.dev/isthmus/controlplane/internal/machines"
	"isthmus.dev/isthmus/controlplane/internal/platform"
	"isthmus.dev/isthmus/controlplane/metric"
	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/controlplane/tap"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/intake"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/xdsserver"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint/wire"
	"isthmus.dev/isthmus/internal/levels"
	"isthmus.dev/isthmus/internal/transport"
	"isthmus.dev/isthmus/internal/unjoined"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/xds/stream"
)

// Config of a Server.
type Config struct {
	// Dir is the control plane's data directory.
	Dir string
	// Socket is the path of the Unix socket for proxies. Listen is a host:port for them in addition; empty: none.
	Socket, Listen string
	// AgentReturn is proxies.Config.Reconnect.
	AgentReturn time.Duration
	State       platform.State
	Membership  *membership.Membership
	Platform    platform.Settings
	Serving     platform.Serving
	// VerifyGateway is platform.Cluster.VerifyGateway.
	VerifyGateway func(context.Context, identity.Record) error
	// Machines are the enrolled machines; nil: there are none. SharedSocket lets other users connect to Socket.
	Machines     *machines.Store
	SharedSocket bool
	// Listening, if set, is called once Run accepts connections.
	Listening func()
	// Metrics, Spans and Logs receive the proxies' telemetry.
	Metrics *telemetry.Store
	Spans   func(self traffic.Party, spans []traffic.Span)
	Logs    func(self traffic.Party, data []byte) error
	// Tap receives single requests; nil: tap is disabled.
	Tap *tap.Hub
	Log *slog.Logger
}

// Server is everything between this control plane and its own proxies. New sets the exported fields, and Run runs them.
type Server struct {
	Signer
	XDS       *xdsserver.Server
	Meter     *metric.XDS
	Tracker   *proxies.Tracker
	Follower  *proxies.Follower
	Inspector *proxies.Inspector
	Ledger    *proxies.Ledger
	Intake    *intake.Server
	Signals   *intake.Signals

	config Config
	issuer *identity.Issuer
	server *grpc.Server
	guard  *transport.Guard
}

// New opens the record of issued certificates and builds the services.
func New(c Config) (*Server, error) {
	m, state := c.Membership, c.State
	ledger, err := proxies.OpenLedger(filepath.Join(c.Dir, "proxies"), c.Log, nil)
	if err != nil {
		return nil, err
	}
	if c.Platform.FinalDeletion {
		ledger.ForgetDeleted(state.Snapshot)
	}
	signer, err := newSigner(m, c.Dir, c.Log)
	if err != nil {
		return nil, err
	}
	auth := authorizer{state: state, verifyGateway: c.VerifyGateway}
	if c.Machines != nil {
		auth.revoked = c.Machines.Revoked
	}
	s := &Server{Signer: signer, Meter: metric.NewXDS(), Ledger: ledger, config: c, guard: transport.NewGuard(transport.Bounds{}, c.Log)}
	s.issuer = identity.New(identity.Config{
		Review: c.Serving.ReviewToken, CA: m.Issuer, Basis: signer.basis, Signer: signer.signer, Trust: m.Trust, Verifier: m.Proxies, Former: m.Former,
		Registered: auth.registered, Party: auth.partySoon, Keep: ledger.Keep, Log: levels.Of(c.Log, "identity"),
	})
	s.XDS, err = xdsserver.New(xdsserver.Config{
		Snapshot: state.Snapshot, Watch: state.Watch, Log: levels.Of(c.Log, "xds"), Meter: s.Meter, Options: c.Serving.Gateway,
		Identify: xdsserver.PeerIdentity(auth.trustDomain, time.Now, auth.replaced),
	})
	if err != nil {
		return nil, err
	}
	callers := callers{authorizer: auth, issuer: s.issuer}
	tracking := proxies.Config{
		Send: c.Platform.SendHealth, Identify: callers.workload, IsGateway: callers.isGateway, Snapshot: state.Snapshot, Watch: state.Watch, Reconnect: c.AgentReturn,
		CertificateEnds: ledger.End, Basis: signer.basis, Reissue: signer.reissue.Watch, Logger: levels.Of(c.Log, "proxies"),
	}
	tracking.Draining = func(ctx context.Context) {
		if id, err := callers.id(ctx); err == nil {
			s.XDS.MarkDraining(id)
		}
	}
	if c.Platform.InheritedLedger {
		tracking.Recorded = ledger.Records
	}
	s.Tracker = proxies.New(tracking)
	s.Follower = proxies.NewFollower(proxies.FollowerConfig{
		Tracker: s.Tracker, Ledger: ledger, Inherited: c.Platform.InheritedLedger, Trust: m.Trust, Registered: auth.registered,
		Handshake: max(translate.HandshakeTimeout, resilience.GiveUpTimeout),
	})
	s.Inspector = proxies.NewInspector(callers.id)
	s.Intake = intake.New(intake.Config{Store: c.Metrics, Caller: callers.counter, Party: auth.party, Log: levels.Of(c.Log, "telemetry")})
	s.Signals = intake.NewSignals(intake.SignalsConfig{Caller: callers.counter, Party: auth.party, Spans: c.Spans, Logs: c.Logs, Log: c.Log})

	tlsConfig := unjoined.Answer(serverTLS(m), func() bool { _, joined := m.Self(); return joined })
	s.server = grpc.NewServer(slices.Concat(wire.ServerOptions(c.Log), s.guard.Server(credentials.NewTLS(withEnrollment(tlsConfig, c.Machines))), stream.ServerOptions())...)
	workloadrpc.RegisterIdentityServer(s.server, s.issuer)
	workloadrpc.RegisterHealthServer(s.server, s.Tracker)
	workloadrpc.RegisterInspectionServer(s.server, s.Inspector)
	workloadrpc.RegisterTrafficServer(s.server, s.Intake)
	workloadrpc.RegisterSignalsServer(s.server, s.Signals)
	workloadrpc.RegisterGatewaySecretsServer(s.server, &gatewaysecrets.Server{State: state, Identify: callers.id})
	if c.Tap != nil {
		workloadrpc.RegisterTapServer(s.server, &tap.Agents{Hub: c.Tap, Identify: callers.id})
	}
	s.XDS.Register(s.server)
	return s, nil
}

// serverTLS ends connections of proxies. A new one has no certificate yet: all it can do is redeem its token.
func serverTLS(m *membership.Membership) *tls.Config {
	return anchor.TLS{
		Verifier:    m.Proxies,
		Certificate: func() (*tls.Certificate, error) { return m.Certificate(mesh.PathControlPlane) },
		Anonymous:   true,
		Protocols:   []string{"h2"},
		Allow: func(p anchor.Peer) error {
			trust := m.Trust()
			if trust == nil {
				return errors.New("this cluster has not joined a federation")
			}
			return anchor.WorkloadOf(mesh.TrustDomainOf(trust.Self, trust.Federation))(p)
		},
	}.Server()
}

// Run serves proxies until ctx ends.
func (s *Server) Run(ctx context.Context) error {
	listener, err := admin.Listen(ctx, s.config.Socket)
	if err != nil {
		return err
	}
	if s.config.SharedSocket { // it has the same TLS as the TCP port
		if err := os.Chmod(s.config.Socket, 0o666); err != nil {
			return errors.Join(fmt.Errorf("open the socket for proxies to other users: %w", err), listener.Close())
		}
	}
	listeners := []net.Listener{listener}
	if s.config.Listen != "" {
		listener, err := transport.ListenTCP(ctx, s.config.Listen)
		if err != nil {
			return errors.Join(err, listeners[0].Close())
		}
		listeners = append(listeners, listener)
	}
	if s.config.Listening != nil {
		s.config.Listening()
	}
	group, ctx := errgroup.WithContext(ctx)
	for _, l := range listeners {
		group.Go(func() error { return transport.Serve(ctx, s.server, s.guard.Listener(l)) })
	}
	for _, run := range []func(context.Context) error{s.XDS.Run, s.Tracker.Run, s.Intake.Run, s.Ledger.Run, s.Follower.Run, s.SPIRE.Run, s.watchBasis} {
		group.Go(func() error { return run(ctx) })
	}
	return group.Wait()
}

// MintToken implements admin.Workloads.
func (s *Server) MintToken(proxy mesh.ProxyID, account string) ([]byte, error) {
	return s.BootstrapToken(identity.Record{ProxyID: proxy, Account: account})
}
