package config

import (
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestMistakenKeys(t *testing.T) {
	const (
		export     = "apiVersion: multicluster.x-k8s.io/v1beta1\nkind: ServiceExport\nmetadata: {name: web, %s}"
		exported   = "apiVersion: multicluster.x-k8s.io/v1beta1\nkind: ServiceExport\nmetadata: {name: web}\nspec: {%s}"
		service    = "apiVersion: v1\nkind: Service\nmetadata: {name: web, %s}\nspec: {ports: [{name: http, port: 80}]}"
		policy     = "apiVersion: networking.istio.io/v1\nkind: DestinationRule\nmetadata: {name: web, %s}\nspec: {host: web}"
		meshWide   = "apiVersion: isthmus.dev/v1alpha1\nkind: MeshSettings\nmetadata: {name: default, namespace: isthmus-system, %s}"
		namespace  = "apiVersion: v1\nkind: Namespace\nmetadata: {name: shop, %s}"
		deployment = "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: web}\nspec: {template: {metadata: {%s}}}"
		route      = "apiVersion: networking.istio.io/v1\nkind: VirtualService\nmetadata: {name: web, %s}\n" +
			"spec: {hosts: [web], http: [{route: [{destination: {host: web}}]}]}"
		lost, ignored = mesh.CodeLostRestriction, mesh.CodeAnnotation
	)
	for _, c := range []struct{ form, keys, code, fix string }{
		{export, "annotations: {isthmus.dev/exportTo: a}", lost, "did you mean isthmus.dev/export-to?"},
		{export, "annotations: {isthmus.io/export_to: a}", lost, "export-to"},
		{export, "annotations: {mesh.isthmus.dev/export-to-clusters: a}", lost, "export-to"},
		{export, "annotations: {networking.istio.io/exportTo: a}", ignored, "export-to"},
		{export, "annotations: {export-to: a}", ignored, "export-to"},
		{export, "annotations: {isthmus.dev/sidecar-required: 'true'}", lost, "require-sidecar"},
		{export, "labels: {isthmus.dev/export-to: a}", lost, "as an annotation"},
		{export, "annotations: {isthmus.dev/export-to: 'a,b', isthmus.dev/exportTo: a}", lost, "export-to"},
		{export, "annotations: {isthmus.dev/export-to: a}, labels: {isthmus.dev/export-to: a}", ignored, "as an annotation"},
		{export, "annotations: {isthmus.dev/owner: a}", ignored, "remove it"},
		{export, "annotations: {example.com/export-to: a, isthmus.example.com/team: a, '': a}", "", ""},
		{exported, "exportedAnnotations: {isthmus.dev/export-to: a}", lost, "on a ServiceExport"},
		{service, "annotations: {isthmus.dev/export-to: a}", lost, "on a ServiceExport"},
		{service, "annotations: {networking.istio.io/exportTo: a}, labels: {isthmus.dev/import: web}", "", ""},
		{policy, "annotations: {isthmus.dev/boundaries: region/eu}", lost, "boundary"},
		{policy, "annotations: {isthmus.dev/failover-treshold: '1'}", ignored, "failover-threshold"},
		{policy, "annotations: {boundary: pci}", ignored, "isthmus.dev/boundary"},
		{policy, "labels: {boundary: pci}", "", ""},
		{route, "annotations: {isthmus.dev/boundary: region/eu}", lost, "DestinationRule or MeshSettings"},
		{route, "annotations: {isthmus.dev/global: 'true'}", "", ""},
		{meshWide, "annotations: {isthmus.dev/trustEdge: 'false'}", lost, "trust-edge"},
		{namespace, "annotations: {isthmus.dev/boundary: region/eu}", lost, "DestinationRule"},
		{namespace, "annotations: {isthmus.dev/inject: enabled}", ignored, "as a label"},
		{namespace, "labels: {isthmus.dev/injection: enabled}", ignored, "isthmus.dev/inject?"},
		{namespace, "annotations: {isthmus.dev/export-to: a}", lost, "on a ServiceExport"},
		{namespace, "annotations: {isthmus.dev/export-to: a, isthmus.dev/export: 'true'}", "", ""},
		{export, "annotations: {isthmus.dev/export: a}", lost, "export-to"},
		{namespace, "labels: {isthmus.dev/inject: enabled}", "", ""},
		{deployment, "annotations: {isthmus.dev/preserveSource: 'true'}", ignored, "preserve-source"},
		{deployment, "annotations: {isthmus.dev/preserve-source: 'true'}, labels: [odd]", "", ""},
	} {
		text := fmt.Sprintf(c.form, c.keys)
		check := func(findings []mesh.Finding, rejected bool) {
			var code, fix string
			for _, f := range findings {
				if f.Code != mesh.CodeSkipped {
					code, fix = code+f.Code, f.Fix
				}
			}
			if code != c.code || !strings.Contains(fix, c.fix) || HasError(findings) != rejected {
				t.Errorf("%s\ngot %swant %q with %q, rejected: %t", text, render(findings), c.code, c.fix, rejected)
			}
		}
		objects, findings := Decode([]File{{Data: []byte(text)}}, "shop")
		if check(findings, c.code == lost); c.form == namespace || c.form == deployment {
			continue
		}
		value, findings := Compile(objects[0])
		if check(findings, false); value == nil {
			t.Errorf("%s\nis not in force once stored", text)
		}
	}
}

func TestLostRestrictionIsNotCrowdedOut(t *testing.T) {
	text := "apiVersion: multicluster.x-k8s.io/v1beta1\nkind: ServiceExport\nmetadata:\n name: web\n annotations:\n"
	for i := range 2 * maxOfObject {
		text += fmt.Sprintf("  isthmus.dev/a%d: x\n  isthmus.dev/z%[1]d: x\n", i)
	}
	objects, findings := Decode([]File{{Data: []byte(text + "  isthmus.dev/exportTo: a")}}, "shop")
	if _, stored := Compile(objects[0]); !HasError(findings) || stored[len(stored)-1].Code != mesh.CodeLostRestriction {
		t.Errorf("got %s and, once stored, %s", render(findings), render(stored))
	}
}
