package spire_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/x509"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/trust/spire"
	"isthmus.dev/isthmus/trust/spire/spiretest"
)

const (
	federation = mesh.FederationName("fed.test")
	td         = mesh.TrustDomain("west.fed.test")
)

// cluster is what an Authority knows of the rest of a control plane.
type cluster struct {
	t       *testing.T
	dir     string
	key     *ca.Issuer // its intermediate's, certificate aside
	changed bell.Bell
	grace   time.Duration
	late    atomic.Int64 // how far its clock is ahead

	mu    sync.Mutex // guards below
	place *spire.Place
	roots []*ca.Issuer // that ever signed, by epoch
	turns int
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	key, err := ca.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	return &cluster{t: t, dir: filepath.Join(t.TempDir(), "spire"), key: &ca.Issuer{Signer: key}}
}

// run starts an authority, as after a start of the control plane; stop ends it.
func (c *cluster) run() (a *spire.Authority, stop func()) {
	c.t.Helper()
	a, err := spire.New(spire.Config{
		Dir: c.dir, Changed: c.changed.Watch, Log: slog.New(slog.DiscardHandler), Grace: c.grace,
		Now:    func() time.Time { return time.Now().Add(time.Duration(c.late.Load())) },
		Place:  func() *spire.Place { c.mu.Lock(); defer c.mu.Unlock(); return c.place },
		Turned: func() { c.mu.Lock(); defer c.mu.Unlock(); c.turns++ },
		Under: func(i *x509.Certificate) (identity.Basis, []*x509.Certificate) {
			c.mu.Lock()
			defer c.mu.Unlock()
			for epoch, r := range c.roots {
				if i.CheckSignatureFrom(r.Certificate) == nil {
					id, _ := ca.KeyHash(r.Signer.Public())
					return identity.Basis{Root: id, Epoch: uint64(epoch)}, nil
				}
			}
			return identity.Basis{}, nil
		},
	})
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- a.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			c.t.Error(err)
		}
	})
	c.t.Cleanup(stop)
	return a, stop
}

