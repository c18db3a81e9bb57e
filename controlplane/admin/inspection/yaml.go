package inspection

import (
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/redact"
)

// podYAML renders what the mesh uses of a pod. Its containers are omitted, because their environment can hold credentials.
func podYAML(w *mesh.Workload) (string, error) {
	spec, state := object{"serviceAccountName": w.ServiceAccount}, object{}
	if w.Node != "" {
		spec["nodeName"] = w.Node
	}
	if w.HostNetwork {
		spec["hostNetwork"] = true
	}
	if w.Address.IsValid() {
		state["podIP"] = w.Address.String()
	}
	if w.SecondAddress.IsValid() {
		state["podIPs"] = []object{{"ip": w.Address.String()}, {"ip": w.SecondAddress.String()}}
	}
	out, err := yaml.Marshal(object{
		"apiVersion": "v1", "kind": kindPod, "spec": spec, "status": state,
		"metadata": object{"name": w.Name.Name, "namespace": w.Name.Namespace, "labels": w.Labels},
	})
	return string(out), err
}

// redactedYAML renders a stored object without values that may be credentials.
func redactedYAML(stored []byte) (string, error) {
	out, err := yaml.JSONToYAML(redact.JSON(stored))
	return string(out), err
}
