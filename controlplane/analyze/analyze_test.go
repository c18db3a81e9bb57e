package analyze_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// registry is a cluster: reviews of two versions, a ledger that speaks TCP, and ratings, which west exports too.
const registry = `
apiVersion: v1
kind: Service
metadata: {name: reviews, namespace: shop}
spec: {selector: {app: reviews}, ports: [{name: http, port: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: ledger, namespace: shop}
spec: {selector: {app: ledger}, ports: [{name: tcp, port: 7000}]}
---
apiVersion: v1
kind: Service
metadata: {name: ratings, namespace: shop}
spec: {selector: {app: ratings}, ports: [{name: http, port: 8080}]}
`

// rule writes an Istio object.
func object(kind, namespace, name, spec string) string {
	return fmt.Sprintf("---\napiVersion: networking.istio.io/v1\nkind: %s\nmetadata: {name: %s, namespace: %s}\nspec: %s\n", kind, name, namespace, spec)
}

func security(kind, namespace, name, spec string) string {
	return strings.Replace(object(kind, namespace, name, spec), "networking", "security", 1)
}

// granting lets a cluster see this one.
func granting(namespace string) string {
	return "---\napiVersion: isthmus.dev/v1alpha1\nkind: ObserverGrant\nmetadata: {name: a, namespace: " + namespace + "}\nspec: {clusters: [nowhere], namespaces: ['*']}\n"
}

// gateway is a Gateway in namespace shop with one server.
func gateway(name, port, protocol, hosts, credential string) string {
	tls := ""
	if credential != "" {
		tls = ", tls: {mode: SIMPLE, credentialName: " + credential + "}"
	}
	return object("Gateway", "shop", name, "{selector: {istio: ingressgateway}, servers: [{port: {number: "+port+", name: a, protocol: "+protocol+"}, hosts: "+hosts+tls+"}]}")
}

// limited is a limit that a server shares.
func limited(server string) string {
	return "---\napiVersion: isthmus.dev/v1alpha1\nkind: RateLimit\nmetadata: {name: a, namespace: shop}\nspec: {shared: {server: '" + server + "'}, limits: [{requests: 1}]}\n"
}

func exportOf(service string) string {
	return "---\napiVersion: multicluster.x-k8s.io/v1beta1\nkind: ServiceExport\nmetadata: {name: " + service + ", namespace: shop}\n"
}

func updates(t testing.TB, yaml string) []mesh.Update {
	t.Helper()
	objects, findings := config.Decode([]config.File{{Name: "in.yaml", Data: []byte(yaml)}}, "shop")
	if config.HasError(findings) {
		t.Fatalf("%+v", findings)
	}
	var out []mesh.Update
	for _, o := range objects {
		out = append(out, mesh.SetObject{Name: o.ID(), Value: o.Value})
	}
	return out
}

// cluster is east with two pods of reviews, in a federation with west, which exports ratings.
func cluster(t testing.TB, yaml string) world.Folded {
	t.Helper()
	out := append(updates(t, registry+yaml), mesh.SetTrust{Trust: &mesh.Trust{Federation: "f.example", Self: "east", Members: []mesh.Member{
		{Name: "west", Region: "us", Namespaces: []string{"shop"}}, {Name: "east", Region: "eu", Namespaces: []string{"shop"}},
	}}})
	for i, version := range []string{"v1", "v2"} {
		name := mesh.WorkloadName{Namespace: "shop", Name: "reviews-" + version}
		out = append(out, mesh.SetWorkload{Workload: &mesh.Workload{
			Name: name, Address: netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), Labels: map[string]string{"app": "reviews", "version": version}, Zone: "eu-a", Ready: true,
		}})
	}
	out = append(out, mesh.SetWorkload{Workload: &mesh.Workload{
		Name: mesh.WorkloadName{Namespace: mesh.SystemNamespace, Name: "ingress"}, Ingress: true, Labels: map[string]string{"istio": "ingressgateway"}, Ready: true,
	}})
	for namespace, name := range map[string]string{mesh.SystemNamespace: "there", "shop": "elsewhere"} {
		id := mesh.CredentialName{Namespace: namespace, Name: name}
		out = append(out, mesh.SetCredential{Name: id, Credential: &mesh.Credential{Name: id, Hosts: []string{"a.com"}}})
	}
	ratings := mesh.ServiceName{Namespace: "shop", Name: "ratings"}
	exported := &mesh.ExportedService{
		Name: ratings, Ports: []mesh.Port{{Name: "http", Number: 8080, Protocol: mesh.HTTP}}, Served: true,
		Slots: []mesh.Slot{{Healthy: 1, Total: 1, Zone: "us-a", Labels: map[string]string{"version": "v1"}}},
		VirtualServices: [][]byte{[]byte(`{"apiVersion":"networking.istio.io/v1","kind":"VirtualService","metadata":{"name":"r","namespace":"shop"},
			"spec":{"hosts":["ratings"],"http":[{"route":[{"destination":{"host":"ratings"}}]}]}}`)},
		DestinationRules: [][]byte{[]byte(`{"apiVersion":"networking.istio.io/v1","kind":"DestinationRule","metadata":{"name":"r","namespace":"shop"},
			"spec":{"host":"ratings","trafficPolicy":{"connectionPool":{"tcp":{"maxConnections":9}}}}}`)},
	}
	exported.Producer = config.Producer("west", exported)
	out = append(out, mesh.SetRemote{Cluster: "west", Catalogue: &mesh.Catalogue{Cluster: "west", Services: map[mesh.ServiceName]*mesh.ExportedService{ratings: exported}}})
	return world.Folded{}.Apply(out...)
}

