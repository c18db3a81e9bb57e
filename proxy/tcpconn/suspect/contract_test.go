//go:build integration

package suspect

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	grpclogv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/grpc/v3"
	statsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/stats/v3"
	aggregatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/clusters/aggregate/v3"
	inspectorv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/listener/http_inspector/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	filterstatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/set_filter_state/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	caresv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/network/dns_resolver/cares/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/redirect"
	"isthmus.dev/isthmus/proxy/xdsproxy"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// TestRewritesUnderstandTheTranslator is the contract between controlplane/translate and all of the agent's rewrites of xDS.
// A rewrite finds its resources by name and shape, and silently does nothing if those change. So each step checks that a
// rewrite has had its effect on a real control plane's output. The test is in this package because it sets a Detector's verdicts.
//
// If it fails after a change of the translator, released agents misread the new output too.
func TestRewritesUnderstandTheTranslator(t *testing.T) {
	s := newSidecar(t)
	unchecked := s.proxy.Rewrites()
	for _, step := range []struct {
		name  string // starts with that of a rewrite
		check func(*testing.T, *sidecar)
	}{
		{"xdsproxy finds anchors and names", findsAnchorsAndNames},
		{"ports moves those of the proxy", movesPorts},
		{"ondemand completes sockets and loads", completesSocketsAndLoads},
		{"detect replaces the HTTP inspector", replacesInspector},
		{"external and ondemand copy a wildcard's listeners", copiesWildcard},
		{"suspect knows how to probe", knowsHowToProbe},
		{"suspect hears of failed attempts", hearsOfFailedAttempts},
		{"suspect steers away", steersAway},
		{"websocket makes twins that servers accept", makesTwins},
		{"upstreamlimit finds gateways and applications", limitsUpstreams},
		{"upstreamlimit narrows the windows", narrowsWindows},
		{"suspect knows which connections carry PINGs", knowsWhichConnectionsCarryPings},
		{"suspect raises the timeout only of connections that it ends", raisesPingTimeout},
		{"queues are short between clusters", shortensQueues},
		{"direct connects headless pods", connectsHeadlessPods},
		{"listeners report streams and connections", reportsSessions},
		{"listeners join the tags of requests", joinsTags},
		{"direct connects TCP slots", connectsTCPSlots},
		{"deadport closes an inbound port", closesDeadPort},
		{"dualstack removes a gateway without a route", removesUnroutedGateway},
		{"listeners are split by a gateway's ports", splitsGateway},
		{"listeners make three attempts to a member", fixesAttempts},
		{"inbound mTLS chains have a default scheme", defaultsScheme},
		{"parking finds the tunnels", findsTunnels},
		{"listeners keep their keepalive", holdsKeepalive},
		{"gatewaysecrets withholds a certificate without a key", withholdsKeyless},
		{"files closes a cluster whose file is missing", closesWithoutFile},
		{"ecds moves a gateway's filters", movesFilters},
		{"priority pads", padsPriorities},
		{"all give the result from scratch", equalsScratch},
		{"all work as much among ten times the hosts", followsTheChange},
	} {
		unchecked = slices.DeleteFunc(unchecked, func(name string) bool { return strings.HasPrefix(step.name, name+" ") })
		t.Run(step.name, func(t *testing.T) {
			step.check(t, s)
			if missing := dangling(s.served); len(missing) > 0 {
				t.Errorf("Envoy's configuration refers to resources that it lacks: %q", missing)
			}
		})
	}
	if len(unchecked) > 0 {
		t.Errorf("the rewrites %q have no step in this test", unchecked)
	}
}

func fixesAttempts(t *testing.T, s *sidecar) {
	var attempts []uint32
	for _, m := range everywhere[*tcpproxyv3.TcpProxy](s.served, xds.ListenerType) {
		if strings.HasPrefix(m.StatPrefix, "egress_") {
			attempts = append(attempts, m.GetMaxConnectAttempts().GetValue())
		}
	}
	if !slices.Equal(slices.Compact(attempts), []uint32{3}) {
		t.Errorf("the listeners for other members make %v attempts, want 3 each", attempts)
	}
}

