package chart

import (
	"bytes"
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/util/yaml"
)

// TestRights: the table in docs/security.md has what the control plane may do, and nothing else.
func TestRights(t *testing.T) {
	text, err := Render(Options{Version: "v1"})
	if err != nil {
		t.Fatal(err)
	}
	var want []string
	decoder := yaml.NewYAMLOrJSONDecoder(bytes.NewReader(text), 4096)
	for {
		var o rbacv1.Role // of a ClusterRole it has what counts here
		if err := decoder.Decode(&o); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		if o.Name != "isthmus-controlplane" && o.Name != "isthmus-imports" && o.Name != "isthmus-gateways" || o.Kind != "Role" && o.Kind != "ClusterRole" {
			continue
		}
		where := "cluster-wide"
		if o.Kind == "Role" {
			where = o.Namespace
		}
		for _, r := range o.Rules {
			want = append(want, strings.Join([]string{strings.Join(r.Verbs, ", "), whatOf(r), where, strings.Join(r.ResourceNames, ", ")}, " | "))
		}
	}
	guide, err := os.ReadFile("../../docs/security.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(guide), "| Verbs | Resources | Scope | Resource names |\n|---|---|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	var got []string
	for _, line := range strings.Split(table, "\n") {
		got = append(got, strings.TrimSpace(strings.TrimSuffix(strings.TrimPrefix(line, "| "), "|")))
	}
	for i := range want {
		want[i] = strings.TrimSpace(want[i])
		if i >= len(got) || strings.TrimSpace(got[i]) != want[i] {
			t.Errorf("right %d of the chart is\n| %s |\ndocs/security.md has another or none there", i+1, want[i])
		}
	}
	if len(got) != len(want) || len(want) < 10 {
		t.Errorf("the table has %d rows, the chart %d rights", len(got), len(want))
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
