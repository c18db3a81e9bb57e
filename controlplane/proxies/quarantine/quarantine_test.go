package quarantine_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
	"fmt"
	"log/slog"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/proxies/quarantine"
	"isthmus.dev/isthmus/controlplane/proxies/xdsserver"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/stream"
	"isthmus.dev/isthmus/xds/xdsname"
)

var (
	sidecar = mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "web"}
	other   = mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "other"}
	gateway = mesh.ProxyID{Kind: mesh.Ingress, Namespace: mesh.SystemNamespace, Instance: "ingress"}
)

func object(kind, metadata, spec string) string {
	k, _ := config.KindNamed(kind)
	return fmt.Sprintf("---\napiVersion: %s\nkind: %s\nmetadata: {name: %s}\nspec: {%s}\n", k.APIVersion(), k.Written(), metadata, spec)
}

func route(name, scope, path string) string {
	return object("VirtualService", name, scope+"http: [{match: [{uri: {exact: /"+path+"}}], route: [{destination: {host: web}}]}]")
}

func gatewayRoute(name, path string) string {
	return route(name, "hosts: ["+name+".example.com], gateways: [public], ", path)
}

func policy(name, action, path string) string {
	return object("AuthorizationPolicy", name+", namespace: isthmus-system",
		"action: "+action+", rules: [{to: [{operation: {paths: [/"+path+"]}}]}]")
}

func httpsGateway(name, tls string) string {
	return object("Gateway", name, "selector: {istio: ingressgateway}, servers: [{port: {number: 443, name: https, protocol: HTTPS}, "+
		"hosts: ["+name+".example.org], tls: {credentialName: cert, "+tls+"}}]")
}

var baseMesh = object("Service", "web", "selector: {app: web}, ports: [{name: http, port: 8080}]") +
	object("WorkloadEntry", "web, annotations: {isthmus.dev/proxy: sidecar}", "address: 10.0.0.1, labels: {app: web}") +
	object("WorkloadEntry", "other, annotations: {isthmus.dev/proxy: sidecar}", "address: 10.0.0.2, labels: {app: web}") +
	object("WorkloadEntry", "ingress, namespace: isthmus-system, annotations: {isthmus.dev/proxy: ingress}",
		"address: 10.0.0.3, labels: {istio: ingressgateway}") +
	object("Gateway", "public",
		`selector: {istio: ingressgateway}, servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: ["*"]}]`) +
	httpsGateway("secure", "mode: SIMPLE") + gatewayRoute("shop", "innocent")

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func decode(t *testing.T, documents string) []config.Object {
	t.Helper()
	objects, findings := config.Decode([]config.File{{Name: "test.yaml", Data: []byte(documents)}}, "shop")
	if config.HasError(findings) {
		t.Fatalf("invalid objects: %+v", findings)
	}
	return objects
}

// plane is an xDS server in a synctest bubble.
type plane struct {
	*xdsserver.Server
	t          *testing.T
	state      world.Folded
	changed    bell.Bell
	connecting mesh.ProxyID
}

func newPlane(t *testing.T, documents string) *plane {
	vips, err := allocate.Addresses(nil, []mesh.Host{"web.shop.svc.cluster.local", "far.shop.svc.clusterset.local"})
	check(t, err)
	cert := &mesh.Credential{Name: mesh.CredentialName{Namespace: mesh.SystemNamespace, Name: "cert"}, CA: []byte("CA")}
	trust := &mesh.Trust{Federation: "mesh.test", Self: "east", AnchorPEM: []byte("anchor"), Members: []mesh.Member{
		{Name: "east"},
		{Name: "west", Namespaces: []string{"*"}, Gateways: []mesh.Gateway{{Address: netip.MustParseAddrPort("192.0.2.9:15443")}}},
	}}
	updates := []mesh.Update{mesh.SetTrust{Trust: trust}, mesh.SetVIPs{VIPs: vips}, mesh.SetCredential{Name: cert.Name, Credential: cert}}
	for _, source := range mesh.Sources {
		updates = append(updates, mesh.Synced{Source: source})
	}
	p := &plane{t: t, state: analyze.Applied(world.Folded{}.Apply(updates...), decode(t, baseMesh+documents))}
	p.Server, err = xdsserver.New(xdsserver.Config{
		Snapshot: func() *world.Snapshot { return p.state.Snapshot() }, Watch: p.changed.Watch, Log: slog.New(slog.DiscardHandler),
		Identify: func(context.Context) (xdsserver.Client, error) {
			return xdsserver.Client{ID: p.connecting, Still: func() error { return nil }}, nil
		},
	})
	check(t, err)
	go func() { _ = p.Run(t.Context()) }()
	settle()
	return p
}

