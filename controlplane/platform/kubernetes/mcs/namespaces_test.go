package mcs

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	mcsv1 "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule"
)

// put creates or replaces a core object. annotations and spec are members of JSON objects.
func (l *leaderLab) put(kind, namespace, name, annotations, spec string) {
	u := &unstructured.Unstructured{}
	l.must(u.UnmarshalJSON(fmt.Appendf(nil, `{"apiVersion": "v1", "kind": %q, "metadata": {"namespace": %q, "name": %q, "annotations": {%s}},
		"spec": {%s}}`, kind, namespace, name, annotations, spec)))
	api := l.api.Resource(schema.GroupVersionResource{Version: "v1", Resource: strings.ToLower(kind) + "s"}).Namespace(namespace)
	_, err := api.Update(l.t.Context(), u, metav1.UpdateOptions{})
	if apierrors.IsNotFound(err) {
		_, err = api.Create(l.t.Context(), u, metav1.CreateOptions{})
	}
	l.must(err)
}

func TestNamespaceExportsItsServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeaderLab(t)
		expect := func(stage, want string) {
			l.send()
			var got []string
			for _, name := range l.exports.names() {
				got = append(got, name.Name+"="+l.exports.get(name).Annotations[settings.ExportTo.Key])
			}
			if slices.Sort(got); strings.Join(got, " ") != want {
				t.Errorf("%s: exports %v, want %s", stage, got, want)
			}
		}
		const port, on = `"ports": [{"port": 80}]`, `"isthmus.dev/export": "true", `
		l.put("Namespace", "", "shop", "", "")
		for name, annotations := range map[string]string{
			"web": `"isthmus.dev/export": "true"`, "own": "", "out": `"isthmus.dev/export": "false"`, "bad": `"isthmus.dev/export": "no"`,
			"misspelt": `"isthmus.dev/exprot": "false"`, "misplaced": `"isthmus.dev/export-to": "north"`,
		} {
			l.put("Service", "shop", name, annotations, port)
		}
		l.put("Service", "shop", "alias", "", port+`, "type": "ExternalName"`)
		l.put("Service", "bank", "elsewhere", "", port)
		l.lead()
		l.create(l.exports.kind, mesh.ServiceName{Namespace: "shop", Name: "own"})
		expect("no annotation", "own=")
		l.put("Namespace", "", "shop", on+`"isthmus.dev/exportTo": "west"`, "")
		expect("a misspelt restriction", "own=")
		l.put("Namespace", "", "shop", on+`"isthmus.dev/export-to": "west"`, "")
		expect("the annotation", "own= web=west")
		l.put("Service", "shop", "db", "", port)
		l.put("Service", "shop", "job", "", port)
		expect("new Services", "db=west job=west own= web=west")

		_, err := l.exports.update(t.Context(), l.exports.get(web), func(e *mcsv1.ServiceExport) { e.Annotations[settings.ExportTo.Key] = "x" })
		l.must(err)
		db := mesh.ServiceName{Namespace: "shop", Name: "db"}
		_, err = l.exports.update(t.Context(), l.exports.get(db), func(e *mcsv1.ServiceExport) {
			e.Annotations[settings.Drain.Key] = "true"
		})
		l.must(err)
		l.must(l.services.api().Namespace("shop").Delete(t.Context(), "job", metav1.DeleteOptions{}))
		l.put("Namespace", "", "shop", on+`"isthmus.dev/export-to": "north"`, "")
		expect("edits", "db=north own= web=x")
		if l.exports.get(db).Annotations[settings.Drain.Key] != "true" {
			t.Error("the namespace's change has ended the drain")
		}
		l.lead()
		expect("a new leader", "db=north own= web=x")
		l.stop()
		l.put("Namespace", "", "shop", "", "")
		l.lead()
		expect("turned off between leaders", "own= web=x")
	})
}

func TestAppliedExportOutlastsItsNamespacesAnnotation(t *testing.T) {
	const apply, update = metav1.ManagedFieldsOperationApply, metav1.ManagedFieldsOperationUpdate
	for manager, c := range map[string]struct {
		operation               metav1.ManagedFieldsOperationType
		subresource, annotation string
		stays                   bool
	}{
		"kustomize-controller":      {operation: apply, stays: true},
		"kubectl-client-side-apply": {operation: update, annotation: "kubectl.kubernetes.io/last-applied-configuration", stays: true},
		"helm":                      {operation: update, annotation: "meta.helm.sh/release-name", stays: true},
		"policy-engine":             {operation: update, annotation: "example.com/patched"},
		"status-writer":             {operation: apply, subresource: "status"},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLeaderLab(t)
			l.put("Namespace", "", "shop", `"isthmus.dev/export": "true"`, "")
			l.put("Service", "shop", "web", "", `"ports": [{"port": 80}]`)
			l.lead()
			_, err := l.exports.update(t.Context(), l.exports.get(web), func(e *mcsv1.ServiceExport) {
				e.Labels = map[string]string{"team": "shop"}
				e.ManagedFields = []metav1.ManagedFieldsEntry{{Manager: manager, Operation: c.operation, Subresource: c.subresource}}
				if c.annotation != "" {
					e.Annotations[c.annotation] = "x"
				}
			})
			l.must(err)
			l.put("Namespace", "", "shop", "", "")
			l.send()
			if stays := l.exports.get(web) != nil; stays != c.stays {
				t.Errorf("after a write by %s, the export stays: %t, want %t", manager, stays, c.stays)
			}
		})
	}
}

func TestNamespaceSkipsPrivateServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeaderLab(t)
		expect := func(want string) {
			t.Helper()
			if got := fmt.Sprint(slices.SortedFunc(slices.Values(l.exports.names()), mesh.ServiceName.Compare)); got != want {
				t.Errorf("exports %s, want %s", got, want)
			}
		}
		const port, hidden, on = `"ports": [{"port": 80}]`, `"networking.istio.io/exportTo": "., bank"`, `"isthmus.dev/export": "true"`
		l.put("Namespace", "", "shop", on, "")
		l.put("Service", "shop", "web", "", port)
		l.put("Service", "shop", "public", `"networking.istio.io/exportTo": "., *"`, port)
		l.put("Service", "shop", "hidden", hidden, port)
		l.put("Service", "shop", "meant", hidden+", "+on, port)
		l.put("Service", "shop", "node", "", port+`, "internalTrafficPolicy": "Local"`)
		name := mesh.ObjectName{Kind: "MeshSettings", Namespace: mesh.SystemNamespace, Name: "default"}
		private := &rule.Mesh{Exports: rule.ExportDefaults{Services: rule.ExportTo{"."}}}
		l.lead(mesh.SetObject{Name: name, Value: &rule.Object{Name: name, Mesh: private}})
		expect("[shop/meant shop/public]")
		l.send(mesh.SetObject{Name: name})
		expect("[shop/meant shop/public shop/web]")
		l.put("Service", "shop", "web", hidden, port)
		l.send()
		expect("[shop/meant shop/public shop/web]")
		if got := l.Checks(); len(got) != 1 || !strings.HasSuffix(got[0].Message, ": shop/web") {
			t.Errorf("the checks are %v, want one that names only shop/web", got)
		}
	})
}