// root makes one more root.
func (c *cluster) root() *ca.Issuer {
	c.t.Helper()
	key, err := ca.NewKey()
	if err != nil {
		c.t.Fatal(err)
	}
	r, err := ca.NewRoot(federation, key, time.Now())
	if err != nil {
		c.t.Fatal(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.roots = append(c.roots, r)
	return r
}

// put is what a document does: by signs, trusted are trusted.
func (c *cluster) put(by *ca.Issuer, trusted ...*ca.Issuer) {
	c.t.Helper()
	cert, err := by.NewDelegating(td, c.key.Signer.Public(), time.Now())
	if err != nil {
		c.t.Fatal(err)
	}
	p := &spire.Place{TrustDomain: td, Issuer: &ca.Issuer{Certificate: cert, Signer: c.key.Signer}}
	for _, r := range trusted {
		p.Roots = append(p.Roots, r.Certificate)
	}
	c.mu.Lock()
	c.place = p
	c.mu.Unlock()
	c.changed.Ring()
}

func (c *cluster) adopt(a *spire.Authority, socket string) error {
	return a.Adopt(c.t.Context(), socket, "west", federation, c.key.Signer)
}

// adopted is a stand-in that signs for the cluster.
func (c *cluster) adopted(a *spire.Authority) *spiretest.Server {
	c.t.Helper()
	s := &spiretest.Server{TrustDomain: string(td), Files: c.dir, Socket: filepath.Join(short(c.t), "api.sock")}
	if err := c.adopt(a, s.Socket); hint.CodeOf(err) != "spire_unreachable" {
		c.t.Fatalf("without a server: %v", err)
	}
	s.Start(c.t)
	if err := c.adopt(a, s.Socket); err != nil {
		c.t.Fatal(err)
	}
	return s
}

func short(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "spire") // a socket's path has 107 bytes at most
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// leaf has a proxy's certificate signed.
func leaf(t *testing.T, a *spire.Authority) ([]*x509.Certificate, identity.Basis, error) {
	t.Helper()
	key, err := ca.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	l := ca.Leaf{ID: mesh.WorkloadID(td, "shop", "reviews"), Key: key.Public(), CommonName: "reviews-1", Unit: string(mesh.Sidecar), Life: time.Hour}
	request, err := ca.RequestNamed(key, l)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	return a.Sign(ctx, l, request)
}

// TestCrashAtEachStep fails each call of a rotation of the root once, before and after SPIRE has done it, and starts the
// control plane anew there: the course is finished, and the basis is that of the certificates.
func TestCrashAtEachStep(t *testing.T) {
	for _, method := range []string{"GetBundle", "GetX509AuthorityState", "PrepareX509Authority", "ActivateX509Authority", "MintX509SVID", "TaintX509UpstreamAuthority", "RevokeX509UpstreamAuthority"} {
		for _, lost := range []string{"request", "answer"} {
			t.Run(method+"/"+lost, func(t *testing.T) {
				t.Parallel()
				c := newCluster(t)
				a, stop := c.run()
				s := c.adopted(a)
				one := c.root()
				c.put(one, one)
				if err := a.Follow(t.Context()); err != nil {
					t.Fatal(err)
				}
				two := c.root()
				for _, turn := range []func(){func() { c.put(one, one, two) }, func() { c.put(two, one, two) }, func() { c.put(two, two) }} {
					failed := failOnce(s, method, lost)
					turn()
					_ = a.Follow(t.Context()) // it fails, or a try before it did
					stop()
					a, stop = c.run()
					if err := a.Follow(t.Context()); err != nil && !failed.Load() {
						t.Fatalf("after the start: %v", err)
					}
					if err := a.Follow(t.Context()); err != nil {
						t.Fatalf("after the start: %v", err)
					}
					chain, basis, err := leaf(t, a)
					if err != nil || basis != a.Basis() {
						t.Fatalf("a certificate rests on %v (%v), SPIRE's on %v: %v", basis, chain, a.Basis(), err)
					}
				}
				if got := a.Basis(); got.Epoch != 1 {
					t.Errorf("certificates are of epoch %d at the end", got.Epoch)
				}
				if h := a.Health(); h.Err != nil || len(h.Lingering) > 0 || s.Published() != 1 {
					t.Errorf("at the end: %+v, %d roots published", h, s.Published())
				}
			})
		}
	}
}

// failOnce loses one call, or its answer.
func failOnce(s *spiretest.Server, method, lost string) *atomic.Bool {
	var failed atomic.Bool
	s.Fail(func(m string) error {
		switch {
		case m != method || failed.Swap(true):
			return nil
		case lost == "answer":
			return spiretest.ErrAnswer
		}
		return status.Error(codes.Unavailable, "lost")
	})
	return &failed
}

func TestRefused(t *testing.T) {
	tests := []struct {
		why  string
		make func(c *cluster) *spiretest.Server
		code string
		says string
	}{
		{"nobody is at the socket", func(*cluster) *spiretest.Server { return &spiretest.Server{} }, "spire_unreachable", "start the SPIRE server with trust_domain"},
		{"another trust domain", func(c *cluster) *spiretest.Server { return &spiretest.Server{TrustDomain: "bank.test"} }, "spire_foreign", "trust_domain ="},
		{"uses its own CA", func(c *cluster) *spiretest.Server { return &spiretest.Server{TrustDomain: string(td)} }, "spire_upstream", `UpstreamAuthority "disk"`},
	}
	for _, test := range tests {
		t.Run(test.why, func(t *testing.T) {
			c := newCluster(t)
			a, _ := c.run()
			s := test.make(c)
			s.Socket = filepath.Join(short(t), "api.sock")
			if s.TrustDomain != "" {
				s.Start(t)
			}
			err := c.adopt(a, s.Socket)
			if hint.CodeOf(err) != test.code || !strings.Contains(hint.Of(err), test.says) {
				t.Errorf("error %v, code %q, hint %q; want code %q and a hint with %q", err, hint.CodeOf(err), hint.Of(err), test.code, test.says)
			}
		})
	}
}

// TestGoneLater: without SPIRE certificates are refused in a way that lets proxies ask again, and it is said; when it is back
// all goes on.
func TestGoneLater(t *testing.T) {
	c := newCluster(t)
	a, _ := c.run()
	s := c.adopted(a)
	one := c.root()
	c.put(one, one)
	if err := a.Follow(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.Stop()
	if _, _, err := leaf(t, a); status.Code(err) != codes.Unavailable {
		t.Errorf("signed without SPIRE: %v", err)
	}
	if err := a.Follow(t.Context()); err == nil || a.Health().Err == nil || a.Health().Socket != s.Socket {
		t.Errorf("SPIRE is gone, and health is %+v", a.Health())
	}
	s.Start(t)
	for begun := time.Now(); a.Follow(t.Context()) != nil; {
		if time.Since(begun) > 20*time.Second {
			t.Fatalf("SPIRE is back, and health is %+v", a.Health())
		}
	}
	if _, _, err := leaf(t, a); err != nil || a.Health().Err != nil {
		t.Errorf("SPIRE is back: %v, %+v", err, a.Health())
	}
	// One that hangs costs whoever asks no longer than he waits.
	hangs := make(chan struct{})
	s.Fail(func(string) error { <-hangs; return errors.New("late") })
	defer close(hangs)
	if _, _, err := leaf(t, a); status.Code(err) != codes.Unavailable {
		t.Errorf("a SPIRE that hangs: %v", err)
	}
}

// TestSignsOnlyWhatWasAsked: a certificate that is another than that asked for does not leave this process.
func TestSignsOnlyWhatWasAsked(t *testing.T) {
	c := newCluster(t)
	a, _ := c.run()
	c.adopted(a)
	one := c.root()
	c.put(one, one)
	if err := a.Follow(t.Context()); err != nil {
		t.Fatal(err)
	}
	key, _ := ca.NewKey()
	asked := ca.Leaf{ID: mesh.WorkloadID(td, "shop", "reviews"), Key: key.Public(), CommonName: "reviews-1", Unit: string(mesh.Sidecar), Life: time.Hour}
	other, _ := ca.NewKey()
	tests := []struct {
		why string
		as  func(*ca.Leaf)
	}{
		{"another account", func(l *ca.Leaf) { l.ID = mesh.WorkloadID(td, "shop", "admin") }},
		{"another instance", func(l *ca.Leaf) { l.CommonName = "reviews-2" }},
		{"another kind", func(l *ca.Leaf) { l.Unit = string(mesh.EastWest) }},
		{"another cluster", func(l *ca.Leaf) { l.ID.TrustDomain = "east.fed.test" }},
		{"the control plane", func(l *ca.Leaf) { l.ID.Path = mesh.PathControlPlane }},
	}
	for _, test := range tests {
		t.Run(test.why, func(t *testing.T) {
			l := asked
			test.as(&l)
			request, err := ca.RequestNamed(key, l)
			if err != nil {
				t.Fatal(err)
			}
			if chain, _, err := a.Sign(t.Context(), asked, request); err == nil {
				t.Errorf("asked for %v, got %v of %v", asked.ID, chain[0].Subject, chain[0].URIs)
			}
		})
	}
	request, _ := ca.RequestNamed(other, asked)
	if _, _, err := a.Sign(t.Context(), asked, request); err == nil {
		t.Error("a certificate for another key was taken")
	}
	request, _ = ca.RequestNamed(key, asked)
	if _, _, err := a.Sign(t.Context(), asked, request); err != nil {
		t.Errorf("what was asked for: %v", err)
	}
}

// TestGrace: SPIRE's own workloads hear that a root ends a while before it does, but for another rotation, which SPIRE would not
// let go of it after.
func TestGrace(t *testing.T) {
	c := newCluster(t)
	c.grace = 20 * time.Second // the server does not go with the clock here
	a, _ := c.run()
	s := c.adopted(a)
	follow := func(want int, why string) {
		t.Helper()
		if err := a.Follow(t.Context()); err != nil {
			t.Fatal(err)
		}
		if h := a.Health(); h.Err != nil || len(h.Lingering) > 0 || s.Published() != want {
			t.Errorf("%s: %d roots published, want %d; %+v", why, s.Published(), want, h)
		}
	}
	one, two, three := c.root(), c.root(), c.root()
	c.put(one, one)
	follow(2, "the root from before there was a federation is about to end")
	c.late.Add(int64(c.grace))
	follow(1, "it has ended")
	c.put(two, one, two)
	follow(2, "another root signs")
	c.put(two, two)
	follow(2, "the old one is about to end")
	c.put(two, two, three)
	follow(2, "a third one comes")
	c.put(three, two, three)
	follow(2, "and signs")
	c.put(three, three)
	follow(2, "the second is about to end")
	c.late.Add(int64(c.grace))
	follow(1, "and has ended")
}

// TestAnotherKey: a cluster that has joined again has another intermediate by the same root, and SPIRE signs below that.
func TestAnotherKey(t *testing.T) {
	c := newCluster(t)
	a, _ := c.run()
	s := c.adopted(a)
	one := c.root()
	c.put(one, one)
	if err := a.Follow(t.Context()); err != nil {
		t.Fatal(err)
	}
	// SPIRE makes its next authority long before it needs it.
	if _, err := s.PrepareX509Authority(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	key, err := ca.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	c.key = &ca.Issuer{Signer: key}
	c.put(one, one)
	if err := a.Follow(t.Context()); err != nil {
		t.Fatalf("%v, hint %q", err, hint.Of(err))
	}
	chain, _, err := leaf(t, a)
	if err != nil {
		t.Fatal(err)
	}
	if !key.Public().(*ecdsa.PublicKey).Equal(chain[len(chain)-1].PublicKey) {
		t.Error("it is below the intermediate from before")
	}
}
