//go:build integration

package proxyserver

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/checks"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/rotation"
	"isthmus.dev/isthmus/trust/spire"
	"isthmus.dev/isthmus/trust/spire/spiretest"
)

// handshakes makes connections between all proxies, as fast as it can, until stop; it gives their number. None may fail.
func handshakes(t *testing.T, all []*light) (stop func() int64) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	var done atomic.Int64
	var group sync.WaitGroup
	for i, client := range all {
		group.Go(func() {
			for n := i + 1; ctx.Err() == nil; n++ {
				server := all[n%len(all)]
				if err := handshake(client, server); err != nil {
					t.Errorf("%s to %s: %v", client.id, server.id, err)
					return
				}
				done.Add(1)
				select {
				case <-time.After(5 * time.Millisecond): // there is work to be done beside this
				case <-ctx.Done():
				}
			}
		})
	}
	stop = sync.OnceValue(func() int64 { cancel(); group.Wait(); return done.Load() })
	t.Cleanup(func() { stop() })
	return stop
}

// handshake connects two proxies: each shows the certificate and verifies by the anchors that it has at the moment.
func handshake(client, server *light) error {
	end := func(l *light) anchor.TLS {
		return anchor.TLS{
			Verifier: l.trusts.Load, Certificate: func() (*tls.Certificate, error) { return l.holds.Load().certificate, nil },
			Allow: anchor.WorkloadOf("east.fed.test"),
		}
	}
	near, far := net.Pipe()
	defer near.Close()
	defer far.Close()
	answered := make(chan error, 1)
	go func() {
		conn := tls.Server(far, end(server).Server())
		_, err := io.WriteString(conn, "x") // after the handshake, the client's certificate included
		answered <- err
	}()
	_, err := io.ReadFull(tls.Client(near, end(client).Client()), make([]byte, 1))
	if err != nil {
		near.Close()
	}
	return errors.Join(err, <-answered)
}

// AdminAPI is the part of the admin API that RotateUnderSPIRE uses. Package admin imports this one, so an external test supplies it.
type AdminAPI interface {
	Init(context.Context, *adminpb.InitRequest) (*adminpb.InitResponse, error)
	TrustStatus(context.Context, *adminpb.TrustStatusRequest) (*adminpb.TrustStatusResponse, error)
}

// RotateUnderSPIRE founds a federation whose authority has a SPIRE server, and takes its proxies from one root to another, and back from
// a third, while they connect to each other and SPIRE dies in between.
func RotateUnderSPIRE(t *testing.T, newAPI func(platform.State, *federation.Core, *spire.Authority) AdminAPI) {
	p := startAlone(t)
	o := newAPI(p.world, p.peers, p.SPIRE)
	socket := filepath.Join(filepath.Dir(p.config.Socket), "spire.sock")
	server := spiretest.New(t, "east.fed.test", filepath.Join(p.dir, spireFolder), socket)
	found := func() error {
		_, err := o.Init(t.Context(), &adminpb.InitRequest{Cluster: "east", Federation: "fed.test", Gateways: []string{"192.0.2.1:15443"}, SpireSocket: socket})
		return err
	}
	if err := found(); hint.CodeOf(err) != "spire_unreachable" || !strings.Contains(hint.Of(err), "upstream.pem") {
		t.Fatalf("without a SPIRE server: %v, hint %q", err, hint.Of(err))
	}
	if _, member := p.membership.Self(); member {
		t.Fatal("a federation was founded without the SPIRE server")
	}
	server.Start(t)
	if err := found(); err != nil {
		t.Fatalf("%v, hint %q", err, hint.Of(err))
	}
	status, err := o.TrustStatus(t.Context(), &adminpb.TrustStatusRequest{})
	if err != nil || status.Clusters[0].Ca != "spire" {
		t.Errorf("trust status: %v, %v", status.GetClusters(), err)
	}
	const n = 10
	all := p.fleet(n)
	if c := len(all[0].holds.Load().certificate.Certificate); c != 3 {
		t.Fatalf("a chain of %d certificates, want leaf, SPIRE's authority and the cluster's", c)
	}
	under := func(epoch uint64) func(rotation.Proxies) bool {
		return func(s rotation.Proxies) bool {
			return s.Total == n && s.Acked == n && s.Reissued == n && p.Basis().Epoch == epoch
		}
	}
	drained := func(epoch uint64) func(rotation.Proxies) bool {
		return func(s rotation.Proxies) bool { return under(epoch)(s) && s.Drained == n }
	}
	p.until("they have the first root", under(0))
	stop := handshakes(t, all)

	if _, err := p.membership.Authority().Rotate(rotation.Rotation{}); err != nil {
		t.Fatal(err)
	}
	p.until("they have both roots", drained(0))
	server.Stop()
	p.advance() // the new root signs, and SPIRE cannot know
	for begun := time.Now(); p.membership.Issuing().Epoch != 1; time.Sleep(time.Millisecond) {
		if time.Since(begun) > 30*time.Second {
			t.Fatal("the cluster's own intermediate does not follow the root")
		}
	}
	if got := p.Progress(); got.Epoch != 0 {
		t.Errorf("SPIRE is dead, and the authority is told that this cluster issues under the new root: %+v", got)
	}
	server.Start(t)
	p.until("SPIRE is back, and they are under the new root", drained(1))
	p.advance() // soak
	p.advance() // retire
	p.until("they have the new root alone", under(1))
	p.advance()
	if err := p.SPIRE.Follow(t.Context()); err != nil {
		t.Fatal(err)
	}
	if h := p.SPIRE.Health(); h.Err != nil || len(h.Lingering) > 0 {
		t.Errorf("SPIRE after the rotation: %+v", h)
	}

	// A rotation that is undone after the new root has signed.
	if _, err := p.membership.Authority().Rotate(rotation.Rotation{}); err != nil {
		t.Fatal(err)
	}
	p.until("they have a third root, too", drained(1))
	p.advance()
	p.until("they are under the third", under(2))
	if err := p.membership.Authority().Abort(); err != nil {
		t.Fatal(err)
	}
	p.until("they are back under the second", drained(3))
	p.advance()
	p.until("and have it alone", under(3))
	t.Logf("%d handshakes, chains of %d certificates", stop(), len(all[0].holds.Load().certificate.Certificate))
	if err := p.SPIRE.Follow(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, c := range checks.SPIRE(p.SPIRE.Health()) {
		if c.Status != "ok" {
			t.Errorf("isthmus check: %v", c)
		}
	}
}