func defaultsScheme(t *testing.T, s *sidecar) {
	server := proxytest.Must(s.east.Connect(t.Context(), meshtest.ProxyConfig{Namespace: "shop", Instance: "reviews-1"}))(t)
	sent := server.Wait("an inbound route", func(state xds.State) bool { return len(of(state, xds.RouteType, "inbound|")) > 0 })
	r, _ := s.serve(t, xdsproxy.Config{Kind: mesh.Sidecar}, sent).Get(xds.ListenerType, mesh.InboundListener)
	if !slices.ContainsFunc(within[*corev3.HeaderValue](r), func(h *corev3.HeaderValue) bool { return h.Key == "x-forwarded-proto" }) {
		t.Error("the inbound listener has no default for x-forwarded-proto")
	}
}

// dangling lists the resources that a configuration refers to and does not have, except for some names.
func dangling(state xds.State, except ...string) (missing []string) {
	need := func(typeURL string, names ...string) {
		for _, name := range names {
			if _, ok := state.Get(typeURL, name); !ok && name != "" && !slices.Contains(except, name) {
				missing = append(missing, name)
			}
		}
	}
	for _, m := range everywhere[*hcmv3.Rds](state, xds.ListenerType) {
		need(xds.RouteType, m.RouteConfigName)
	}
	for _, m := range everywhere[*tcpproxyv3.TcpProxy](state, xds.ListenerType) {
		need(xds.ClusterType, m.GetCluster())
	}
	for _, m := range everywhere[*routev3.RouteAction](state, xds.RouteType) {
		need(xds.ClusterType, strings.TrimPrefix(m.GetCluster(), twinPrefix))
	}
	for _, m := range everywhere[*routev3.WeightedCluster_ClusterWeight](state, xds.RouteType) {
		need(xds.ClusterType, strings.TrimPrefix(m.Name, twinPrefix))
	}
	for _, m := range everywhere[*aggregatev3.ClusterConfig](state, xds.ClusterType) {
		need(xds.ClusterType, m.Clusters...)
	}
	for _, m := range everywhere[*clusterv3.Cluster](state, xds.ClusterType) {
		if m.GetType() == clusterv3.Cluster_EDS {
			need(xds.EndpointType, m.Name) // suspect and priority pair the two by name
		}
	}
	for _, m := range everywhere[*corev3.EnvoyInternalAddress](state, xds.EndpointType) {
		need(xds.ListenerType, m.GetServerListenerName())
	}
	for _, m := range everywhere[*tlsv3.SdsSecretConfig](state, xds.ListenerType, xds.ClusterType) {
		need(xds.SecretType, m.Name)
	}
	return missing
}

// isComplete reports whether all objects and endpoints of the mesh have arrived. It uses none of the agent's knowledge.
func isComplete(state xds.State) bool {
	has := func(host string, want ...string) bool {
		var got []string
		for _, r := range of(state, xds.EndpointType, host) {
			for _, a := range within[*corev3.Address](r) {
				got = append(got, a.GetSocketAddress().GetAddress()) // empty for a slot
			}
		}
		return !slices.ContainsFunc(want, func(address string) bool { return !slices.Contains(got, address) })
	}
	listens := func(host string) bool {
		r, _ := state.Get(xds.OnDemandType, host)
		described := within[*workloadpb.OnDemand](r)
		return len(described) == 1 && len(described[0].Listeners) > 0 && !slices.ContainsFunc(described[0].Listeners, func(name string) bool {
			_, ok := state.Get(xds.ListenerType, name)
			return !ok
		})
	}
	_, inbound := state.Get(xds.ListenerType, mesh.InboundListener)
	return inbound && has(reviewsHost, reviewsPod, "") && has(ratingsHost, ratingsPod, "") && has(ledgerHost, ledgerPod, ledgerBare) &&
		has("west", "127.0.0.1") && len(everywhere[*aggregatev3.ClusterConfig](state, xds.ClusterType)) > 0 &&
		len(everywhere[*routev3.WeightedCluster](state, xds.RouteType)) > 0 && meshtest.Names(state)[wildHost] != "" &&
		meshtest.Names(state)[entryHost] != "" && !slices.ContainsFunc(loadedHosts, func(host string) bool { return !listens(host) })
}

// listenerAt finds a listener by its address, not by its name.
func listenerAt(t *testing.T, state xds.State, address netip.Addr, port uint32) xds.Resource {
	t.Helper()
	for r := range state.All(xds.ListenerType) {
		at := within[*listenerv3.Listener](r)[0].GetAddress().GetSocketAddress()
		if at.GetAddress() == address.String() && at.GetPortValue() == port {
			return r
		}
	}
	t.Fatalf("no listener at %s:%d", address, port)
	return xds.Resource{}
}

