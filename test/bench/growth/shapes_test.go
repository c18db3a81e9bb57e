package growth

import (
	"fmt"
	"strings"
)

// shape is one way in which a mesh is large.
type shape struct {
	name  string
	usual int
	// usedBy matches the rows about the application that do use what grows.
	usedBy string
	// add returns the objects of unit i of n.
	add func(i, n int) string
}

var shapes = []shape{
	{"services", 100, "", func(i, _ int) string {
		namespace, name := fmt.Sprint("team", i/20), fmt.Sprint("s", i)
		out := service(namespace, name) + pods(namespace, name, i) + deployment(namespace, name)
		if i%5 == 0 {
			out += routeByLabel(namespace, name) + policy(namespace, name, name, "team0/sa/s1")
		}
		return out
	}},
	{"namespace", 50, "", func(i, _ int) string {
		name := fmt.Sprint("s", i)
		return service("shop", name) + pods("shop", name, i) + policy("shop", name, name, "shop/sa/s1")
	}},
	{"entries", 50, "", func(i, _ int) string {
		return object("ServiceEntry", "shop", fmt.Sprint("e", i), `{hosts: [e%d.example.org], resolution: DNS,
  ports: [{number: 443, name: tls, protocol: TLS}, {number: 80, name: http, protocol: HTTP}]}`, i)
	}},
	{"accounts", 100, "access/", func(i, _ int) string { return pods("shop", fmt.Sprint("c", i), i) }},
	{"policies", 30, "sidecar|authz|access/|workload/|policy.yaml|proxy config", func(i, _ int) string {
		return policy("shop", fmt.Sprint("p", i), "web", fmt.Sprint("shop/sa/c", i))
	}},
	{"routes", 50, "sidecar|catalog|proxy config", func(i, n int) string {
		if i > 0 {
			return ""
		}
		var all []string
		for k := range n {
			all = append(all, fmt.Sprintf("{match: [{uri: {prefix: /p%d/}}], route: [{destination: {host: catalog}}]}", k))
		}
		return object("VirtualService", "shop", "catalog", "{hosts: [catalog], http: [%s, {route: [{destination: {host: catalog}}]}]}",
			strings.Join(all, ", "))
	}},
	{"endpoints", 200, "sidecar|gateway|reviews|proxy config|route.yaml", func(i, _ int) string {
		return object("WorkloadEntry", "shop", fmt.Sprint("reviews-", i),
			"{address: %s, labels: {app: reviews, version: v2}}", podAddress(i))
	}},
	{"hosts", 30, "^gateway|ingress", func(i, _ int) string { return site(fmt.Sprint("h", i)) }},
	{"scopes", 20, "", func(i, _ int) string {
		namespace := fmt.Sprint("team", i)
		return service(namespace, "api") + pods(namespace, "api", i) +
			object("Sidecar", namespace, "default", `{egress: [{hosts: ["./*", "shop/*"]}]}`)
	}},
	{"exports", 50, "", func(i, _ int) string {
		namespace, name := fmt.Sprint("team", i/20), fmt.Sprint("s", i)
		return service(namespace, name) + pods(namespace, name, i) + object("ServiceExport", namespace, name, "{}") +
			object("HTTPRoute", namespace, name, `{parentRefs: [{group: "", kind: Service, name: %s}],
  rules: [{backendRefs: [{name: %[1]s, port: 8000}], timeouts: {request: 5s}}]}`, name)
	}},
}

// application is what every mesh has. The workload web has a real sidecar and calls reviews and catalog, which this process serves.
var application = service("shop", "reviews") + service("shop", "catalog") + site("www") + policy("shop", "web", "web", "shop/sa/web") +
	object("WorkloadEntry", "shop", "reviews", "{address: %s, labels: {app: reviews, version: v1}}", reviewsAddress) +
	object("WorkloadEntry", "shop", "catalog", "{address: %s, labels: {app: catalog}}", catalogAddress) +
	object("DestinationRule", "shop", "reviews", `{host: reviews,
  subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]}`) +
	object("VirtualService", "shop", "reviews", `{hosts: [reviews], http: [{route: [
  {destination: {host: reviews, subset: v1}, weight: 100}, {destination: {host: reviews, subset: v2}, weight: 0}]}]}`)

