//go:build long

package spire_test

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/trust/spire"
)

// pod is the SPIRE server of one control plane pod, with the Helm chart's configuration.
type pod struct {
	t          *testing.T
	dir, probe string
	stop       func()
}

// chartConfig returns the chart's server.conf for a cluster.
func chartConfig(t *testing.T, cluster string) string {
	t.Helper()
	values := map[string]any{}
	set := fmt.Sprintf("spire.enabled=true,federation.name=%s,federation.cluster=%s", meshtest.Federation, cluster)
	if err := chart.Set(values, set); err != nil {
		t.Fatal(err)
	}
	manifests, err := chart.Render(chart.Options{Values: values})
	if err != nil {
		t.Fatal(err)
	}
	for document := range strings.SplitSeq(string(manifests), "\n---\n") {
		var object struct{ Data map[string]string }
		if strings.Contains(document, "server.conf: ") && yaml.Unmarshal([]byte(document), &object) == nil {
			return object.Data["server.conf"]
		}
	}
	t.Fatal("the chart has no server.conf")
	return ""
}

// newPod starts a SPIRE server without any state for the trust domain of cluster, and restarts c beside it.
func newPod(t *testing.T, c *meshtest.Cluster, cluster string) *pod {
	t.Helper()
	health := fmt.Sprint(testport.Reserve(t).Port())
	p := &pod{t: t, dir: meshtest.ShortDir(t), probe: "http://127.0.0.1:" + health + "/ready"}
	local := strings.NewReplacer("/run/spire", p.dir, "0.0.0.0", "127.0.0.1", "15018", fmt.Sprint(testport.Reserve(t).Port()), "15019", health)
	if err := os.WriteFile(filepath.Join(p.dir, "server.conf"), []byte(local.Replace(chartConfig(t, cluster))), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := spire.Seed(p.dir); err != nil {
		t.Fatal(err)
	}
	p.start()
	c.Reconfigure(func(config *controlplane.Config) { config.SPIREDir = p.dir })
	return p
}

// start returns when the chart's startup probe passes.
func (p *pod) start() {
	p.t.Helper()
	var log bytes.Buffer
	command := exec.Command(os.Getenv("ISTHMUS_SPIRE_SERVER"), "run", "-config", filepath.Join(p.dir, "server.conf"))
	command.Stdout, command.Stderr = &log, &log
	if err := command.Start(); err != nil {
		p.t.Fatalf("start $ISTHMUS_SPIRE_SERVER, which make test-spire sets: %v", err)
	}
	stop := sync.OnceFunc(func() { _, _ = command.Process.Kill(), command.Wait() })
	p.stop = stop
	p.t.Cleanup(func() {
		if stop(); p.t.Failed() {
			p.t.Logf("SPIRE's log:\n%s", &log)
		}
	})
	await(p.t, "SPIRE is ready", func() bool {
		response, err := http.Get(p.probe)
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	})
}

// upstream returns the CA certificate that SPIRE reads.
func (p *pod) upstream() []byte {
	text, err := os.ReadFile(filepath.Join(p.dir, "upstream", "upstream.pem"))
	if err != nil {
		p.t.Fatal(err)
	}
	return text
}

func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for begun := time.Now(); !ok(); time.Sleep(100 * time.Millisecond) {
		if time.Since(begun) > 2*meshtest.Patience {
			t.Fatalf("%s: not after %s", what, 2*meshtest.Patience)
		}
	}
}

// awaitCheck waits for a result of the check spire.
func awaitCheck(t *testing.T, c *meshtest.Cluster, status, text string) {
	t.Helper()
	await(t, fmt.Sprintf("the check spire is %s with %q", status, text), func() bool {
		checks, err := c.Mesh().Check(t.Context(), &adminpb.CheckRequest{})
		if err != nil {
			t.Fatal(err)
		}
		for _, check := range checks.GetChecks() {
			if check.GetId() == "spire" {
				return check.GetStatus() == status && strings.Contains(check.GetMessage()+check.GetHint(), text)
			}
		}
		return false
	})
}

