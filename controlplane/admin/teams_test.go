package admin

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/scope"
)

func TestTeamFilesStayInTheirNamespaces(t *testing.T) {
	const export = "{apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport, metadata: {name: api, namespace: NS}}\n"
	in := func(namespace string) string { return strings.ReplaceAll(export, "NS", namespace) }
	for _, tt := range []struct {
		reason, yaml, fallback string
		allowed                bool
	}{
		{"its own namespace", in("shop"), "vault", true},
		{"its own namespace as the default", in(`""`), "shop", true},
		{"another namespace as the default", in(`""`), "vault", false},
		{"the namespace default", in(`""`), "", false},
		{"a second document", in("shop") + "---\n" + in("vault"), "shop", false},
		{"an item of a list", "{apiVersion: v1, kind: List, items: [" + in("vault") + "]}", "shop", false},
		{"the method reports a syntax error", "{", "shop", true},
	} {
		changes := []*adminpb.ExplainChange{{Text: "file:f.yaml", Yaml: []byte(tt.yaml)}}
		for _, request := range []any{
			&adminpb.ApplyRequest{DefaultNamespace: tt.fallback, Files: []*adminpb.File{{Name: "f.yaml", Yaml: []byte(tt.yaml)}}},
			&adminpb.ForecastRequest{Namespace: tt.fallback, Changes: changes},
			&adminpb.ExplainRequest{Namespace: tt.fallback, Changes: changes},
		} {
			if err := checkFiles(scope.Of("shop"), request); (err == nil) != tt.allowed {
				t.Errorf("%s, in a %T: %v; allowed: want %t", tt.reason, request, err, tt.allowed)
			}
		}
	}
}