// changes are the files with which rows change the application.
var changes = map[string]string{
	"service.yaml": service("shop", "extra"),
	"pod.yaml":     object("WorkloadEntry", "shop", "extra", "{address: 10.200.0.1, labels: {app: web}, serviceAccount: web}"),
	"route.yaml":   routeByLabel("shop", "web"),
	"policy.yaml":  policy("shop", "extra", "web", "shop/sa/extra"),
	"entry.yaml": object("ServiceEntry", "shop", "extra", `{hosts: [extra.example.org], resolution: DNS,
  ports: [{number: 443, name: tls, protocol: TLS}]}`),
	"scope.yaml": object("Sidecar", "extra", "default", `{egress: [{hosts: ["./*", "shop/*"]}]}`),
	"host.yaml":  site("extra"),
}

var apiVersions = map[string]string{
	"Service": "v1", "Deployment": "apps/v1", "AuthorizationPolicy": "security.istio.io/v1",
	"ServiceExport": "multicluster.x-k8s.io/v1alpha1", "HTTPRoute": "gateway.networking.k8s.io/v1",
}

func object(kind, namespace, name, spec string, args ...any) string {
	version, ok := apiVersions[kind]
	if !ok {
		version = "networking.istio.io/v1"
	}
	return fmt.Sprintf("---\napiVersion: %s\nkind: %s\nmetadata: {name: %s, namespace: %s}\nspec: %s\n",
		version, kind, name, namespace, fmt.Sprintf(spec, args...))
}

func service(namespace, name string) string {
	return object("Service", namespace, name, "{selector: {app: %s}, ports: [{name: http, port: 8000}]}", name)
}

func deployment(namespace, name string) string {
	return object("Deployment", namespace, name, `{selector: {matchLabels: {app: %s}},
  template: {metadata: {labels: {app: %[1]s}}, spec: {containers: [{name: app, image: example.org/app}]}}}`, name)
}

func podAddress(i int) string { return fmt.Sprintf("10.100.%d.%d", i/250, i%250+1) }

// pods returns two workloads whose sidecars never connect, so they are not ready.
func pods(namespace, name string, i int) (out string) {
	for k := range 2 {
		out += object("WorkloadEntry", namespace, fmt.Sprint(name, "-", k),
			"{address: %s, serviceAccount: %s, labels: {app: %[2]s, version: v%d}}", podAddress(2*i+k), name, k)
	}
	return out
}

func routeByLabel(namespace, name string) string {
	return object("VirtualService", namespace, name, `{hosts: [%s], http: [
  {match: [{sourceLabels: {app: batch}}], timeout: 60s, route: [{destination: {host: %[1]s}}]},
  {route: [{destination: {host: %[1]s}}]}]}`, name)
}

func policy(namespace, name, app, client string) string {
	return object("AuthorizationPolicy", namespace, name,
		"{selector: {matchLabels: {app: %s}}, rules: [{from: [{source: {principals: [cluster.local/ns/%s]}}]}]}", app, client)
}

// site returns a TLS host of the ingress gateway.
func site(name string) string {
	return object("Gateway", "isthmus-system", name, `{selector: {istio: ingressgateway}, servers: [
  {port: {number: 443, name: https, protocol: HTTPS}, hosts: [%s.example.com], tls: {mode: SIMPLE, credentialName: site}}]}`, name) +
		object("VirtualService", "shop", name, `{hosts: [%s.example.com], gateways: [isthmus-system/%[1]s],
  http: [{route: [{destination: {host: reviews, subset: v1}}]}]}`, name)
}
