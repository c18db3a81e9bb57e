package identity

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	proxyid "isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/trust/store"
)

var reviews = mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "reviews-v1-1"}

// issuing is the real Identity service on a real socket, and a clock for it and its proxies.
type issuing struct {
	t          *testing.T
	issuer     *proxyid.Issuer
	at         transport.Address
	clock      atomic.Int64 // how far it is ahead
	registered atomic.Bool
	epoch      atomic.Uint64 // that the last client has named
	elsewhere  bool          // somebody else signs, who takes names from requests
	needsToken atomic.Bool
	apiDown    atomic.Bool
}

// signer is who signs elsewhere, as SPIRE does.
type signer struct {
	*ca.Issuer
	now func() time.Time
}

func (s signer) Sign(_ context.Context, l ca.Leaf, request []byte) ([]*x509.Certificate, proxyid.Basis, error) {
	if !l.Names(request) {
		return nil, proxyid.Basis{}, status.Error(codes.Internal, "a request without names")
	}
	leaf, err := s.NewLeaf(l, s.now())
	return append([]*x509.Certificate{leaf}, s.Chain...), proxyid.Basis{}, err
}

func (s *issuing) now() time.Time { return time.Now().Add(time.Duration(s.clock.Load())) }

func newIssuing(t *testing.T, network string) *issuing {
	t.Helper()
	s := &issuing{t: t}
	s.registered.Store(true)
	key := proxytest.Must(ca.NewKey())(t)
	root := proxytest.Must(ca.NewRoot(proxytest.Federation, key, time.Now()))(t)
	cert := proxytest.Must(root.NewIntermediate(proxytest.TrustDomain, key.Public(), time.Now()))(t)
	intermediate := &ca.Issuer{Certificate: cert, Chain: []*x509.Certificate{cert}, Signer: key}
	pem := proxytest.Must(anchor.Make([]*x509.Certificate{root.Certificate}, []mesh.TrustDomain{proxytest.TrustDomain}, time.Now()))(t)
	verifier := proxytest.Must(anchor.NewVerifier(pem, s.now))(t)
	trust := &mesh.Trust{Federation: proxytest.Federation, Self: "east", AnchorPEM: pem, Members: []mesh.Member{{Name: "east"}}}
	s.issuer = proxyid.New(proxyid.Config{
		CA: func() *ca.Issuer { return intermediate }, Trust: func() *mesh.Trust { return trust },
		Verifier: func() *anchor.Verifier { return verifier }, Now: s.now,
		Registered: func(_ context.Context, r proxyid.Record) error {
			if s.registered.Load() {
				return nil
			}
			return status.Errorf(codes.PermissionDenied, "%s is not registered", r)
		},
		Keep:   func(context.Context, proxyid.Issued) error { return nil },
		Review: s.review, NeedsToken: s.requireToken,
		Signer: func() proxyid.Signer {
			if s.elsewhere {
				return signer{intermediate, s.now}
			}
			return nil
		},
	})
	request := proxytest.Must(ca.SystemLeaf(proxytest.TrustDomain, mesh.PathControlPlane, key.Public()))(t)
	leaf := proxytest.Must(intermediate.NewLeaf(request, time.Now()))(t)
	own := &tls.Certificate{PrivateKey: key, Certificate: [][]byte{leaf.Raw, cert.Raw}}
	end := anchor.TLS{
		Verifier: func() *anchor.Verifier { return verifier }, Anonymous: true, Protocols: []string{"h2"},
		Certificate: func() (*tls.Certificate, error) { return own, nil }, Allow: anchor.WorkloadOf(proxytest.TrustDomain),
	}
	guard := transport.NewGuard(transport.Bounds{}, slog.New(slog.DiscardHandler))
	config := end.Server()
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		s.epoch.Store(anchor.EpochOf(hello.SupportedProtos))
		return nil, nil
	}
	server := grpc.NewServer(append(rpcerror.ServerOptions(slog.New(slog.DiscardHandler)), guard.Server(credentials.NewTLS(config))...)...)
	workloadrpc.RegisterIdentityServer(server, s.issuer)
	var listener net.Listener
	if network == "unix" {
		dir := proxytest.Must(os.MkdirTemp("", "isthmus"))(t) // its path is short
		t.Cleanup(func() { os.RemoveAll(dir) })
		s.at = transport.Unix(filepath.Join(dir, "workload.sock"))
		listener = proxytest.Must(net.Listen("unix", filepath.Join(dir, "workload.sock")))(t)
	} else {
		listener = proxytest.Must(transport.ListenTCP(t.Context(), "127.0.0.1:0"))(t)
		s.at = proxytest.Must(transport.Parse(listener.Addr().String()))(t)
	}
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(guard.Listener(listener)) })
	t.Cleanup(func() { server.Stop(); running.Wait() })
	return s
}

// proxy is the Source of one proxy as after a start.
func (s *issuing) proxy(dir string, token bool) *Source {
	s.t.Helper()
	cfg := Config{Proxy: reviews, ControlPlane: s.at, State: proxytest.Must(store.Open(dir))(s.t), Log: slog.New(slog.DiscardHandler)}
	if token {
		made := proxytest.Must(s.issuer.Mint(proxyid.Record{ProxyID: reviews, Account: "reviews"}))(s.t)
		cfg.Token = proxytest.Must(proto.Marshal(made))(s.t)
	}
	source := New(cfg)
	source.wall = s.now
	return source
}

