package proxyserver

import (
	"context"
	"crypto/tls"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/machines"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/controlplane/proxies/gatewaysecrets"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/intake"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/trust/identity"
)

// LeaderConfig of a Leader.
type LeaderConfig struct {
	// Dir is the control plane's data directory.
	Dir string
	// AgentReturn is proxies.Config.Reconnect.
	AgentReturn time.Duration
	Membership  *membership.Membership
	Platform    platform.Settings
	Machines    *machines.Store
	SPIRE       SPIREConfig
	// Metrics, Spans and Logs receive the proxies' telemetry.
	Metrics intake.Store
	Spans   func(self traffic.Party, spans []traffic.Span)
	Logs    func(self traffic.Party, data []byte) error
	// Missing is proxies.FollowerConfig.Missing.
	Missing func([]mesh.RootID, identity.Basis) []string
}

// Leader holds what is known of the proxies of all replicas. It implements Backend. NewLeader sets the exported fields, and Run runs them.
type Leader struct {
	*Server
	Signer
	intake.Store
	services
	Membership *membership.Membership
	Machines   *machines.Store
	Tracker    *proxies.Tracker
	Follower   *proxies.Follower
	Ledger     *proxies.Ledger
	Signals    *intake.Signals
	Renewals   renewalFilter

	lost atomic.Uint64 // see AddLost
}

// NewLeader opens the record of issued certificates and builds the leader's services.
func NewLeader(s *Server, c LeaderConfig) (*Leader, error) {
	m, state, log, callers := c.Membership, s.config.State, s.config.Log, s.callers
	ledger, err := proxies.OpenLedger(filepath.Join(c.Dir, "proxies"), log, nil)
	if err != nil {
		return nil, err
	}
	if c.Platform.FinalDeletion {
		ledger.ForgetDeleted(state.Snapshot)
	}
	signer, err := newSigner(m, c.Dir, c.Platform.Keeper, c.SPIRE, &s.reissue, log)
	if err != nil {
		return nil, err
	}
	l := &Leader{Server: s, Signer: signer, Store: c.Metrics, services: services{}, Membership: m, Machines: c.Machines, Ledger: ledger}
	tracking := proxies.Config{
		Send: c.Platform.SendHealth, Snapshot: state.Snapshot, Watch: state.Watch, Reconnect: c.AgentReturn, Draining: s.XDS.MarkDraining,
		CertificateEnds: ledger.End, Basis: signer.Basis, Reissue: s.reissue.Watch, Logger: loglevel.Of(log, "proxies"),
	}
	if c.Platform.InheritedLedger {
		tracking.Recorded = ledger.Records
	}
	l.Tracker = proxies.New(tracking)
	l.Follower = proxies.NewFollower(proxies.FollowerConfig{
		Tracker: l.Tracker, Ledger: ledger, Inherited: c.Platform.InheritedLedger, Trust: m.Trust, Registered: callers.registered, Missing: c.Missing,
		Handshake: max(translate.HandshakeTimeout, resilience.GiveUpTimeout),
	})
	l.Signals = intake.NewSignals(intake.SignalsConfig{Caller: callers.counter, Party: callers.party, Spans: c.Spans, Logs: c.Logs, Log: log})
	workloadrpc.RegisterIdentityServer(l.services, callers.issuer) // for the other replicas
	workloadrpc.RegisterSignalsServer(l.services, l.Signals)
	workloadrpc.RegisterGatewaySecretsServer(l.services, &gatewaysecrets.Server{State: state, Identify: callers.id})
	return l, nil
}

// Activate makes the Leader its Server's backend. Call it once, just before Run.
func (l *Leader) Activate() {
	l.SetBackend(l)
	l.XDS.SetFederation(l.FederationAddress())
	l.XDS.SetSiblings(nil, true)
}

// Run runs the Leader's parts until ctx ends. The Server runs separately.
func (l *Leader) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, run := range []func(context.Context) error{l.Tracker.Run, l.Ledger.Run, l.Follower.Run, l.SPIRE.Run, l.watchBasis, l.reportRejected} {
		group.Go(func() error { return run(ctx) })
	}
	l.Health.Attach(l.Tracker.Sink(""))
	return group.Wait()
}

// FederationAddress is where east-west gateways forward other control planes.
func (l *Leader) FederationAddress() string { return l.config.Serving.Gateway.Federation }

// WatchBasis signals at once, and then whenever Basis or the membership may have changed, until ctx ends.
func (l *Leader) WatchBasis(ctx context.Context) <-chan struct{} { return l.Server.reissue.Watch(ctx) }

// Authority implements Backend.
func (l *Leader) Authority() Authority { return l.Membership }

// Keep implements Backend.
func (l *Leader) Keep(ctx context.Context, e identity.Issued) error {
	l.Renewals.Issued(time.Now(), e)
	return l.Ledger.Keep(ctx, e)
}

// Issue implements Backend.
func (*Leader) Issue(ctx context.Context, r *workloadpb.IssueRequest, local workloadrpc.IdentityServer) (*workloadpb.IssueResponse, error) {
	return local.Issue(ctx, r)
}

// Outdated implements Backend. A leader accepts later epochs, which proxies have after a restore from a backup.
func (*Leader) Outdated(uint64) bool { return false }

// Revoked implements Backend.
func (l *Leader) Revoked(uid string) bool { return l.Machines.Revoked(uid) }

// EnrollmentTLS implements Backend.
func (l *Leader) EnrollmentTLS() (*tls.Config, error) { return l.Machines.ServerTLS() }

// SetOpen implements telemetry.OpenSink.
func (l *Leader) SetOpen(now time.Time, r telemetry.OpenReport) {
	if sink, ok := l.Store.(telemetry.OpenSink); ok {
		sink.SetOpen(now, r)
	}
}

// AddLost counts metrics that another replica or its proxies have dropped.
func (l *Leader) AddLost(n uint64) { l.lost.Add(n) }

// Lost is intake.Server.Lost for all replicas.
func (l *Leader) Lost() uint64 { return l.Intake.Lost() + l.lost.Load() }

// ServeEnrollment adds the service for machines. Call it before Run.
func (l *Leader) ServeEnrollment(service adminrpc.EnrollmentServer) {
	adminrpc.RegisterEnrollmentServer(l.services, service)
}

// BootstrapToken implements machines.Proxies.
func (l *Leader) BootstrapToken(r identity.Record) ([]byte, error) {
	token, err := l.callers.issuer.Mint(r)
	if err != nil {
		return nil, err
	}
	return proto.Marshal(token)
}

// MintToken implements admin.Workloads.
func (l *Leader) MintToken(proxy mesh.ProxyID, account string) ([]byte, error) {
	return l.BootstrapToken(identity.Record{ProxyID: proxy, Account: account})
}

// IsReporting implements machines.Proxies.
func (l *Leader) IsReporting(name mesh.WorkloadName) bool {
	_, reporting := l.Tracker.Facts(name)
	return reporting
}

// CertificateExpiry implements machines.Proxies.
func (l *Leader) CertificateExpiry(id mesh.ProxyID) time.Time { return l.Ledger.End(id) }
