// Package proxyserver serves this cluster's proxies: certificates, xDS, health reports and telemetry.
//
// Every replica runs a [Server]. The leader also runs a [Leader], which holds what is known of all proxies. A Server reaches it
// through a [Backend]: directly on the leader, and over the network on the other replicas.
package proxyserver

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/controlplane/proxies/balance"
	"isthmus.dev/isthmus/controlplane/proxies/inuse"
	"isthmus.dev/isthmus/controlplane/proxies/xdsserver"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/intake"
	"isthmus.dev/isthmus/controlplane/telemetry/selfmetrics"
	"isthmus.dev/isthmus/controlplane/telemetry/tap"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/xds/stream"
)

// Config of a Server.
type Config struct {
	// Socket is the path of the Unix socket for proxies. Listen is a host:port for them in addition; empty: none.
	Socket, Listen string
	// SharedSocket lets other users connect to Socket.
	SharedSocket bool
	State        platform.State
	Serving      platform.Serving
	// VerifyGateway is platform.Replica.VerifyGateway.
	VerifyGateway func(context.Context, identity.Record) error
	// Tap receives single requests; nil: tap is disabled.
	Tap *tap.Hub
	Log *slog.Logger
}

// Authority is the CA of a cluster's proxies. Outside a federation its values are nil. membership.Membership implements it.
type Authority interface {
	Trust() *mesh.Trust
	Issuer() *ca.Issuer
	// Proxies verifies this cluster's proxies.
	Proxies() *anchor.Verifier
	// Outage is identity.Config.Outage.
	Outage() time.Duration
	Certificate(path string) (*tls.Certificate, error)
}

// Backend is the leader, as a Server uses it.
type Backend interface {
	intake.Store
	telemetry.OpenSink
	Authority() Authority
	// Basis, Delegate and Keep are identity.Config's Basis, Signer and Keep. Call [Server.Reissue] when Basis may have changed.
	Basis() identity.Basis
	Delegate() identity.Signer
	Keep(context.Context, identity.Issued) error
	// Issue responds to a request for a certificate, usually by passing it to local.
	Issue(ctx context.Context, r *workloadpb.IssueRequest, local workloadrpc.IdentityServer) (*workloadpb.IssueResponse, error)
	// Outdated reports whether this replica may have missed the root CAs of a proxy's trust epoch.
	Outdated(epoch uint64) bool
	// Revoked and EnrollmentTLS are Revoked and ServerTLS of the enrolled machines.
	Revoked(uid string) bool
	EnrollmentTLS() (*tls.Config, error)
	// Call serves a call of a service that only the leader implements.
	Call(method string, stream grpc.ServerStream) error
}

// Server is one replica's end of the connections to proxies. New sets the exported fields, and Run runs them.
type Server struct {
	XDS       *xdsserver.Server
	Meter     *selfmetrics.XDS
	Health    *proxies.Streams
	Inspector *proxies.Inspector
	Intake    *intake.Server
	Port      *Port

	config  Config
	backend atomic.Pointer[Backend]
	reissue bell.Bell
	callers callers
}

// New builds the services. The port stays closed until there is a backend; see [Server.SetBackend] and [Port.Open].
func New(c Config) (*Server, error) {
	s, state := &Server{Meter: selfmetrics.NewXDS(), config: c}, c.State
	auth := authorizer{state: state, verifyGateway: c.VerifyGateway, revoked: func(uid string) bool { return s.leader().Revoked(uid) }}
	basis := func() identity.Basis { return s.leader().Basis() }
	issuer := identity.New(identity.Config{
		Review: c.Serving.ReviewToken, Registered: auth.registered, Party: auth.partySoon, Basis: basis, OwnAnchors: true, Log: loglevel.Of(c.Log, "identity"),

		NeedsToken: c.Serving.NeedsToken,

		CA:       func() *ca.Issuer { return s.authority().Issuer() },
		Trust:    func() *mesh.Trust { return s.authority().Trust() },
		Verifier: func() *anchor.Verifier { return s.authority().Proxies() },
		Outage:   func() time.Duration { return s.authority().Outage() },
		Signer:   func() identity.Signer { return s.leader().Delegate() },
		Keep: func(ctx context.Context, e identity.Issued) error {
			if err := auth.enrolled(e.Record); err != nil { // a bootstrap token may predate the revocation
				return err
			}
			return s.leader().Keep(ctx, e)
		},
	})
	xdsClient := xdsserver.PeerIdentity(auth.trustDomain, time.Now, auth.replaced)
	var err error
	s.XDS, err = xdsserver.New(xdsserver.Config{
		Snapshot: state.Snapshot, Watch: state.Watch, Log: loglevel.Of(c.Log, "xds"), Meter: s.Meter, Options: c.Serving.Gateway,
		Hold: inuse.Unconfirmed,
		Identify: func(ctx context.Context) (xdsserver.Client, error) {
			client, err := xdsClient(ctx)
			if err == nil {
				s.Port.identified(ctx, client.ID)
			}
			return client, err
		},
	})
	if err != nil {
		return nil, err
	}
	s.callers = callers{authorizer: auth, issuer: issuer}
	s.Health = proxies.NewStreams(proxies.StreamsConfig{Identify: s.healthClient, Basis: basis, Reissue: s.reissue.Watch, Chain: s.corporateChain})
	s.Inspector = proxies.NewInspector(s.callers.id)
	s.Intake = intake.New(intake.Config{Store: counts{s}, Caller: s.callers.counter, Party: auth.party, Log: loglevel.Of(c.Log, "telemetry")})

	guard := transport.NewGuard(transport.Bounds{}, c.Log)
	server := grpc.NewServer(slices.Concat(rpcerror.ServerOptions(c.Log), guard.Server(credentials.NewTLS(s.serverTLS())), stream.ServerOptions(),
		[]grpc.ServerOption{grpc.UnknownServiceHandler(s.callLeader), grpc.ChainStreamInterceptor(s.recheck)})...)
	workloadrpc.RegisterIdentityServer(server, identityServer{server: s})
	workloadrpc.RegisterHealthServer(server, s.Health)
	workloadrpc.RegisterInspectionServer(server, s.Inspector)
	workloadrpc.RegisterTrafficServer(server, s.Intake)
	if c.Tap != nil {
		workloadrpc.RegisterTapServer(server, &tap.Agents{Hub: c.Tap, Identify: s.callers.id})
	}
	s.XDS.Register(server)
	s.Port = &Port{config: c, server: server, guard: guard, balancer: balance.New(c.Log), requests: make(chan portRequest)}
	return s, nil
}

