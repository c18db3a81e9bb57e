package analyze_test

import "testing"

func TestExternalNamesAndRoutedHosts(t *testing.T) {
	alias := func(target string) string {
		return web + "---\n{apiVersion: v1, kind: Service, metadata: {name: fn, namespace: shop}, " +
			"spec: {type: ExternalName, externalName: " + target + "}}\n"
	}
	const byHost = "---\n{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system}, " +
		"spec: {routeByHost: true}}\n"
	ofWeb, public := alias("web.shop.svc.cluster.local"), web+routeTo("v", "hosts: [www.example.com]", "host: web")
	inCluster(t, []check{
		{"a route from and to an alias", ofWeb + routeTo("v", "hosts: [fn]", "host: fn"), nil, ""},
		{"an unknown target", alias("db.example.com") + routeTo("v", "hosts: [web]", "host: fn"),
			[]string{"warning ISM0204 fn spec.externalName", "warning ISM0204 v spec.http[0].route[0]"}, "is an ExternalName for db.example.com"},
		{"a DestinationRule for an alias", ofWeb + object("DestinationRule", "shop", "d", "{host: fn}"),
			one("warning ISM0203 d spec.host"), "use the host web.shop"},
		{"a public host", public, one("warning ISM0203 v spec.hosts[0]"), ""},
		{"a public host with routeByHost", public + byHost, nil, ""},
		{"a Service as an endpoint on plain machines", web + object("ServiceEntry", "shop", "e",
			"{hosts: [a.example], resolution: DNS, ports: [{name: http, number: 80}], endpoints: [{address: web.shop.svc.cluster.local}]}"),
			one("error ISM0104 e spec.endpoints[0].address"), "only on Kubernetes"},
	})
}
