//go:build integration

package disruption_test

import (
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/translate/disruption"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/envoy/bootstrap"
	"isthmus.dev/isthmus/xds"
)

// translated is a state with the configuration of its proxies.
type translated struct {
	state   world.Folded
	plan    build.Plan
	own     map[mesh.ProxyID]build.Own
	proxies map[mesh.ProxyID]xds.State
}

func (m translated) with(state world.Folded) translated {
	next := translated{state, m.plan.Step(state.Snapshot()), map[mesh.ProxyID]build.Own{}, map[mesh.ProxyID]xds.State{}}
	for name, w := range state.Snapshot().Workloads.All() {
		id := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: name.Namespace, Instance: name.Name}
		if w.Ingress {
			id.Kind = mesh.Ingress
		}
		next.proxies[id], next.own[id] = next.plan.For(id, m.own[id])
	}
	return next
}

func (m translated) apply(objects []config.Object) translated {
	return m.with(analyze.Applied(m.state, objects))
}

func decode(t testing.TB, documents string) []config.Object {
	t.Helper()
	objects, findings := config.Decode([]config.File{{Name: "objects.yaml", Data: []byte(documents)}}, "shop")
	if config.HasError(findings) {
		t.Fatalf("invalid objects: %+v", findings)
	}
	return objects
}

// baseState is the mesh of testdata/mesh.yaml, with virtual IPs for more hosts.
func baseState(t testing.TB, hosts ...mesh.Host) world.Folded {
	t.Helper()
	documents, err := os.ReadFile("testdata/mesh.yaml")
	if err != nil {
		t.Fatal(err)
	}
	hosts = append(hosts, "web.shop.svc.cluster.local", "db.shop.svc.cluster.local", "misc.shop.svc.cluster.local", "external.example.org")
	vips, err := allocate.Addresses(nil, hosts)
	if err != nil {
		t.Fatal(err)
	}
	trust := &mesh.Trust{Federation: "mesh.example.com", Self: "east", AnchorPEM: []byte("anchor"), Members: []mesh.Member{
		{Name: "east", Region: "eu", Namespaces: []string{"*"}, Authority: true},
		{Name: "west", Region: "us", Namespaces: []string{"*"}, Gateways: []mesh.Gateway{{Address: netip.MustParseAddrPort("192.0.2.9:15443")}}},
	}}
	cert := &mesh.Credential{Name: mesh.CredentialName{Namespace: mesh.SystemNamespace, Name: "cert"}, Chain: []byte("chain"), Key: []byte("key"), CA: []byte("CA")}
	updates := []mesh.Update{mesh.SetTrust{Trust: trust}, mesh.SetVIPs{VIPs: vips}, mesh.SetCredential{Name: cert.Name, Credential: cert}}
	for _, source := range mesh.Sources {
		updates = append(updates, mesh.Synced{Source: source})
	}
	return analyze.Applied(world.Folded{}.Apply(updates...), decode(t, string(documents)))
}

// keepsChains reports whether a proxy keeps every filter chain that can have connections. Unlike Forecast, it works on
// all that the proxy is served.
func keepsChains(t *testing.T, before, after xds.State) bool {
	t.Helper()
	for r := range before.All(xds.ListenerType) {
		next, ok := after.Get(xds.ListenerType, r.Name)
		if ok && next.Version == r.Version {
			continue
		}
		a, b := &listenerv3.Listener{}, &listenerv3.Listener{}
		if r.Body.UnmarshalTo(a) != nil || ok && next.Body.UnmarshalTo(b) != nil {
			t.Fatalf("listener %s cannot be decoded", r.Name)
		}
		if ok && strings.HasPrefix(r.Name, translate.EgressName("")) { // the agent sets the number of connection attempts
			for _, l := range []*listenerv3.Listener{a, b} {
				filter, proxy := l.FilterChains[0].Filters[0].GetTypedConfig(), &tcpproxyv3.TcpProxy{}
				err := filter.UnmarshalTo(proxy)
				if proxy.MaxConnectAttempts = nil; err != nil || filter.MarshalFrom(proxy) != nil {
					t.Fatalf("listener %s has no TCP proxy", r.Name)
				}
			}
		}
		old, kept := append(a.FilterChains, a.DefaultFilterChain), append(b.FilterChains, b.DefaultFilterChain)
		a.FilterChains, a.DefaultFilterChain, a.FilterChainMatcher = b.FilterChains, b.DefaultFilterChain, b.FilterChainMatcher
		if a.BindToPort != nil && len(a.ListenerFilters) > 0 { // the agent applies this timeout, not Envoy
			a.ListenerFiltersTimeout = b.ListenerFiltersTimeout
		}
		if r.Name == "gateway" { // the agent gives each port of an east-west gateway its own listener
			a.AdditionalAddresses = b.AdditionalAddresses
		}
		if len(b.FilterChains) == 0 || !proto.Equal(a, b) {
			kept = nil
		}
		for i, c := range old {
			closed := len(c.GetFilters()) == 0 || strings.Contains(string(c.Filters[0].GetTypedConfig().GetValue()), translate.BlackHole)
			same := func(k *listenerv3.FilterChain) bool {
				return proto.Equal(c, k) && (k == b.DefaultFilterChain) == (i == len(old)-1)
			}
			if !closed && !slices.ContainsFunc(kept, same) {
				return false
			}
		}
	}
	return true
}

