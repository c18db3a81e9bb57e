package chart

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	rbacv1 "k8s.io/api/rbac/v1"
	"sigs.k8s.io/yaml"
)

// permissionsOf follows the chart's bindings, and returns a service account's permissions as sorted rows of a table.
func permissionsOf(t *testing.T, values, account string) (rows []string) {
	t.Helper()
	rendered, err := renderFile(t, values)
	if err != nil {
		t.Fatal(err)
	}
	rules := map[string][]rbacv1.PolicyRule{}
	var bindings []rbacv1.RoleBinding
	for document := range strings.SplitSeq(rendered, "\n---\n") {
		var o struct {
			rbacv1.RoleBinding
			Rules []rbacv1.PolicyRule
		}
		if err := yaml.Unmarshal([]byte(document), &o); err != nil {
			t.Fatal(err)
		}
		rules[o.Kind+"/"+o.Name] = append(rules[o.Kind+"/"+o.Name], o.Rules...)
		if o.Name == "isthmus-teams" { // every user has it; see TestEveryUserMayOnlyGetTheWebhookPort
			continue
		}
		if slices.ContainsFunc(o.Subjects, func(s rbacv1.Subject) bool { return s.Name == account || s.Kind != "ServiceAccount" }) {
			bindings = append(bindings, o.RoleBinding)
		}
	}
	for _, b := range bindings {
		bound, scope := rules[b.RoleRef.Kind+"/"+b.RoleRef.Name], b.Namespace
		if len(bound) == 0 {
			t.Errorf("%s %s binds a role that is not in the chart", b.Kind, b.Name)
		}
		if scope == "" {
			scope = "cluster-wide"
		}
		for _, r := range bound {
			row := fmt.Sprintf("| %s | %s | %s | %s |", strings.Join(r.Verbs, ", "), whatOf(r), scope, strings.Join(r.ResourceNames, ", "))
			rows = append(rows, strings.ReplaceAll(row, "  ", " "))
		}
	}
	slices.Sort(rows)
	return rows
}

// TestRights pins the default permissions to the tables in docs/security.md.
func TestRights(t *testing.T) {
	guide, err := os.ReadFile("../../docs/security.md")
	if err != nil {
		t.Fatal(err)
	}
	rest := string(guide)
	for _, account := range []string{"isthmus-controlplane", "isthmus-provisioner"} {
		_, rest, _ = strings.Cut(rest, "| Verbs | Resources | Scope | Resource names |\n|---|---|---|---|\n")
		table, _, _ := strings.Cut(rest, "\n\n")
		if diff := cmp.Diff(slices.Sorted(strings.SplitSeq(table, "\n")), permissionsOf(t, "", account)); diff != "" {
			t.Errorf("%s (-docs/security.md +chart):\n%s", account, diff)
		}
	}
}

func TestSensitivePermissionsStayInTheirNamespaces(t *testing.T) {
	const features = "{machines: {enabled: true}, cni: {enabled: true}, ingress: {enabled: true}}"
	for _, c := range []struct{ values, account, want string }{
		{features, "isthmus-controlplane", "[isthmus-system]"},
		{"gatewayAPI: {namespaces: [b, '1', b]}", "isthmus-provisioner", "[1 b]"},
		{"gatewayAPI: {gateways: false}", "isthmus-provisioner", "[]"},
	} {
		var scopes []string
		for _, row := range permissionsOf(t, c.values, c.account) {
			for _, resource := range []string{" secrets", " deployments", " serviceaccounts", " roles", " rolebindings"} {
				if strings.Contains(row, resource) {
					scopes = append(scopes, strings.Split(row, " | ")[2])
				}
			}
		}
		slices.Sort(scopes)
		if got := fmt.Sprint(slices.Compact(scopes)); got != c.want {
			t.Errorf("with %s, %s has sensitive permissions in %s, want %s", c.values, c.account, got, c.want)
		}
	}
}

func TestProvisionerIsScheduledLikeTheControlPlane(t *testing.T) {
	rendered, err := renderFile(t, "controlPlane: {tolerations: [{key: infra}], resources: {limits: {memory: 1Gi}}}")
	if err != nil {
		t.Fatal(err)
	}
	const pod = "Deployment/isthmus-provisioner spec.template.spec."
	expectValues(t, rendered, map[string]string{
		pod + "tolerations":            "key:infra",
		pod + "containers.0.resources": "limits:map[memory:1Gi] requests:map[cpu:10m",
	})
}

func TestAdminPermissionIsLeftToTheControlPlaneUnlessSet(t *testing.T) {
	for value, want := range map[string]string{"null": "", "true": "\n", "false": "=false\n"} {
		rendered, err := renderFile(t, "controlPlane: {requireAdminPermission: "+value+"}")
		_, rest, found := strings.Cut(rendered, "--require-admin-permission")
		if err != nil || found != (want != "") || !strings.HasPrefix(rest, want) {
			t.Errorf("%s: the flag continues with %.10q, want %q; error: %v", value, rest, want, err)
		}
	}
}

// whatOf is what a rule is about, in the table's words.
func whatOf(r rbacv1.PolicyRule) string {
	groups := strings.Join(r.APIGroups, ", ")
	switch r.Resources[0] {
	case "*":
		return "all resources in " + groups
	case "*/status":
		return "status of all resources in " + groups
	}
	var all []string
	for _, one := range r.Resources {
		if groups != "" {
			one += "." + groups
		}
		all = append(all, one)
	}
	return strings.Join(all, ", ")
}
