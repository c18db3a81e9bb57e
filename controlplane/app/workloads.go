package app

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	adminpb "isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/controlplane/event"
	"isthmus.dev/isthmus/controlplane/metric"
	"isthmus.dev/isthmus/controlplane/past"
	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/controlplane/tap"
	"isthmus.dev/isthmus/controlplane/telemetry/intake"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/xdsserver"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/hint/wire"
	"isthmus.dev/isthmus/internal/levels"
	"isthmus.dev/isthmus/internal/transport"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/stream"
)

// workloadSocket is where this cluster's proxies find identity, health and xDS; Config.Listen is another such place.
const workloadSocket = "workload.sock"

// maxReviews bounds questions to Kubernetes under way at once: whoever reaches the control plane may send a token.
const maxReviews = 32

// workloads is everything between this control plane and its own proxies.
type workloads struct {
	*controlPlane
	issuer    *identity.Issuer
	xds       *xdsserver.Server
	health    *proxies.Tracker
	inspector *proxies.Inspector
	intake    *intake.Server
	signals   *intake.Signals
	ledger    *proxies.Ledger
	reissue   bell.Bell // rung when certificates of proxies may rest on something else
	counted   *metric.XDS
	events    *event.Ring
	past      past.History
	server    *grpc.Server
	guard     *transport.Guard
	reviews   chan struct{} // has a place for each question to Kubernetes
}

var _ admin.Workloads = (*workloads)(nil)

func (cp *controlPlane) newWorkloads() (*workloads, error) {
	w := &workloads{controlPlane: cp, counted: metric.NewXDS(), events: event.NewRing(time.Now()), reviews: make(chan struct{}, maxReviews)}
	m := cp.membership
	var err error
	if w.ledger, err = proxies.OpenLedger(filepath.Join(cp.config.Dir, "proxies"), cp.log, nil); err != nil {
		return nil, err
	}
	if cp.spire, err = w.newSpire(); err != nil {
		return nil, err
	}
	var review func(context.Context, string) (identity.Record, error)
	var recorded func(mesh.WorkloadName, *proxies.Secrets) bool
	health := cp.world.Send
	if cp.config.Kubernetes != nil { // the kubelet says who is ready
		review, health = w.review, func(context.Context, ...mesh.Update) error { return nil }
		recorded = w.ledger.Records // it began as a copy
	}
	w.issuer = identity.New(identity.Config{
		Review: review,
		CA:     m.Issuer, Basis: cp.basis, Signer: cp.signer, Trust: m.Trust, Verifier: m.Proxies, Former: m.Former,
		Registered: w.registered, Party: w.partySoon, Keep: w.ledger.Keep, Log: levels.Of(cp.log, "identity"),
	})
	w.xds, err = xdsserver.New(xdsserver.Config{
		Snapshot: cp.world.Snapshot, Watch: cp.world.Watch, Log: levels.Of(cp.log, "xds"), Meter: w.counted,
		Options: cp.gatewayOptions(),
		Identify: xdsserver.PeerIdentity(func() (mesh.TrustDomain, bool) {
			identity := cp.world.Snapshot().Identity
			if identity == nil {
				return "", false
			}
			return mesh.TrustDomainOf(identity.Self, identity.Federation), true
		}, time.Now, w.replaced),
	})
	if err != nil {
		return nil, err
	}
	w.health = proxies.New(proxies.Config{
		Send: health, Identify: w.caller, Snapshot: cp.world.Snapshot, Watch: cp.world.Watch, Reconnect: cp.config.AgentReturn,
		CertificateEnds: w.ledger.End, Recorded: recorded, Basis: cp.basis, Reissue: w.reissue.Watch, Logger: levels.Of(cp.log, "proxies"),
	})
	w.follower = proxies.NewFollower(proxies.FollowerConfig{
		Tracker: w.health, Ledger: w.ledger, Inherited: recorded != nil, Trust: m.Trust, Registered: w.registered, Handshake: translate.HandshakeTimeout,
	})
	caller := func(ctx context.Context) (mesh.ProxyID, error) {
		record, err := w.proxy(ctx)
		return record.ProxyID, err
	}
	w.inspector = proxies.NewInspector(caller)
	w.intake = intake.New(intake.Config{Store: cp.telemetry, Caller: w.counter, Called: w.xds.Called, Party: w.party, Log: levels.Of(cp.log, "telemetry")})
	w.guard = transport.NewGuard(transport.Bounds{}, cp.log)
	w.server = grpc.NewServer(slices.Concat(wire.ServerOptions(cp.log), w.guard.Server(credentials.NewTLS(w.tls())),
		stream.ServerOptions())...)
	workloadrpc.RegisterIdentityServer(w.server, w.issuer)
	workloadrpc.RegisterHealthServer(w.server, w.health)
	workloadrpc.RegisterInspectionServer(w.server, w.inspector)
	workloadrpc.RegisterTrafficServer(w.server, w.intake)
	w.signals = intake.NewSignals(intake.SignalsConfig{Caller: w.counter, Party: w.party, Spans: cp.seen, Logs: cp.logged, Log: cp.log})
	workloadrpc.RegisterSignalsServer(w.server, w.signals)
	if cp.tap != nil {
		workloadrpc.RegisterTapServer(w.server, &tap.Agents{Hub: cp.tap, Identify: caller})
	}
	w.xds.Register(w.server)
	cp.pulse = w.ownPulse
	return w, nil
}

