package checks

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/rule/admission"
	"isthmus.dev/isthmus/rule/istiotrust"
)

const (
	// A NetworkPolicy may close some namespaces, so the check tries a pod in each of several.
	mostHandshakes   = 16
	handshakeTimeout = 3 * time.Second
	// anyPort serves for a pod without a Service. Istio's sidecar accepts mTLS on every port that it captures.
	anyPort = 9
)

// Dialer opens a connection, as [net.Dialer.DialContext] does.
type Dialer func(ctx context.Context, network, address string) (net.Conn, error)

// istioPod is a port of a pod with Istio's sidecar.
type istioPod struct {
	*mesh.Workload
	port uint32
}

// IstioHandshake verifies the certificate chain that a pod with Istio's sidecar presents, as our sidecars do. One verified chain
// passes, because any tenant can give a pod Istio's label. It returns no check without trustIstio, or without such a pod.
func IstioHandshake(ctx context.Context, s *world.Snapshot, dial Dialer) []health.Check {
	if s.Identity == nil || s.Identity.IstioDomain == "" {
		return nil
	}
	pods := istioPods(s)
	if len(pods) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	results := make([]health.Check, len(pods))
	var all sync.WaitGroup
	for i, pod := range pods {
		all.Go(func() {
			results[i] = pod.handshake(ctx, s.Identity, dial)
			if results[i].Status == health.OK {
				cancel()
			}
		})
	}
	all.Wait()
	rank := map[health.Status]int{health.OK: 0, health.Fail: 1, health.Warn: 2}
	return []health.Check{slices.MinFunc(results, func(a, b health.Check) int { return rank[a.Status] - rank[b.Status] })}
}

// istioPods chooses a pod in each namespace, and prefers the port of a Service. It omits machines, whose addresses users choose.
func istioPods(s *world.Snapshot) (out []istioPod) {
	chosen := map[string]istioPod{}
	offer := func(w *mesh.Workload, port uint32) {
		if chosen[w.Name.Namespace].Workload == nil && admission.IsIstio(w) && !w.Machine && !w.Terminating && w.Address.IsGlobalUnicast() {
			chosen[w.Name.Namespace] = istioPod{w, port}
		}
	}
	for name, b := range s.Backends.All() {
		service := s.Services.At(name)
		if service == nil || !b.Bare {
			continue
		}
		for _, w := range b.Instances {
			for _, p := range service.Ports {
				if port := w.TargetPort(p); w.Serves(port) {
					offer(w, port)
				}
			}
		}
	}
	for _, w := range s.Workloads.All() {
		offer(w, anyPort)
	}
	for _, namespace := range slices.Sorted(maps.Keys(chosen)) {
		out = append(out, chosen[namespace])
	}
	return out[:min(len(out), mostHandshakes)]
}

// handshake presents no certificate, so the sidecar passes nothing to its application.
func (p istioPod) handshake(ctx context.Context, t *mesh.Trust, dial Dialer) health.Check {
	var rejection error
	config := &tls.Config{
		NextProtos: []string{"istio-http/1.1", "istio"}, MinVersion: tls.VersionTLS12,
		InsecureSkipVerify: true, // VerifyConnection checks the SPIFFE ID instead of a DNS name
		VerifyConnection: func(state tls.ConnectionState) error {
			rejection = p.verify(state.PeerCertificates, t)
			return cmp.Or(rejection, errVerified)
		},
	}
	conn, err := dial(ctx, "tcp", netip.AddrPortFrom(p.Address, uint16(p.port)).String())
	if err == nil {
		err = tls.Client(conn, config).HandshakeContext(ctx)
		_ = conn.Close() // nothing was sent that could be lost
	}
	check := health.Check{ID: istiotrust.HandshakeCheck, Status: health.OK}
	switch {
	case errors.Is(err, errVerified):
		check.Message = fmt.Sprintf("our sidecars accept the certificate chain that Istio's pod %s presents", p.Name)
	case rejection != nil:
		check.Status = health.Fail
		check.Message = fmt.Sprintf("our sidecars reject the certificate chain that Istio's pod %s presents: %v", p.Name, rejection)
		check.Hint = "give trustIstio the root and the trust domain of that chain; isthmus migrate -o yaml prints those of Istio's ConfigMaps"
	default:
		check.Status = health.Warn
		check.Message = fmt.Sprintf("no pod with Istio's sidecar presented a certificate; %s, port %d: %v", p.Name, p.port, err)
		check.Hint = "let the control plane's pods in " + mesh.SystemNamespace + " connect to that port, for example in a NetworkPolicy"
	}
	return check
}

// errVerified ends a handshake that has served its purpose.
var errVerified = errors.New("verified")

func (p istioPod) verify(chain []*x509.Certificate, t *mesh.Trust) error {
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	options.Roots.AppendCertsFromPEM(t.IstioPEM)
	for _, c := range chain[1:] { // package tls requires a leaf
		options.Intermediates.AddCert(c)
	}
	if _, err := chain[0].Verify(options); err != nil {
		return err
	}
	want := fmt.Sprintf("spiffe://%s/ns/%s/sa/%s", t.IstioDomain, p.Name.Namespace, p.ServiceAccount)
	if uris := chain[0].URIs; len(uris) != 1 || uris[0].String() != want {
		return fmt.Errorf("its identity is %.200q, expected %s", uris, want)
	}
	return nil
}
