package chart

import (
	"strings"
	"testing"
)

func TestDashboardValues(t *testing.T) {
	const args = "Deployment/isthmus-dashboard spec.template.spec.containers.0.args"
	const oidc = "externalURL: 'https://mesh.example.com', " +
		"oidc: {issuer: 'https://login.example.com', clientID: isthmus, clientSecretName: s}"
	for values, want := range map[string]map[string]string{
		"": {"Service/isthmus-dashboard": "", "ClusterRole/isthmus-dashboard": ""},
		"dashboard: {enabled: true}": {
			args: "[--kubernetes --listen=:8080]", "Service/isthmus-dashboard spec.ports": "port:80",
			"ClusterRole/isthmus-dashboard rules": "resources:[namespaces] verbs:[list]]]", // and no later rule

			"Deployment/isthmus-controlplane spec.template.spec.containers.0.args": "--require-admin-permission",
		},
		"dashboard: {enabled: true, env: [{name: HTTPS_PROXY, value: 'http://proxy.test:3128'}]}": {
			"Deployment/isthmus-dashboard spec.template.spec.containers.0.env": "name:HTTPS_PROXY value:http://proxy.test:3128",
		},
		"dashboard: {enabled: true, allowWrites: true, " + oidc + ", groups: [{name: a, view: [shop, web], tap: ['*']}]}": {
			args: "--grant=view:a=shop,web --grant=tap:a=*]", "ClusterRole/isthmus-dashboard rules": "[virtualservices] verbs:[get update]",
			"Deployment/isthmus-dashboard spec.template.spec.volumes": "key:client-secret",

			"Deployment/isthmus-controlplane spec.template.spec.containers.0.args": "--dashboard-url=https://mesh.example.com",
		},
	} {
		rendered, err := renderFile(t, values)
		if err != nil {
			t.Fatalf("%s: %v", values, err)
		}
		expectValues(t, rendered, want)
	}
	for values, want := range map[string]string{
		"{dashboard: {enabled: true}, controlPlane: {requireAdminPermission: false}}": "an administrator",
		"dashboard: {enabled: true, oidc: {issuer: 'https://login.example.com'}}":     "dashboard.oidc.clientID",
		"dashboard: {enabled: true, groups: [{name: a}]}":                             "dashboard.oidc.issuer",
	} {
		if _, err := renderFile(t, values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", values, err, want)
		}
	}
}

func TestChartRejectsWhatWouldStopTheDashboard(t *testing.T) {
	const valid = "dashboard: {enabled: true, externalURL: 'https://mesh.test', " +
		"oidc: {issuer: 'https://login.test', clientID: c, scopes: [email]}, groups: [{name: team, tap: ['shop']}]}"
	for _, c := range []struct{ old, new, want string }{
		{"https://mesh.test", "HTTP://[fd00::1]:8080/", ""},
		{"https://login.test", "http://127.0.0.1:9000/realms/a%20b", ""},
		{"shop", "shop,web", ""},
		{"https://mesh.test", "mesh.test", "externalURL"},
		{"mesh.test", "mesh.test/ui", "externalURL"},
		{"mesh.test", "mesh.test:https", "externalURL"},
		{"https://login", "http://login", "oidc.issuer"},
		{"email", `a"b`, "oidc.scopes"},
		{"team", "''", "groups[0].name"},
		{"shop", "shop, web", "groups[0].tap"},
		{"shop", "team-*", "groups[0].tap"},
		{"shop", "", "groups[0].tap"},
	} {
		_, err := renderFile(t, strings.Replace(valid, c.old, c.new, 1))
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.new, err, c.want)
		}
	}
}

func TestEndlessValuesFileIsRejected(t *testing.T) {
	if err := AddValues(map[string]any{}, []string{"/dev/zero"}, nil); err == nil || !strings.Contains(err.Error(), "larger than") {
		t.Errorf("got %v", err)
	}
}
