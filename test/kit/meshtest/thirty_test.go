//go:build integration

package meshtest_test

import (
	"flag"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/fedbench"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/xds"
)

var simulated = flag.String("simulated", "../../../docs/images/federation.json", "the stored results of make bench-federation")

// BenchmarkThirtyControlPlanes repeats the simulation's steps with whole control planes, in real time and over loopback. It
// fails if the bytes of the whole federation differ from the simulation's by more than 25 %.
func BenchmarkThirtyControlPlanes(b *testing.B) {
	const size, changes = 30, 40
	results, err := fedbench.Load(*simulated)
	at := slices.IndexFunc(results, func(r fedbench.Result) bool { return r.Members == size })
	if err != nil || at < 0 {
		b.Fatalf("%s has no result for %d members (error: %v); run make bench-federation MEMBERS=%[2]d", *simulated, size, err)
	}
	f := startShaped(b, size)
	for i := range size - 1 {
		f.admit(i)
	}
	for i := range size - 1 {
		f.call(i, size-1)
	}
	labels := map[string]string{"app": fedbench.Service(1, 0)}
	f.clusters[1].Run(meshtest.Instance{Namespace: fedbench.Namespace, Name: "steady", Labels: labels})
	pod := f.clusters[1].Run(meshtest.Instance{Namespace: fedbench.Namespace, Name: "changing", Labels: labels})
	time.Sleep(2 * fedbench.Window) // the traffic of the joins subsides

	var measured fedbench.Total
	measured.IdlePerSecond = f.bytes(0, func() {}) / fedbench.Window.Seconds()
	measured.Change = f.bytes(measured.IdlePerSecond, func() {
		for i := range changes {
			pod.Report(i%2 == 1)
			time.Sleep(time.Second)
		}
	}) / changes
	measured.Join = f.bytes(measured.IdlePerSecond, func() {
		f.admit(size - 1)
		f.call(size-1, size-1)
	})
	compare := func(what string, measured, simulated float64) {
		fmt.Printf("%s, all %d members together: real %.0f, simulated %.0f, ratio %.2f\n", what, size, measured, simulated, simulated/measured)
		if math.Abs(simulated/measured-1) > 0.25 {
			b.Errorf("%s: the simulation is off by more than 25 %%", what)
		}
	}
	compare("idle bytes/s", measured.IdlePerSecond, results[at].Total.IdlePerSecond)
	compare("bytes for one endpoint change", measured.Change, results[at].Total.Change)
	compare("bytes for one join", measured.Join, results[at].Total.Join)
}

const exportedService = `
apiVersion: v1
kind: Service
metadata: {name: %[1]s, namespace: %[2]s}
spec: {selector: {app: %[1]s}, ports: [{name: http, port: 8080}]}
---
apiVersion: multicluster.x-k8s.io/v1alpha1
kind: ServiceExport
metadata: {name: %[1]s, namespace: %[2]s}
`

// shaped is control planes in the shape of package fedbench.
type shaped struct {
	b        *testing.B
	clusters []*meshtest.Cluster
}

func startShaped(b *testing.B, size int) *shaped {
	var names []mesh.ClusterName
	for i := range size {
		names = append(names, mesh.ClusterName(fedbench.Name(i)))
	}
	m, f := meshtest.Start(b, meshtest.Alone(names...)), &shaped{b: b}
	for _, name := range names {
		f.clusters = append(f.clusters, m.Cluster(name))
	}
	return f
}

// admit makes a cluster a member that exports its services.
func (f *shaped) admit(i int) {
	c, ctx := f.clusters[i], f.b.Context()
	for number := range fedbench.Services(i) {
		c.Apply(fmt.Sprintf(exportedService, fedbench.Service(i, number), fedbench.Namespace))
	}
	var err error
	if gateways := []string{c.Gateway()}; i == 0 {
		_, err = c.Federation().Init(ctx, &adminpb.InitRequest{
			Cluster: string(c.Name), Federation: string(meshtest.Federation), Region: fedbench.Region(i), Gateways: gateways,
		})
	} else {
		token := f.clusters[0].Token(c.Name)
		_, err = c.Federation().Join(ctx, &adminpb.JoinRequest{Token: token, Region: fedbench.Region(i), Gateways: gateways})
	}
	if err != nil {
		f.b.Fatalf("%s: %v", c.Name, err)
	}
	c.Ready()
}

// call runs a sidecar that loads one service of each of the member's exporters.
func (f *shaped) call(i, size int) {
	var hosts []string
	for _, exporter := range fedbench.Exporters(i, size) {
		hosts = append(hosts, string(mesh.ServiceName{Namespace: fedbench.Namespace, Name: fedbench.Service(exporter, 0)}.ClusterSetHost()))
	}
	p, err := f.clusters[i].Connect(f.b.Context(), meshtest.ProxyConfig{Namespace: fedbench.Namespace, Instance: "caller", OnDemand: hosts})
	if err != nil {
		f.b.Fatal(err)
	}
	p.Wait("the routes of the imported services", func(s xds.State) bool { return s.Len(xds.RouteType) == len(hosts) })
}

// bytes runs do, waits for the end of a window, and returns what passed all gateways beyond an idle rate.
func (f *shaped) bytes(idlePerSecond float64, do func()) float64 {
	passed := func() (sum int64) {
		for _, c := range f.clusters {
			sum += c.GatewayBytes()
		}
		return sum
	}
	began, before := time.Now(), passed()
	do()
	time.Sleep(fedbench.Window - time.Since(began)%fedbench.Window)
	return float64(passed()-before) - idlePerSecond*time.Since(began).Seconds()
}
