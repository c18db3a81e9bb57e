package kube

import (
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/discovery/kube/apiserver/apiservertest"
)

func TestPurgeKeepsGatewayAPICRDsTogether(t *testing.T) {
	crd := func(plural, group string) string {
		return fmt.Sprintf("apiextensions.k8s.io/v1 CustomResourceDefinition %s metadata: labels: {%s: %s}; spec: {group: %s, names: {plural: %[1]s}}, status: {storedVersions: [v1]}",
			plural, definedBy, installer, group)
	}
	for want, objects := range map[string][]string{
		"sidecars gatewayclasses gateways": nil,
		"sidecars":                         {"gateway.networking.k8s.io/v1 Gateway shop/web"},
	} {
		objects = append(objects, crd("gatewayclasses", "gateway.networking.k8s.io"), crd("gateways", "gateway.networking.k8s.io"), crd("sidecars", "networking.istio.io"))
		s, client := newInstallServer(t, apiservertest.Documents(objects...))
		err := client.Purge(t.Context(), func(string) {})
		var deleted []string
		for step := range strings.SplitSeq(s.History(), "; ") {
			if name, ok := strings.CutPrefix(step, "delete "); ok {
				deleted = append(deleted, name)
			}
		}
		if got := strings.Join(deleted, " "); got != want || err != nil {
			t.Errorf("deleted %q, want %q; error: %v", got, want, err)
		}
	}
}
