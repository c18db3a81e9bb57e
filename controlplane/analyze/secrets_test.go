package analyze_test

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

func TestGatewayFindingsOnKubernetes(t *testing.T) {
	type secrets = map[string]mesh.SecretState
	valid, missing := &mesh.Credential{Hosts: []string{"a.com"}}, mesh.SecretState{Problem: mesh.SecretMissing}
	server := func(namespace, mode string) string {
		return object("Gateway", namespace, "g", "{selector: {istio: edge}, servers: [{port: {number: 443, name: a, protocol: HTTPS}, hosts: [a.com], tls: {mode: "+mode+", credentialName: tls}}]}")
	}
	service := func(port string) string {
		return "---\napiVersion: v1\nkind: Service\nmetadata: {name: edge}\nspec: {selector: {istio: edge}, ports: [{name: https, port: " + port + ", targetPort: 8443}]}\n"
	}
	client := func(selector string) string {
		return object("ServiceEntry", "shop", "e", "{hosts: [b.com], resolution: DNS, ports: [{number: 80, name: http, protocol: HTTP}]}") +
			object("DestinationRule", "shop", "d", "{host: b.com, workloadSelector: {matchLabels: {"+selector+"}}, trafficPolicy: {tls: {mode: MUTUAL, credentialName: tls}}}")
	}
	simple, mutual := server("shop", "SIMPLE"), server("shop", "MUTUAL")
	for name, c := range map[string]struct {
		yaml    string
		secrets secrets
		want    string // part of the only finding, as "CODE message; fix"; empty: none
	}{
		"valid":            {simple + service("443"), secrets{"tls": {Credential: valid}}, ""},
		"being read":       {simple, nil, ""},
		"missing":          {simple, secrets{"tls": missing}, "ISM0264 Secret shop/tls does not exist: the server accepts no connections; create it in the namespace of the gateway's pods: kubectl -n shop"},
		"deleted":          {simple, secrets{"tls": {Problem: mesh.SecretMissing, Credential: valid}}, "the gateway uses its last valid content"},
		"invalid":          {simple, secrets{"tls": {Problem: mesh.SecretInvalid, Detail: "why"}}, "Secret shop/tls is invalid (why)"},
		"no Role":          {simple, secrets{"tls": {Problem: mesh.SecretForbidden}}, "service account edge is not allowed to read Secret shop/tls"},
		"no key pair":      {simple, secrets{"tls": {Credential: &mesh.Credential{OnlyCAs: true, CA: []byte("ca")}}}, "has no certificate and key"},
		"no SAN":           {simple, secrets{"tls": {Credential: &mesh.Credential{}}}, "ISM0265 the certificate has no subject alternative name"},
		"no CA":            {mutual, secrets{"tls": {Credential: valid}, "tls-cacert": missing}, "Secret shop/tls has no CA"},
		"separate CA":      {mutual, secrets{"tls": {Credential: valid}, "tls-cacert": {Credential: &mesh.Credential{OnlyCAs: true, CA: []byte("ca")}}}, ""},
		"hidden CA":        {mutual, secrets{"tls": {Credential: valid}, "tls-cacert": {Problem: mesh.SecretForbidden}}, "not allowed to read Secret shop/tls-cacert"},
		"port not exposed": {simple + service("444"), secrets{"tls": {Credential: valid}}, "ISM0266 no Service of the gateway has port 443"},
		"agent's port":     {strings.Replace(simple, "443", "15021", 1), nil, "ISM0263 port 15021 is used by the gateway's agent"},
		"other namespace":  {server("other", "SIMPLE"), nil, "ISM0262 the selector matches gateways in namespace shop"},
		"no gateway":       {gateway("g", "443", "HTTPS", "[a.com]", "tls"), nil, "ingress.enabled=true"},
		"origination":      {client("istio: edge"), secrets{"tls": {Credential: valid}, "tls-cacert": missing}, ""},
		"no client Secret": {client("istio: edge"), secrets{"tls": missing, "tls-cacert": missing}, "Secret shop/tls does not exist: the gateway cannot reach b.com"},
		"sidecar":          {client("app: web"), nil, "may read Secret tls"},
	} {
		settings := mesh.ObjectName{Kind: "MeshSettings", Namespace: mesh.SystemNamespace, Name: "default"}
		all := append(updates(t, c.yaml), mesh.SetObject{Name: settings, Value: &rule.Object{Name: settings, Mesh: &rule.Mesh{Open: true}}},
			mesh.SetTrust{Trust: &mesh.Trust{Federation: "f.example", Self: "east", Members: []mesh.Member{{Name: "east"}}}},
			mesh.SetWorkload{Workload: &mesh.Workload{Name: mesh.WorkloadName{Namespace: "shop", Name: "web"}, Labels: map[string]string{"app": "web"}}})
		for _, u := range all {
			if o, ok := u.(mesh.SetObject); ok && o.Name.Kind == "Service" {
				o.Value.(*mesh.Service).Listed = true
			}
		}
		for _, replica := range []string{"edge-1", "edge-2"} {
			pod := mesh.WorkloadName{Namespace: "shop", Name: replica}
			all = append(all, mesh.SetWorkload{Workload: &mesh.Workload{Name: pod, Ingress: true, SecretReader: pod, ServiceAccount: "edge", Labels: map[string]string{"istio": "edge"}}})
			for secret, state := range c.secrets {
				all = append(all, mesh.SetSecret{Reader: pod, Name: secret, State: &state})
			}
		}
		var got []string
		for object, findings := range analyze.Objects(world.Folded{}.Apply(all...).Snapshot()) {
			for _, f := range findings {
				if object.Kind != "Service" {
					got = append(got, f.Code+" "+f.Message+"; "+f.Fix)
				}
			}
		}
		if len(got) != min(len(c.want), 1) || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
