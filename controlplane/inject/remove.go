package inject

import (
	"encoding/json"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Remove returns the patch that takes the sidecar out of a pod, and restores the application's probes, hooks and Prometheus
// annotations. Image pull secrets and volumes from annotations remain, because the pod may have had them before.
func Remove(r Request) (Decision, error) {
	at := indexOf(r.Pod.Spec.InitContainers, mesh.SidecarContainer)
	if at < 0 {
		return Decision{Skipped: "it has no Isthmus sidecar"}, nil
	}
	const fix = "apply the original manifest instead"
	sidecar, probes := &r.Pod.Spec.InitContainers[at], map[string]Probe{}
	if i := slices.IndexFunc(sidecar.Env, func(e corev1.EnvVar) bool { return e.Name == probesEnv }); i >= 0 {
		if json.Unmarshal([]byte(sidecar.Env[i].Value), &probes) != nil {
			return Decision{}, hint.Wrap(fmt.Errorf("variable %s of container %s is damaged", probesEnv, sidecar.Name), fix)
		}
	}
	p := &patch{pod: r.Pod}
	if err := p.withdraw(sidecar, probes); err != nil {
		return Decision{}, hint.Wrap(err, fix)
	}
	return Decision{Patch: p.operations}, nil
}
