//go:build long

// Package spire_test runs a cluster whose proxies have certificates of a real SPIRE server: make test-spire.
package spire_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/spiffe/go-spiffe/v2/svid/x509svid"
	"github.com/spiffe/go-spiffe/v2/workloadapi"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/trust/spire/spiretest"
)

// TestRotation: the authority rotates the root of a federation in which west has SPIRE. West's proxy is an agent with a real
// Envoy, and all that the rotation waits for is what that Envoy has acknowledged. SPIRE is dead when the new root begins to sign:
// the rotation waits for it, and ends when it is back. A program beside the Envoy has an identity by the Workload API all the while.
// A forced rotation follows.
func TestRotation(t *testing.T) {
	if os.Getenv("ISTHMUS_SPIRE_SERVER") == "" {
		t.Fatal("ISTHMUS_SPIRE_SERVER does not name a SPIRE server; run this by make test-spire")
	}
	m := meshtest.Start(t, meshtest.Clusters("east"), meshtest.Alone("west"))
	east, west := m.Cluster("east"), m.Cluster("west")
	socket := filepath.Join(meshtest.ShortDir(t), "spire.sock")
	request := &adminpb.JoinRequest{Token: east.Token("west"), Region: "west", Gateways: []string{west.Gateway()}, SpireSocket: socket}
	if _, err := west.Federation().Join(t.Context(), request); err == nil {
		t.Fatal("joined without the SPIRE server")
	}
	spire := spiretest.New(t, "west.mesh.test", filepath.Join(west.Dir(), "spire"), socket)
	spire.Start(t)
	if _, err := west.Federation().Join(t.Context(), request); err != nil {
		t.Fatal(err)
	}
	runSidecar(t, west)
	program := newProgram(t, west)

	of := func(s *adminpb.TrustStatusResponse, name string) *adminpb.TrustCluster {
		for _, c := range s.GetClusters() {
			if c.Name == name {
				return c
			}
		}
		return &adminpb.TrustCluster{}
	}
	until(t, east, "west's Envoy has the root and a certificate of SPIRE", func(s *adminpb.TrustStatusResponse) bool {
		p := of(s, "west").GetProxies()
		return of(s, "west").GetCa() == "spire" && p.GetAcked() == 1 && p.GetReissued() == 1
	})
	program.check("before")
	// The root is rotated where another cluster can hold what the authority would be restored from, so not with a passphrase of ours.
	if _, err := east.Trust().RenewRecovery(t.Context(), &adminpb.RenewRecoveryRequest{}); err != nil {
		t.Fatal(err)
	}
	if _, err := east.Trust().RotateRoot(t.Context(), &adminpb.RotateRootRequest{SoakMs: 1, PauseAfter: "distribute"}); err != nil {
		t.Fatal(err)
	}
	until(t, east, "everybody has the new root", func(s *adminpb.TrustStatusResponse) bool { return s.GetRotation().GetPaused() })
	spire.Stop()
	if _, err := east.Trust().ResumeRotation(t.Context(), &adminpb.ResumeRotationRequest{}); err != nil {
		t.Fatal(err)
	}
	until(t, east, "east signs under the new root", func(s *adminpb.TrustStatusResponse) bool { return of(s, "east").GetEpoch() == 1 })
	until(t, west, "west says that SPIRE is away", func(s *adminpb.TrustStatusResponse) bool {
		checks, err := west.Mesh().Check(t.Context(), &adminpb.CheckRequest{})
		for _, c := range checks.GetChecks() {
			if c.Id == "spire" && c.Status == "fail" {
				t.Logf("isthmus check: %s", c.Message)
				return of(s, "west").GetEpoch() == 0
			}
		}
		return err != nil
	})
	if s := status(t, east); s.GetRotation() == nil || of(s, "west").GetEpoch() != 0 || s.GetGate().GetOpen() {
		t.Errorf("SPIRE is dead, and the rotation goes on: %v", s)
	}
	spire.Start(t)
	until(t, east, "the rotation is over", func(s *adminpb.TrustStatusResponse) bool { return s.GetRotation() == nil && len(s.GetRoots()) == 1 })
	s := until(t, west, "west's Envoy has a certificate under the new root", func(s *adminpb.TrustStatusResponse) bool {
		return of(s, "west").GetEpoch() == 1 && of(s, "west").GetProxies().GetReissued() == 1
	})
	t.Logf("after the rotation: %v", of(s, "west"))
	course := func() {
		for _, took := range status(t, east).GetCourse().GetPhases() {
			t.Logf("%s took %.0f ms", took.Name, took.Ms)
		}
	}
	course()
	program.check("after the rotation")

	forced := &adminpb.RotateRootRequest{Forced: true, SoakMs: 1, DeadlineUnix: time.Now().Add(5 * time.Minute).Unix()}
	if _, err := east.Trust().RotateRoot(t.Context(), forced); err != nil {
		t.Fatal(err)
	}
	until(t, east, "the forced rotation is over", func(s *adminpb.TrustStatusResponse) bool {
		return s.GetRotation() == nil && len(s.GetRoots()) == 1 && of(s, "west").GetEpoch() == 2 && of(s, "west").GetProxies().GetReissued() == 1
	})
	course()
	program.check("after the forced rotation")
	checks, err := west.Mesh().Check(t.Context(), &adminpb.CheckRequest{})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range checks.GetChecks() {
		if c.Id == "spire" && c.Status != "ok" {
			t.Errorf("isthmus check: %v", c)
		}
	}
}