// unconfigured is the start of every history.
var unconfigured = translated{plan: build.New(translate.Options{}).WithAllHosts(false)}

// checkNothingStale asserts that running proxies have what a control plane would serve them after a restart.
func checkNothingStale(t *testing.T, change string, after translated) {
	t.Helper()
	for id, want := range unconfigured.with(after.state).proxies {
		for _, typeURL := range want.Types() {
			if after.proxies[id].Version(typeURL) != want.Version(typeURL) {
				t.Errorf("%s leaves %s with a stale %s; compare the new value in mark and sameShape in translate/build", change, id, typeURL)
			}
		}
	}
}

// checkChange asserts that a change closes only connections that match a regular expression, and that the forecast names
// exactly the proxies that lose a filter chain. It returns the forecast.
func checkChange(t *testing.T, change string, before, after translated, allowed string) disruption.Report {
	t.Helper()
	report, named := disruption.Forecast(before.plan, after.plan), map[mesh.WorkloadName]bool{}
	for _, l := range report.Losses {
		for _, w := range l.Workloads {
			named[w] = true
		}
		for _, c := range l.Connections {
			if !regexp.MustCompile("^(" + allowed + ")$").MatchString(string(l.Side) + " " + c) {
				t.Errorf("%s closes %s %s at %v", change, l.Side, c, l.Workloads)
			}
		}
	}
	for id, state := range before.proxies {
		if keeps := keepsChains(t, state, after.proxies[id]); keeps == named[id.Workload()] {
			t.Errorf("%s: %s keeps its filter chains: %t, but the forecast is %v", change, id, keeps, report.Losses)
		}
	}
	return report
}

// TestRuleChangesKeepFilterChains applies and reverts each example, and adds and removes each of its fields.
func TestRuleChangesKeepFilterChains(t *testing.T) {
	strict := unconfigured.with(baseState(t))
	permissive := strict.apply(decode(t, "{apiVersion: security.istio.io/v1, kind: PeerAuthentication, metadata: {name: default}, spec: {mtls: {mode: PERMISSIVE}}}"))
	for _, e := range examples(t) {
		t.Run(e.About, func(t *testing.T) {
			objects, findings := e.decode(e.Spec)
			if config.HasError(findings) {
				t.Fatalf("the example is invalid: %+v", findings)
			}
			checkChange(t, "applying it under STRICT", strict, strict.apply(objects), e.Adds)
			with := permissive.apply(objects)
			checkNothingStale(t, "applying it", with)
			checkChange(t, "applying it", permissive, with, e.Adds)
			checkChange(t, "reverting it", with, permissive, e.Changes)
			if e.Keep {
				return
			}
			for path, spec := range withoutEachField("spec", e.Spec) {
				if e.Policy != nil && !strings.HasPrefix(path, "spec.trafficPolicy") {
					continue
				}
				if objects, findings := e.decode(spec.(object)); !config.HasError(findings) {
					without := with.apply(objects)
					checkNothingStale(t, "removing "+path, without)
					checkChange(t, "removing "+path, with, without, e.Changes)
					checkChange(t, "adding "+path, without, with, e.Changes)
				}
			}
		})
	}
}

func denyPolicy(namespace, spec string) string {
	return fmt.Sprintf("{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: deny, namespace: %s}, spec: {action: DENY, %s}}", namespace, spec)
}