// settle lets fake time pass until removed resources have stopped lingering.
func settle() {
	time.Sleep(2 * time.Minute)
	synctest.Wait()
}

func (p *plane) set(state world.Folded) {
	p.state = state
	p.changed.Ring()
	settle()
}

func (p *plane) apply(documents string) { p.set(analyze.Applied(p.state, decode(p.t, documents))) }

func (p *plane) rejected(id mesh.ProxyID) []quarantine.Rejection {
	all := p.Status()
	return all[slices.IndexFunc(all, func(s xdsserver.ProxyStatus) bool { return s.ID == id })].Rejected
}

func (p *plane) wantRejected(id mesh.ProxyID, want string) {
	p.t.Helper()
	if got := fmt.Sprint(p.rejected(id)); got != "["+want+"]" {
		p.t.Errorf("%s has rejected %s, want [%s]", id, got, want)
	}
}

// proxy is the client of a stream. It rejects the resources that contain a text.
type proxy struct {
	stream.ServerStream
	t        *testing.T
	id       mesh.ProxyID
	text     string
	client   *xds.Client
	requests chan xds.Request
	probes   int
	accepted []xds.Resource // all but probes
}

func (p *plane) connect(id mesh.ProxyID, text string, cached xds.State) *proxy {
	c := &proxy{t: p.t, id: id, text: text, client: xds.NewClient(cached), requests: make(chan xds.Request, 100)}
	for _, typeURL := range xds.Types {
		c.client.Subscribe(typeURL, xds.Wildcard)
	}
	for _, r := range c.client.Connect() {
		c.requests <- r
	}
	p.connecting = id
	go func() { _ = p.DeltaAggregatedResources(c) }()
	settle()
	return c
}

func (c *proxy) Context() context.Context {
	return metadata.NewIncomingContext(c.t.Context(), metadata.Pairs("isthmus-release", strconv.Itoa(version.Release)))
}

func (c *proxy) SendHeader(metadata.MD) error { return nil }

func (c *proxy) Recv() (*discoveryv3.DeltaDiscoveryRequest, error) {
	select {
	case r := <-c.requests:
		return stream.RequestMessage(r), nil
	case <-c.Context().Done():
		return nil, c.Context().Err()
	}
}

func (c *proxy) SendMsg(message any) error {
	var m discoveryv3.DeltaDiscoveryResponse
	if err := proto.Unmarshal(message.(mem.BufferSlice).Materialize(), &m); err != nil {
		return err
	}
	response := stream.Response(&m)
	if err := c.client.Receive(response); err != nil {
		return err
	}
	var bad []string
	for _, r := range response.Resources {
		if r.Name == xdsname.Probe {
			c.probes++
		}
		if bytes.Contains(r.Body.Value, []byte(c.text)) {
			bad = append(bad, r.Name)
		} else if r.Name != xdsname.Probe {
			c.accepted = append(c.accepted, r)
		}
	}
	var answer xds.Request
	if len(bad) > 0 {
		answer, _ = c.client.Nack(response.TypeURL, "cannot parse "+c.text, bad...)
	} else {
		answer, _ = c.client.Ack(response.TypeURL)
	}
	c.requests <- answer
	return nil
}

func (c *proxy) has(typeURL, name, text string) bool {
	r, _ := c.client.State().Get(typeURL, name)
	return bytes.Contains(r.Body.GetValue(), []byte(text))
}

// wantAs compares what the proxy has of some types with the translation of a state.
func (c *proxy) wantAs(state world.Folded, types ...string) {
	c.t.Helper()
	want, _ := build.From(state.Snapshot(), translate.Options{}).For(c.id, build.Own{})
	for _, typeURL := range types {
		if changed, extra := xds.Diff(c.client.State(), want, typeURL); len(changed)+len(extra) > 0 {
			c.t.Errorf("%s: %v differ or are missing, and %v should not be there", c.id, changed, extra)
		}
	}
}

func TestRejectedRoutesBlockNothingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tenants string
		for i := range 100 {
			tenants += gatewayRoute(fmt.Sprint("t", i), "innocent")
		}
		p := newPlane(t, tenants)
		c := p.connect(gateway, "poison", xds.State{})
		p.apply(gatewayRoute("t17", "poison") + gatewayRoute("t80", "poison") + policy("first", "DENY", "admin"))
		const both = "VirtualService shop/t17 VirtualService shop/t80"
		p.wantRejected(gateway, both)
		probes := c.probes
		p.apply(policy("second", "DENY", "secret"))
		if probes > 20 || c.probes != probes {
			t.Errorf("%d probes for two objects, and %d after an unrelated change", probes, c.probes)
		}
		restarted, reconnected := p.connect(gateway, "poison", xds.State{}), p.connect(gateway, "poison", c.client.State())
		for i, c := range []*proxy{c, restarted, reconnected} {
			if !c.has(xds.RouteType, "http.80", "admin") || !c.has(xds.RouteType, "http.80", "secret") {
				t.Errorf("stream %d lacks a policy", i)
			}
			for _, r := range c.accepted {
				if r.Name == "http.80" && !(bytes.Contains(r.Body.Value, []byte("shop/t99")) && bytes.Contains(r.Body.Value, []byte("shop/t0"))) {
					t.Errorf("stream %d was served without another tenant's route", i)
				}
			}
		}

		var link bytes.Buffer
		var changes []xdsserver.Change
		check(t, gob.NewEncoder(&link).Encode(p.Changes(true)))
		check(t, gob.NewDecoder(&link).Decode(&changes))
		leader := newPlane(t, "")
		leader.Import("follower", changes)
		leader.wantRejected(gateway, both)

		p.apply(gatewayRoute("t17", "corrected") + gatewayRoute("t80", "corrected"))
		leader.Import("follower", p.Changes(false))
		leader.wantRejected(gateway, "")
		c.wantAs(p.state, xds.Types[:]...)
	})
}

func TestDisabledObjects(t *testing.T) {
	attached := func(name, path string) string {
		return object("HTTPRoute", name, `parentRefs: [{group: "", kind: Service, name: web}], `+
			"rules: [{matches: [{path: {value: /"+path+"}}], backendRefs: [{name: web, port: 8080}]}]")
	}
	root := object("VirtualService", "root", "hosts: [web], http: [{delegate: {name: bad}}, {delegate: {name: good}}]")
	const tls = "host: web, trafficPolicy: {tls: {mode: SIMPLE, sni: a.example.com}"
	for name, c := range map[string]struct {
		id                   mesh.ProxyID
		others, bad, instead string
		text                 string // what the proxy rejects, if not "poison"
	}{
		"a route is ignored":        {id: sidecar, bad: route("bad", "hosts: [web], ", "poison")},
		"merged routes stay":        {id: sidecar, others: attached("good", "a"), bad: attached("bad", "poison")},
		"other delegates stay":      {id: sidecar, others: root + route("good", "", "a"), bad: route("bad", "", "poison")},
		"a port's other hosts stay": {id: gateway, bad: httpsGateway("bad", "mode: MUTUAL, subjectAltNames: [poison]")},
		"AUDIT denies nothing":      {id: gateway, bad: policy("bad", "AUDIT", "poison")},
		"ALLOW allows nothing": {
			id: gateway, bad: policy("bad", "ALLOW", "poison"),
			instead: object("AuthorizationPolicy", "bad, namespace: isthmus-system", ""),
		},
		"TLS origination stays": {
			id: sidecar, bad: object("DestinationRule", "bad", tls+", outlierDetection: {outlierDetectionHttpErrorCodes: [501, 502]}}"),
			instead: object("DestinationRule", "bad", tls+"}"), text: "501|502",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, want := newPlane(t, c.others+c.bad), newPlane(t, c.others+c.instead).state
				proxy := p.connect(c.id, cmp.Or(c.text, "poison"), xds.State{})
				bad := decode(t, c.bad)[0]
				p.wantRejected(c.id, bad.ID().String())
				proxy.wantAs(want, xds.ClusterType, xds.ListenerType)
				if bad.Kind != config.KindGateway { // its routes are still sent
					proxy.wantAs(want, xds.RouteType)
				}
			})
		})
	}
}

