package spiffe

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spiffe/go-spiffe/v2/bundle/x509bundle"
	pb "github.com/spiffe/go-spiffe/v2/proto/spiffe/workload"
	"github.com/spiffe/go-spiffe/v2/spiffeid"
	"github.com/spiffe/go-spiffe/v2/spiffetls/tlsconfig"
	"github.com/spiffe/go-spiffe/v2/workloadapi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

const (
	east = mesh.TrustDomain("east.fed.test")
	west = mesh.TrustDomain("west.fed.test")
)

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// federation has a root and an intermediate for each trust domain.
type federation struct {
	t       *testing.T
	root    *ca.Issuer
	issuers map[mesh.TrustDomain]*ca.Issuer
}

func newFederation(t *testing.T) *federation {
	t.Helper()
	f := &federation{t: t, issuers: map[mesh.TrustDomain]*ca.Issuer{}}
	f.root = must(ca.NewRoot("fed.test", must(ca.NewKey())(t), time.Now()))(t)
	for _, td := range []mesh.TrustDomain{east, west} {
		key := must(ca.NewKey())(t)
		cert := must(f.root.NewIntermediate(td, key.Public(), time.Now()))(t)
		f.issuers[td] = &ca.Issuer{Certificate: cert, Signer: key}
	}
	return f
}

// certificate is one for the application web of a trust domain.
func (f *federation) certificate(td mesh.TrustDomain) *Certificate {
	f.t.Helper()
	key := must(ca.NewKey())(f.t)
	id := mesh.WorkloadID(td, "shop", "web")
	leaf := must(f.issuers[td].NewLeaf(ca.Leaf{ID: id, Key: key.Public(), Usage: ca.UsageBoth, Life: time.Hour}, time.Now()))(f.t)
	return &Certificate{
		ID: id, Serial: leaf.SerialNumber.Text(16), Chain: [][]byte{leaf.Raw, f.issuers[td].Certificate.Raw},
		Key: must(x509.MarshalPKCS8PrivateKey(key))(f.t),
	}
}

// bundles are the root for each of these trust domains.
func (f *federation) bundles(version string, of ...mesh.TrustDomain) *Bundles {
	b := &Bundles{Versions: []string{version}, Roots: map[mesh.TrustDomain][]byte{}}
	for _, td := range of {
		b.Roots[td] = f.root.Certificate.Raw
	}
	return b
}

// serve runs a server until the test ends, and gives the address of its socket.
func serve(t *testing.T, s *Server) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "s")
	l := must(net.Listen("unix", path))(t)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := s.Run(ctx, l); !errors.Is(err, context.Canceled) {
			t.Errorf("the server ended: %v", err)
		}
	})
	t.Cleanup(func() { cancel(); running.Wait() })
	return "unix://" + path
}

func newServer() *Server { return New(os.Getuid(), slog.New(slog.DiscardHandler)) }

// source is go-spiffe's, as programs use it.
func source(t *testing.T, address string) *workloadapi.X509Source {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	s := must(workloadapi.NewX509Source(ctx, workloadapi.WithClientOptions(workloadapi.WithAddr(address))))(t)
	t.Cleanup(func() { s.Close() })
	return s
}

// updated waits until a source has what is wanted.
func updated(t *testing.T, s *workloadapi.X509Source, why string, ok func() bool) {
	t.Helper()
	late := time.After(30 * time.Second)
	for !ok() {
		select {
		case <-s.Updated():
		case <-late:
			t.Fatalf("%s: never", why)
		}
	}
}

// handshake connects client to server, as applications do that take any member; the errors are of both ends.
func handshake(client, server *workloadapi.X509Source) error {
	a, b := net.Pipe()
	defer a.Close()
	defer b.Close()
	deadline := time.Now().Add(20 * time.Second)
	_, _ = a.SetDeadline(deadline), b.SetDeadline(deadline)
	failed := make(chan error, 1)
	go func() {
		conn := tls.Server(b, tlsconfig.MTLSServerConfig(server, server, tlsconfig.AuthorizeAny()))
		_, err := conn.Write([]byte("x")) // with the handshake before it
		failed <- err
		b.Close()
	}()
	conn := tls.Client(a, tlsconfig.MTLSClientConfig(client, client, tlsconfig.AuthorizeAny()))
	_, err := io.ReadFull(conn, make([]byte, 1))
	a.Close()
	return errors.Join(err, <-failed)
}

