//go:build integration

package proxyserver

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/machines"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/trust/rotation"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/stream"
)

// plane is a control plane that is the authority of a federation, without a registry: the test says what is registered.
type plane struct {
	*Leader
	dir   string
	world *world.Owner
	peers *federation.Core
	t     *testing.T
}

func startPlane(t *testing.T) *plane {
	t.Helper()
	p := startAlone(t)
	if _, err := p.membership.Found(membership.FoundRequest{Cluster: "east", Federation: "fed.test", Gateways: []string{"192.0.2.1:15443"}}); err != nil {
		t.Fatal(err)
	}
	return p
}

// startAlone is startPlane without a federation.
func startAlone(t *testing.T) *plane {
	t.Helper()
	run, err := os.MkdirTemp("", "isthmus") // short: sockets live below it
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(run) })
	dir, log, state := t.TempDir(), slog.New(slog.DiscardHandler), world.New(world.Config{})
	stored, err := federation.Open(federation.StateConfig{Dir: dir, Log: log})
	if err != nil {
		t.Fatal(err)
	}
	metrics := telemetry.New(func() mesh.ClusterName { return "east" })
	server, err := New(Config{
		Socket: filepath.Join(run, "workload.sock"), State: state, Log: log,
		Serving: platform.Serving{Gateway: translate.Options{Federation: filepath.Join(run, "federation.sock")}},
	})
	if err != nil {
		t.Fatal(err)
	}
	enrolled, err := machines.Open(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	w, err := NewLeader(server, LeaderConfig{Dir: dir, Membership: stored.Membership(), Machines: enrolled, Metrics: metrics, Platform: platform.Settings{SendHealth: state.Send}})
	if err != nil {
		t.Fatal(err)
	}
	w.Activate()
	core, err := federation.New(federation.Config{
		Dir: dir, State: stored, Watch: state.Watch, Send: state.Send, Admit: config.Producer, Progress: w.Progress, Progressed: w.Follower.Watch,
		Listen: func(context.Context) (net.Listener, error) {
			return net.Listen("unix", w.config.Serving.Gateway.Federation)
		},
		View: func() (catalog.View, bool) {
			return catalog.View{Trust: state.Snapshot().Trust}, state.Snapshot().Ready
		},
		Accepted: func(mesh.ClusterName) []rule.Acceptance { return nil },
		Calls: federation.Calls{
			Served: metrics.Served, Observers: func() []*mesh.Observers { return nil }, Pulse: func() *observe.Pulse { return nil }, Told: func(mesh.ClusterName, observe.Reading) {},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	var group errgroup.Group
	for _, part := range []func(context.Context) error{state.Run, core.Run, server.Run, w.Run} {
		group.Go(func() error {
			if err := part(ctx); err != nil && ctx.Err() == nil {
				t.Errorf("ended with %v", err)
			}
			return nil
		})
	}
	t.Cleanup(func() { cancel(); _ = group.Wait() })
	server.Port.Open(ctx)
	return &plane{w, dir, state, core, t}
}

// until waits for what Follower.Watch announces, for ten times and more what it takes.
func (p *plane) until(why string, ok func(rotation.Proxies) bool) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), 200*time.Second)
	defer cancel()
	for range p.Follower.Watch(ctx) {
		if ok(p.Follower.Progress()) {
			return
		}
	}
	p.t.Fatalf("%s: never; %+v", why, p.Follower.Progress())
}

// advance begins the next phase of the rotation.
func (p *plane) advance() {
	p.t.Helper()
	if err := p.membership.Authority().Advance(p.membership.Roster().Current(), nil); err != nil {
		p.t.Fatal(err)
	}
}

// light is a proxy without an Envoy: it takes what it gets at once. All else it does as an agent.
type light struct {
	plane  *plane
	id     mesh.ProxyID
	holds  atomic.Pointer[held]
	anchor atomic.Pointer[[]byte]          // hash of those that came last
	trusts atomic.Pointer[anchor.Verifier] // by the same
	bundle atomic.Pointer[string]          // version of the one that came last
	news   bell.Bell                       // rung when any is another
	issued atomic.Int64
}

// held is a certificate, and whom its holder trusts.
type held struct {
	certificate *tls.Certificate
	verifier    *anchor.Verifier
	epoch       uint64
}