func findsAnchorsAndNames(t *testing.T, s *sidecar) {
	if !strings.Contains(string(s.anchors), "BEGIN CERTIFICATE") {
		t.Errorf("the agent's trust anchors are %q", s.anchors)
	}
	for host, port := range map[string]uint32{reviewsHost: 8080, ledgerHost: 9001, entryHost: 5432, wildHost: 443} {
		listenerAt(t, s.served, s.names[host], port)
	}
}

func movesPorts(t *testing.T, s *sidecar) {
	ports := func(state xds.State) (bound, resolvers []uint32) {
		for _, l := range everywhere[*listenerv3.Listener](state, xds.ListenerType) {
			if at := l.GetAddress().GetSocketAddress(); at != nil && (l.BindToPort == nil || l.BindToPort.Value) {
				bound = append(bound, at.GetPortValue())
			}
		}
		for _, c := range everywhere[*caresv3.CaresDnsResolverConfig](state, xds.ListenerType, xds.ClusterType) {
			for _, at := range c.Resolvers {
				resolvers = append(resolvers, at.GetSocketAddress().GetPortValue())
			}
		}
		return slices.Sorted(slices.Values(bound)), slices.Compact(resolvers)
	}
	resolver := uint32(netip.MustParseAddrPort(mesh.ResolverAddress).Port())
	const outboundPort, inboundPort = redirect.DefaultOutboundPort + portOffset, redirect.DefaultInboundPort + portOffset
	want := fmt.Sprint([]uint32{outboundPort, inboundPort}, []uint32{resolver + portOffset})
	if got := fmt.Sprint(ports(s.served)); got != want {
		t.Errorf("the bound ports and the resolvers' ports are %s, want %s", got, want)
	}
	inbound := within[*listenerv3.Listener](listenerAt(t, s.served, netip.IPv4Unspecified(), inboundPort))[0]
	if inbound.FilterChainMatcher.GetMatcherTree().GetExactMatchMap().GetMap()[fmt.Sprint(inboundPort)] == nil {
		t.Error("the inbound listener passes connections to its own port through to itself")
	}
}

func completesSocketsAndLoads(t *testing.T, s *sidecar) {
	pipes := everywhere[*corev3.Pipe](s.served, xds.ListenerType, xds.ClusterType)
	if len(pipes) == 0 || slices.ContainsFunc(pipes, func(p *corev3.Pipe) bool { return filepath.Dir(p.Path) != s.dir }) {
		t.Errorf("the Unix sockets are %v, want some, all in %s", pipes, s.dir)
	}
	// An address is in the index's ranges, and leads to its host through the names of the host's listeners.
	for _, host := range loadedHosts {
		if s.loader.LoadAddress(s.names[host]) != nil {
			t.Errorf("a connection to %s at %s would wait, although Envoy has the host", host, s.names[host])
		}
	}
	keys, _ := s.loader.Subscriptions(false)
	if slices.Sort(keys); !slices.Equal(keys, slices.Sorted(slices.Values(loadedHosts))) {
		t.Errorf("connections to the hosts' addresses subscribe to %q, want %q", keys, loadedHosts)
	}
}

func replacesInspector(t *testing.T, s *sidecar) {
	for port, detects := range map[uint32]bool{9000: true, 9001: false} {
		sent, served := listenerAt(t, s.sent, s.names[ledgerHost], port), listenerAt(t, s.served, s.names[ledgerHost], port)
		toAgent := slices.ContainsFunc(within[*tcpproxyv3.TcpProxy](served), func(p *tcpproxyv3.TcpProxy) bool {
			return p.GetCluster() == xds.OnDemandCluster
		})
		asked, left := len(within[*inspectorv3.HttpInspector](sent)) > 0, len(within[*inspectorv3.HttpInspector](served)) > 0
		if asked != detects || toAgent != detects || left {
			t.Errorf("port %d: inspector sent %t, inspector served %t, chain to the agent %t; want %[5]t, false, %[5]t",
				port, asked, left, toAgent, detects)
		}
	}
}