// describe gives "level code object path" of findings, but for those about an object by itself.
func describe(findings []mesh.Finding) []string {
	var out []string
	for _, f := range findings {
		if f.Code >= "ISM02" || f.Code == "ISM0164" || f.Code == mesh.CodeExportNoService || f.Code == mesh.CodePortConflict {
			out = append(out, fmt.Sprintf("%s %s %s %s", f.Level, f.Code, f.Object, f.Path))
		}
	}
	return out
}

func TestFindings(t *testing.T) {
	route := func(host string) string {
		return "{hosts: [" + host + "], http: [{route: [{destination: {host: " + host + "}}]}]}"
	}
	for _, c := range []struct {
		reason, yaml string
		want         []string
		says         string // a part of a message or fix
	}{
		{"nothing is wrong", object("VirtualService", "shop", "a", route("reviews")), nil, ""},
		{"a host with a typing error", object("VirtualService", "shop", "a", route("revews")),
			[]string{"warning ISM0203 VirtualService shop/a spec.hosts[0]"}, "did you mean reviews.shop.svc.cluster.local?"},
		{"a destination that is not there", object("VirtualService", "shop", "a", "{hosts: [reviews], http: [{route: [{destination: {host: revews}}]}]}"),
			[]string{"warning ISM0204 VirtualService shop/a spec.http[0].route[0]"}, "did you mean"},
		{"a destination that only others have, by its local name", object("VirtualService", "bank", "a", "{hosts: [reviews.shop.svc.cluster.local], http: [{route: [{destination: {host: ratings.bank.svc.cluster.local}}]}]}"),
			[]string{"warning ISM0229 VirtualService bank/a spec.hosts[0]", "warning ISM0204 VirtualService bank/a spec.http[0].route[0]"}, "no service ratings.bank"},
		{"a mirror that is not there", object("VirtualService", "shop", "a", "{hosts: [reviews], http: [{route: [{destination: {host: reviews}}], mirror: {host: revews}}]}"),
			[]string{"warning ISM0204 VirtualService shop/a spec.http[0].mirror"}, "no requests are mirrored"},
		{"a subset that nobody defines", object("VirtualService", "shop", "a", "{hosts: [reviews], http: [{route: [{destination: {host: reviews, subset: v9}}]}]}"),
			[]string{"warning ISM0205 VirtualService shop/a spec.http[0].route[0]"}, "no subset \"v9\""},
		{"a port that is not there", object("VirtualService", "shop", "a", "{hosts: [reviews], http: [{route: [{destination: {host: reviews, port: {number: 9999}}}]}]}"),
			[]string{"warning ISM0206 VirtualService shop/a spec.http[0].route[0]"}, "8080 (http)"},
		{"a match of a port that is not there", object("VirtualService", "shop", "a", "{hosts: [reviews], http: [{match: [{port: 81}], route: [{destination: {host: reviews}}]}]}"),
			[]string{"warning ISM0206 VirtualService shop/a spec.http[0].match[0]"}, "no port 81"},
		{"http rules for a service that speaks TCP", object("VirtualService", "shop", "a", route("ledger")),
			[]string{"warning ISM0207 VirtualService shop/a spec.http[0]"}, `7000 ("tcp") is TCP`},
		{"tcp rules for a service that speaks HTTP", object("VirtualService", "shop", "a", "{hosts: [reviews], tcp: [{route: [{destination: {host: ratings}}]}]}"),
			[]string{"warning ISM0207 VirtualService shop/a spec.tcp[0]"}, "no port of reviews.shop.svc.cluster.local is TCP"},
		{"a request sent to a TLS port", service("shop", "vault", "app: reviews", "{name: https, port: 443}") + object("VirtualService", "shop", "a", "{hosts: [reviews], http: [{route: [{destination: {host: vault}}]}]}"),
			[]string{"warning ISM0207 VirtualService shop/a spec.http[0].route[0]"}, "different protocol"},
		{"a rule after one that takes all", object("VirtualService", "shop", "a", "{hosts: [reviews], http: [{route: [{destination: {host: reviews}}]}, {match: [{uri: {prefix: /x}}], route: [{destination: {host: reviews}}]}]}"),
			[]string{"warning ISM0208 VirtualService shop/a spec.http[1]"}, "spec.http[0]"},
		{"a rule for another port is reached", object("VirtualService", "shop", "a", "{hosts: [reviews], http: [{match: [{port: 8080}], route: [{destination: {host: reviews}}]}, {route: [{destination: {host: reviews}}]}]}"), nil, ""},
		{"one match of several that is taken already", object("VirtualService", "shop", "a", "{hosts: [reviews], http: [{match: [{uri: {prefix: /x}}], route: [{destination: {host: reviews}}]}, {match: [{uri: {prefix: /x}}, {uri: {prefix: /y}}], route: [{destination: {host: reviews}}]}]}"),
			[]string{"warning ISM0209 VirtualService shop/a spec.http[1].match[0]"}, "spec.http[0].match[0]"},
		{"two routings of one host in one namespace", object("VirtualService", "shop", "a", route("reviews")) + object("VirtualService", "shop", "b", route("reviews")),
			[]string{"warning ISM0210 VirtualService shop/a spec.hosts[0]", "warning ISM0210 VirtualService shop/b spec.hosts[0]"}, "this one has no effect: a is the oldest"},
		{"two namespaces may each route for their own callers", object("VirtualService", "shop", "a", route("reviews")) + object("VirtualService", "bank", "b", route("reviews.shop.svc.cluster.local")), nil, ""},
		{"subsets of two objects are those of both", object("DestinationRule", "shop", "a", "{host: reviews, subsets: [{name: v1, labels: {version: v1}}]}") +
			object("DestinationRule", "shop", "b", "{host: reviews, subsets: [{name: v2, labels: {version: v2}}]}") +
			object("VirtualService", "shop", "c", "{hosts: [reviews], http: [{route: [{destination: {host: reviews, subset: v1}, weight: 1}, {destination: {host: reviews, subset: v2}, weight: 1}]}]}"), nil, ""},
		{"a policy that refuses somebody", security("AuthorizationPolicy", "shop", "a", "{action: DENY, rules: [{from: [{source: {namespaces: [bank]}}]}]}"), nil, ""},
		{"a policy for no workload", security("AuthorizationPolicy", "shop", "a", "{selector: {matchLabels: {app: revews}}}"),
			[]string{"warning ISM0220 AuthorizationPolicy shop/a spec.selector"}, "none of 3 workloads"},
		{"a policy of Istio's root namespace", otherRoot + security("AuthorizationPolicy", "istio-system", "a", "{}"),
			[]string{"warning ISM0218 AuthorizationPolicy istio-system/a spec.selector"}, "rootNamespace: istio-system"},
		{"two PeerAuthentications for a namespace", security("PeerAuthentication", "shop", "a", "{mtls: {mode: STRICT}}") + security("PeerAuthentication", "shop", "b", "{mtls: {mode: PERMISSIVE}}"),
			[]string{"warning ISM0221 PeerAuthentication shop/a spec.selector", "warning ISM0221 PeerAuthentication shop/b spec.selector"}, "a is the oldest and applies"},
		{"a selector in the root namespace", security("PeerAuthentication", "isthmus-system", "a", "{selector: {matchLabels: {app: reviews}}, mtls: {mode: STRICT}}"),
			[]string{"warning ISM0220 PeerAuthentication isthmus-system/a spec.selector"}, "has no effect"},
		{"paths on a TCP port", "---\napiVersion: v1\nkind: Service\nmetadata: {name: raw, namespace: shop}\nspec: {selector: {app: reviews}, ports: [{name: tcp, port: 7001}]}\n" + security("AuthorizationPolicy", "shop", "a", "{action: DENY, rules: [{to: [{operation: {paths: [/admin]}}]}]}"),
			[]string{"warning ISM0222 AuthorizationPolicy shop/a spec.rules[0].to[0].operation.paths"}, "the rule ignores the field"},
		{"a policy that asks for tokens nobody looks at", security("AuthorizationPolicy", "shop", "a", "{action: DENY, rules: [{to: [{operation: {ports: ['1']}}]}, {from: [{source: {requestPrincipals: ['*']}}]}]}"),
			[]string{"warning ISM0240 AuthorizationPolicy shop/a spec.rules[1].from[0].source.requestPrincipals"}, "no RequestAuthentication selects workload reviews-v"},
		{"a policy that asks for tokens", security("AuthorizationPolicy", "shop", "a", "{rules: [{when: [{key: request.auth.audiences, values: [web]}]}]}") +
			security("RequestAuthentication", "shop", "a", `{jwtRules: [{issuer: a, jwks: '{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}'}]}`), nil, ""},
		{"a server that MeshSettings has not", security("AuthorizationPolicy", "shop", "a", "{action: CUSTOM, provider: {name: opa}, rules: [{}]}"),
			[]string{"warning ISM0242 AuthorizationPolicy shop/a spec.provider.name"}, "no provider \"opa\""},
		{"a grant to clusters that are not there", granting("isthmus-system"), []string{"warning ISM0306 ObserverGrant isthmus-system/a spec.clusters"}, "nowhere is not another member"},
		{"a grant that is not of the root namespace", granting("shop"), []string{"warning ISM0307 ObserverGrant shop/a metadata.namespace"}, "move it to namespace isthmus-system"},
		{"a server of limits that is not there", limited("revews.shop.svc.cluster.local:8080"),
			[]string{"warning ISM0280 RateLimit shop/a spec.shared.server"}, "each sidecar counts for itself"},
		{"a server of limits that its cluster keeps to itself", limited("ledger.shop.svc.clusterset.local:7000"),
			[]string{"warning ISM0280 RateLimit shop/a spec.shared.server"}, "isthmus service export ledger -n shop"},
		{"another port of the server of limits", limited("reviews.shop.svc.cluster.local:1"),
			[]string{"warning ISM0280 RateLimit shop/a spec.shared.server"}, "8080 (http)"},
		{"a server of limits that speaks no gRPC", limited("ratings.shop.svc.clusterset.local:8080"),
			[]string{"warning ISM0280 RateLimit shop/a spec.shared.server"}, "appProtocol: grpc"},
		{"a server of limits without instances", "---\napiVersion: v1\nkind: Service\nmetadata: {name: limits, namespace: shop}\nspec: {selector: {app: limits}, ports: [{name: grpc, port: 81}]}\n" + limited("limits.shop.svc.cluster.local:81"),
			[]string{"warning ISM0281 RateLimit shop/a spec.shared.server"}, "each sidecar counts for itself"},
		{"a server of limits", "---\napiVersion: v1\nkind: Service\nmetadata: {name: limits, namespace: shop}\nspec: {selector: {app: reviews}, ports: [{name: grpc, port: 81}]}\n" + limited("limits.shop.svc.cluster.local:81"), nil, ""},
		{"callers of an exported service who move", exportOf("reviews") + security("AuthorizationPolicy", "shop", "a", "{rules: [{from: [{source: {principals: [cluster.local/ns/bank/sa/b]}}]}, {from: [{source: {principals: [f.example/ns/bank/sa/b]}}]}]}"),
			[]string{"warning ISM0223 AuthorizationPolicy shop/a spec.rules[0]"}, "f.example/ns/<namespace>/sa/<account>"},
		{"a subset defined twice", object("DestinationRule", "shop", "a", "{host: reviews, subsets: [{name: v1, labels: {version: v1}}]}") +
			object("DestinationRule", "shop", "b", "{host: reviews, subsets: [{name: v1, labels: {version: v2}}]}"),
			[]string{"warning ISM0211 DestinationRule shop/a spec.subsets[0]", "warning ISM0211 DestinationRule shop/b spec.subsets[0]"}, "the older one applies"},
		{"two policies for one host", object("DestinationRule", "shop", "a", "{host: reviews, trafficPolicy: {connectionPool: {tcp: {maxConnections: 1}}}}") +
			object("DestinationRule", "shop", "b", "{host: reviews, trafficPolicy: {outlierDetection: {}}}"),
			[]string{"warning ISM0211 DestinationRule shop/a spec.trafficPolicy", "warning ISM0211 DestinationRule shop/b spec.trafficPolicy"}, "this one applies"},
		{"a subset of labels that no pod has", object("DestinationRule", "shop", "a", "{host: reviews, subsets: [{name: v3, labels: {version: v3}}]}"),
			[]string{"warning ISM0212 DestinationRule shop/a spec.subsets[0]"}, "endpoints have version=v1|v2"},
		{"a subset of a misspelt cluster", object("DestinationRule", "shop", "a", "{host: ratings.shop.svc.clusterset.local, subsets: [{name: w, labels: {topology.istio.io/cluster: wset}}]}"),
			[]string{"warning ISM0212 DestinationRule shop/a spec.subsets[0]"}, "endpoints have topology.istio.io/cluster="},
		{"a subset of a cluster that there is", object("DestinationRule", "shop", "a", "{host: ratings.shop.svc.clusterset.local, subsets: [{name: west, labels: {topology.istio.io/cluster: west, topology.kubernetes.io/zone: us-a}}]}"), nil, ""},
		{"a host without endpoints selects nothing, and nobody can tell", object("DestinationRule", "shop", "a", "{host: ledger, subsets: [{name: v3, labels: {version: v3}}]}"), nil, ""},
		{"mesh-wide failover to an unknown region", "---\n{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system}, spec: {localityLbSetting: {failover: [{from: eu, to: uss}]}}}\n",
			[]string{"warning ISM0213 MeshSettings isthmus-system/default spec.localityLbSetting"}, "did you mean us?"},
		{"fail-over to a region that no cluster is in", object("DestinationRule", "shop", "a", "{host: reviews, trafficPolicy: {loadBalancer: {localityLbSetting: {failover: [{from: eu, to: uss}]}}}}"),
			[]string{"warning ISM0213 DestinationRule shop/a spec.trafficPolicy.loadBalancer.localityLbSetting"}, "did you mean us?"},
		{"a policy of a third namespace", object("DestinationRule", "bank", "a", "{host: reviews.shop.svc.cluster.local, trafficPolicy: {outlierDetection: {}}}"),
			[]string{"info ISM0214 DestinationRule bank/a spec.host"}, "only to clients in namespace bank"},
		{"the root namespace of Istio", otherRoot + object("DestinationRule", "istio-system", "a", "{host: reviews.shop.svc.cluster.local, trafficPolicy: {outlierDetection: {}}}"),
			[]string{"warning ISM0218 DestinationRule istio-system/a spec.host"}, "rootNamespace: istio-system"},
		{"the root namespace", object("DestinationRule", "isthmus-system", "a", "{host: reviews.shop.svc.cluster.local, trafficPolicy: {outlierDetection: {}}}"), nil, ""},
		{"a port that is the sidecar's", "---\napiVersion: v1\nkind: Service\nmetadata: {name: s, namespace: shop}\nspec: {selector: {app: s}, ports: [{port: 80, targetPort: 15001}]}\n",
			[]string{"warning ISM0215 Service shop/s spec.ports[0].targetPort"}, "reserved for the sidecar"},
		{"a gateway that nobody is", object("Gateway", "shop", "g", "{selector: {istio: other}, servers: [{port: {number: 80, name: a, protocol: HTTP}, hosts: [a.com]}]}"),
			[]string{"warning ISM0262 Gateway shop/g spec.selector"}, "istio: ingressgateway"},
		{"rules by a gateway that is not there", object("VirtualService", "shop", "a", "{hosts: [a.com], gateways: [g], http: [{route: [{destination: {host: reviews}}]}]}"),
			[]string{"warning ISM0260 VirtualService shop/a spec.gateways"}, "Gateway shop/g does not exist"},
		{"a host that its gateway does not serve, and a destination that is not there", gateway("g", "80", "HTTP", "[b.com, bank/a.com]", "") + object("VirtualService", "shop", "a", "{hosts: [a.com], gateways: [g], http: [{route: [{destination: {host: revews}}]}]}"),
			[]string{"warning ISM0261 VirtualService shop/a spec.hosts", "warning ISM0204 VirtualService shop/a spec.http[0].route[0]"}, "did you mean"},
		{"what a gateway serves", gateway("g", "80", "HTTP", `["*.com"]`, "") + object("VirtualService", "shop", "a", "{hosts: [a.com], gateways: [g], http: [{route: [{destination: {host: reviews}}]}]}"), nil, ""},
		{"a host that two gateways serve", gateway("g", "443", "HTTPS", "[a.com]", "there") + gateway("h", "443", "HTTPS", "[a.com]", "there"),
			[]string{"warning ISM0263 Gateway shop/h spec.servers[0]"}, "served by Gateway shop/g"},
		{"a certificate that is not there", gateway("g", "443", "HTTPS", "[a.com]", "their"),
			[]string{"warning ISM0264 Gateway shop/g spec.servers[0].tls.credentialName"}, "did you mean there?"},
		{"a certificate of another namespace", gateway("g", "443", "HTTPS", "[a.com]", "elsewhere"),
			[]string{"warning ISM0264 Gateway shop/g spec.servers[0].tls.credentialName"}, "is in namespace shop"},
		{"a certificate for another host", gateway("g", "443", "HTTPS", "[a.com, b.com]", "there"),
			[]string{"warning ISM0265 Gateway shop/g spec.servers[0].tls.credentialName"}, "not for b.com"},
		{"connections behind a server for requests", gateway("g", "80", "HTTP", "['*']", "") + object("VirtualService", "shop", "a", "{hosts: ['*'], gateways: [g], tcp: [{route: [{destination: {host: ledger}}]}]}"),
			[]string{"warning ISM0207 VirtualService shop/a spec.tcp[0]"}, "no server of the bound Gateways routes connections"},
		{"connections behind a gateway", gateway("g", "7000", "TCP", "['*']", "") + object("VirtualService", "shop", "a", "{hosts: ['*'], gateways: [g], tcp: [{route: [{destination: {host: ledger}}]}]}"), nil, ""},
		{"a server for workloads that get to no gateway", object("Gateway", "shop", "g", "{selector: {istio: ingressgateway}, servers: [{port: {number: 443, name: a, protocol: HTTPS}, hosts: [a.com], tls: {mode: ISTIO_MUTUAL}}]}"),
			[]string{"warning ISM0266 Gateway shop/g spec.servers[0]"}, "no Service routes their traffic to the gateway"},
		{"a Service that leads past its gateway's port", gateway("g", "80", "HTTP", "[a.com]", "") + "---\napiVersion: v1\nkind: Service\nmetadata: {name: s, namespace: istio-system}\nspec: {selector: {istio: ingressgateway}, ports: [{name: http2, port: 80, targetPort: 8080}]}\n",
			[]string{"warning ISM0266 Service istio-system/s spec.ports[0].targetPort"}, "set targetPort: 80"},
		{"one that does so by UDP", gateway("g", "443", "TCP", "[a.com]", "") + "---\napiVersion: v1\nkind: Service\nmetadata: {name: s, namespace: istio-system}\nspec: {selector: {istio: ingressgateway}, ports: [{name: tls, port: 443}, {name: http3, port: 443, targetPort: 8443, protocol: UDP}]}\n",
			[]string{"warning ISM0266 Service istio-system/s spec.ports[1].targetPort"}, "set targetPort: 443"},
		{"a subset that only another cluster has, by the local name", object("DestinationRule", "shop", "d", "{host: ratings, subsets: [{name: v1, labels: {version: v1}}]}") +
			object("VirtualService", "shop", "a", "{hosts: [ratings], http: [{route: [{destination: {host: ratings, subset: v1}}]}]}"),
			[]string{"warning ISM0290 VirtualService shop/a spec.http[0].route[0]"}, "call ratings.shop.svc.clusterset.local"},
		{"the same by the name for all clusters", object("DestinationRule", "shop", "d", "{host: ratings, subsets: [{name: v1, labels: {version: v1}}]}") +
			object("VirtualService", "shop", "a", "{hosts: [ratings.shop.svc.clusterset.local], http: [{route: [{destination: {host: ratings.shop.svc.clusterset.local, subset: v1}}]}]}"),
			[]string{"warning ISM0358 VirtualService shop/a spec.hosts[0]"}, "short name"},
		{"an export of nothing", "---\napiVersion: multicluster.x-k8s.io/v1beta1\nkind: ServiceExport\nmetadata: {name: nothing, namespace: shop}\n",
			[]string{"warning ISM0107 ServiceExport shop/nothing metadata.name"}, "Service shop/nothing does not exist"},
		{"an export from a namespace that is not granted", "---\napiVersion: v1\nkind: Service\nmetadata: {name: s, namespace: bank}\nspec: {ports: [{port: 80}]}\n---\napiVersion: multicluster.x-k8s.io/v1beta1\nkind: ServiceExport\nmetadata: {name: s, namespace: bank}\n",
			[]string{"warning ISM0201 ServiceExport bank/s metadata.namespace"}, "not granted namespace"},
	} {
		s := cluster(t, c.yaml).Snapshot()
		all := analyze.All(s)
		if diff := cmp.Diff(c.want, describe(all)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.reason, diff)
		}
		text := ""
		for _, f := range all {
			text += f.Message + " (" + f.Fix + ")\n"
			if f.Level == mesh.LevelError {
				t.Errorf("%s: %s is an error, though it depends on other objects", c.reason, f.Code)
			}
			if f.Code >= "ISM02" && (f.Fix == "" || f.Object == "") {
				t.Errorf("%s: a finding without an object or a fix: %+v", c.reason, f)
			}
		}
		if !strings.Contains(text, c.says) {
			t.Errorf("%s: nothing says %q:\n%s", c.reason, c.says, text)
		}
	}
}