// signer returns the CA that issues c's certificates, which must be SPIRE's.
func signer(t *testing.T, c *meshtest.Cluster) *x509.Certificate {
	t.Helper()
	awaitCheck(t, c, "ok", "the leader's SPIRE server")
	id, err := c.Identity(t.Context(), "shop", "reviews-1")
	if err != nil {
		t.Fatal(err)
	}
	issuer, err := id.Issuer()
	if err != nil || len(issuer.URIs) != 1 || issuer.URIs[0].String() != "spiffe://west.mesh.test" {
		t.Fatalf("the certificate's issuer is not SPIRE's CA: %v, %v", issuer, err)
	}
	return issuer
}

// TestSPIREInEachPod takes a cluster through its life while its SPIRE servers lose their state. The sidecar is a real Envoy.
func TestSPIREInEachPod(t *testing.T) {
	m := meshtest.Start(t, meshtest.Alone("east", "west"))
	east, west := m.Cluster("east"), m.Cluster("west")
	p := newPod(t, west, "west")
	// West's first intermediate CA is two days old.
	east.Reconfigure(func(c *controlplane.Config) { c.Now = func() time.Time { return time.Now().Add(-48 * time.Hour) } })
	west.Reconfigure(func(c *controlplane.Config) { c.Now = func() time.Time { return time.Now().Add(-48 * time.Hour) } })
	east.Found()
	request := &adminpb.JoinRequest{Token: east.Token("west"), Gateways: []string{west.Gateway()}, SpireSocket: "/run/other.sock"}
	if _, err := west.Federation().Join(t.Context(), request); err == nil || !strings.Contains(err.Error(), "its own SPIRE server") {
		t.Fatalf("a join with another SPIRE server: %v", err)
	}
	west.Join(request.Token)
	east.Stop()
	west.Reconfigure(func(c *controlplane.Config) { c.Now = nil })
	runSidecar(t, west)
	first, old := signer(t, west), p.upstream()

	east.Reconfigure(func(c *controlplane.Config) { c.Now = nil })
	await(t, "SPIRE has the renewed intermediate CA", func() bool { return !bytes.Equal(p.upstream(), old) })
	signer(t, west)

	p.stop()
	awaitCheck(t, west, "fail", "container spire")
	p.start()
	if signer(t, west).Equal(first) {
		t.Error("SPIRE has the same CA after a restart")
	}

	for _, phase := range []string{"distribute", "switch"} {
		if _, err := east.Trust().RotateRoot(t.Context(), &adminpb.RotateRootRequest{SoakMs: 1, PauseAfter: phase}); err != nil {
			t.Fatal(err)
		}
		until(t, east, "the pause after "+phase, func(s *adminpb.TrustStatusResponse) bool { return s.GetRotation().GetPaused() })
		p.stop()
		p = newPod(t, west, "west")
		if _, err := east.Trust().ResumeRotation(t.Context(), &adminpb.ResumeRotationRequest{}); err != nil {
			t.Fatal(err)
		}
		await(t, "the rotation is over", func() bool { return status(t, east).GetRotation() == nil })
		root := status(t, east).GetRoots()[0].GetRootId()
		until(t, west, "the Envoy has a certificate under the new root CA", func(s *adminpb.TrustStatusResponse) bool {
			own := s.GetClusters()[0]
			return own.GetCa() == "spire" && own.GetRootId() == root && own.GetProxies().GetReissued() == 1
		})
	}
	signer(t, west)
}

func TestSPIREThatDoesNotMatchTheMembership(t *testing.T) {
	m := meshtest.Start(t, meshtest.Clusters("east"), meshtest.Alone("west"))
	east, west := m.Cluster("east"), m.Cluster("west")
	newPod(t, east, "east")
	awaitCheck(t, east, "warn", "joined without SPIRE")
	east.Run(meshtest.Instance{Namespace: "shop", Name: "reviews-1", Service: "reviews"}).Synced()

	newPod(t, west, "west")
	m.Join("west")
	newPod(t, west, "north")
	awaitCheck(t, west, "fail", "federation.cluster")

	p := newPod(t, west, "west")
	awaitCheck(t, west, "ok", "")
	member := p.upstream()
	if _, err := west.Federation().Leave(t.Context(), &adminpb.LeaveRequest{}); err != nil {
		t.Fatal(err)
	}
	await(t, "the intermediate CA is gone", func() bool { return !bytes.Equal(p.upstream(), member) })
	p.stop()
	p.start()
}