func copiesWildcard(t *testing.T, s *sidecar) {
	if e := s.external.Entry(entryHost); e == nil || e.VIP != s.names[entryHost] || !e.Resolves || !slices.Equal(e.Ports, []uint32{5432}) {
		t.Errorf("the entry of %s is %+v, want it at %s with port 5432, resolved by the sidecar", entryHost, e, s.names[entryHost])
	}
	const name = "one.wild.example"
	wild := s.external.Entry(name)
	if wild == nil {
		t.Fatalf("no entry covers %s", name)
	}
	alias, _ := s.external.Resolve(t.Context(), name, wild)
	s.loader.LoadAddress(alias)
	s.publish(t)
	for _, port := range []uint32{80, 443} {
		pins := within[*filterstatev3.Config](listenerAt(t, s.served, alias, port))
		if !slices.ContainsFunc(pins, func(c *filterstatev3.Config) bool { return strings.Contains(c.String(), name) }) {
			t.Errorf("the copy of port %d does not resolve %s", port, name)
		}
	}
	rds := within[*hcmv3.Rds](listenerAt(t, s.served, alias, 80))
	if len(rds) == 0 {
		t.Fatal("the copy of port 80 has no routes")
	}
	routes, _ := s.served.Get(xds.RouteType, rds[0].RouteConfigName)
	if hosts := within[*routev3.VirtualHost](routes); len(hosts) != 1 || !slices.Equal(hosts[0].Domains, []string{"*"}) {
		t.Errorf("the routes %s do not accept every Host header", routes.Name)
	}
	chain := within[*listenerv3.Listener](listenerAt(t, s.served, alias, 443))[0].DefaultFilterChain
	if !strings.Contains(chain.String(), name) {
		t.Errorf("a client without an SNI does not reach %s", name)
	}
}

func knowsHowToProbe(t *testing.T, s *sidecar) {
	d := &directory{slots: &slotTable{}}
	d.use(s.sent)
	sniOf := func(host string, port uint32) string {
		r, _ := s.sent.Get(xds.ClusterType, meshtest.ClusterName(mesh.Host(host), port))
		return within[*tlsv3.UpstreamTlsContext](r)[0].Sni
	}
	for address, want := range map[string]target{
		reviewsPod + ":8080": {serverName: mesh.SNI(8080, "", reviewsHost), pooled: true},
		ratingsPod + ":8080": {serverName: mesh.SNI(8080, "", ratingsHost), pooled: true},
		ledgerPod + ":9001":  {serverName: sniOf(ledgerHost, 9001)},
		ledgerBare + ":9001": {},
		s.west.Gateway():     {serverName: gatewayServerName},
	} {
		got, ok := d.find(peer{address: netip.MustParseAddrPort(address)})
		if !ok || got.serverName != want.serverName || got.pooled != want.pooled {
			t.Errorf("%s: found %t, %+v; want the SNI %q and pooled %t", address, ok, got, want.serverName, want.pooled)
		}
	}
	for _, e := range everywhere[*endpointv3.Endpoint](s.sent, xds.EndpointType) {
		at := e.Address.GetEnvoyInternalAddress()
		if at == nil {
			continue
		}
		got, _ := d.find(peer{cluster: "west", slot: at.EndpointId})
		if got.serverName == "" || got.serverName != e.Hostname || fmt.Sprint(got.addresses) != "["+s.west.Gateway()+"]" {
			t.Errorf("slot %s: %+v, want a probe of %s with the SNI %q", at.EndpointId, got, s.west.Gateway(), e.Hostname)
		}
		egress, _ := s.served.Get(xds.ListenerType, at.GetServerListenerName())
		logs := within[*grpclogv3.CommonGrpcAccessLogConfig](egress)
		if !slices.ContainsFunc(logs, func(c *grpclogv3.CommonGrpcAccessLogConfig) bool { return c.LogName == xdsname.SlotLog }) {
			t.Errorf("the listener %s does not report its slots", egress.Name)
		}
	}
}

func hearsOfFailedAttempts(t *testing.T, s *sidecar) {
	if xdsname.UnreachedHeader != resilience.UnreachedHeader {
		t.Errorf("the agent looks for %s, and sidecars send %s", xdsname.UnreachedHeader, resilience.UnreachedHeader)
	}
	clients := 0
	for r := range s.served.All(xds.ListenerType) {
		reports := slices.ContainsFunc(within[*grpclogv3.CommonGrpcAccessLogConfig](r), func(c *grpclogv3.CommonGrpcAccessLogConfig) bool {
			return c.LogName == xdsname.AttemptLog
		})
		if slices.ContainsFunc(within[*hcmv3.Rds](r), func(m *hcmv3.Rds) bool { return strings.Contains(m.RouteConfigName, reviewsHost) }) {
			if clients++; !reports {
				t.Errorf("the listener %s does not report failed attempts", r.Name)
			}
		} else if r.Name == mesh.InboundListener && reports {
			t.Errorf("the inbound listener reports failed attempts")
		}
	}
	if clients == 0 {
		t.Errorf("no HTTP listener for %s", reviewsHost)
	}
}