// TestNoKeys: who applies a RequestAuthentication hears why its keys do not come, and what becomes of tokens.
func TestNoKeys(t *testing.T) {
	const at = "https://a.example/keys"
	c := cluster(t, security("RequestAuthentication", "shop", "a", "{jwtRules: [{issuer: a, jwksUri: '"+at+"'}]}"))
	for _, k := range []struct {
		keys *mesh.Keys
		says string
	}{{nil, ""}, {&mesh.Keys{Set: "{}"}, ""}, {&mesh.Keys{Problem: "it is slow"}, "it is slow; every JWT"}, {&mesh.Keys{Set: "{}", Problem: "it is slow"}, "it is slow; the last"}} {
		all := analyze.All(c.Apply(mesh.SetKeys{At: at, Keys: k.keys}).Snapshot())
		if k.says == "" && len(all) > 0 || k.says != "" && (len(all) != 1 || all[0].Code != mesh.CodeNoKeys || !strings.Contains(all[0].Message, k.says)) {
			t.Errorf("%+v: %+v", k.keys, all)
		}
	}
}

// TestAlone: files that are checked without a cluster name services that nobody knows.
func TestAlone(t *testing.T) {
	yaml := object("VirtualService", "shop", "a", "{hosts: [reviews], http: [{route: [{destination: {host: reviews, subset: v1}}]}]}")
	if got := describe(analyze.All(world.Folded{}.Apply(updates(t, yaml)...).Snapshot())); got != nil {
		t.Errorf("without any service: %v", got)
	}
	want := []string{"warning ISM0205 VirtualService shop/a spec.http[0].route[0]"}
	if diff := cmp.Diff(want, describe(analyze.All(world.Folded{}.Apply(updates(t, registry+yaml)...).Snapshot()))); diff != "" {
		t.Errorf("with its service (-want +got):\n%s", diff)
	}
}

