//go:build integration

package suspect

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
	"isthmus.dev/isthmus/proxy/hubtunnel"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/proxy/rewrite/dualstack"
	"isthmus.dev/isthmus/proxy/tcpconn/deadport"
	"isthmus.dev/isthmus/proxy/xdsproxy"
	"isthmus.dev/isthmus/proxy/xdsproxy/gatewaysecrets"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/trust/store"
	"isthmus.dev/isthmus/xds"
)

var quiet = slog.New(slog.DiscardHandler)

// rewritten runs one rewrite.
func rewritten(r xdsproxy.Rewrite, state xds.State) xds.State {
	return rewrite.New(r.Steps()...).Apply(state)
}

// serve passes states through a new agent of some kind, and returns what Envoy gets for the last.
func (s *sidecar) serve(t *testing.T, cfg xdsproxy.Config, states ...xds.State) xds.State {
	other := &sidecar{dir: t.TempDir(), own: s.own}
	cfg.StateDir, cfg.Identity, cfg.Log = other.dir, other, quiet
	other.proxy = xdsproxy.New(cfg)
	for _, other.sent = range states {
		other.publish(t)
	}
	return other.served
}

func stateOf(all translate.Resources) (state xds.State) {
	for typeURL, resources := range all {
		state = state.Apply(typeURL, resources, nil)
	}
	return state
}

// hubTrust is that of east, which has two ports. The second gateway of west is link-local, so no machine has a route to it.
func hubTrust() *mesh.Trust {
	at := func(a, b string) []mesh.Gateway {
		return []mesh.Gateway{{Address: netip.MustParseAddrPort(a)}, {Address: netip.MustParseAddrPort(b)}}
	}
	return &mesh.Trust{Self: "east", Federation: proxytest.Federation, Members: []mesh.Member{
		{Name: "east", Gateways: at("192.0.2.1:443", "192.0.2.1:15443")}, {Name: "west", Gateways: at("192.0.2.2:443", "[fe80::1]:443")},
		{Name: "shop", Via: []mesh.Tunnel{{Hub: "east", Port: 15500}}},
	}}
}

func hubState() xds.State {
	options := translate.Options{Federation: "/run/federation.sock", HubPorts: tunnels.Ports{First: 15500, Last: 15500}}
	return stateOf(translate.Gateway(hubTrust(), true, options))
}

func connectsTCPSlots(t *testing.T, s *sidecar) {
	const host = "queue.shop.svc.clusterset.local"
	s.west.Apply("{apiVersion: v1, kind: Service, metadata: {name: queue, namespace: shop}, " +
		"spec: {selector: {app: queue}, ports: [{name: tcp, port: 9001}]}}")
	s.west.Apply("{apiVersion: multicluster.x-k8s.io/v1alpha1, kind: ServiceExport, metadata: {name: queue, namespace: shop}}")
	s.west.Run(meshtest.Instance{Namespace: "shop", Name: "queue-1", Labels: map[string]string{"app": "queue"}})
	client := proxytest.Must(s.east.Connect(t.Context(), meshtest.ProxyConfig{Namespace: "shop", Instance: "ledger-1"}))(t)
	sent := client.Wait("a TCP slot and its listener", func(state xds.State) bool {
		r, _ := state.Get(xds.EndpointType, meshtest.ClusterName(host, 9001))
		return len(within[*corev3.EnvoyInternalAddress](r)) > 0 && len(dangling(state, translate.OwnCertificate, translate.SystemSecret)) == 0
	})
	s.history = append(s.history, sent)
	served := s.serveDirect(t, &marks{}, sent)
	if changed, _ := xds.Diff(sent, served, xds.EndpointType); !slices.Equal(changed, []string{meshtest.ClusterName(host, 9001)}) {
		t.Fatalf("the load assignments %q are changed, want only that of the TCP port", changed)
	}
	if got := dialled(of(served, xds.EndpointType, host)[0]); !slices.Equal(got, []string{s.west.Gateway()}) {
		t.Errorf("the slot connects to %q, want the gateway", got)
	}
	if meshtest.EnvoyCluster(served, meshtest.ClusterName(host, 9001)).GetUpstreamConnectionOptions().GetHappyEyeballsConfig() == nil {
		t.Error("Envoy tries the slot's internal address first")
	}
	if missing := dangling(served); len(missing) > 0 {
		t.Errorf("the configuration lacks %q", missing)
	}
}

