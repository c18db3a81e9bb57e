//go:build named

package checks

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

const soakIngress = publicGateway + `---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: public, namespace: shop}
spec: {hosts: ["*"], gateways: [public], http: [{route: [{destination: {host: from-c2.shop.svc.clusterset.local}}]}]}
`

// TestSoak changes pods, Services and rules constantly, under load and with short certificate lifetimes. No request may
// fail, and no process may change by more than 10 % between a third of the duration and the end.
//
// That applies to its live heap, goroutines, descriptors and stored bytes, except for the stores that have their own limits. Each
// figure is the mean of eight samples, one per minute, without the lowest and the highest. Some state needs 11 minutes to settle, so
// a soak under 45 minutes can fail.
func TestSoak(t *testing.T) {
	if *soakFor < 5*time.Minute || *soakDir == "" {
		t.Fatal("this test needs a lab of its own, -soak of at least 5m, and -soak-dir; run make soak")
	}
	if err := os.MkdirAll(*soakDir, 0o755); err != nil {
		t.Fatal(err)
	}
	east, west := mcsNamespace{clusters[0], "shop"}, mcsNamespace{clusters[1], "shop"}
	loadSoakBuild(t, east.cluster, west.cluster)
	deploySoak(t, east, west)
	watched := newSoakSampler(t, east.cluster, west.cluster)
	loads := startSoakLoads(t, east, west)

	begin := time.Now()
	t.Logf("the soak begins at %s; its files are in %s", begin.UTC().Format(time.TimeOnly), *soakDir)
	func() {
		var sampling sync.WaitGroup
		defer sampling.Wait()
		sampling.Go(func() { watched.run(t, begin) })
		churn(t, east, west, begin)
	}()
	noneFailed(t, loads)
	watched.compare(t)
	watched.checkRenewals(t)
	watched.saveLogs(t)
	checkTraces(t, east.cluster)
	checkTraces(t, west.cluster)
}

// loadSoakBuild replaces the lab's control plane image by one that is linked with soakPeriod. Proxies need no such
// build, because the control plane sets the time of their renewals.
func loadSoakBuild(t *testing.T, into ...*cluster) {
	dir := t.TempDir()
	binary, image := filepath.Join(dir, "isthmus-controlplane"), filepath.Join(dir, "image.tar")
	const module = "isthmus.dev/isthmus/"
	link := fmt.Sprintf("-w -X %[1]sinternal/version.period=%[2]s -X %[1]strust/ca.soakPeriod=%[2]s", module, soakPeriod)
	for _, args := range [][]string{
		{"build", "-C", "../../..", "-ldflags", link, "-o", binary, "./cmd/isthmus-controlplane"},
		{"run", "-C", "../../images", "./cmd/images", "build", "--name", "isthmus.local/controlplane:1", "-o", image,
			"--file", "/isthmus-controlplane=" + binary, "--entrypoint", "/isthmus-controlplane"},
	} {
		command := exec.Command("go", args...)
		command.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := command.CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", command.Args, err, out)
		}
	}
	for _, c := range into {
		if _, err := kubelab("load-image", "--name", c.lab, c.Name, image); err != nil {
			t.Fatal(err)
		}
	}
}

// deploySoak gives each cluster a client and a server that stay, the Service web, and the export from-CLUSTER.
// East also has a second control plane replica, and an ingress gateway with a visitor that has no sidecar.
func deploySoak(t *testing.T, east, west mcsNamespace) {
	// The default sampling rate of heap profiles is too coarse to locate a slow leak.
	const values = "gateway.replicas=1,edge.replicas=1,crds.gatewayAPI=true," +
		"controlPlane.env[0].name=GODEBUG,controlPlane.env[0].value=memprofilerate=32768"
	federate(t, east.cluster, west.cluster, "shop",
		values+",ingress.enabled=true,ingress.replicas=1,ingress.minReadySeconds=0", values+",controlPlane.replicas=1")
	for _, n := range []mcsNamespace{east, west} {
		n.diagnoseOnFailure(t)
		n.apply(t, n.ns, strictShop)
		n.apply(t, n.ns, "{apiVersion: telemetry.istio.io/v1, kind: Telemetry, metadata: {name: tracing, namespace: NS}, spec: {tracing: [{}]}}")
		n.deploySoakPod(t, "client", "client", injectOn)
		n.deploySoakPod(t, "server", "server", injectOn)
		n.service(t, "web", soakService)
		n.exportService(t, "from-"+n.Name, soakService)
	}
	east.deploySoakPod(t, "visitor", "client", injectOff)
	east.applyGateways(t, east.ns, soakIngress)
	for _, n := range []mcsNamespace{east, west} {
		n.run(t, "rollout", "status", "deployment", "--timeout", "5m")
	}
}

// startSoakLoads starts each load once its URL responds.
func startSoakLoads(t *testing.T, east, west mcsNamespace) map[string]func() load {
	loads := map[string]func() load{}
	for _, l := range []struct {
		from                     mcsNamespace
		deployment, method, host string
	}{
		{east, "client", "GET", "web"},
		{west, "client", "POST", "web"},
		{east, "client", "POST", east.host("from-" + west.Name)},
		{west, "client", "GET", west.host("from-" + east.Name)},
		{east, "visitor", "POST", "isthmus-ingressgateway.isthmus-system"},
	} {
		name, url := fmt.Sprintf("%s/%s %s %s", l.from.Name, l.deployment, l.method, l.host), "http://"+l.host+"/"
		pod := l.from.podField(t, l.deployment, "metadata.name")
		eventually(t, name, func() error { _, err := l.from.burst(t, pod, url); return err })
		args := []string{"--for", (*soakFor + time.Hour).String(), "--method", l.method}
		if l.method == "POST" {
			args = append(args, "--body", "1024")
		}
		loads[name] = l.from.loggedLoad(t, t.Output(), l.deployment, soakRate, append(args, url)...)
	}
	return loads
}
