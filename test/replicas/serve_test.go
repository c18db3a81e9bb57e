//go:build e2e

package replicas

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/test/kit/replicaset"
	"isthmus.dev/isthmus/xds"
)

// TestReplicasActAsOneControlPlane pins a sidecar to each replica, and then stops the leader.
func TestReplicasActAsOneControlPlane(t *testing.T) {
	f := newFederation(t)
	east, leader, followers := f.east, f.east.set.Leader(), f.east.set.Followers()
	atLeader := east.startWorkload("at-leader", replicaset.Addresses(leader))
	a, b := east.startWorkload("a", replicaset.Addresses(followers[0])), east.startWorkload("b", replicaset.Addresses(followers[1]))
	remote := f.west.startWorkload("remote")
	sidecars := []*proxy{atLeader, a, b}
	loads := []*load{atLeader.startLoad(a, 10), a.startLoad(b, 10), b.startLoad(remote, 10), remote.startLoad(a, 10)}
	east.awaitSynced()
	checkOneView(t, east, sidecars)
	checkSameBytes(t, east)

	// The simulated proxy dials a link, so that it moves to a follower when the leader stops.
	link := filepath.Join(replicaset.ShortDir(t), "run")
	check(t, os.Symlink(leader.Run, link))
	mover := meshtest.Attach(t, "east", link).Proxy(namespace, "mover")
	before := mover.Synced()
	check(t, os.Remove(link))
	check(t, os.Symlink(followers[0].Run, link))
	connections := a.Peers()
	leader.Stop()
	east.set.Leader()
	east.awaitService("remote", f.west, 1)
	mover.Synced()
	if got := mover.Received(); got.Stream < 2 || len(got.Resources()) > 0 {
		t.Errorf("stream %d of a proxy that moved received %v, want a new stream and nothing; changes: %s", got.Stream, got.Resources(), cmp.Diff(bodies(before), bodies(mover.State())))
	}
	if !a.connectedTo(followers[0]) || !b.connectedTo(followers[1]) {
		t.Errorf("a follower lost its sidecar; a had the peers %v and has %v, b has %v", connections, a.Peers(), b.Peers())
	}

	leader.Start()
	east.set.AwaitServing()
	f.checkConsistent("new")
	mover.Wait("the new import", func(s xds.State) bool {
		return slices.ContainsFunc(slices.Collect(s.All(xds.ClusterType)), func(r xds.Resource) bool { return bytes.Contains([]byte(r.Name), []byte("new-west")) })
	})
	checkOneView(t, east, sidecars)
	finish(t, loads...)
}

// TestFollowerServesTheLeadersSocketsAndPorts uses only one follower, before and after a change of leader.
func TestFollowerServesTheLeadersSocketsAndPorts(t *testing.T) {
	const adminPort, observePort = 15016, 15017
	etcd, dir := startEtcd(t), t.TempDir()
	set := replicaset.New(t, replicaset.Config{Bin: bin, Etcd: etcd, Args: []string{
		fmt.Sprint("--admin-listen=:", adminPort), fmt.Sprint("--observe-listen=:", observePort), fmt.Sprint("--gateway-user=", os.Getuid()),
	}})
	for range 2 {
		m := newMachine(t)
		routeToEtcd(t, m, etcd)
		set.Add(m).Start()
	}
	set.AwaitServing()
	leader, follower := set.Leader(), set.Followers()[0]
	run := func(admin string, args ...string) []byte {
		t.Helper()
		out, err := replicaset.CLI(t.Context(), bin, admin, "", args...)
		check(t, err)
		return out
	}
	credential, observer := filepath.Join(dir, "alice.json"), filepath.Join(dir, "grafana")
	run(follower.Admin(), "cluster", "init", "east", "--federation", "replicas.test", "--gateway", follower.Address(gatewayPort).String())
	run(follower.Admin(), "admin", "credential", "create", "alice", "--out", credential, "--address", follower.Address(adminPort).String())
	run(follower.Admin(), "observe", "credential", "grafana", "--out", observer)
	use := func(member string) {
		t.Helper()
		run(follower.Admin(), "cluster", "token", "create", member+"-socket")
		run("", "--credential", credential, "cluster", "token", "create", member+"-port")
		checkAuditUsers(t, run(follower.Admin(), "trust", "audit", "-o", "json"), map[string]string{member + "-socket": "unix:root", member + "-port": "credential:alice"})
		var status struct{ Metrics string }
		check(t, json.Unmarshal(run(follower.Admin(), "cluster", "status", "-o", "json"), &status))
		if filepath.Dir(status.Metrics) != follower.Run {
			t.Errorf("cluster status names the metrics socket %s, want one in %s", status.Metrics, follower.Run)
		}
		checkQuery(t, "http://metrics", &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", status.Metrics)
		}})
		checkQuery(t, "https://"+follower.Address(observePort).String(), &http.Transport{TLSClientConfig: observerTLS(t, observer)})
		registerGateway(t, follower, member)
	}
	use("following")
	leader.Stop()
	use("leading") // the first command waits for the election
}