func closesDeadPort(t *testing.T, s *sidecar) {
	at := testport.Reserve(t)
	s.east.Apply(fmt.Sprintf("{apiVersion: networking.istio.io/v1, kind: Sidecar, metadata: {name: db, namespace: shop}, spec: "+
		"{workloadSelector: {labels: {app: db}}, ingress: [{port: {number: 5432, protocol: TCP}, defaultEndpoint: %q}]}}", at))
	s.east.Apply("{apiVersion: v1, kind: Service, metadata: {name: db, namespace: shop}, " +
		"spec: {selector: {app: db}, ports: [{name: tcp, port: 5432}]}}")
	s.east.Register(meshtest.Instance{Namespace: "shop", Name: "db-1", Labels: map[string]string{"app": "db"}})
	server := proxytest.Must(s.east.Connect(t.Context(), meshtest.ProxyConfig{Namespace: "shop", Instance: "db-1"}))(t)
	inboundHas := func(state xds.State, text string) bool {
		r, _ := state.Get(xds.ListenerType, mesh.InboundListener)
		return bytes.Contains(r.Body.GetValue(), []byte(text))
	}
	server.Wait("an inbound port", func(state xds.State) bool { return inboundHas(state, "5432") })
	guard := deadport.New(quiet)
	driver := rewrite.New(guard.Steps()...)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = guard.Run(t.Context()) })
	// The application crashes again and again, until the guard has seen it both up and down.
	for deadline := time.Now().Add(time.Minute); !inboundHas(driver.Apply(server.State()), "application-down"); {
		if time.Now().After(deadline) {
			t.Fatal("the port stays open")
		}
		application := proxytest.Must(net.Listen("tcp", at.String()))(t)
		<-time.After(300 * time.Millisecond)
		_ = application.Close()
		<-time.After(300 * time.Millisecond)
	}
}

func removesUnroutedGateway(t *testing.T, s *sidecar) {
	sent, detector := stateOf(translate.Common(hubTrust())), New(Config{})
	served := s.serve(t, xdsproxy.Config{Families: dualstack.New(mesh.Sidecar, quiet), Suspects: detector}, sent)
	got := fmt.Sprint(len(gatewaysOf(sent, "west")), gatewaysOf(served, "west"), gatewaysOf(*detector.config.Load(), "west"))
	if want := "2 [192.0.2.2:443] [192.0.2.2:443]"; got != want {
		t.Errorf("the number of addresses, Envoy's and those for probes are %s, want %s", got, want)
	}
}

func splitsGateway(t *testing.T, s *sidecar) {
	served := s.serve(t, xdsproxy.Config{Kind: mesh.EastWest}, hubState())
	listenerAt(t, served, netip.IPv4Unspecified(), 443)
	listenerAt(t, served, netip.IPv4Unspecified(), 15443)
}

func findsTunnels(t *testing.T, s *sidecar) {
	service := hubtunnel.New(hubtunnel.Config{State: proxytest.Must(store.Open(t.TempDir() + "/state"))(t), Capacity: 100, Log: quiet})
	r, _ := s.serve(t, xdsproxy.Config{Kind: mesh.EastWest, Tunnels: service}, hubState()).Get(xds.ClusterType, tunnels.Cluster)
	if to := within[*corev3.SocketAddress](r); len(to) != 1 || to[0].Address != "127.0.0.1" {
		t.Errorf("the tunnels lead to %v, want the agent", to)
	}
}

