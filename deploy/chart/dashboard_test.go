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
		"dashboard: {enabled: true, allowWrites: true, " + oidc + ", groups: [{name: a, view: [shop, web], tap: ['*']}]}": {
			args: "--grant=view:a=shop,web --grant=tap:a=*]", "ClusterRole/isthmus-dashboard rules": "[virtualservices] verbs:[get update]",
			"Deployment/isthmus-dashboard spec.template.spec.volumes": "key:client-secret",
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
