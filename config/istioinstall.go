package config

import (
	"cmp"
	"encoding/json"
	"errors"

	"go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/mesh"
)

// DecodeWithIstio is [DecodeForKubernetes] that also returns Istio's meshConfigs and root certificate, which are not among the
// objects. Those without a namespace are in istioNamespace.
func DecodeWithIstio(files []File, defaultNamespace, istioNamespace string) ([]Object, []mesh.Finding, istio.Configuration) {
	var out istio.Configuration
	objects, findings := decodeFiles(files, defaultNamespace, true, func(doc document) {
		field := istioField(doc.root)
		if field == "" {
			return
		}
		meta := child(doc.root, "metadata")
		s := istio.Source{
			Kind: text(doc.root, "kind"), Namespace: cmp.Or(text(meta, "namespace"), istioNamespace, "default"), Name: text(meta, "name"),
			File: doc.file, Line: doc.root.Line,
		}
		value := child(doc.root, field)
		switch {
		case field == "spec":
			s.Text, s.Err = jsonText(value)
		case s.Name == istio.RootMap:
			s.Text, out.Root = text(value, istio.RootKey), &s
			out.Roots = append(out.Roots, s)
			return
		case child(value, istio.MeshKey).Kind != yaml.ScalarNode:
			s.Err = errors.New("data.mesh must be a string; write it as a block scalar (mesh: |)")
		default:
			s.Text = text(value, istio.MeshKey)
		}
		out.MeshConfigs = append(out.MeshConfigs, s)
	})
	return objects, findings, out
}

// Documents returns the objects of every kind in files, as decoded JSON. It omits those that cannot be read.
func Documents(files []File) (out []map[string]any) {
	in := reader{r: &report{}, whole: true, each: func(doc document) {
		if value, err := toJSON(doc.root); err == nil {
			out = append(out, value.(map[string]any)) // a document is a mapping
		}
	}}
	for _, f := range files {
		in.read(f)
	}
	return out
}

// istioField returns the field in which an object configures an Istio installation, or "" for any other object.
func istioField(root *yaml.Node) string {
	group, _ := splitAPIVersion(text(root, "apiVersion"))
	kind, name := text(root, "kind"), text(child(root, "metadata"), "name")
	switch {
	case group == "install.istio.io" && kind == "IstioOperator":
		return "spec"
	case group != "" || kind != "ConfigMap":
		return ""
	case name == istio.RootMap, istio.MayHoldMeshConfig(name) && child(child(root, "data"), istio.MeshKey) != nil:
		return "data"
	}
	return ""
}

func jsonText(n *yaml.Node) (string, error) {
	if n == nil {
		return "", nil
	}
	value, err := toJSON(n)
	if err != nil {
		return "", err
	}
	encoded, err := json.Marshal(value)
	return string(encoded), err
}