// TestIdentity takes a proxy through its life on both kinds of transport, and with a certificate signed elsewhere: token, renewal, renewal after the end, and the
// same after a restart, up to a week.
func TestIdentity(t *testing.T) {
	for _, way := range []string{"unix", "tcp", "signed elsewhere"} {
		t.Run(way, func(t *testing.T) {
			s := newIssuing(t, way)
			s.elsewhere = way == "signed elsewhere"
			dir := filepath.Join(t.TempDir(), "state")
			ids := s.proxy(dir, true)
			if err := ids.Obtain(t.Context()); err != nil {
				t.Fatal(err)
			}
			leaf := func(ids *Source) *x509.Certificate { return ids.current.Load().Chain[0] }
			sameKey := func(a, b *x509.Certificate) bool {
				return string(a.RawSubjectPublicKeyInfo) == string(b.RawSubjectPublicKeyInfo)
			}
			first := leaf(ids)
			s.clock.Add(int64(7 * time.Hour))
			if err := ids.renewOnce(t.Context()); err != nil {
				t.Fatal(err)
			}
			second := leaf(ids)
			if sameKey(first, second) || !second.NotAfter.After(first.NotAfter) {
				t.Error("a renewal in time makes a new key")
			}
			s.clock.Add(int64(20 * time.Hour))
			if err := ids.renewOnce(t.Context()); err != nil {
				t.Fatal("after its end:", err)
			}
			third := leaf(ids)
			if !sameKey(second, third) || !third.NotAfter.After(s.now()) {
				t.Errorf("renewed after its end until %v, by another key: %v", third.NotAfter, !sameKey(second, third))
			}
			// Restarted with an identity that has expired, without a token.
			s.clock.Add(int64(20 * time.Hour))
			ids = s.proxy(dir, false)
			if err := ids.Obtain(t.Context()); err != nil {
				t.Fatal("started with an expired identity:", err)
			}
			s.registered.Store(false)
			if err := ids.renewOnce(t.Context()); status.Code(err) != codes.PermissionDenied || !refused(err) || !leaf(ids).Equal(third) {
				t.Errorf("not registered any more: %v", err)
			}
			s.registered.Store(true)
			if err := ids.renewOnce(t.Context()); err != nil {
				t.Fatal("started with an expired identity:", err)
			}
			// With a token it is not needed.
			s.clock.Add(int64(20 * time.Hour))
			ids = s.proxy(dir, true)
			if err := ids.Obtain(t.Context()); err != nil || leaf(ids).NotAfter.Before(s.now()) {
				t.Errorf("started with a token beside an expired identity: %v", err)
			}
			// More than a week late: a proxy that runs is refused, one that starts says so.
			s.clock.Add(int64(13*time.Hour + proxyid.MaxLate))
			if err := ids.renewOnce(t.Context()); hint.CodeOf(err) != "identity_expired" || hint.Of(err) == "" || !refused(err) {
				t.Errorf("more than a week late: %v", err)
			}
			if err := s.proxy(dir, false).Obtain(t.Context()); hint.CodeOf(err) != "no_identity" || hint.Of(err) == "" {
				t.Errorf("started more than a week late: %v", err)
			}
		})
	}
}

// TestBelievedFromDisk: before it has heard of its control plane, an agent verifies it by the newest anchors that it has.
func TestBelievedFromDisk(t *testing.T) {
	now, cp := time.Now(), proxytest.NewCA(t)
	anchors := func(made time.Duration) []byte {
		return cp.Anchors(now.Add(made), cp.Roots...)
	}
	tests := []struct {
		why                string
		configured, issued []byte
		token, fromDisk    bool
	}{
		{"a configuration from after the certificate", anchors(0), anchors(-time.Hour), false, true},
		{"the same", anchors(0), anchors(0), false, true},
		{"a configuration from before", anchors(-time.Hour), anchors(0), false, false},
		{"none", nil, anchors(0), false, false},
		{"a new token outranks what is on disk", anchors(0), anchors(-time.Hour), true, false},
	}
	for _, test := range tests {
		s := New(Config{})
		s.current.Store(&Identity{anchorPEM: test.issued})
		if test.token {
			s.believed.Store(&anchor.Verifier{})
		}
		if got := s.Prefers(test.configured); got != test.fromDisk {
			t.Errorf("%s: the configuration's are believed: %v, want %v", test.why, got, test.fromDisk)
		}
	}
}

func TestHandshakeNamesTheTrustEpoch(t *testing.T) {
	s := newIssuing(t, "unix")
	ids := s.proxy(filepath.Join(t.TempDir(), "state"), true)
	if err := ids.Obtain(t.Context()); err != nil {
		t.Fatal(err)
	}
	for i, after := range []time.Duration{0, 2 * ca.WorkloadLeafLife} { // the second renewal presents no certificate
		id := *ids.Current()
		id.Basis.Epoch = uint64(i + 1)
		ids.current.Store(&id)
		s.clock.Add(int64(after))
		if err := ids.renewOnce(t.Context()); err != nil || s.epoch.Load() != id.Basis.Epoch {
			t.Errorf("after %v: got epoch %d and %v, want epoch %d", after, s.epoch.Load(), err, id.Basis.Epoch)
		}
	}
}
