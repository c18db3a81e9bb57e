package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

const ownDomain = "k8s.example.com"

// inDomain returns a stored object whose spec has a domain in place of DOMAIN.
func inDomain(kind, spec string, domain mesh.ClusterDomain) Object {
	text := fmt.Sprintf("{apiVersion: %s, kind: %s, metadata: {name: default, namespace: isthmus-system}, spec: %s}", kinds()[kind].APIVersion(), kind, spec)
	return Object{Kind: kind, Namespace: mesh.SystemNamespace, Name: "default", ClusterDomain: domain, JSON: []byte(strings.ReplaceAll(text, "DOMAIN", string(domain)))}
}

func TestClusterDomainMeansWhatClusterLocalMeans(t *testing.T) {
	const to = "{destination: {host: b.shop.svc.DOMAIN}}"
	for _, c := range []struct {
		kind, spec string
		invalid    bool
	}{
		{KindVirtualService, "{hosts: [a.shop.svc.DOMAIN], http: [{route: [" + to + "], mirror: {host: c.shop.svc.DOMAIN}}], tcp: [{route: [" + to + "]}]}", false},
		{KindVirtualService, "{hosts: ['*.shop.svc.DOMAIN'], gateways: [mesh], http: [{route: [" + to + "], mirrors: [" + to + "]}], tls: [{match: [{sniHosts: ['*']}], route: [" + to + "]}]}", false},
		{KindVirtualService, "{hosts: [www.example.org], gateways: [edge], http: [{route: [" + to + "]}]}", false},
		{KindDestinationRule, "{host: a.shop.svc.DOMAIN}", false},
		{KindDestinationRule, "{host: '*.DOMAIN'}", false},
		{KindSidecar, "{egress: [{hosts: [shop/a.shop.svc.DOMAIN, '*/*.bank.svc.DOMAIN']}]}", false},
		{KindRateLimit, "{limits: [{requests: 1}], shared: {server: 'limits.shop.svc.DOMAIN:8081'}}", false},
		{KindMeshSettings, "{extensionProviders: [{name: a, envoyExtAuthzGrpc: {service: shop/a.shop.svc.DOMAIN, port: 1}}, {name: b, envoyExtAuthzHttp: {service: b.shop.svc.DOMAIN, port: 1}}]}", false},
		{KindServiceEntry, "{hosts: [a.shop.svc.DOMAIN], ports: [{number: 80, name: http, protocol: HTTP}]}", false},
		{KindServiceEntry, "{hosts: ['*.shop.svc.DOMAIN'], ports: [{number: 80, name: http, protocol: HTTP}]}", true},
	} {
		got, gotFindings := Compile(inDomain(c.kind, c.spec, ownDomain))
		want, wantFindings := Compile(inDomain(c.kind, c.spec, "cluster.local"))
		if HasError(gotFindings) != c.invalid || !reflect.DeepEqual(gotFindings, wantFindings) || !reflect.DeepEqual(got, want) {
			t.Errorf("%s %s:\n got %+v, %v\nwant %+v, %v", c.kind, c.spec, got, gotFindings, want, wantFindings)
		}
	}
}

func TestClusterDomainStaysWhereClientsSendIt(t *testing.T) {
	const real, canonical = "a.shop.svc." + ownDomain, "a.shop.svc.cluster.local"
	o := inDomain(KindVirtualService, "{hosts: [a.shop.svc.DOMAIN], gateways: [edge, mesh], http: [{route: [{destination: {host: a.shop.svc.DOMAIN}}]}]}", ownDomain)
	objects, findings := DecodeForKubernetes([]File{{Data: o.JSON, ClusterDomain: ownDomain}}, "")
	if len(objects) != 1 {
		t.Fatal(findings)
	}
	if stored := string(objects[0].JSON); strings.Contains(stored, canonical) {
		t.Errorf("the object to store differs from what was written: %s", stored)
	}
	compiled := objects[0].Value.(*rule.Object)
	if !slices.Contains(compiled.Traffic.Hosts, canonical) || !slices.Contains(compiled.Gated.Hosts, real) {
		t.Errorf("sidecars route %v and gateways %v", compiled.Traffic.Hosts, compiled.Gated.Hosts)
	}
}

func TestClusterDomainInJWKSAddresses(t *testing.T) {
	for _, jwt := range []string{"{issuer: a, jwksUri: 'http://dex.auth.svc.DOMAIN:5556/keys'}", "{issuer: 'http://dex.auth.svc.DOMAIN'}"} {
		if _, findings := Compile(inDomain(KindRequestAuthentication, "{jwtRules: ["+jwt+"]}", ownDomain)); HasError(findings) {
			t.Errorf("%s: %v", jwt, findings)
		}
	}
}
