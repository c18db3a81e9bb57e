//go:build long

package e2e

import (
	"fmt"
	"net/http"
	"syscall"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/kit/testbed"
)

const natRate = 50

// startNAT returns the demo, with a client in north and a server in west.
func startNAT(t *testing.T, older string) (*demo, *testbed.NAT, *testbed.Pod) {
	t.Helper()
	nat := testbed.StartNAT(t, bin(""), older)
	d := &demo{dir: nat.Dir}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(d.logs())
		}
	})
	nat.Server(t, "west", "till", "till-1")
	return d, nat, nat.Client(t, "north", "client")
}

// unharmed fails the test if a request or a session fails while change runs.
func unharmed(t *testing.T, client *testbed.Pod, sessions []loadgen.Session, change func()) loadgen.Requests {
	t.Helper()
	load := loadgen.Config{Host: testbed.Host("till"), Rate: natRate}
	warm := client.Start(t, load)
	testbed.AwaitSteady(t, warm, natRate)
	warm.Stop(t)
	load.Sessions = sessions
	run := client.Start(t, load)
	change()
	testbed.AwaitSteady(t, run, 2*natRate)
	report := run.Stop(t)
	if t.Log(report); len(report.Requests.Failed())+len(report.Cut()) > 0 {
		t.Error("requests or sessions failed")
	}
	return report.Requests
}

// TestTunnelSurvivesFaults has two gateways at each end, and an importer of the previous release.
func TestTunnelSurvivesFaults(t *testing.T) {
	d, nat, client := startNAT(t, buildRelease(t, previousRelease(t)))
	load := loadgen.Config{Host: testbed.Host("till"), Rate: natRate}
	for _, fault := range nat.Faults() {
		t.Run(fault.Name, func(t *testing.T) { t.Log(nat.Play(t, fault, client, load)) })
	}
	t.Run("rotation", func(t *testing.T) {
		unharmed(t, client, loadgen.Busy(), func() { d.isthmus(t, "east", "trust", "rotate", "--soak", "1s", "--timeout", "3m") })
	})
	t.Run("without control planes", func(t *testing.T) {
		nat.Balance(t, "west") // clients arrive at the other replica
		nat.Repark(t)
		run := client.Start(t, load)
		testbed.AwaitSteady(t, run, natRate)
		began := time.Now()
		for _, cluster := range []string{"east", "west", "north"} {
			d.fault(t, "kill", cluster+"/controlplane")
			defer d.fault(t, "restore", cluster+"/controlplane")
		}
		nat.Member.Stop(t, syscall.SIGKILL)
		nat.Member.Launch(t)
		testbed.AwaitSteady(t, run, 3*natRate)
		d.fault(t, "kill", "west/gateway") // the one that started from its stored state remains
		defer d.fault(t, "restore", "west/gateway")
		testbed.AwaitSteady(t, run, 2*natRate)
		if failed := run.Stop(t).Requests.Since(began).Method(http.MethodGet).Failed(); len(failed) > 0 {
			t.Errorf("GETs failed: %v", failed)
		}
	})
}

// TestClusterBehindNAT follows a member with two hubs until its eviction.
func TestClusterBehindNAT(t *testing.T) {
	d, nat, client := startNAT(t, "")
	servedBy := func(server string) {
		t.Helper()
		run := client.Start(t, loadgen.Config{Host: testbed.Host("till"), Rate: natRate})
		run.Await(t, "requests to reach "+server, func(rs loadgen.Requests) bool { return len(rs.ServedBy(server).LastStreak(natRate)) > 0 })
		run.Stop(t)
	}
	servedBy("west/till-1")
	d.apply(t, "north", poolRule("files", dedicatedPool))
	keepsCloses(t, nat)
	bothBehindNAT(t, d, nat, client)

	unharmed(t, client, nil, func() {
		d.isthmus(t, "west", "cluster", "set-gateway", "--via", "east,north")
		nat.Await(t, "west", `(?m)^ok +tunnel: .*east \(port 15500\), north \(port 15500\)`, "check")
	})
	nat.Await(t, "north", `west +member +ready .*:15500,.*:15500 via east,north`, "cluster", "list")
	unharmed(t, client, nil, func() { d.fault(t, "restart", "north/gateway") })
	d.fault(t, "kill", "north/gateway")
	nat.Await(t, "west", `(?m)^warn +tunnel: .*no tunnel to north`, "check")
	servedBy("west/till-1")
	d.fault(t, "restore", "north/gateway")

	d.isthmus(t, "east", "cluster", "token", "create", "shop-1", "--via", "east")
	nat.Await(t, "east", `hub "east" has no free port`, "cluster", "token", "create", "shop-2", "--via", "east")

	nat.Server(t, "east", "till", "till-2")
	splitsByWeight(t, d, client)
	unharmed(t, client, nil, func() { d.isthmus(t, "east", "cluster", "drain", "--yes") })
	servedBy("west/till-1")
	nat.Member.Stop(t, syscall.SIGKILL)
	d.fault(t, "kill", "west")
	servedBy("east/till-2")
	nat.Await(t, "north", `west +member +dead`, "cluster", "list")
	nat.Await(t, "east", `(?m)^warn +hub: .*west \(port 15500\)`, "check")
	d.fault(t, "restore", "west")
	nat.Await(t, "north", `west +member +ready`, "cluster", "list")

	d.isthmus(t, "east", "cluster", "evict", "west", "--yes")
	nat.Await(t, "east", `(?m)^ok +hub: this hub carries no member`, "check")
	d.isthmus(t, "east", "cluster", "token", "create", "shop-2", "--via", "east")
}