func steersAway(t *testing.T, s *sidecar) {
	// usable counts a host's endpoints at an address that are not degraded. The empty address selects its slots.
	usable := func(host, address string) (n int) {
		for _, r := range of(s.served, xds.EndpointType, host) {
			all := within[*endpointv3.LbEndpoint](r)
			if len(all) == 1 && !strings.Contains(r.Name, xdsname.PartSeparator) {
				continue // the only endpoint stays in use: in a subset, or in an assignment that parts have just replaced
			}
			for _, e := range all {
				if e.GetEndpoint().Address.GetSocketAddress().GetAddress() == address && e.HealthStatus != corev3.HealthStatus_DEGRADED {
					n++
				}
			}
		}
		return n
	}
	for _, c := range []struct {
		host, address string
		silent        peer
	}{
		{reviewsHost, reviewsPod, peer{address: netip.MustParseAddrPort(reviewsPod + ":8080")}},
		{ratingsHost, ratingsPod, peer{address: netip.MustParseAddrPort(ratingsPod + ":8080")}},
		{reviewsHost, "", peer{cluster: "west", address: netip.MustParseAddrPort(s.west.Gateway())}},
		{ratingsHost, "", peer{cluster: "west", address: netip.MustParseAddrPort(s.west.Gateway())}},
	} {
		before := usable(c.host, c.address)
		s.detector.marks.Store(&marks{suspects: map[peer]verdict{c.silent: suspected}})
		s.publish(t)
		if after := usable(c.host, c.address); before == 0 || after > 0 {
			t.Errorf("%s has %d endpoints behind the %s, of which %d stay in use when it is silent", c.host, before, c.silent, after)
		}
		s.detector.marks.Store(&marks{})
		s.publish(t)
	}
}

func joinsTags(t *testing.T, s *sidecar) {
	found := map[string]bool{}
	for _, stat := range everywhere[*statsv3.Config_Stat](s.served, xds.ListenerType) {
		if stat.Name == "requests" || stat.Name == "attempts" {
			if found[stat.Name] = true; len(stat.Tags) != 1 {
				t.Errorf("Envoy counts %s under the tags %v, want one", stat.Name, stat.Tags)
			}
		}
	}
	if len(found) != 2 {
		t.Errorf("Envoy counts %v, want requests and attempts", found)
	}
}

// priorities counts those of an Envoy cluster, as Envoy does.
func priorities(state xds.State, name string) (n int) {
	cluster, _ := state.Get(xds.ClusterType, name)
	if aggregates := within[*aggregatev3.ClusterConfig](cluster); len(aggregates) > 0 {
		for _, part := range aggregates[0].Clusters {
			n += priorities(state, part)
		}
		return n
	}
	assignment, _ := state.Get(xds.EndpointType, name)
	for _, group := range append(within[*endpointv3.LocalityLbEndpoints](cluster), within[*endpointv3.LocalityLbEndpoints](assignment)...) {
		if len(group.LbEndpoints) > 0 {
			n = max(n, int(group.Priority)+1)
		}
	}
	return n
}

// padsPriorities rebuilds an Envoy cluster and an aggregate one with all endpoints in one priority.
func padsPriorities(t *testing.T, s *sidecar) {
	for service, host := range map[string]mesh.Host{"reviews": reviewsHost, "ratings": ratingsHost} {
		name := meshtest.ClusterName(host, 8080)
		had, cluster := priorities(s.sent, name), meshtest.EnvoyCluster(s.sent, name)
		s.east.Apply(destinationRule(service, "loadBalancer: {simple: RANDOM, localityLbSetting: {enabled: false}}"))
		s.receive(t, "one priority in "+name, func(state xds.State) bool {
			return priorities(state, name) == 1 && meshtest.EnvoyCluster(state, name).GetLbPolicy() != cluster.GetLbPolicy()
		})
		if got := priorities(s.served, name); had < 2 || got < had {
			t.Errorf("%s had %d priorities, and Envoy gets %d; want at least 2, and no fewer", name, had, got)
		}
	}
}
