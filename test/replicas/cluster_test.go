//go:build e2e

package replicas

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/test/kit/replicaset"
)

const (
	bin         = "../../bin"
	namespace   = "shop"
	gatewayPort = 15443
)

// cluster is a member of the federation.
type cluster struct {
	tb   testing.TB
	name string
	// set is nil in a cluster with a single control plane, which single and socket then describe.
	set    *replicaset.Set
	single *replicaset.Process
	socket string
	// addresses are the ports for proxies.
	addresses []string
	// gatewayMachine is where the east-west gateway runs.
	gatewayMachine replicaset.Machine
	proxies        []*proxy
}

// federation is the authority cluster east, with three replicas, and the member west. Each has an east-west gateway.
type federation struct{ east, west *cluster }

func newFederation(tb testing.TB) federation {
	tb.Helper()
	etcd := startEtcd(tb)
	east := &cluster{tb: tb, name: "east", gatewayMachine: newMachine(tb)}
	east.set = replicaset.New(tb, replicaset.Config{Bin: bin, Etcd: etcd, Args: []string{"--allow-tap"}})
	for range 3 {
		m := newMachine(tb)
		routeToEtcd(tb, m, etcd)
		r := east.set.Add(m)
		r.Start()
		east.addresses = append(east.addresses, replicaset.Addresses(r))
	}
	west := newSingle(tb, "west")
	east.isthmus("", "cluster", "init", east.name, "--federation", "replicas.test", "--region", "eu", "--gateway", east.gateway())
	east.set.AwaitServing()
	east.startGateway().awaitReady()
	var token struct{ Token string }
	east.decode(&token, "cluster", "token", "create", west.name, "--namespaces", namespace)
	west.join(token.Token)
	west.startGateway()
	return federation{east, west}
}

// newSingle starts a cluster with one control plane and an embedded etcd. It is in no federation.
func newSingle(tb testing.TB, name string) *cluster {
	tb.Helper()
	m, dir := newMachine(tb), replicaset.ShortDir(tb)
	address := netip.AddrPortFrom(m.IP, replicaset.ProxyPort).String()
	c := &cluster{tb: tb, name: name, socket: filepath.Join(dir, "run", "admin.sock"), addresses: []string{address}, gatewayMachine: newMachine(tb)}
	c.single = replicaset.NewProcess(tb, replicaset.Command{Name: name, LogFile: filepath.Join(dir, "log"), Network: m.Network, Argv: []string{
		filepath.Join(bin, "isthmus-controlplane"), "--dir", filepath.Join(dir, "data"), "--run", filepath.Dir(c.socket),
		"--listen", address, "--federation-listen", netip.AddrPortFrom(m.IP, replicaset.FederationPort).String(),
	}})
	c.single.Start()
	return c
}

func (c *cluster) gateway() string {
	return netip.AddrPortFrom(c.gatewayMachine.IP, gatewayPort).String()
}

func (c *cluster) join(token string) {
	c.tb.Helper()
	c.eventually(func() error { return c.try(new(any), "cluster", "status") })
	c.isthmus(token, "cluster", "join", "--token", "-", "--region", "us", "--gateway", c.gateway())
}

func (c *cluster) eventually(f func() error) {
	c.tb.Helper()
	replicaset.Eventually(c.tb, f)
}

// isthmus runs a command that must succeed, on the leader if there are replicas.
func (c *cluster) isthmus(stdin string, args ...string) []byte {
	c.tb.Helper()
	if c.set != nil {
		return c.set.Isthmus(stdin, args...)
	}
	out, err := replicaset.CLI(c.tb.Context(), bin, c.socket, stdin, args...)
	check(c.tb, err)
	return out
}

// decode runs a command that must succeed, and decodes its JSON output.
func (c *cluster) decode(into any, args ...string) {
	c.tb.Helper()
	check(c.tb, json.Unmarshal(c.isthmus("", append(args, "-o", "json")...), into))
}

// try is decode for a command that may fail.
func (c *cluster) try(into any, args ...string) error {
	socket := c.socket
	if c.set != nil {
		socket = c.set.Leader().Admin()
	}
	out, err := replicaset.CLI(c.tb.Context(), bin, socket, "", append(args, "-o", "json")...)
	if err != nil {
		return err
	}
	return json.Unmarshal(out, into)
}

// exportYAML is an exported service without workloads.
func exportYAML(name string) string {
	return fmt.Sprintf(`apiVersion: v1
kind: Service
metadata: {name: %[1]s, namespace: shop}
spec: {selector: {app: %[1]s}, ports: [{name: http, port: 8080}]}
---
apiVersion: multicluster.x-k8s.io/v1alpha1
kind: ServiceExport
metadata: {name: %[1]s, namespace: shop}
`, name)
}

func (c *cluster) export(name string) {
	c.tb.Helper()
	c.isthmus(exportYAML(name), "apply", "-f", "-")
}

// service is an item of `isthmus service list`.
type service struct {
	Name, VIP string
	Clusters  []struct {
		Name    string
		Healthy int
	}
}

