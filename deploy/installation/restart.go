package installation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Pod identifies a pod and its controller.
type Pod struct {
	Namespace, Name  string
	OwnerKind, Owner string // empty without a controller
	TemplateHash     string // the label pod-template-hash
	ProxyImage       string // of the injected sidecar or gateway, if known
}

// Restarts lists pods and the commands that replace them.
type Restarts struct {
	Pods     []string `json:"pods"`     // NAMESPACE/NAME, sorted
	Commands []string `json:"commands"` // one per namespace
	Manual   []string `json:"manual"`   // the pods that no command replaces
}

// RestartsOf groups pods by the workloads that `kubectl rollout restart` accepts.
func RestartsOf(pods []Pod) Restarts {
	var out Restarts
	workloads := map[string][]string{}
	for _, p := range pods {
		name := p.Namespace + "/" + p.Name
		out.Pods = append(out.Pods, name)
		if workload := p.workload(); workload != "" {
			workloads[p.Namespace] = append(workloads[p.Namespace], workload)
		} else {
			out.Manual = append(out.Manual, name)
		}
	}
	for _, namespace := range slices.Sorted(maps.Keys(workloads)) {
		slices.Sort(workloads[namespace])
		out.Commands = append(out.Commands, fmt.Sprintf("kubectl -n %s rollout restart %s", namespace, strings.Join(slices.Compact(workloads[namespace]), " ")))
	}
	slices.Sort(out.Pods)
	slices.Sort(out.Manual)
	return out
}

// workload returns the pod's workload as kubectl names it, or "" if it has none that can be restarted.
func (p Pod) workload() string {
	switch {
	case p.OwnerKind == "ReplicaSet" && p.TemplateHash != "":
		return "deployment/" + strings.TrimSuffix(p.Owner, "-"+p.TemplateHash)
	case p.OwnerKind == "StatefulSet", p.OwnerKind == "DaemonSet":
		return strings.ToLower(p.OwnerKind) + "/" + p.Owner
	}
	return ""
}