func (l *light) dial(h *held) (*grpc.ClientConn, error) {
	end := anchor.TLS{Verifier: func() *anchor.Verifier { return h.verifier }, Allow: anchor.Path(mesh.PathControlPlane)}
	if h.certificate != nil {
		end.Certificate = func() (*tls.Certificate, error) { return h.certificate, nil }
	}
	// 200 come at once, and a handshake that takes too long is tried again.
	return grpc.NewClient("unix:"+l.plane.config.Socket, append(rpcerror.ClientOptions(),
		grpc.WithTransportCredentials(credentials.NewTLS(end.Client())), grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))...)
}

// issue gets a certificate by the one that is held, or by a token.
func (l *light) issue(ctx context.Context, by *held, request *workloadpb.IssueRequest) error {
	key, err := ca.NewKey()
	if err != nil {
		return err
	}
	if request.Csr, err = ca.RequestFor(key); err != nil {
		return err
	}
	conn, err := l.dial(by)
	if err != nil {
		return err
	}
	defer conn.Close()
	client := workloadrpc.NewIdentityClient(conn)
	answer, err := client.Issue(ctx, request)
	if err == nil && answer.Names != nil {
		if request.Csr, err = identity.RequestNamed(key, answer.Names); err == nil {
			answer, err = client.Issue(ctx, request)
		}
	}
	if err != nil {
		return err
	}
	next := &held{certificate: &tls.Certificate{Certificate: answer.Chain, PrivateKey: key}, epoch: answer.Epoch}
	if next.certificate.Leaf, err = x509.ParseCertificate(answer.Chain[0]); err != nil {
		return err
	}
	if next.verifier, err = anchor.NewVerifier(answer.AnchorPem, nil); err != nil {
		return err
	}
	l.holds.Store(next)
	l.issued.Add(1)
	l.news.Ring()
	return nil
}

// configure follows the stream of configuration, on a new one for each certificate, until ctx ends.
func (l *light) configure(ctx context.Context) error {
	client := xds.NewClient(xds.State{})
	for _, t := range xds.Types {
		client.Subscribe(t, xds.Wildcard)
	}
	for ctx.Err() == nil {
		if err := l.stream(ctx, client, l.holds.Load()); err != nil {
			return err
		}
	}
	return nil
}

func (l *light) stream(ctx context.Context, client *xds.Client, as *held) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := l.dial(as)
	if err != nil {
		return err
	}
	defer conn.Close()
	ads, err := discoveryv3.NewAggregatedDiscoveryServiceClient(conn).DeltaAggregatedResources(ctx)
	if err != nil {
		return err
	}
	for _, r := range client.Connect() {
		_ = ads.Send(stream.RequestMessage(r)) // Recv says so
	}
	go func() {
		for range l.news.Watch(ctx) {
			if l.holds.Load() != as {
				cancel()
			}
		}
	}()
	for {
		m, err := ads.Recv()
		if ctx.Err() != nil {
			return nil
		} else if err != nil {
			return err
		}
		response := stream.Response(m)
		if err := client.Receive(response); err != nil {
			return err
		}
		request, _ := client.Ack(response.TypeURL)
		_ = ads.Send(stream.RequestMessage(request))
		if r, ok := client.State().Get(xds.SecretType, translate.AnchorSecret); ok {
			var secret tlsv3.Secret
			if err := r.Body.UnmarshalTo(&secret); err != nil {
				return err
			}
			pem := secret.GetValidationContext().GetTrustedCa().GetInlineBytes()
			v, err := anchor.NewVerifier(pem, nil)
			if err != nil {
				return err
			}
			l.trusts.Store(v)
			sum := sha256.Sum256(pem)
			hash := sum[:]
			l.anchor.Store(&hash)
			for bundle := range client.State().All(xds.BundleType) {
				l.bundle.Store(&bundle.Version)
			}
			l.news.Ring()
		}
	}
}

