//go:build integration

package proxy

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/xdsproxy"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	proxyid "isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/trust/store"
	"isthmus.dev/isthmus/xds"
)

// hashOf is the name of trust anchors in a health report.
func hashOf(anchorPEM []byte) string {
	sum := sha256.Sum256(anchorPEM)
	return string(sum[:])
}

// secretIn returns an SDS secret of a configuration, or an empty one.
func secretIn(t *testing.T, state xds.State, name string) *tlsv3.Secret {
	t.Helper()
	secret := &tlsv3.Secret{}
	if r, ok := state.Get(xds.SecretType, name); ok {
		if err := r.Body.UnmarshalTo(secret); err != nil {
			t.Fatal(err)
		}
	}
	return secret
}

func anchorsIn(t *testing.T, state xds.State) []byte {
	t.Helper()
	return secretIn(t, state, anchorSecret).GetValidationContext().GetTrustedCa().GetInlineBytes()
}

// shown compares what is said of an Envoy.
func (c *controlPlane) shown(got *workloadpb.Secrets, anchorPEM []byte, serial string) error {
	if string(got.GetAnchors()) != hashOf(anchorPEM) || got.GetSerial() != serial || got.GetNack() != "" {
		return fmt.Errorf("said to have %v, want anchors %x and certificate %s", got, hashOf(anchorPEM), serial)
	}
	return nil
}

// TestRotation takes a proxy with a real Envoy from one root to another: what is said of its Envoy is what that has
// acknowledged, it renews once when it is told to, and it believes its control plane by the newest anchors.
func TestRotation(t *testing.T) {
	whole := t
	dir, err := os.MkdirTemp("", "isthmus")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	port := proxytest.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	t.Cleanup(func() { port.Close() })
	cp := newControlPlane(t, dir)
	a, onlyA := cp.Intermediate, cp.AnchorPEM
	s := scene{plain: filepath.Join(dir, "plain"), secure: filepath.Join(dir, "secure"), app: filepath.Join(dir, "app.sock"),
		appPort: uint32(port.Addr().(*net.TCPAddr).Port), answer: "v1", anchors: onlyA}
	cp.set(s.state(t))
	r := start(t, dir, filepath.Join(dir, "state"), cp.token(time.Minute), nil)
	own := func() string { return proxyid.Serial(r.agent.identity.Current().Chain[0]) }
	says := func(anchorPEM []byte, serial string) func() error {
		return func() error { return cp.shown(cp.health.Load().GetSecrets(), anchorPEM, serial) }
	}
	restart := func() { cp.stop(); cp.start() }
	believes := func(by *ca.Issuer) bool {
		leaf := proxytest.Must(by.NewLeaf(proxytest.Must(ca.SystemLeaf(proxytest.TrustDomain, mesh.PathControlPlane, by.Signer.Public()))(t), time.Now()))(t)
		_, err := r.agent.identity.Verifier().Verify([]*x509.Certificate{leaf, by.Certificate}, anchor.Server)
		return err == nil
	}
	eventually(t, "it has an identity", truth(func() bool { return r.agent.identity.Current() != nil }))
	old := own()
	shows := func() bool {
		return serial(t, s.secure) == r.agent.identity.Current().Chain[0].SerialNumber.String()
	}
	eventually(t, "its Envoy has everything", truth(func() bool { h := cp.health.Load(); return h != nil && len(h.Behind) == 0 }))
	eventually(t, "the first root, too", says(onlyA, old))

	b := cp.AddRoot()
	both := cp.AnchorPEM
	t.Run("an Envoy that stands still shows and verifies as before, whatever it was sent", func(t *testing.T) {
		pid := int(r.agent.envoy.PID())
		if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		defer syscall.Kill(pid, syscall.SIGCONT)
		s.anchors = both
		cp.set(s.state(t))
		eventually(t, "the roots are there for it", truth(func() bool { return bytes.Equal(anchorsIn(t, r.agent.xds.State()), both) }))
		cp.Intermediate = b
		cp.epoch.Store(1)
		restart()
		eventually(t, "the control plane is believed, and the order to renew followed", truth(func() bool { return own() != old }))
		eventually(t, "the certificate is there for it", truth(func() bool {
			chain := secretIn(t, r.agent.xds.State(), ownSecret).GetTlsCertificate().GetCertificateChain().GetInlineBytes()
			return bytes.Equal(chain, store.CertificatesPEM(r.agent.identity.Current().Chain))
		}))
		restart()
		eventually(t, "as before", says(onlyA, old))
		if err := syscall.Kill(pid, syscall.SIGCONT); err != nil {
			t.Fatal(err)
		}
		eventually(t, "it goes on", says(both, own()))
		if !shows() {
			t.Errorf("it shows certificate %s, and is said to show %s", serial(t, s.secure), own())
		}
		if n := cp.issued.Load(); n != 2 {
			t.Errorf("%d certificates were issued, want 2: an order that is followed is none", n)
		}
	})
	t.Run("what it refuses is said until there is something newer", func(t *testing.T) {
		s.anchors = []byte("no anchors")
		cp.set(s.state(t))
		refused := func() error {
			got := cp.health.Load().GetSecrets()
			if string(got.GetAnchors()) != hashOf(both) || got.GetNack() == "" {
				return fmt.Errorf("said to have %v", got)
			}
			return nil
		}
		eventually(t, "refused", refused)
		eventually(t, "settled", truth(func() bool { return cp.typeStatus(xds.SecretType).Nack != "" }))
		restart()
		eventually(t, "said again", refused)
		s.anchors = cp.Anchors(time.Now(), cp.Roots[1])
		cp.set(s.state(t))
		eventually(t, "mended", says(s.anchors, own()))
	})
	if !believes(b) || believes(a) {
		t.Errorf("believes a control plane under the present root: %v, under the one before: %v", believes(b), believes(a))
	}
	t.Run("after a restart it believes what it did", func(t *testing.T) {
		eventually(t, "on disk", func() error {
			state, _, err := xdsproxy.ReadCache(filepath.Join(dir, "state"))
			if err == nil && !bytes.Equal(anchorsIn(t, state), s.anchors) {
				err = errors.New("an older one")
			}
			return err
		})
		cp.stop()
		r.kill()
		r = start(whole, dir, filepath.Join(dir, "state"), nil, nil)
		eventually(t, "it serves", answers(s.plain, "/", "200 v1"))
		if !believes(b) || believes(a) {
			t.Errorf("believes a control plane under the present root: %v, under the one before: %v", believes(b), believes(a))
		}
		cp.start()
		eventually(t, "as before", says(s.anchors, own()))
		if n := cp.issued.Load(); n != 2 || r.agent.identity.Current().Basis.Epoch != 1 {
			t.Errorf("%d certificates were issued, want 2: it knows of which epoch its own is", n)
		}
	})
}