// checkAuditUsers checks who has created the join token of each cluster.
func checkAuditUsers(t *testing.T, audit []byte, want map[string]string) {
	t.Helper()
	var log struct {
		Items []struct {
			Action, Object string
			Detail         map[string]string
		}
	}
	check(t, json.Unmarshal(audit, &log))
	for _, e := range log.Items {
		if e.Action == "token_created" && e.Detail["user"] == want[e.Object] && e.Detail["userVerified"] == "true" {
			delete(want, e.Object)
		}
	}
	if len(want) > 0 {
		t.Errorf("the audit log lacks the users %v: %s", want, audit)
	}
}

func checkQuery(t *testing.T, url string, transport *http.Transport) {
	t.Helper()
	defer transport.CloseIdleConnections()
	response, err := (&http.Client{Transport: transport, Timeout: replicaset.WaitLimit}).Get(url + "/api/v1/query?query=1")
	check(t, err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Errorf("query %s: %s", url, response.Status)
	}
}

// observerTLS loads the files of `isthmus observe credential`.
func observerTLS(t *testing.T, dir string) *tls.Config {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "client.crt"), filepath.Join(dir, "client.key"))
	check(t, err)
	ca, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	check(t, err)
	config := &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(ca)
	return config
}

func registerGateway(t *testing.T, r *replicaset.Replica, name string) {
	t.Helper()
	conn, err := grpc.NewClient("unix:"+filepath.Join(r.Run, adminrpc.GatewaySocket), grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(t, err)
	defer conn.Close()
	response, err := adminrpc.NewLocalGatewayClient(conn).RegisterGateway(t.Context(), &adminpb.RegisterWorkloadRequest{Name: name})
	if len(response.GetToken()) == 0 {
		t.Errorf("the gateway socket returned no bootstrap token: %v", err)
	}
}

// checkOneView checks that the leader reports on sidecars, whichever replica serves them. Each must be sending requests.
func checkOneView(t *testing.T, c *cluster, sidecars []*proxy) {
	t.Helper()
	for _, p := range sidecars {
		name := p.instance + "." + namespace
		if out := c.isthmus("", "proxy", "config", "cluster", name, "-o", "json"); !bytes.Contains(out, []byte("svc.clusterset.local")) {
			t.Errorf("proxy config cluster %s lists no service: %s", name, out)
		}
		var request struct {
			SeenBy string
			Source struct{ Workload string }
		}
		if c.decode(&request, "tap", "--from", name, "--count", "1"); request.Source.Workload != p.instance {
			t.Errorf("tap --from %s shows %+v", name, request)
		}
	}
	c.eventually(func() error {
		var edges struct {
			Items []struct {
				Source   struct{ Cluster, Workload string }
				Requests int
			}
		}
		var stats struct {
			Items []struct {
				Name     string
				Requests int
			}
		}
		c.decode(&edges, "edges", "-n", namespace)
		c.decode(&stats, "stat", "service", "-n", namespace)
		sent, received := map[string]int{}, map[string]int{}
		for _, e := range edges.Items {
			sent[e.Source.Workload] += e.Requests
		}
		for _, s := range stats.Items {
			received[s.Name] += s.Requests
		}
		if slices.ContainsFunc(sidecars, func(p *proxy) bool { return sent[p.instance] == 0 }) || received["a"] == 0 || received["b"] == 0 {
			return fmt.Errorf("edges counts requests from %v, and stat counts requests to %v", sent, received)
		}
		return nil
	})
}

// checkSameBytes connects one simulated sidecar to each replica in turn, and compares what it receives.
func checkSameBytes(t *testing.T, c *cluster) {
	t.Helper()
	leader := meshtest.Attach(t, "east", c.set.Leader().Run)
	identity, err := leader.Identity(t.Context(), namespace, "twin")
	check(t, err)
	first, err := leader.Connect(t.Context(), meshtest.ProxyConfig{Identity: identity})
	check(t, err)
	want := bodies(first.Synced())
	first.Close()
	for _, r := range c.set.Followers() {
		p, err := meshtest.Attach(t, "east", r.Run).Connect(t.Context(), meshtest.ProxyConfig{Identity: identity})
		check(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), meshtest.Patience)
		if _, err := p.Await(ctx, func(s xds.State) bool { return cmp.Equal(bodies(s), want) }); err != nil {
			t.Errorf("%s differs from the leader (-leader +follower):\n%s", r.Name, cmp.Diff(want, bodies(p.State())))
		}
		cancel()
		p.Close()
	}
}

// bodies returns the encoded resources by type and name.
func bodies(s xds.State) map[string]string {
	all := map[string]string{}
	for _, kind := range s.Types() {
		for r := range s.All(kind) {
			all[kind+" "+r.Name] = string(r.Body.GetValue())
		}
	}
	return all
}