// report says what the proxy has, and renews when it is told to, until ctx ends.
func (l *light) report(ctx context.Context) error {
	conn, err := l.dial(l.holds.Load())
	if err != nil {
		return err
	}
	defer conn.Close()
	health, err := workloadrpc.NewHealthClient(conn).Report(ctx)
	if err != nil {
		return err
	}
	failed := make(chan error, 1)
	go func() {
		for {
			ack, err := health.Recv()
			if h := l.holds.Load(); err == nil && ack.GetEpoch() > h.epoch {
				select {
				case <-time.After(rand.N(time.Duration(ack.GetWithinMs()+1) * time.Millisecond)):
				case <-ctx.Done():
				}
				err = l.issue(ctx, h, &workloadpb.IssueRequest{})
			}
			if err != nil {
				failed <- err
				return
			}
		}
	}()
	news := l.news.Watch(ctx)
	for {
		select {
		case err := <-failed:
			if ctx.Err() != nil {
				return nil
			}
			return err
		case <-news:
		}
		secrets := &workloadpb.Secrets{Serial: identity.Serial(l.holds.Load().certificate.Leaf)}
		if hash := l.anchor.Load(); hash != nil {
			secrets.Anchors = *hash
		}
		if version := l.bundle.Load(); version != nil {
			secrets.Bundles = []string{*version}
		}
		_ = health.Send(&workloadpb.HealthReport{Ready: true, Secrets: secrets}) // Recv says so
	}
}

// fleet runs proxies until the test ends. None of them may ever be refused.
func (p *plane) fleet(n int) []*light {
	p.t.Helper()
	updates := []mesh.Update{mesh.Synced{Source: mesh.SourceRegistry}, mesh.Synced{Source: mesh.SourceRemote}, mesh.Synced{Source: mesh.SourceAllocated}, mesh.Synced{Source: mesh.SourceKeys}}
	all := make([]*light, n)
	for i := range all {
		all[i] = &light{plane: p, id: mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: fmt.Sprint("w-", i)}}
		updates = append(updates, mesh.SetWorkload{Workload: &mesh.Workload{Name: all[i].id.Workload(), ServiceAccount: "a"}})
	}
	if err := p.world.Send(p.t.Context(), updates...); err != nil {
		p.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(p.t.Context()))
	var group errgroup.Group
	for _, l := range all {
		token, err := p.callers.issuer.Mint(identity.Record{ProxyID: l.id, Account: "a"})
		if err != nil {
			p.t.Fatal(err)
		}
		v, err := anchor.NewVerifier(token.AnchorPem, nil)
		if err == nil {
			err = l.issue(ctx, &held{verifier: v}, &workloadpb.IssueRequest{TokenId: token.Id, TokenSecret: token.Secret})
		}
		if err != nil {
			p.t.Fatal(err)
		}
		for _, part := range []func(context.Context) error{l.configure, l.report} {
			group.Go(func() error {
				if err := part(ctx); err != nil && ctx.Err() == nil {
					p.t.Errorf("%s: %v", l.id, err)
				}
				return nil
			})
		}
	}
	p.t.Cleanup(func() { cancel(); _ = group.Wait() })
	return all
}

// TestReissue takes the proxies of a cluster from one root to another.
func TestReissue(t *testing.T) {
	for _, n := range []int{25, 200} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			p := startPlane(t)
			all := p.fleet(n)
			acked := func(s rotation.Proxies) bool { return s.Total == n && s.Acked == n }
			p.until("they have the first root", func(s rotation.Proxies) bool { return acked(s) && s.Reissued == n })
			if _, err := p.membership.Authority().Rotate(rotation.Rotation{}); err != nil {
				t.Fatal(err)
			}
			if s := p.Follower.Progress(); s.Drained != 0 { // they may all have it by now, but not for long enough
				t.Errorf("as soon as there is another root, %d are drained", s.Drained)
			}
			begun := time.Now()
			p.until("they have both", acked)
			t.Logf("figure: %d proxies of a cluster have a new root: %v", n, time.Since(begun).Round(time.Millisecond))
			p.advance()
			begun = time.Now()
			p.until("they are under the new one", func(s rotation.Proxies) bool { return acked(s) && s.Reissued == n && p.membership.Issuing().Epoch == 1 })
			t.Logf("figure: %d proxies of a cluster have a new certificate: %v", n, time.Since(begun).Round(time.Millisecond))
			p.advance() // soak
			p.advance()
			p.until("they have the new one alone", acked)
			p.until("and nothing is under way any more", func(s rotation.Proxies) bool { return s.Drained == n && len(s.Laggards) == 0 })
			for _, l := range all {
				if l.issued.Load() != 2 {
					t.Errorf("%s got %d certificates, want 2", l.id, l.issued.Load())
				}
			}
		})
	}
}
