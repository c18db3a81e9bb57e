package inject

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// The SPIFFE Workload API of a pod (https://github.com/spiffe/spiffe/blob/main/standards/SPIFFE_Workload_API.md): a folder that its containers
// share, with the sidecar's socket.
const (
	apiVolume = "isthmus-workload-api"
	apiDir    = "/run/spiffe"
	apiSocket = "workload.sock"
	// endpointEnv is where clients of it look.
	endpointEnv = "SPIFFE_ENDPOINT_SOCKET"
)

// shareWorkloadAPI gives the pod's regular containers the Workload API.
func (p *patch) shareWorkloadAPI() {
	for i := range p.pod.Spec.Containers {
		p.operations = append(p.operations, identified(fmt.Sprintf("%s/%d", containersPath, i), &p.pod.Spec.Containers[i])...)
	}
}

// identified are the changes by which a container's programs find the Workload API, unless they have one already.
func identified(at string, c *corev1.Container) []Operation {
	if slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool { return e.Name == endpointEnv }) ||
		slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.MountPath == apiDir }) {
		return nil
	}
	return []Operation{
		added(at+"/env", len(c.Env) == 0, corev1.EnvVar{Name: endpointEnv, Value: "unix://" + apiDir + "/" + apiSocket}),
		added(at+"/volumeMounts", len(c.VolumeMounts) == 0, corev1.VolumeMount{Name: apiVolume, MountPath: apiDir, ReadOnly: true}),
	}
}

// added puts a value at the end of a list, or makes the list.
func added(list string, empty bool, value any) Operation {
	if empty {
		return Operation{Op: "add", Path: list, Value: []any{value}}
	}
	return Operation{Op: "add", Path: list + "/-", Value: value}
}
