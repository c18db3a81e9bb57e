package world

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

func stored(t *testing.T, kind, name string, created int64, spec string) mesh.Update {
	t.Helper()
	text, err := yaml.YAMLToJSON(fmt.Appendf(nil,
		"{apiVersion: gateway.networking.k8s.io/v1, kind: %s, metadata: {name: %s, namespace: shop}, spec: %s}",
		config.Kind{Name: kind}.Written(), name, spec))
	if err != nil {
		t.Fatal(err)
	}
	o := config.Object{Kind: kind, Namespace: "shop", Name: name, JSON: text, Created: created}
	value, findings := config.Compile(o)
	return mesh.SetObject{Name: o.ID(), Value: value, Findings: findings}
}

// cluster has a Gateway that routes requests to the ports 1 and 2 of the Service api, and passes TLS through to port 3.
func cluster(t *testing.T) Folded {
	service := mesh.ServiceName{Namespace: "shop", Name: "api"}
	settings := mesh.ObjectName{Kind: config.KindMeshSettings, Namespace: mesh.SystemNamespace, Name: "default"}
	read := func(name string, state mesh.SecretState) mesh.Update {
		return mesh.SetSecret{Reader: mesh.ControlPlaneReader(), Name: mesh.ConfigMapSecret("shop", name), State: &state}
	}
	return Folded{}.Apply(
		mesh.SetObject{Name: settings, Value: &rule.Object{Name: settings, Mesh: &rule.Mesh{Open: true}}},
		mesh.SetObject{Name: mesh.ObjectName{Kind: config.KindService, Namespace: "shop", Name: "api"}, Value: &mesh.Service{
			Name: service, Ports: []mesh.Port{{Name: "one", Number: 1}, {Name: "two", Number: 2}, {Name: "three", Number: 3}},
		}},
		stored(t, config.KindAPIGateway, "web", 1, "{gatewayClassName: isthmus, listeners: [{name: a, port: 80, protocol: HTTP}, "+
			"{name: b, port: 443, protocol: TLS, tls: {mode: Passthrough}}]}"),
		stored(t, config.KindHTTPRoute, "web", 1,
			"{parentRefs: [{name: web}], rules: [{backendRefs: [{name: api, port: 1}, {name: api, port: 2}]}]}"),
		stored(t, config.KindTLSRoute, "web", 1,
			"{parentRefs: [{name: web}], hostnames: [a.test], rules: [{backendRefs: [{name: api, port: 3}]}]}"),
		read("ca", mesh.SecretState{Credential: &mesh.Credential{CA: []byte("PEM"), OnlyCAs: true}}),
		read("gone", mesh.SecretState{Problem: mesh.SecretMissing}))
}

// describe lists each port's SNI and CAs, and then each policy's reasons.
func describe(s *Snapshot, policies []mesh.Update) string {
	settings, reading := BackendTLSFor(s, &mesh.Workload{Ingress: true, Labels: map[string]string{mesh.LabelGatewayName: "web"}})
	var parts []string
	for port := range uint32(4) {
		if tls := settings["api.shop.svc.cluster.local"][port]; tls != nil && tls.Unusable {
			parts = append(parts, fmt.Sprintf("%d fails", port))
		} else if tls != nil {
			parts = append(parts, fmt.Sprintf("%d %s %s", port, tls.SNI, tls.CAs))
		}
	}
	for _, u := range policies {
		name := u.(mesh.SetObject).Name
		status := BackendTLSStatusOf(s, s.GatewayAPI.BackendTLS.At(name))
		parts = append(parts, fmt.Sprintf("%s at %d: %s %s", name.Name, len(status.Gateways), status.Rejected.Reason, status.Unresolved.Reason))
	}
	if reading {
		parts = append(parts, "reading")
	}
	for i := range parts {
		parts[i] = strings.TrimSpace(parts[i])
	}
	return strings.Join(parts, "; ")
}

func TestStatusAndSettings(t *testing.T) {
	const api, system = "name: api", "wellKnownCACertificates: System"
	refs := func(kind string, names ...string) string {
		ref := "{group: '', kind: " + kind + ", name: "
		return "caCertificateRefs: [" + ref + strings.Join(names, "}, "+ref) + "}]"
	}
	policy := func(name string, created int64, target, cas string) []mesh.Update {
		return []mesh.Update{stored(t, config.KindBackendTLSPolicy, name, created,
			fmt.Sprintf("{targetRefs: [{group: '', kind: Service, %s}], validation: {hostname: %s, %s}}", target, name, cas))}
	}
	for _, c := range []struct {
		why      string
		policies []mesh.Update
		want     string
	}{
		{"every port but the one with passthrough", policy("a", 1, api, refs("ConfigMap", "ca")), "1 a PEM; 2 a PEM; a at 1:"},
		{"the oldest wins", slices.Concat(policy("a", 2, api, system), policy("b", 1, api, system)), "1 b; 2 b; a at 1: Conflicted; b at 1:"},
		{"then the name", slices.Concat(policy("a", 1, api, system), policy("b", 1, api, system)), "1 a; 2 a; a at 1:; b at 1: Conflicted"},
		{"a port's policy is no conflict", slices.Concat(policy("a", 1, api, system), policy("b", 2, api+", sectionName: two", system)),
			"1 a; 2 b; a at 1:; b at 1:"},
		{"an unknown port", policy("a", 1, api+", sectionName: nine", system), "a at 1: TargetNotFound"},
		{"an unknown Service", policy("a", 1, "name: other", system), "a at 0: TargetNotFound"},
		{"a missing CA", policy("a", 1, api, refs("ConfigMap", "gone")),
			"1 fails; 2 fails; a at 1: NoValidCACertificate InvalidCACertificateRef"},
		{"an unknown kind", policy("a", 1, api, refs("Bucket", "ca")), "1 fails; 2 fails; a at 1: NoValidCACertificate InvalidKind"},
		{"one valid CA suffices", policy("a", 1, api, refs("ConfigMap", "gone", "ca")), "1 a PEM; 2 a PEM; a at 1:  InvalidCACertificateRef"},
		{"an unread CA", policy("a", 1, api, refs("ConfigMap", "new")), "1 fails; 2 fails; a at 1:; reading"},
		{"an invalid policy", policy("a", 1, api, "wellKnownCACertificates: Other"), "1 fails; 2 fails; a at 1:"},
	} {
		if got := describe(cluster(t).Apply(c.policies...).Snapshot(), c.policies); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.why, got, c.want)
		}
	}
}