// TestProducers: what came along with another cluster's export and does not count here is said.
func TestProducers(t *testing.T) {
	export := "---\napiVersion: multicluster.x-k8s.io/v1beta1\nkind: ServiceExport\nmetadata: {name: ratings, namespace: shop}\n"
	if got := describe(analyze.Producers(cluster(t, "").Snapshot())); got != nil {
		t.Errorf("everything counts: %v", got)
	}
	home := cluster(t, export).Apply(mesh.SetWorkload{Workload: &mesh.Workload{
		Name: mesh.WorkloadName{Namespace: "shop", Name: "ratings-1"}, Address: netip.MustParseAddr("10.0.0.9"), Labels: map[string]string{"app": "ratings"}, Ready: true,
	}})
	want := []string{"info ISM0216 VirtualService shop/r "}
	if diff := cmp.Diff(want, describe(analyze.Producers(home.Snapshot()))); diff != "" {
		t.Errorf("with pods of its own (-want +got):\n%s", diff)
	}
	together := home.Apply(updates(t, object("DestinationRule", "shop", "a", "{host: ratings, trafficPolicy: {loadBalancer: {localityLbSetting: {enabled: false}}}}"))...)
	want = append([]string{"info ISM0217 DestinationRule shop/r spec.trafficPolicy.connectionPool"}, want...)
	if diff := cmp.Diff(want, describe(analyze.Producers(together.Snapshot()))); diff != "" {
		t.Errorf("and all endpoints in one rank (-want +got):\n%s", diff)
	}
}

