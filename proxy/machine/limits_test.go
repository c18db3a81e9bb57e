//go:build linux && integration

package machine_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/proxy/machine"
)

type workload = adminpb.RegisterWorkloadRequest

func register(t *testing.T, e machine.Enrollment, w *workload) error {
	_, err := e.Register(t.Context(), w)
	return err
}

func TestMachineKeepsToItsShareOfTheRegistry(t *testing.T) {
	c := newCluster(t)
	greedy, other := c.enrolled(t, "greedy", web), c.enrolled(t, "other", web)
	many := map[string]string{}
	for i := range 200 {
		many[fmt.Sprint("label-", i)] = strings.Repeat("a", 63)
	}
	wantCode(t, "many labels", register(t, greedy, &workload{Name: "w", Labels: many}), "too_large")
	for _, labels := range []map[string]string{{"note": strings.Repeat("a", 64)}, {"note": "<"}, {"a b": "c"}} {
		wantCode(t, fmt.Sprint(labels), register(t, greedy, &workload{Name: "w", Labels: labels}), "invalid")
	}

	// One workload leaves a Service and a ServiceExport behind each time: 255 objects.
	ports := []*adminpb.WorkloadPort{{Name: "http", Number: 80}}
	for i := range 127 {
		must(t, register(t, greedy, &workload{Name: "w", Service: fmt.Sprint("s", i), Ports: ports, Export: true}))
	}
	must(t, register(t, greedy, &workload{Name: "last"}))
	wantCode(t, "beyond the share", register(t, greedy, &workload{Name: "surplus"}), "quota_exceeded")
	c.stop()
	c.start(t)
	wantCode(t, "after a restart", register(t, greedy, &workload{Name: "surplus"}), "quota_exceeded")
	checks, err := c.mesh.Check(t.Context(), &adminpb.CheckRequest{})
	must(t, err)
	wantIn(t, checks.String(), "machine greedy holds 256 registered objects")

	must(t, register(t, greedy, &workload{Name: "last", Labels: map[string]string{"version": "v2"}}))
	must(t, register(t, other, &workload{Name: "other"}))
	c.apply(t, `{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: deny}, spec: {}}`)
	must(t, greedy.Deregister(t.Context(), "shop", "last"))
	must(t, register(t, greedy, &workload{Name: "surplus"}))

	// Applying a Service takes it out of the machine's share.
	c.apply(t, `{apiVersion: v1, kind: Service, metadata: {name: s0}, spec: {selector: {app: s0}, ports: [{port: 81}]}}`)
	c.ahead.Store(int64(10 * time.Second))
	must(t, register(t, greedy, &workload{Name: "last"}))
}

func TestMachineKeepsWhatAnEarlierReleaseAccepted(t *testing.T) {
	c := newCluster(t)
	e := c.enrolled(t, "old", web)
	c.apply(t, `{apiVersion: networking.istio.io/v1, kind: WorkloadEntry,
  metadata: {name: w, annotations: {isthmus.dev/proxy: sidecar, isthmus.dev/machine: old}},
  spec: {address: 192.0.2.50, serviceAccount: web, labels: {note: "a b"}}}`)
	w := &workload{Name: "w", Address: "192.0.2.50", Labels: map[string]string{"note": "a b", "version": "v2"}}
	must(t, register(t, e, w))
	wantCode(t, "another workload there", register(t, e, &workload{Name: "x", Address: w.Address}), "not_allowed")
}

func TestGatewayMachineKeepsItsRole(t *testing.T) {
	c := newCluster(t)
	ingress := c.enrolled(t, "in", &adminpb.MachineGrant{Role: "ingress"})
	egress := c.enrolled(t, "out", &adminpb.MachineGrant{Role: "egress"})
	labelled := func(name, key, value string) *workload {
		return &workload{Kind: "ingress", Name: name, Labels: map[string]string{key: value}}
	}
	check := func() {
		t.Helper()
		for key, value := range map[string]string{
			"istio": "ingressgateway", "tier": "public", "gateway.networking.k8s.io/gateway-name": "public",
		} {
			wantCode(t, "egress with "+key, register(t, egress, labelled("out", key, value)), "not_allowed")
			must(t, register(t, ingress, labelled("in", key, value)))
		}
		wantCode(t, "ingress as egress", register(t, ingress, labelled("in", "istio", "egressgateway")), "not_allowed")
		must(t, register(t, egress, &workload{Kind: string(egress.Role), Name: "out"}))
		entry, err := c.objects.Get(t.Context(), &adminpb.GetRequest{Kind: "WorkloadEntry", Namespace: "isthmus-system", Name: "out"})
		must(t, err)
		wantIn(t, string(entry.GetObjects()[0].GetJson()), `"istio":"egressgateway"`, `"serviceAccount":"egress"`)
	}
	check()

	// An earlier release stored no role. The registered gateway decides it, even if the machine removes that first.
	c.stop()
	file := filepath.Join(c.config.Dir, "machines", "machines.json")
	stored, err := os.ReadFile(file)
	must(t, err)
	wantIn(t, string(stored), "gatewayRole")
	must(t, os.WriteFile(file, regexp.MustCompile(`"gatewayRole":"\w+",`).ReplaceAll(stored, nil), 0o600))
	c.start(t)
	must(t, egress.Deregister(t.Context(), "", "out"))
	check()
}