// awaitService waits until the cluster knows at least so many healthy workloads of a service in the exporting cluster.
func (c *cluster) awaitService(name string, exporter *cluster, healthy int) {
	c.tb.Helper()
	c.eventually(func() error {
		var list struct{ Items []service }
		if err := c.try(&list, "service", "list", "-n", namespace); err != nil {
			return err
		}
		for _, s := range list.Items {
			for _, in := range s.Clusters {
				if s.Name == name && s.VIP != "" && in.Name == exporter.name && in.Healthy >= healthy {
					return nil
				}
			}
		}
		return fmt.Errorf("%s lacks %d healthy workloads of %s in %s; its services are %+v", c.name, healthy, name, exporter.name, list.Items)
	})
}

// awaitSynced waits until `isthmus proxy status` lists every proxy as connected and current.
func (c *cluster) awaitSynced() {
	c.tb.Helper()
	type kind struct{ Synced bool }
	type item struct {
		Instance                                        string
		Connected                                       bool
		Clusters, Listeners, Routes, Endpoints, Secrets kind
	}
	c.eventually(func() error {
		var list struct{ Items []item }
		if err := c.try(&list, "proxy", "status"); err != nil {
			return err
		}
		for _, p := range c.proxies {
			yes := kind{true}
			if want := (item{p.namespace + "/" + p.instance, true, yes, yes, yes, yes, yes}); !slices.Contains(list.Items, want) {
				return fmt.Errorf("%s is not synced; proxy status lists %+v", p.Name, list.Items)
			}
		}
		return nil
	})
}

// trustStatus is the output of `isthmus trust status`.
type trustStatus struct {
	Term, Seq uint64
	Phase     string
	Roots     []struct{ RootID string }
	Gate      struct {
		WaitingFor []struct{ Cluster, Proxy, Reason, Message string }
	}
	Alarms []struct{ Code, Message string }
}

func (c *cluster) trust() (s trustStatus) {
	c.tb.Helper()
	c.decode(&s, "trust", "status")
	return s
}

// startRotation starts a root CA rotation and returns the root that it replaces.
func (f federation) startRotation() (old string) {
	f.east.tb.Helper()
	old = f.east.trust().Roots[0].RootID
	f.east.isthmus("", "trust", "rotate", "--detach", "--soak", "2s")
	return old
}

// awaitRotation waits until both clusters trust only a new root.
func (f federation) awaitRotation(old string) {
	f.east.tb.Helper()
	for _, c := range []*cluster{f.east, f.west} {
		c.eventually(func() error {
			var s trustStatus
			if err := c.try(&s, "trust", "status"); err != nil {
				return err
			}
			if s.Phase != "idle" || len(s.Roots) != 1 || s.Roots[0].RootID == old {
				return fmt.Errorf("the rotation has not ended in %s: %+v", c.name, s)
			}
			return nil
		})
	}
}

// auditEntry is an item of `isthmus trust audit`.
type auditEntry struct {
	Seq                  uint64
	Action, Object, Hash string
}

// audit returns a verified audit log. The test fails if it has a gap or an alarm.
func (c *cluster) audit(flags ...string) []auditEntry {
	c.tb.Helper()
	var list struct{ Items []auditEntry }
	c.decode(&list, append([]string{"trust", "audit", "--verify"}, flags...)...)
	for _, e := range list.Items {
		if e.Hash == "" || e.Action == "alarm" {
			c.tb.Fatalf("the audit log of %s has the entry %+v", c.name, e)
		}
	}
	return list.Items
}

// contradictions are what a control plane logs when a member signs two versions of the truth, or goes back to an older one.
var contradictions = []string{"two different", "rejected a federation document", "older than the stored one"}

// checkConsistent checks that the clusters agree, that exports work in both directions, and that west has seen no contradiction.
// The name must be new.
func (f federation) checkConsistent(name string) {
	tb := f.east.tb
	tb.Helper()
	f.east.export(name + "-east")
	f.west.export(name + "-west")
	f.west.awaitService(name+"-east", f.east, 0)
	f.east.awaitService(name+"-west", f.west, 0)
	f.east.eventually(func() error {
		if east, west := f.east.trust(), f.west.trust(); east.Term != west.Term || east.Seq != west.Seq {
			return fmt.Errorf("east has document %d.%d, west %d.%d", east.Term, east.Seq, west.Term, west.Seq)
		}
		if east, west := f.east.audit(), f.west.audit(); !slices.Equal(east, west) {
			return fmt.Errorf("the audit logs differ\neast: %v\nwest: %v", east, west)
		}
		return nil
	})
	for _, c := range []*cluster{f.east, f.west} {
		if alarms := c.trust().Alarms; len(alarms) > 0 {
			tb.Errorf("%s has the alarms %+v", c.name, alarms)
		}
		c.audit("--own")
		c.awaitSynced()
	}
	for line := range strings.Lines(f.west.single.Log()) {
		if slices.ContainsFunc(contradictions, func(text string) bool { return strings.Contains(line, text) }) {
			tb.Errorf("west logged: %s", line)
		}
	}
}
