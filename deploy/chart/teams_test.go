package chart

import (
	"slices"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	"sigs.k8s.io/yaml"
)

func TestTeamRolesWriteOnlyWhatStaysInANamespace(t *testing.T) {
	want := map[string]string{
		"isthmus-view": "serviceaccounts/token",
		"isthmus-edit": "authorizationpolicies backendtlspolicies destinationrules grpcroutes httproutes peerauthentications ratelimits " +
			"requestauthentications serviceaccounts/token serviceexports sidecars tcproutes telemetries tlsroutes virtualservices",
	}
	for values, aggregated := range map[string]bool{"": false, "teams: {aggregateRoles: true}": true} {
		rendered, err := renderFile(t, values)
		if err != nil {
			t.Fatal(err)
		}
		found := 0
		for document := range strings.SplitSeq(rendered, "\n---\n") {
			var role rbacv1.ClusterRole
			if err := yaml.Unmarshal([]byte(document), &role); err != nil {
				t.Fatal(err)
			}
			if want[role.Name] == "" {
				continue
			}
			found++
			var written []string
			for _, r := range role.Rules {
				if !slices.Equal(r.Verbs, []string{"get", "list", "watch"}) {
					written = append(written, r.Resources...)
				}
			}
			slices.Sort(written)
			if got := strings.Join(written, " "); got != want[role.Name] {
				t.Errorf("%s may write %s, want %s", role.Name, got, want[role.Name])
			}
			label := "rbac.authorization.k8s.io/aggregate-to-" + strings.TrimPrefix(role.Name, "isthmus-")
			if got := role.Labels[label] == "true"; got != aggregated {
				t.Errorf("with %q, %s is aggregated: %t, want %t", values, role.Name, got, aggregated)
			}
		}
		if found != len(want) {
			t.Errorf("with %q, the chart has %d of the roles, want %d", values, found, len(want))
		}
	}
}

func TestEveryUserMayOnlyGetTheWebhookPort(t *testing.T) {
	rendered, err := renderFile(t, "")
	if err != nil {
		t.Fatal(err)
	}
	const rules = "[map[apiGroups:[] resourceNames:[https:isthmus-webhook:443] resources:[services/proxy] verbs:[get]]]"
	expectValues(t, rendered, map[string]string{
		"RoleBinding/isthmus-teams roleRef": "kind:Role name:isthmus-teams",
		"Role/isthmus-teams rules":          rules,
	})
}

func TestEmptyTeamGroupsCloseTheAPI(t *testing.T) {
	rendered, err := renderFile(t, "teams: {groups: []}")
	if err != nil {
		t.Fatal(err)
	}
	expectValues(t, rendered, map[string]string{
		"RoleBinding/isthmus-teams": "", "Deployment/isthmus-controlplane spec.template.spec.containers.0.args": "--no-teams",
	})
}