// TestAccepted: the exporter hears what has become of its rules here, and why.
func TestAccepted(t *testing.T) {
	const routes, policy = "VirtualService shop/r", "DestinationRule shop/r"
	own := func(kind, namespace, spec string) string { return object(kind, namespace, "own", spec) }
	for _, c := range []struct{ why, yaml, routes, policy string }{
		{"as it was written", "", "yes ", "yes "},
		{"own routes", own("VirtualService", "shop", "{hosts: [ratings], http: [{route: [{destination: {host: ratings}}]}]}"),
			"no this cluster has its own VirtualService", "yes "},
		{"routes of one namespace, where the service has no pods", exportOf("ratings") + own("VirtualService", "web",
			"{hosts: [ratings.shop.svc.cluster.local], http: [{route: [{destination: {host: ratings.shop.svc.cluster.local}}]}]}"),
			"yes clients in namespace web use their own VirtualService", "yes "},
		{"own connections", own("DestinationRule", "shop", "{host: ratings, trafficPolicy: {connectionPool: {tcp: {maxConnections: 100}}}}"),
			"yes ", "yes DestinationRule shop/own in this cluster takes precedence"},
	} {
		want := []string{policy + " " + c.policy, routes + " " + c.routes}
		var got []string
		for _, a := range analyze.Accepted(cluster(t, c.yaml).Snapshot(), "west") {
			verdict := map[bool]string{true: "yes", false: "no"}[a.Accepted]
			got = append(got, a.Object+" "+verdict+" "+a.Reason)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.why, diff)
		}
	}
	if got := analyze.Accepted(cluster(t, "").Snapshot(), "north"); got != nil {
		t.Errorf("of a cluster that exports nothing: %v", got)
	}
}

