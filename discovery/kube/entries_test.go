package kube

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/dns"
	"isthmus.dev/isthmus/xds"
)

const enrolled = "annotations: {isthmus.dev/proxy: sidecar, isthmus.dev/machine: vm, isthmus.dev/enrollment: e1}"

func entryYAML(name, metadata, spec string) string {
	return fmt.Sprintf("{apiVersion: networking.istio.io/v1, kind: WorkloadEntry, metadata: {name: %s, namespace: shop, %s}, spec: %s}", name, metadata, spec)
}

func serviceYAML(name, spec string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: Service, metadata: {name: %s, namespace: shop}, spec: %s}", name, spec)
}

func podYAML(name, address string) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: shop, uid: p1, labels: {app: billing}}, spec: {serviceAccountName: pod, containers: [{name: %s}]},
  status: {podIPs: [{ip: %s}], conditions: [{type: Ready, status: 'True'}]}}`, name, mesh.SidecarContainer, address)
}

func sliceYAML(service, endpoints string) string {
	return fmt.Sprintf(`{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: %s, namespace: shop, labels: {kubernetes.io/service-name: %[1]s}},
  addressType: IPv4, ports: [{name: http, port: 8080}], endpoints: [%s]}`, service, endpoints)
}

var (
	billing    = serviceYAML("billing", "{clusterIP: 10.96.0.7, selector: {app: billing}, ports: [{name: http, port: 80, targetPort: 8080}]}")
	billingPod = "{addresses: [10.0.0.1], hostname: billing-0, targetRef: {kind: Pod, name: billing-0}}"
	billingVM  = entryYAML("vm", enrolled, "{address: 192.0.2.10, serviceAccount: vm, labels: {app: billing}, ports: {http: 9090}}")
	legacy     = entryYAML("legacy", "labels: {app: billing}", "{address: 192.0.2.11}")
	exported   = "{apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport, metadata: {name: billing, namespace: shop}}"
)

// machineCluster is a source, the state that it feeds, and the xDS of that state.
type machineCluster struct {
	t      *testing.T
	source *Source
	feeds  map[string]*feed // by kind
	state  world.Folded
	plan   build.Plan
}

// newMachineCluster lists documents, and then has its initial state.
func newMachineCluster(t *testing.T, domain mesh.ClusterDomain, documents ...string) *machineCluster {
	c := &machineCluster{t: t, plan: build.New(translate.Options{})}
	c.state = c.state.Apply(settings(nil, &config.Compiler{ClusterDomain: domain}), mesh.SetTrust{Trust: &mesh.Trust{
		Federation: "mesh.example.com", Self: "east", AnchorPEM: []byte("anchor"), Members: []mesh.Member{{Name: "east", Namespaces: []string{"shop"}}},
	}})
	c.source = offlineClient(t).NewSource(SourceConfig{ClusterDomain: domain, Logger: slog.New(slog.DiscardHandler), Send: func(_ context.Context, updates ...mesh.Update) error {
		c.state = c.state.Apply(updates...)
		c.plan = c.plan.Step(c.state.Snapshot())
		return nil
	}})
	c.feeds = map[string]*feed{"Pod": c.source.podFeed(), "EndpointSlice": c.source.sliceFeed(), "WorkloadEntry": c.source.entryFeed(schema.GroupVersionResource{})}
	for _, f := range c.feeds {
		c.source.connect(t.Context(), f)
	}
	c.apply(documents...)
	c.source.synced.Store(true)
	return c
}

func (c *machineCluster) send(document string, by func(*feed, any) error) {
	c.t.Helper()
	u := parseOne(c.t, "# not JSON\n"+document)
	var object any = u
	switch u.GetKind() {
	case "Pod":
		object = from[corev1.Pod](c.t, document)
	case "EndpointSlice":
		object = from[discoveryv1.EndpointSlice](c.t, document)
	}
	if c.feeds[u.GetKind()] == nil {
		c.feeds[u.GetKind()] = c.source.connect(c.t.Context(), c.source.configuration(schema.GroupVersionResource{}))
	}
	if err := by(c.feeds[u.GetKind()], object); err != nil {
		c.t.Fatal(err)
	}
}

func (c *machineCluster) apply(documents ...string) {
	c.t.Helper()
	for _, document := range documents {
		c.send(document, (*feed).Add)
	}
}

// expect compares the endpoints of Service billing that serve its first port, followed by the codes of all findings.
func (c *machineCluster) expect(why, want string) {
	c.t.Helper()
	s, name := c.state.Snapshot(), mesh.ServiceName{Namespace: "shop", Name: "billing"}
	var got []string
	for _, w := range s.Backends.At(name).Instances {
		if port := w.TargetPort(s.Services.At(name).Ports[0]); w.Serves(port) {
			got = append(got, fmt.Sprintf("%s:%d%s", w.Address, port, map[bool]string{true: "/plain"}[w.Bare]))
		}
	}
	for _, f := range analyze.All(s) {
		got = append(got, f.Code)
	}
	if got := strings.Join(got, " "); got != want {
		c.t.Errorf("%s: got %q, want %q", why, got, want)
	}
}

// permutations calls each with every order of all.
func permutations(all []string, each func([]string)) {
	var permute func(at int)
	permute = func(at int) {
		if at == len(all) {
			each(all)
		}
		for i := at; i < len(all); i++ {
			all[at], all[i] = all[i], all[at]
			permute(at + 1)
			all[at], all[i] = all[i], all[at]
		}
	}
	permute(0)
}

func TestServiceSelectsEntriesInEveryOrder(t *testing.T) {
	namesake := entryYAML("billing-0", "labels: {app: billing}", "{address: 192.0.2.12}")
	permutations([]string{billing, podYAML("billing-0", "10.0.0.1"), sliceYAML("billing", billingPod), billingVM, namesake}, func(order []string) {
		c := newMachineCluster(t, "", order...)
		c.expect(strings.Join(order, "\n"), "10.0.0.1:8080 192.0.2.10:9090 ISM0233")
		c.send(podYAML("billing-0", "10.0.0.1"), (*feed).Delete)
		c.expect("the pod is gone, and its EndpointSlice lags", "192.0.2.12:8080/plain 192.0.2.10:9090")
	})
}

func TestEntryEndpoints(t *testing.T) {
	named := serviceYAML("billing", "{clusterIP: 10.96.0.7, selector: {app: billing}, ports: [{name: http-web, port: 80, targetPort: http}]}")
	terminating := "{addresses: [10.0.0.1], targetRef: {kind: Pod, name: billing-0}, conditions: {ready: false, terminating: true}}"
	for _, c := range []struct {
		why       string
		documents []string
		want      string
	}{
		{"only entries", []string{billing, billingVM, legacy}, "192.0.2.11:8080/plain 192.0.2.10:9090"},
		{"a named target port that one entry lacks", []string{named, billingVM, legacy}, "192.0.2.10:9090"},
		{"another namespace", []string{billing, strings.Replace(legacy, "shop", "bank", 1)}, ""},
		{"the mesh's namespace", []string{billing, strings.Replace(legacy, "shop", mesh.SystemNamespace, 1)}, "ISM0102"},
		{"a gateway", []string{billing, strings.Replace(billingVM, "proxy: sidecar", "proxy: ingress", 1)}, "ISM0102"},
		{"no machine has registered it", []string{billing, entryYAML("vm", "", "{address: 192.0.2.10, serviceAccount: vm, labels: {app: billing}}")}, "ISM0235"},
		{"the last leader recorded it as down", []string{billing, strings.Replace(billingVM, "spec:", "status: {conditions: [{type: isthmus.dev/Ready, status: 'False'}]}, spec:", 1)}, ""},
		{"also listed by hand", []string{billing, billingVM, sliceYAML("billing", "{addresses: [192.0.2.10]}")}, "192.0.2.10:9090"},
		{"a ready machine beats a terminating pod", []string{billing, legacy, podYAML("billing-0", "10.0.0.1"), sliceYAML("billing", terminating)}, "192.0.2.11:8080/plain"},
		{"exported without an edge proxy", []string{billing, legacy, exported}, "192.0.2.11:8080/plain ISM0234"},
	} {
		newMachineCluster(t, "", c.documents...).expect(c.why, c.want)
	}
}

func TestEntryReadinessFollowsItsSidecar(t *testing.T) {
	c, vm := newMachineCluster(t, "", billing), mesh.WorkloadName{Namespace: "shop", Name: "vm"}
	bare := entryYAML("vm", "", "{address: 192.0.2.10, labels: {app: billing}}")
	c.apply(billingVM)
	c.expect("registered", "")
	c.state = c.state.Apply(mesh.SetHealth{Name: vm, Ready: true})
	c.apply(strings.Replace(billingVM, "9090", "9091", 1))
	c.expect("reported ready, then edited", "192.0.2.10:9091")
	c.state = c.state.Apply(mesh.SetHealth{Name: vm})
	c.apply(bare)
	c.expect("the sidecar is removed", "192.0.2.10:8080/plain")
	c.apply(billingVM)
	c.expect("a sidecar is added", "")
	c.apply(bare, strings.Replace(bare, "192.0.2.10", "nowhere", 1))
	c.expect("invalid", "ISM0104")
	c.apply(bare)
	c.send(bare, (*feed).Delete)
	c.expect("deleted", "")
}

func TestExportedMachinesGetSlotsAndRecords(t *testing.T) {
	name := mesh.ServiceName{Namespace: "shop", Name: "billing"}
	c := newMachineCluster(t, "", strings.Replace(billing, "10.96.0.7", "None", 1), exported, billingVM, legacy)
	slot := mesh.SlotPods{Slot: mesh.Slot{Generation: 1}, Pods: []mesh.WorkloadName{{Namespace: "shop", Name: "vm"}}}
	s := c.state.Apply(mesh.SetSlots{Service: name, Slots: mesh.Placement{Slots: []mesh.SlotPods{slot}}}).Snapshot()
	if b := s.Backends.At(name); len(b.Callable()) != 1 || len(b.Pods) != 1 || b.Pods[0].Hostname != "vm" || !slices.Equal(b.Pods[0].Ports, []uint32{9090}) {
		t.Errorf("other clusters may call %v, with the records %+v; want only vm", b.Callable(), b.Pods)
	}
	gateway, _ := c.plan.Step(s).For(mesh.ProxyID{Kind: mesh.EastWest, Namespace: mesh.SystemNamespace, Instance: "gateway"}, build.Own{})
	for _, sni := range []string{mesh.SlotSNI(0, 80, "", name.ClusterSetHost()), mesh.PodSNI("vm", 80, name.ClusterSetHost())} {
		if r, ok := gateway.Get(xds.EndpointType, sni); !ok || !strings.Contains(string(r.Body.Value), "192.0.2.10") {
			t.Errorf("the gateway does not forward %s to the machine", sni)
		}
	}
}

func TestServiceEntrySelectsEntriesAndPods(t *testing.T) {
	c := newMachineCluster(t, "", billingVM, legacy, podYAML("billing-0", "10.0.0.1"), `{apiVersion: networking.istio.io/v1, kind: ServiceEntry, metadata: {name: billing, namespace: shop},
  spec: {hosts: [billing.example.com], location: MESH_INTERNAL, resolution: STATIC, ports: [{number: 80, name: http, protocol: HTTP, targetPort: 8080}], workloadSelector: {labels: {app: billing}}}}`)
	state, _ := c.plan.For(mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "billing-0"}, build.Own{})
	r, ok := state.Get(xds.EndpointType, translate.ClusterName(80, "", "billing.example.com"))
	for _, address := range []string{"10.0.0.1", "192.0.2.10", "192.0.2.11"} {
		if !ok || !strings.Contains(string(r.Body.Value), address) {
			t.Errorf("%s is no endpoint of the ServiceEntry", address)
		}
	}
}

func TestEntryCannotTakeAddressOfHeadlessPod(t *testing.T) {
	headless := strings.Replace(billing, "10.96.0.7", "None", 1)
	thief := entryYAML("vm", enrolled, "{address: 10.0.0.1, labels: {app: billing}}")
	c := newMachineCluster(t, "", headless, podYAML("billing-0", "10.0.0.1"), sliceYAML("billing", billingPod),
		strings.Replace(headless, "shop", "bank", 1), strings.Replace(thief, "shop", "bank", 1))
	if d := c.state.Snapshot().Dialled; len(d.Ports) != 1 || d.Ports[0].Account != "shop/pod" {
		t.Errorf("clients expect %+v, want the pod's identity", d.Ports)
	}
}

// resolver serves the name tables of a sidecar's state as its agent does.
func resolver(t *testing.T, state xds.State) *net.Resolver {
	addresses, records := map[string]netip.Addr{}, dns.Records{Addresses: map[string][]netip.Addr{}, Services: map[string][]dns.Service{}}
	for r := range state.All(xds.NameTableType) {
		table := &workloadpb.NameTable{}
		if err := r.Body.UnmarshalTo(table); err != nil {
			t.Fatal(err)
		}
		for name, address := range table.Addresses {
			addresses[name] = netip.MustParseAddr(address)
		}
		for _, record := range table.Records {
			for _, address := range record.Addresses {
				records.Addresses[record.Name] = append(records.Addresses[record.Name], netip.MustParseAddr(address))
			}
		}
		for _, s := range table.Services {
			records.Services[s.Name] = append(records.Services[s.Name], dns.Service{Target: s.Target, Port: uint16(s.Port)})
		}
	}
	server, err := dns.New(dns.Config{Address: "127.0.0.1:0", Namespace: "shop"})
	if err == nil {
		err = server.Listen()
	}
	if err != nil {
		t.Fatal(err)
	}
	server.SetRecords(addresses, records)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = server.Run(t.Context()) })
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server.Addr().String())
	}}
}

func TestMachineResolvesServices(t *testing.T) {
	headless := serviceYAML("peers", "{clusterIP: None, selector: {app: billing}, ports: [{name: http, port: 80, targetPort: 8080}]}")
	c := newMachineCluster(t, "corp.example", billing, headless, podYAML("billing-0", "10.0.0.1"), sliceYAML("peers", billingPod), billingVM)
	const both = "10.0.0.1 192.0.2.10"
	for _, demand := range []*build.Demand{nil, {}} {
		for instance, names := range map[string]map[string]string{
			"vm": {
				"billing.shop.svc.cluster.local": "10.96.0.7", "billing.shop.svc.corp.example": "10.96.0.7", "billing.shop": "10.96.0.7", "absent.shop.svc.cluster.local": "",
				"peers.shop.svc.cluster.local": both, "peers.shop.svc.corp.example": both, "peers.shop": both,
				"billing-0.peers.shop.svc.corp.example": "10.0.0.1", "vm.peers.shop.svc.cluster.local": "192.0.2.10",
			},
			// A pod leaves all other names to the cluster's DNS.
			"billing-0": {"billing.shop.svc.corp.example": "", "peers.shop.svc.corp.example": both},
		} {
			state, _ := c.plan.Select(mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: instance}, demand, build.Selection{})
			r := resolver(t, state)
			for _, name := range slices.Sorted(maps.Keys(names)) {
				got, _ := r.LookupHost(t.Context(), name+".")
				if slices.Sort(got); strings.Join(got, " ") != names[name] {
					t.Errorf("%s, on demand %t: %s resolves to %v, want %q", instance, demand != nil, name, got, names[name])
				}
			}
			if _, records, err := r.LookupSRV(t.Context(), "http", "tcp", "peers.shop.svc.corp.example."); len(records) != 2 {
				t.Errorf("%s: SRV records %v, %v", instance, records, err)
			}
		}
	}
	state, _ := c.plan.Select(mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "vm"}, &build.Demand{Keys: map[string]bool{"10.96.0.7": true}}, build.Selection{})
	if _, ok := state.Get(xds.ListenerType, translate.ListenerName(netip.MustParseAddr("10.96.0.7"), 80)); !ok {
		t.Error("the cluster IP in a response loads no listener")
	}
	before := c.plan.Work().Names
	c.apply(serviceYAML("other", "{clusterIP: 10.96.0.8, ports: [{port: 80}]}"), legacy)
	if got := c.plan.Work().Names - before; got != 2 {
		t.Errorf("a new Service and a new member of a headless one translate %d name tables, want 2", got)
	}
}
