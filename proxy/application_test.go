//go:build integration

package proxy

import (
	"bytes"
	"context"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/spiffe/go-spiffe/v2/spiffeid"
	"github.com/spiffe/go-spiffe/v2/svid/x509svid"
	"github.com/spiffe/go-spiffe/v2/workloadapi"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/xdsproxy"
	"isthmus.dev/isthmus/xds"
)

// members is a configuration that has the root for some trust domains and nothing else.
func (c *controlPlane) members(of ...string) xds.State {
	r := proxytest.Must(xds.New(string(proxytest.Federation), &workloadpb.Bundle{Roots: [][]byte{c.Roots[len(c.Roots)-1].Raw}, TrustDomains: of}))(c.t)
	return xds.State{}.With(xds.BundleType, map[string]xds.Resource{r.Name: r})
}

// TestApplication: a program with unchanged go-spiffe has an identity of its own for as long as it runs: over a renewal, the
// end of a membership, the death of its agent, and that of the control plane.
func TestApplication(t *testing.T) {
	dir, err := os.MkdirTemp("", "isthmus") // short: sockets live below it
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	stateDir := filepath.Join(dir, "state", "reviews-v1-1")
	cp := newControlPlane(t, dir)
	cp.set(cp.members(string(proxytest.TrustDomain), "west.demo.isthmus.internal"))
	served := func(c *Config) { c.WorkloadAPI = true }
	r := start(t, dir, stateDir, cp.token(time.Minute), nil, served)
	address := "unix://" + r.agent.sockets.svid
	eventually(t, "the socket", func() error { _, err := os.Stat(r.agent.sockets.svid); return err })

	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	program := proxytest.Must(workloadapi.NewX509Source(ctx, workloadapi.WithClientOptions(workloadapi.WithAddr(address))))(t)
	defer program.Close()
	leaf := func() *x509.Certificate { return proxytest.Must(program.GetX509SVID())(t).Certificates[0] }
	first := leaf()
	own := r.agent.identity.Current().Chain[0]
	if first.URIs[0].String() != own.URIs[0].String() || bytes.Equal(first.RawSubjectPublicKeyInfo, own.RawSubjectPublicKeyInfo) || len(first.Subject.Names) > 0 {
		t.Errorf("the program is %v %q beside %v", first.URIs, first.Subject, own.URIs)
	}
	modes(t, map[string]os.FileMode{r.agent.sockets.svid: 0o600, filepath.Join(stateDir, "application.pem"): 0o600})
	inUse := func(serials ...string) func() error {
		return func() error {
			h := cp.health.Load()
			if h == nil || !slices.Equal(h.Secrets.GetApplication(), slices.Sorted(slices.Values(serials))) {
				return fmt.Errorf("reported is %v, want %v", h.GetSecrets(), serials)
			}
			return nil
		}
	}
	eventually(t, "reported", inUse(first.SerialNumber.Text(16)))

	r.renewNow(t)
	eventually(t, "a certificate that goes with the proxy's new one", truth(func() bool { return !leaf().Equal(first) }))
	second := leaf()
	eventually(t, "both are in use", inUse(first.SerialNumber.Text(16), second.SerialNumber.Text(16)))

	west := spiffeid.RequireTrustDomainFromString("west.demo.isthmus.internal")
	if _, err := program.GetX509BundleForTrustDomain(west); err != nil {
		t.Errorf("another member: %v", err)
	}
	state := cp.members(string(proxytest.TrustDomain))
	cp.set(state)
	eventually(t, "it is no member", truth(func() bool { _, err := program.GetX509BundleForTrustDomain(west); return err != nil }))
	bundle, _ := state.Get(xds.BundleType, string(proxytest.Federation))
	eventually(t, "the control plane knows that every client was told", truth(func() bool {
		return slices.Equal(cp.health.Load().GetSecrets().GetBundles(), []string{bundle.Version})
	}))

	eventually(t, "the old certificate is in use no more", inUse(second.SerialNumber.Text(16)))
	eventually(t, "on disk", func() error {
		kept, _, err := xdsproxy.ReadCache(stateDir)
		if err == nil && kept.Version(xds.BundleType) != state.Version(xds.BundleType) {
			err = fmt.Errorf("an older one")
		}
		return err
	})
	cp.stop()
	r.kill()
	r = start(t, dir, stateDir, nil, nil, served)
	var late *x509svid.SVID
	eventually(t, "the agent serves again", func() (err error) {
		late, err = workloadapi.FetchX509SVID(ctx, workloadapi.WithAddr(address))
		return err
	})
	if !late.Certificates[0].Equal(second) {
		t.Errorf("after a restart without a control plane there is another certificate")
	}
	cp.start()
	eventually(t, "who has not come back yet counts", inUse(second.SerialNumber.Text(16)))
	r.renewNow(t)
	eventually(t, "the program has come back", truth(func() bool { return !leaf().Equal(second) }))
}