func TestDenyingPolicyClosesTCPConnectionsAndSaysSo(t *testing.T) {
	base := translated{plan: build.New(translate.Options{}).WithAllHosts(false)}.with(baseState(t))
	for _, test := range []struct{ policy, want string }{
		{denyPolicy("shop", `rules: [{to: [{operation: {ports: ["5432"]}}]}]`),
			"30s after this change, the sidecar of shop/db closes its open inbound TCP connections to port 5432, TCP connections to port 5432 by its clusterset name"},
		{denyPolicy(mesh.SystemNamespace, `selector: {matchLabels: {istio: ingressgateway}}, rules: [{to: [{operation: {notPorts: ["80", "5432"]}}]}]`),
			"30s after this change, gateway isthmus-system/ingress closes its open TCP connections to db.tls.example.com on port 443"},
	} {
		var got []string
		for _, f := range checkChange(t, test.policy, base, base.apply(decode(t, test.policy)), ".*").Findings() {
			got = append(got, f.Message)
		}
		if diff := cmp.Diff([]string{test.want}, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", test.policy, diff)
		}
	}
}

func TestTimeIsEnvoysDrainTime(t *testing.T) {
	if args, want := strings.Join(bootstrap.Args("envoy.json", 1), " "), fmt.Sprintf("--drain-time-s %.0f ", disruption.Time.Seconds()); !strings.Contains(args, want) {
		t.Errorf("Envoy's arguments are %q, want %q", args, want)
	}
}

// largeMesh has TCP services with five replicas each.
func largeMesh(t testing.TB, services int) (world.Folded, build.Plan) {
	var hosts []mesh.Host
	var updates []mesh.Update
	for i := range services {
		name, labels := mesh.ServiceName{Namespace: fmt.Sprint("team-", i%50), Name: fmt.Sprint("s", i)}, map[string]string{"app": fmt.Sprint("s", i)}
		hosts = append(hosts, name.LocalHost())
		service := &mesh.Service{Name: name, Selector: labels, Ports: []mesh.Port{{Name: "tcp", Number: 5432, TargetPort: 5432, Protocol: mesh.TCP}}}
		updates = append(updates, mesh.SetObject{Name: mesh.ObjectName{Kind: config.KindService, Namespace: name.Namespace, Name: name.Name}, Value: service})
		for k := range 5 {
			updates = append(updates, mesh.SetWorkload{Workload: &mesh.Workload{
				Name: mesh.WorkloadName{Namespace: name.Namespace, Name: fmt.Sprint(name.Name, "-", k)}, Labels: labels, ServiceAccount: "default",
				Address: netip.AddrFrom4([4]byte{10, byte(1 + k), byte(i / 256), byte(i)}), Ready: true,
			}})
		}
	}
	state := baseState(t, hosts...).Apply(updates...)
	return state, build.From(state.Snapshot(), translate.Options{})
}

func TestReplicasShareOneFinding(t *testing.T) {
	state, plan := largeMesh(t, 20)
	policy := decode(t, denyPolicy(mesh.SystemNamespace, `rules: [{from: [{source: {namespaces: [other]}}]}]`))
	report := disruption.Forecast(plan, plan.Step(analyze.Applied(state, policy).Snapshot()))
	const want = "the sidecars of shop/db, team-0/s0-0, team-0/s0-1, team-0/s0-2, team-0/s0-3 and 96 more close their open inbound TCP connections to port 5432"
	if !slices.ContainsFunc(report.Findings(), func(f mesh.Finding) bool { return strings.Contains(f.Message, want) }) {
		t.Errorf("got %+v, want a finding with %q", report.Findings(), want)
	}
}

func TestOneEntryIsComparedAlone(t *testing.T) {
	state, plan := largeMesh(t, 200)
	entry := decode(t, `{apiVersion: networking.istio.io/v1, kind: WorkloadEntry, metadata: {name: s1-0, namespace: team-1},
spec: {address: 10.9.0.1, labels: {app: s1}, serviceAccount: default}}`)
	var names []string
	for _, w := range build.Compare(plan, plan.Step(analyze.Applied(state, entry).Snapshot())).Candidates() {
		if !w.Ingress {
			names = append(names, w.Name.String())
		}
	}
	if !slices.Equal(names, []string{"team-1/s1-0"}) {
		t.Errorf("the forecast compares %d sidecars, want only the changed one: %.200s", len(names), strings.Join(names, " "))
	}
}