func TestRejectedPoliciesFailClosed(t *testing.T) {
	provider := object("MeshSettings", "default, namespace: isthmus-system",
		"extensionProviders: [{name: login, envoyExtAuthzHttp: {service: web.shop.svc.cluster.local, port: 8080, pathPrefix: /poison}}]")
	for _, bad := range []string{
		policy("bad", "DENY", "poison"),
		policy("bad", "CUSTOM, provider: {name: login}", "admin"),
		object("RequestAuthentication", "bad", `jwtRules: [{issuer: poison, jwksUri: "https://login.example.com"}]`),
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newPlane(t, provider)
			c := p.connect(sidecar, "poison", xds.State{})
			c.accepted = nil
			p.apply(bad)
			p.wantRejected(sidecar, decode(t, bad)[0].ID().String())
			routes := slices.DeleteFunc(c.accepted, func(r xds.Resource) bool {
				return r.Body.TypeUrl != xds.RouteType || r.Name != translate.InboundName(8080)
			})
			if len(routes) != 1 {
				t.Fatalf("%s: the inbound routes changed %d times, want once", bad, len(routes))
			}
			text, err := protojson.Marshal(routes[0].Body)
			check(t, err)
			compact := strings.ReplaceAll(string(text), " ", "")
			if !regexp.MustCompile(`"action":"DENY","policies":\{"[^"]*bad[^"]*":\{"permissions":\[\{"any":true`).MatchString(compact) {
				t.Errorf("%s: the routes do not deny everything: %s", bad, text)
			}
		})
	}
}

func TestRejectedExportedRouteLeavesServiceReachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlane(t, "")
		export := func(routes ...[]byte) world.Folded {
			s := &mesh.ExportedService{
				Name: mesh.ServiceName{Namespace: "shop", Name: "far"}, VirtualServices: routes,
				Ports: []mesh.Port{{Name: "http", Number: 80, Protocol: mesh.HTTP}},
			}
			s.Producer = config.Producer("west", s)
			catalogue := &mesh.Catalogue{Cluster: "west", Services: map[mesh.ServiceName]*mesh.ExportedService{s.Name: s}}
			return p.state.Apply(mesh.SetRemote{Cluster: "west", Catalogue: catalogue})
		}
		p.set(export(decode(t, strings.ReplaceAll(route("web", "hosts: [web], ", "poison"), "web", "far"))[0].JSON))
		p.connect(sidecar, "poison", xds.State{}).wantAs(export(), xds.RouteType)
		p.wantRejected(sidecar, "VirtualService shop/far of cluster west")
		findings := quarantine.Findings(map[string][]quarantine.Rejection{"shop/web": p.rejected(sidecar)})
		got := analyze.Producers(p.state.Apply(mesh.SetRejected{Findings: findings}).Snapshot())
		if len(got) != 1 || got[0].Code != mesh.CodeProxyRejected || got[0].File != "exported by west" {
			t.Errorf("findings: %+v", got)
		}
	})
}

func TestLyingProxyAffectsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlane(t, route("web", "hosts: [web], ", "valid-path")+policy("deny", "DENY", "valid-path"))
		honest := p.connect(other, "poison", xds.State{})
		p.connect(sidecar, "valid-path", xds.State{})
		p.wantRejected(sidecar, "AuthorizationPolicy isthmus-system/deny VirtualService shop/web")
		p.connect(sidecar, "", xds.State{}) // rejects everything; the searches must end
		p.apply(policy("more", "DENY", "admin"))
		honest.wantAs(p.state, xds.Types[:]...)
		p.connect(gateway, "poison", xds.State{}).wantAs(p.state, xds.Types[:]...)
		p.wantRejected(other, "")
	})
}

// A probe has no socket, so it does not show why Envoy cannot listen.
func TestPortInUseNamesItsGateway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlane(t, "")
		p.connect(gateway, "0.0.0.0_443", xds.State{}).wantAs(p.state, xds.RouteType)
		p.wantRejected(gateway, "Gateway shop/secure")
		for _, findings := range quarantine.Findings(map[string][]quarantine.Rejection{"ingress": p.rejected(gateway)}) {
			if findings[0].Code != mesh.CodeResourceRejected {
				t.Errorf("findings: %+v", findings)
			}
		}
	})
}