// TestGoSpiffe: two programs with unchanged go-spiffe trust each other across clusters, over a renewal of the certificate and
// until the other cluster is no member any more.
func TestGoSpiffe(t *testing.T) {
	f := newFederation(t)
	here, there := newServer(), newServer()
	first := f.certificate(east)
	here.SetCertificate(first)
	here.SetBundles(f.bundles("1", east, west))
	there.SetBundles(f.bundles("1", east, west))
	there.SetCertificate(f.certificate(west))
	a, b := source(t, serve(t, here)), source(t, serve(t, there))

	svid := must(a.GetX509SVID())(t)
	if svid.ID.String() != "spiffe://east.fed.test/ns/shop/sa/web" || len(svid.Certificates) != 2 || svid.Certificates[0].SerialNumber.Text(16) != first.Serial {
		t.Errorf("got %s, %d certificates, serial %x", svid.ID, len(svid.Certificates), svid.Certificates[0].SerialNumber)
	}
	if err := errors.Join(handshake(a, b), handshake(b, a)); err != nil {
		t.Fatalf("members do not trust each other: %v", err)
	}

	next := f.certificate(east)
	here.SetCertificate(next)
	updated(t, a, "the next certificate", func() bool { return must(a.GetX509SVID())(t).Certificates[0].SerialNumber.Text(16) == next.Serial })
	if err := handshake(a, b); err != nil {
		t.Errorf("after the renewal: %v", err)
	}
	if serials, bundles := here.InUse(); !slices.Contains(serials, next.Serial) || !slices.Equal(bundles, []string{"1"}) {
		t.Errorf("in use are certificates %v and bundles %v, want %s among them and 1", serials, bundles, next.Serial)
	}

	here.SetBundles(f.bundles("2", east))
	updated(t, a, "the other cluster is gone", func() bool {
		_, err := a.GetX509BundleForTrustDomain(spiffeid.RequireTrustDomainFromString(string(west)))
		return err != nil
	})
	if err := errors.Join(handshake(a, b)); err == nil {
		t.Error("a server of a cluster that is no member is trusted")
	}
	if err := handshake(b, a); err == nil {
		t.Error("a client of a cluster that is no member is trusted")
	}
	if _, bundles := here.InUse(); bundles != nil {
		t.Errorf("bundles %v count as in use right after they were sent", bundles)
	}
}

// TestFetchX509Bundles: who shows no certificate gets the roots alone, and whatever becomes of them.
func TestFetchX509Bundles(t *testing.T) {
	f, s := newFederation(t), newServer()
	client := must(workloadapi.New(t.Context(), workloadapi.WithAddr(serve(t, s))))(t)
	defer client.Close()
	ctx, cancel := context.WithCancel(t.Context())
	seen := make(watcher, 3) // with the error of the end
	var watching sync.WaitGroup
	watching.Go(func() { _ = client.WatchX509Bundles(ctx, seen) })
	defer watching.Wait()
	defer cancel()
	s.SetBundles(f.bundles("1", east, west)) // no certificate is needed
	if got := <-seen; got != "east.fed.test west.fed.test" {
		t.Errorf("got %q", got)
	}
	s.SetCertificate(f.certificate(east)) // of no interest here
	s.SetBundles(f.bundles("2", east))
	if got := <-seen; got != "east.fed.test" {
		t.Errorf("after a member has left: %q", got)
	}
}

// watcher tells the trust domains of each set, sorted.
type watcher chan string

func (w watcher) OnX509BundlesUpdate(set *x509bundle.Set) {
	var names []string
	for _, b := range set.Bundles() {
		names = append(names, b.TrustDomain().Name())
	}
	slices.Sort(names)
	w <- strings.Join(names, " ")
}

func (w watcher) OnX509BundlesWatchError(err error) { w <- err.Error() }

// dial gives a client that does nothing by itself.
func dial(t *testing.T, address string) pb.SpiffeWorkloadAPIClient {
	t.Helper()
	conn := must(grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials())))(t)
	t.Cleanup(func() { conn.Close() })
	return pb.NewSpiffeWorkloadAPIClient(conn)
}