// TestAround: who deletes the subsets of a route hears of the route, and of nothing else.
func TestAround(t *testing.T) {
	before := cluster(t, object("VirtualService", "shop", "a", "{hosts: [reviews], http: [{route: [{destination: {host: reviews, subset: v1}}]}]}")+
		object("VirtualService", "shop", "other", "{hosts: [ratings], http: [{route: [{destination: {host: ratings}}]}]}")+
		object("DestinationRule", "shop", "a", "{host: reviews, subsets: [{name: v1, labels: {version: v1}}]}"))
	gone := mesh.ObjectName{Kind: "DestinationRule", Namespace: "shop", Name: "a"}
	after := before.Apply(mesh.SetObject{Name: gone})
	around := analyze.Around([]mesh.ObjectName{gone}, before.Snapshot(), after.Snapshot())
	if len(around) != 1 || around[0].Kind != "VirtualService" || around[0].Name != "a" {
		t.Fatalf("around the rule: %v", around)
	}
	if got := describe(analyze.Object(before.Snapshot(), around[0])); got != nil {
		t.Errorf("before: %v", got)
	}
	if got := describe(analyze.Object(after.Snapshot(), around[0])); len(got) != 1 || !strings.Contains(got[0], mesh.CodeNoSubset) {
		t.Errorf("after: %v", got)
	}
}