func TestUnchangedRoutesByLabelsAreNotCompared(t *testing.T) {
	route := func(i int) string {
		return fmt.Sprintf(`---
{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: s%d, namespace: team-%[1]d}, spec: {hosts: [s%[1]d], tcp: [
  {match: [{sourceLabels: {app: s7}}], route: [{destination: {host: db.shop.svc.cluster.local, port: {number: 5432}}}]},
  {route: [{destination: {host: s%[1]d}}]}]}}
`, i)
	}
	allocations := func(routes int) float64 {
		state, plan := largeMesh(t, 50)
		for i := range routes {
			state = analyze.Applied(state, decode(t, route(i)))
		}
		before := plan.WithAllHosts(false).Step(state.Snapshot())
		gone := mesh.ObjectName{Kind: config.KindService, Namespace: "team-0", Name: "s0"}
		after := before.Step(analyze.Applied(state, nil, gone).Snapshot())
		return testing.AllocsPerRun(1, func() {
			if report := disruption.Forecast(before, after); !strings.Contains(fmt.Sprint(report), "outbound TCP connections to s0.team-0") {
				t.Errorf("beside %d routes, the forecast for deleting s0 is %v", routes, report)
			}
		})
	}
	if few, many := allocations(1), allocations(40); many > 1.2*few {
		t.Errorf("the forecast makes %.0f allocations beside 1 route with sourceLabels, and %.0f beside 40", few, many)
	}
}

func TestPolicyIsComparedAtItsWorkloadsAlone(t *testing.T) {
	state, plan := largeMesh(t, 200)
	policy := decode(t, denyPolicy("team-1", "selector: {matchLabels: {app: s1}}, rules: [{}]"))
	all := build.Compare(plan, plan.Step(analyze.Applied(state, policy).Snapshot())).Candidates()
	if sidecars := slices.DeleteFunc(all, func(w *mesh.Workload) bool { return w.Ingress }); len(sidecars) != 5 {
		t.Errorf("the forecast compares %d sidecars, want the 5 that the policy selects", len(sidecars))
	}
}

func TestClientsOfOneNamespaceAreComparedOnce(t *testing.T) {
	state, plan := largeMesh(t, 200)
	gone := mesh.ObjectName{Kind: config.KindService, Namespace: "team-0", Name: "s0"}
	plans, keys := build.Compare(plan, plan.Step(analyze.Applied(state, nil, gone).Snapshot())), map[string]bool{}
	for _, w := range plans.Candidates() {
		if w.Name.Namespace == "team-1" {
			keys[plans.Alike(w)] = true
		}
	}
	if len(keys) != 1 || keys[""] {
		t.Errorf("the clients in team-1 have the keys %v, want one", keys)
	}
}

func TestSidecarIsComparedInItsNamespaceAlone(t *testing.T) {
	sidecar := func(team int, spec string) string {
		const format = "---\n{apiVersion: networking.istio.io/v1, kind: Sidecar, metadata: {name: s%d, namespace: team-%d}, spec: {%s}}\n"
		return fmt.Sprintf(format, len(spec), team, spec)
	}
	const wide, narrow = `egress: [{hosts: ["./*", "shop/*"]}]`, `egress: [{hosts: ["./*"]}]`
	for _, change := range []string{sidecar(49, narrow), sidecar(0, "workloadSelector: {labels: {app: s0}}, "+narrow)} {
		allocations := func(sidecars int) float64 {
			state, plan := largeMesh(t, 100)
			for team := range sidecars {
				state = analyze.Applied(state, decode(t, sidecar(team, wide)))
			}
			next := analyze.Applied(state, decode(t, change)).Snapshot()
			whole := plan.Step(state.Snapshot())
			want, before := fmt.Sprint(disruption.Forecast(whole, whole.Step(next))), whole.WithAllHosts(false)
			after := before.Step(next)
			return testing.AllocsPerRun(1, func() {
				if got := fmt.Sprint(disruption.Forecast(before, after)); got != want || !strings.Contains(got, "connections to db.shop") {
					t.Errorf("beside %d Sidecars, the forecast for %s is\n%s\nwant one that names db.shop:\n%s", sidecars, change, got, want)
				}
			})
		}
		if few, many := allocations(1), allocations(20); many > 1.2*few {
			t.Errorf("the forecast for %s makes %.0f allocations beside 1 Sidecar, and %.0f beside 20", change, few, many)
		}
	}
}

// BenchmarkForecast measures the forecast for 2,000 services and 10,000 workloads.
func BenchmarkForecast(b *testing.B) {
	state, plan := largeMesh(b, 2000)
	for name, change := range map[string]string{
		"HTTP route":       "{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: r}, spec: {hosts: [web], http: [{route: [{destination: {host: web}}]}]}}",
		"TCP route":        "{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: r}, spec: {hosts: [db], tcp: [{route: [{destination: {host: db, subset: v1}}]}]}}",
		"namespace policy": denyPolicy("team-1", "rules: [{}]"),
		"mesh-wide policy": denyPolicy(mesh.SystemNamespace, "rules: [{}]"),
	} {
		after := plan.Step(analyze.Applied(state, decode(b, change)).Snapshot())
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				disruption.Forecast(plan, after)
			}
		})
	}
}