// bothBehindNAT moves north behind east too, has it and west call each other, and gives it its own address back.
func bothBehindNAT(t *testing.T, d *demo, nat *testbed.NAT, client *testbed.Pod) {
	t.Helper()
	nat.Await(t, "north", ":15501 via east", "cluster", "set-gateway", "--via", "east")
	nat.Server(t, "north", "stock", "stock-1")
	for service, from := range map[string]*testbed.Pod{"till": client, "stock": nat.Client(t, "west", "client")} {
		run := from.Start(t, loadgen.Config{Host: testbed.Host(service), Rate: natRate})
		testbed.AwaitSteady(t, run, natRate)
		run.Stop(t)
	}
	nat.Await(t, "west", `north +member +ready .*:15501 via east`, "cluster", "list")
	d.isthmus(t, "north", "cluster", "set-gateway", nat.Node(t, "north").Addr.String()+":15443")
	nat.Await(t, "east", `(?m)^ok +hub: .*1 of 2 ports are free`, "check")
}

const tillSplit = `
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: till, namespace: shop}
spec:
  host: till.shop.svc.clusterset.local
  subsets: [{name: east, labels: {topology.istio.io/cluster: east}}, {name: west, labels: {topology.istio.io/cluster: west}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: till, namespace: shop}
spec:
  hosts: [till.shop.svc.clusterset.local]
  http:
  - route:
    - {destination: {host: till.shop.svc.clusterset.local, subset: east}, weight: 20}
    - {destination: {host: till.shop.svc.clusterset.local, subset: west}, weight: 80}`

// splitsByWeight divides north's requests between the hub and the member that it carries.
func splitsByWeight(t *testing.T, d *demo, client *testbed.Pod) {
	t.Helper()
	d.apply(t, "north", tillSplit)
	run := client.Start(t, loadgen.Config{Host: testbed.Host("till"), Rate: natRate})
	run.Await(t, "a split of 20 to 80", func(rs loadgen.Requests) bool {
		last := rs.LastStreak(200)
		east, west := len(last.ServedBy("east/till-2")), len(last.ServedBy("west/till-1"))
		return east+west == 200 && 25 <= east && east <= 55
	})
	run.Stop(t)
	d.isthmus(t, "north", "delete", "virtualservice", "till", "-n", "shop")
}

// keepsCloses sends each kind of call through the tunnel. Both ends verify every byte.
func keepsCloses(t *testing.T, nat *testbed.NAT) {
	t.Helper()
	server := nat.Replica(t, "west", "files", "files-1")
	if _, err := nat.StartResponder(t.Context(), "west", server.Name, func(loadgen.Receipt) {}); err != nil {
		t.Fatal(err)
	}
	caller, err := nat.StartCaller(t.Context(), "north", nat.Client(t, "north", "caller").Name)
	if err != nil {
		t.Fatal(err)
	}
	host, id := testbed.Host("files"), 0
	call := func(kind loadgen.Kind, port, size int) string {
		id++
		order := loadgen.Order{ID: id, Kind: kind, Up: size, Down: size, Abrupt: true}
		address := fmt.Sprint(host, ":", port)
		return caller.Do(t.Context(), loadgen.Call{Order: order, Address: address, Host: host, Path: "/", Slow: true, Patience: time.Minute}).Err
	}
	ports := map[loadgen.Kind]int{
		loadgen.CallTCP: loadgen.TCPPort, loadgen.CallPost: loadgen.HTTPPort, loadgen.CallWebSocket: loadgen.HTTPPort,
		loadgen.CallGRPC: loadgen.GRPCPort,
	}
	for kind, port := range ports {
		eventually(t, time.Minute, func() string { return call(kind, port, 1) })
		if failure := call(kind, port, 3<<20); failure != "" {
			t.Errorf("%s through the tunnel: %s", kind, failure)
		}
	}
}