func TestRefused(t *testing.T) {
	f, s, stranger := newFederation(t), newServer(), New(os.Getuid()+1, slog.New(slog.DiscardHandler))
	for _, s := range []*Server{s, stranger} {
		s.SetCertificate(f.certificate(east))
		s.SetBundles(f.bundles("1", east))
	}
	address, other := serve(t, s), serve(t, stranger)
	svid := func(ctx context.Context, c pb.SpiffeWorkloadAPIClient) error {
		stream, err := c.FetchX509SVID(ctx, &pb.X509SVIDRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		return err
	}
	jwt := func(ctx context.Context, c pb.SpiffeWorkloadAPIClient) error {
		_, err := c.FetchJWTSVID(ctx, &pb.JWTSVIDRequest{Audience: []string{"a"}})
		return err
	}
	jwtBundles := func(ctx context.Context, c pb.SpiffeWorkloadAPIClient) error {
		stream, err := c.FetchJWTBundles(ctx, &pb.JWTBundlesRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		return err
	}
	tests := []struct {
		why, address string
		header       []string
		call         func(context.Context, pb.SpiffeWorkloadAPIClient) error
		want         codes.Code
	}{
		{"a client as it should be", address, []string{"true"}, svid, codes.OK},
		{"without the header", address, nil, svid, codes.InvalidArgument},
		{"with another value", address, []string{"True"}, svid, codes.InvalidArgument},
		{"with two", address, []string{"true", "true"}, svid, codes.InvalidArgument},
		{"of another user", other, []string{"true"}, svid, codes.PermissionDenied},
		{"JWT is not served", address, []string{"true"}, jwt, codes.Unimplemented},
		{"nor are its bundles", address, []string{"true"}, jwtBundles, codes.Unimplemented},
		{"nor to those without the header", address, nil, jwt, codes.InvalidArgument},
	}
	for _, test := range tests {
		t.Run(test.why, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			for _, v := range test.header {
				ctx = metadata.AppendToOutgoingContext(ctx, securityHeader, v)
			}
			if err := test.call(ctx, dial(t, test.address)); status.Code(err) != test.want {
				t.Errorf("got %v, want %s", err, test.want)
			}
		})
	}
}

// TestBounds: a program may open as many streams as it likes; those beyond the bound are refused, and there is room again
// when others have ended. Connections alone are bounded, too.
func TestBounds(t *testing.T) {
	f, s := newFederation(t), newServer()
	s.SetCertificate(f.certificate(east))
	s.SetBundles(f.bundles("1", east))
	address := serve(t, s)
	ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(t.Context(), securityHeader, "true"))
	defer cancel()
	a, b := dial(t, address), dial(t, address)
	open := func(ctx context.Context, c pb.SpiffeWorkloadAPIClient) error {
		stream, err := c.FetchX509SVID(ctx, &pb.X509SVIDRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		return err
	}
	for i := range maxStreams {
		if err := open(ctx, []pb.SpiffeWorkloadAPIClient{a, b}[i%2]); err != nil {
			t.Fatalf("stream %d: %v", i, err)
		}
	}
	after := metadata.AppendToOutgoingContext(t.Context(), securityHeader, "true")
	if err := open(after, a); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("stream %d: %v, want none", maxStreams+1, err)
	}
	cancel()
	for deadline := time.Now().Add(20 * time.Second); ; {
		err := open(after, a)
		if err == nil {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("after all others have ended: %v", err)
		}
	}

	path := strings.TrimPrefix(address, "unix://")
	var refused bool
	for range maxConnections {
		conn := must(net.Dial("unix", path))(t)
		defer conn.Close()
		_ = conn.SetReadDeadline(time.Now().Add(20 * time.Second))
		if _, err := conn.Read(make([]byte, 1)); err != nil { // a server of HTTP/2 speaks first
			refused = true
			break
		}
	}
	if !refused {
		t.Errorf("%d connections are taken beside two others", maxConnections)
	}
}

// unread is a stream whose client takes a number of messages and reads no more.
type unread struct {
	grpc.ServerStream
	ctx   context.Context
	takes int
}

func (u *unread) Context() context.Context { return u.ctx }

func (u *unread) SendMsg(any) error {
	if u.takes--; u.takes < 0 {
		<-u.ctx.Done()
		return u.ctx.Err()
	}
	return nil
}

func (u *unread) Send(m *pb.X509SVIDResponse) error { return u.SendMsg(m) }

// TestUnread: a client that does not read holds up nothing but itself, and not for ever.
func TestUnread(t *testing.T) {
	f := newFederation(t)
	old, next := f.certificate(east), f.certificate(east)
	synctest.Test(t, func(t *testing.T) {
		s := newServer()
		s.SetCertificate(old)
		s.SetBundles(f.bundles("1", east))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		ended := make(chan error, 1)
		go func() {
			err := s.FetchX509SVID(nil, &unread{ctx: ctx, takes: 1})
			cancel() // as gRPC does
			ended <- err
		}()
		synctest.Wait()
		begin := time.Now()
		s.SetCertificate(next)
		s.SetBundles(f.bundles("2", east))
		time.Sleep(unreadLimit - time.Millisecond)
		if serials, bundles := s.InUse(); !slices.Equal(serials, []string{old.Serial}) || bundles != nil {
			t.Errorf("in use are %v and bundles %v: the client has read neither", serials, bundles)
		}
		if err := <-ended; status.Code(err) != codes.Unavailable || time.Since(begin) != unreadLimit {
			t.Errorf("the stream ended after %v with %v, want %v", time.Since(begin), err, unreadLimit)
		}
		time.Sleep(back)
		if serials, bundles := s.InUse(); len(serials) > 0 || !slices.Equal(bundles, []string{"2"}) {
			t.Errorf("in use are %v and bundles %v: nobody is left", serials, bundles)
		}
	})
}