// tls ends connections of proxies. A new one has no certificate yet: all it can do is redeem its token.
func (w *workloads) tls() *tls.Config {
	m := w.membership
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

// run serves proxies until ctx ends.
func (w *workloads) run(ctx context.Context) error {
	listener, err := admin.Listen(ctx, w.config.socket(workloadSocket))
	if err != nil {
		return err
	}
	listeners := []net.Listener{listener}
	if w.config.Listen != "" {
		listener, err := transport.ListenTCP(ctx, w.config.Listen)
		if err != nil {
			return errors.Join(err, listeners[0].Close())
		}
		listeners = append(listeners, listener)
	}
	group, ctx := errgroup.WithContext(ctx)
	for _, l := range listeners {
		group.Go(func() error { return transport.Serve(ctx, w.server, w.guard.Listener(l)) })
	}
	group.Go(func() error { return w.xds.Run(ctx) })
	group.Go(func() error { return w.health.Run(ctx) })
	group.Go(func() error { return w.intake.Run(ctx) })
	group.Go(func() error { return w.ledger.Run(ctx) })
	group.Go(func() error { return w.follower.Run(ctx) })
	group.Go(func() error { return w.spire.Run(ctx) })
	group.Go(func() error { w.watchBasis(ctx); return nil })
	group.Go(func() error { return w.followEvents(ctx) })
	group.Go(func() error { return w.remember(ctx) })
	return group.Wait()
}

// watchBasis rings reissue: certificates rest on the intermediate, and on what the document says of the root above it.
func (w *workloads) watchBasis(ctx context.Context) {
	renewed, changed := w.membership.Renewed(ctx), w.membership.Roster().Watch(ctx)
	for ctx.Err() == nil {
		select {
		case <-renewed:
		case <-changed:
		}
		w.reissue.Ring()
	}
}

// registered says why a proxy may not have an identity any more: its entry is gone from the registry, or is of another
// account now. A gateway's entry is no workload of the state, so the registry is asked.
func (w *workloads) registered(ctx context.Context, r identity.Record) error {
	refused := status.Errorf(codes.PermissionDenied, "cannot renew the certificate of %s: it is not registered any more", r)
	if r.Kind == mesh.EastWest && w.registry.kube != nil {
		_, err := w.gatewayPod(ctx, kube.Pod{Namespace: r.Namespace, Name: r.Instance, UID: r.UID, Account: r.Account})
		return err
	}
	if r.Kind == mesh.EastWest {
		_, err := w.registry.objects.Get(ctx, mesh.ObjectName{Kind: config.KindWorkloadEntry, Namespace: r.Namespace, Name: r.Instance})
		switch {
		case errors.Is(err, config.ErrNotFound):
			return refused
		case err != nil:
			return status.Errorf(codes.Unavailable, "look up %s: %v", r, err)
		}
		return nil
	}
	s := w.world.Snapshot()
	if !s.Ready {
		return status.Errorf(codes.Unavailable, "the control plane is still loading its state and cannot check whether %s is registered", r)
	}
	switch workload := s.Workloads.At(r.Workload()); {
	case workload == nil:
		return refused
	case workload.UID != r.UID:
		return another(r)
	case workload.ServiceAccount != r.Account:
		return status.Errorf(codes.PermissionDenied, "cannot renew the certificate of %s: it is registered with service account %q, not %q", r, workload.ServiceAccount, r.Account)
	}
	return nil
}

// party is what a proxy's workload is called where calls are counted. One that is not registered in the state, as an east-west
// gateway, is called as its instance.
func (w *workloads) party(r identity.Record) (p traffic.Party, registered bool) {
	s := w.world.Snapshot()
	if s.Trust == nil {
		return traffic.Party{}, false
	}
	workload := s.Workloads.At(r.Workload())
	if registered = workload != nil; !registered {
		workload = &mesh.Workload{Name: r.Workload()}
	}
	p = traffic.Of(s.Trust.Self, workload)
	p.Principal = strings.TrimPrefix(mesh.WorkloadID(mesh.TrustDomainOf(s.Trust.Self, s.Trust.Federation), r.Namespace, r.Account).String(), "spiffe://")
	return p, registered
}

// counter is the proxy at the other end of a stream of counts. Before the state is loaded nobody knows what its workload is called.
func (w *workloads) counter(ctx context.Context) (identity.Record, error) {
	if !w.world.Snapshot().Ready {
		return identity.Record{}, status.Error(codes.Unavailable, "the control plane is still loading its state")
	}
	return w.proxy(ctx)
}

// partySoon is party for a proxy that may have been registered a moment ago: what it is told now it keeps for hours.
func (w *workloads) partySoon(ctx context.Context, r identity.Record) traffic.Party {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for range w.world.Watch(ctx) {
		if p, registered := w.party(r); registered || r.Kind == mesh.EastWest {
			return p
		}
	}
	p, _ := w.party(r)
	return p
}

// caller is the workload at the other end of a health stream.
func (w *workloads) caller(ctx context.Context) (mesh.WorkloadName, error) {
	record, err := w.proxy(ctx)
	return record.Workload(), err
}

// proxy is who is at the other end of a stream. A certificate outlives its pod: another one may have the name since, as in a StatefulSet, whose
// configuration the first gets no more, and for whom it does not speak.
func (w *workloads) proxy(ctx context.Context) (identity.Record, error) {
	r, err := w.issuer.Caller(ctx)
	if err == nil {
		err = w.replaced(r)
	}
	return r, err
}

// replaced is the error of a proxy whose name another one has by now.
func (w *workloads) replaced(r identity.Record) error {
	if now := w.world.Snapshot().Workloads.At(r.Workload()); r.Kind == mesh.Sidecar && now != nil && now.UID != r.UID {
		return another(r)
	}
	return nil
}

func another(r identity.Record) error {
	err := status.Errorf(codes.PermissionDenied, "cannot renew the certificate of %s: the instance with UID %q was replaced", r, r.UID)
	return hint.Wrap(err, "stop this proxy: its pod was replaced")
}

// MintToken implements admin.Workloads.
func (w *workloads) MintToken(proxy mesh.ProxyID, account string) ([]byte, error) {
	token, err := w.issuer.Mint(identity.Record{ProxyID: proxy, Account: account})
	if err != nil {
		return nil, err
	}
	return proto.Marshal(token)
}

// checkLedger is the part of `isthmus check` about issued certificates.
func (w *workloads) checkLedger() *adminpb.Check {
	check := &adminpb.Check{Id: "ledger", Status: "ok", Message: fmt.Sprintf("%d issued workload certificates may be in use", len(w.ledger.Leaves()))}
	switch aside, until, failure := w.ledger.Standing(); {
	case failure != nil:
		check.Status, check.Message, check.Hint = "fail", failure.Error(), hint.Of(failure)
	case aside != "":
		check.Status = "warn"
		check.Message = fmt.Sprintf("the record of issued certificates was corrupt and was moved to %s; unrecorded certificates may be in use until %s", aside, until.UTC().Format(time.RFC3339))
		check.Hint = "check the disk; no other action is needed, because proxies renew the unrecorded certificates before they expire"
	}
	return check
}

// proxies shows what each proxy has taken. One that is away is missed as long as its workload is registered.
func (w *workloads) proxies() []*adminpb.Proxy {
	var out []*adminpb.Proxy
	workloads := w.world.Snapshot().Workloads
	for _, status := range w.xds.Status() {
		id := status.ID
		if _, registered := workloads.Get(id.Workload()); status.Connected || registered || id.Kind == mesh.EastWest {
			facts, speaks := w.health.Facts(id.Workload())
			out = append(out, proxyView(&status, func(typeURL string) bool { return speaks && !slices.Contains(facts.Behind, typeURL) }))
		}
	}
	return out
}

// proxyView shows one proxy. What its agent has acknowledged, its Envoy has only if the agent says so too (taken): one that
// has just been started has less.
func proxyView(status *xdsserver.ProxyStatus, taken func(typeURL string) bool) *adminpb.Proxy {
	view := func(typeURL string) *adminpb.ProxyType {
		t := status.Type(typeURL)
		return &adminpb.ProxyType{Synced: t.Synced && taken(typeURL), Version: t.Acked}
	}
	p := &adminpb.Proxy{
		Instance: status.ID.Namespace + "/" + status.ID.Instance, Kind: string(status.ID.Kind), Version: status.Version, Connected: status.Connected,
		Clusters: view(xds.ClusterType), Listeners: view(xds.ListenerType), Routes: view(xds.RouteType),
		Endpoints: view(xds.EndpointType), Secrets: view(xds.SecretType),
	}
	for _, t := range status.Types {
		if t.Nack != "" && p.Nack == "" {
			p.Nack = t.Nack
		}
	}
	return p
}
