package config

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/validate/content"
	mcsv1 "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"isthmus.dev/isthmus/mesh"
)

// exportedMetadata reads the labels and annotations that a ServiceExport passes to its ServiceImports.
func (m *maker) exportedMetadata() (labels, annotations map[string]string) {
	var export mcsv1.ServiceExport
	if err := json.Unmarshal(m.whole, &export); err != nil {
		m.problem(nil, "spec", "%v", err)
		return nil, nil
	}
	labels, annotations = export.Spec.ExportedLabels, export.Spec.ExportedAnnotations
	if err := mesh.CheckExported(labels, annotations); err != nil {
		m.invalid([]any{"spec"}, "the ServiceExport %v", err)("export fewer or shorter labels and annotations")
		return nil, nil
	}
	const fix = "use the syntax that Kubernetes requires in metadata"
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		if problems := append(content.IsLabelKey(key), content.IsLabelValue(labels[key])...); len(problems) > 0 {
			m.invalid([]any{"spec", "exportedLabels"}, "label %q: %s", key, problems[0])(fix)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		if problems := content.IsLabelKey(strings.ToLower(key)); len(problems) > 0 {
			m.invalid([]any{"spec", "exportedAnnotations"}, "annotation %q: %s", key, problems[0])(fix)
		}
	}
	return labels, annotations
}