// healthClient returns the proxy that starts a health stream.
func (s *Server) healthClient(ctx context.Context) (mesh.ProxyID, error) {
	id, err := s.callers.id(ctx)
	if err == nil {
		s.Port.identified(ctx, id)
	}
	return id, err
}

// SetBackend replaces the backend.
func (s *Server) SetBackend(b Backend) {
	s.backend.Store(&b)
	s.Reissue()
}

// Reissue sends the backend's current basis to the agents.
func (s *Server) Reissue() { s.reissue.Ring() }

// Tap returns Config.Tap.
func (s *Server) Tap() *tap.Hub { return s.config.Tap }

func (s *Server) leader() Backend { return *s.backend.Load() }

func (s *Server) authority() Authority { return s.leader().Authority() }

// Run serves proxies until ctx ends.
func (s *Server) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, run := range []func(context.Context) error{s.XDS.Run, s.Intake.Run, s.Port.run, s.Port.balancer.Run} {
		group.Go(func() error { return run(ctx) })
	}
	return group.Wait()
}

// serverTLS ends connections of proxies. A new one has no certificate yet: all it can do is redeem its token.
// Machines request their own key by SNI.
func (s *Server) serverTLS() *tls.Config {
	server := workloadrpc.AnswerUnjoined(anchor.TLS{
		Verifier:    func() *anchor.Verifier { return s.authority().Proxies() },
		Certificate: func() (*tls.Certificate, error) { return s.authority().Certificate(mesh.PathControlPlane) },
		Anonymous:   true,
		Protocols:   []string{"h2"},
		Allow: func(p anchor.Peer) error {
			trust := s.authority().Trust()
			if trust == nil {
				return errors.New("this cluster has not joined a federation")
			}
			return anchor.WorkloadOf(mesh.TrustDomainOf(trust.Self, trust.Federation))(p)
		},
	}.Server(), func() bool { return s.authority().Trust() != nil })
	others := server.GetConfigForClient
	server.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if hello.ServerName == adminrpc.EnrollmentServerName {
			return s.leader().EnrollmentTLS()
		}
		if s.leader().Outdated(anchor.EpochOf(hello.SupportedProtos)) {
			return nil, errors.New("the proxy has newer root CAs than this replica")
		}
		return others(hello)
	}
	return server
}

// callLeader handles the calls for which the gRPC server has no service.
func (s *Server) callLeader(_ any, stream grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(stream)
	if service, _ := splitMethod(method); !slices.Contains(leaderServices, service) {
		return status.Errorf(codes.Unimplemented, "unknown method %.100s", method)
	}
	return s.leader().Call(method, stream)
}

// identityServer lets the backend decide where a certificate is signed.
type identityServer struct {
	workloadrpc.UnimplementedIdentityServer
	server *Server
}

func (i identityServer) Issue(ctx context.Context, r *workloadpb.IssueRequest) (*workloadpb.IssueResponse, error) {
	return i.server.leader().Issue(ctx, r, i.server.callers.issuer)
}

// counts passes metrics to the current backend.
type counts struct{ server *Server }

func (c counts) Add(now time.Time, from mesh.ClusterName, series traffic.Series, n traffic.Counts) {
	series.Source = withIstioNamed(series.Source, c.server.config.State.Snapshot().Identity)
	c.server.leader().Add(now, from, series, n)
}

func (c counts) SetOpen(now time.Time, r telemetry.OpenReport) {
	named := make(telemetry.OpenCounts, len(r.Open))
	for series, n := range r.Open {
		series.Source = withIstioNamed(series.Source, c.server.config.State.Snapshot().Identity)
		named[series] += n
	}
	r.Open = named
	c.server.leader().SetOpen(now, r)
}

func (c counts) Heard(now time.Time, from mesh.ClusterName) { c.server.leader().Heard(now, from) }
