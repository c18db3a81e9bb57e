package admin

import (
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

func TestApplyRejectsOnlyNewMisspeltRestrictions(t *testing.T) {
	l := newLab(t)
	export := func(annotations string) string {
		return `{"apiVersion": "multicluster.x-k8s.io/v1beta1", "kind": "ServiceExport",
  "metadata": {"name": "ratings", "namespace": "shop", "annotations": {` + annotations + `}}}`
	}
	expect := func(annotations string, applied bool) {
		t.Helper()
		response, err := l.apply(t, export(annotations), nil)
		if err != nil || response.GetApplied() != applied || !strings.Contains(fmt.Sprint(response), mesh.CodeLostRestriction) {
			t.Errorf("%s: got %v, %v; want a finding, and applied: %t", annotations, response, err, applied)
		}
	}
	const misspelt = `"isthmus.dev/exportTo": "west"`
	expect(misspelt, false)
	name := mesh.ObjectName{Kind: config.KindServiceExport, Namespace: "shop", Name: "ratings"}
	if _, err := l.store.Commit(t.Context(), config.Change{Name: name, JSON: []byte(export(misspelt))}); err != nil {
		t.Fatal(err)
	}
	expect(misspelt+`, "team": "a"`, true)
	expect(`"isthmus.dev/exportTo": "east"`, false)
}