// holdsKeepalive takes any listener with a keepalive, because the rewrite reads no name.
func holdsKeepalive(t *testing.T, s *sidecar) {
	opened := hubState()
	l := within[*listenerv3.Listener](listenerAt(t, opened, netip.IPv4Unspecified(), 443))[0]
	l.TcpKeepalive = nil
	changed := opened.Apply(xds.ListenerType, []xds.Resource{proxytest.Must(xds.New(l.Name, l))(t)}, nil)
	served := s.serve(t, xdsproxy.Config{Kind: mesh.Ingress}, opened, changed)
	if everywhere[*corev3.TcpKeepalive](served, xds.ListenerType) == nil {
		t.Error("the open listener has lost its keepalive")
	}
}

func withholdsKeyless(t *testing.T, s *sidecar) {
	_, secrets := translate.Credentials([]*translate.Way{{TLS: &rule.Terminate{Credentials: []string{"tls"}, CA: "tls"}}},
		func(string) *mesh.Credential { return &mesh.Credential{Chain: []byte("chain"), CA: []byte("CA")} })
	own := gatewaysecrets.New(gatewaysecrets.Config{State: proxytest.Must(store.Open(t.TempDir() + "/state"))(t), Log: quiet})
	sent := stateOf(translate.Resources{xds.SecretType: secrets})
	_, withheld := xds.Diff(sent, s.serve(t, xdsproxy.Config{Kind: mesh.Ingress, Secrets: own}, sent), xds.SecretType)
	if len(secrets) != 2 || !slices.Equal(withheld, []string{secrets[0].Name}) {
		t.Errorf("of %d secrets, %q are withheld; want the certificate, and not the CA", len(secrets), withheld)
	}
}

// closesWithoutFile translates as on Kubernetes, where a DestinationRule may name files.
func closesWithoutFile(t *testing.T, s *sidecar) {
	objects, _ := config.Decode([]config.File{{Data: []byte(`
{apiVersion: networking.istio.io/v1, kind: ServiceEntry, metadata: {name: db},
 spec: {hosts: [db.example], resolution: DNS, ports: [{number: 80, name: tcp}]}}
---
{apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: db}, spec: {host: db.example,
 workloadSelector: {matchLabels: {app: web}}, trafficPolicy: {tls: {mode: SIMPLE, caCertificates: /etc/certs/missing.crt}}}}`)}}, "shop")
	settings := mesh.ObjectName{Kind: config.KindMeshSettings, Namespace: mesh.SystemNamespace, Name: config.MeshSettingsName}
	folded := world.Folded{}.Apply(
		mesh.SetTrust{Trust: hubTrust()}, mesh.SetObject{Name: settings, Value: &rule.Object{Name: settings, Mesh: &rule.Mesh{Open: true}}},
		mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{entryHost: netip.MustParseAddr("240.240.0.1")}},
		mesh.SetWorkload{Workload: &mesh.Workload{
			Name: mesh.WorkloadName{Namespace: "shop", Name: "web"}, Labels: map[string]string{"app": "web"},
			Address: netip.MustParseAddr(ledgerPod),
		}})
	for _, o := range objects {
		folded = folded.Apply(mesh.SetObject{Name: o.ID(), Value: o.Value})
	}
	for _, source := range mesh.Sources {
		folded = folded.Apply(mesh.Synced{Source: source})
	}
	id := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "web"}
	sent, _ := build.From(folded.Snapshot(), translate.Options{}).For(id, build.Own{})
	needed, left := dangling(sent, translate.OwnCertificate, translate.SystemSecret), dangling(s.serve(t, xdsproxy.Config{}, sent))
	if len(needed) == 0 || len(left) > 0 {
		t.Errorf("the control plane names the files %q, and Envoy waits for %q; want one, and none", needed, left)
	}
}