// program uses unchanged go-spiffe beside the sidecar.
type program struct {
	t      *testing.T
	source *workloadapi.X509Source
	last   *x509svid.SVID
}

func newProgram(t *testing.T, c *meshtest.Cluster) *program {
	t.Helper()
	socket := filepath.Join(filepath.Dir(c.Status().GetWorkloadSocket()), "proxy", "reviews-1", "svid.sock")
	ctx, cancel := context.WithTimeout(t.Context(), meshtest.Patience)
	defer cancel()
	source, err := workloadapi.NewX509Source(ctx, workloadapi.WithClientOptions(workloadapi.WithAddr("unix://"+socket)))
	if err != nil {
		t.Fatalf("the program gets no identity: %v", err)
	}
	t.Cleanup(func() { _ = source.Close() })
	return &program{t: t, source: source}
}

// check verifies that the program has another certificate than at the last check, which is good by the roots that it was given.
func (p *program) check(when string) {
	p.t.Helper()
	p.awaitOneRoot(when)
	svid, err := p.source.GetX509SVID()
	if err != nil {
		p.t.Fatal(err)
	}
	if _, _, err := x509svid.Verify(svid.Certificates, p.source); err != nil {
		p.t.Errorf("%s: the program's certificate: %v", when, err)
	}
	if p.last != nil && p.last.Certificates[0].Equal(svid.Certificates[0]) {
		p.t.Errorf("%s: the program has the certificate from before", when)
	}
	p.last = svid
	p.t.Logf("%s: the program is %s, %q, by a chain of %d", when, svid.ID, svid.Certificates[0].Subject, len(svid.Certificates))
}

// awaitOneRoot waits because the authority does not: it may end a rotation before the Workload API has sent the new bundle.
func (p *program) awaitOneRoot(when string) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), meshtest.Patience)
	defer cancel()
	for {
		svid, err := p.source.GetX509SVID()
		if err != nil {
			p.t.Fatal(err)
		}
		roots, err := p.source.GetX509BundleForTrustDomain(svid.ID.TrustDomain())
		if err != nil {
			p.t.Fatal(err)
		}
		if len(roots.X509Authorities()) == 1 {
			return
		}
		if err := p.source.WaitUntilUpdated(ctx); err != nil {
			p.t.Fatalf("%s: the program has %d roots: %v", when, len(roots.X509Authorities()), err)
		}
	}
}

// runSidecar runs the proxy of a workload until the test ends.
func runSidecar(t *testing.T, c *meshtest.Cluster) {
	t.Helper()
	envoy, err := filepath.Abs("../../.tools/envoy")
	if err != nil {
		t.Fatal(err)
	}
	if own := os.Getenv("ISTHMUS_ENVOY"); own != "" {
		envoy = own
	}
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	a, err := proxy.New(proxy.Config{
		Kind: mesh.Sidecar, Namespace: "shop", Instance: "reviews-1", RunDir: filepath.Dir(c.Status().GetWorkloadSocket()), WorkloadAPI: true, StateDir: filepath.Join(t.TempDir(), "state"),
		Token: c.Register(meshtest.Instance{Namespace: "shop", Name: "reviews-1", Service: "reviews"}), Envoy: envoy, EnvoyLog: log, Log: slog.New(slog.NewTextHandler(log, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("the proxy ended: %v", err)
		}
		if text, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("log of the proxy:\n%s", text)
		}
		log.Close()
	})
}

func status(t *testing.T, c *meshtest.Cluster) *adminpb.TrustStatusResponse {
	t.Helper()
	s, err := c.Trust().TrustStatus(t.Context(), &adminpb.TrustStatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// until looks at a cluster's `trust status` again and again, as with -w.
func until(t *testing.T, c *meshtest.Cluster, what string, ok func(*adminpb.TrustStatusResponse) bool) *adminpb.TrustStatusResponse {
	t.Helper()
	for begun := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		s := status(t, c)
		if ok(s) {
			return s
		}
		if time.Since(begun) > meshtest.Patience {
			t.Fatalf("%s: not after %s: %v", what, meshtest.Patience, s)
		}
	}
}
