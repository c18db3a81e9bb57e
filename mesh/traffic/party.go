package traffic

import (
	"cmp"
	"fmt"
	"strings"

	"isthmus.dev/isthmus/mesh"
)

// Labels by which Istio lets people say what a workload is called.
const (
	labelWorkload = "service.istio.io/workload-name"
	labelName     = "service.istio.io/canonical-name"
	labelRevision = "service.istio.io/canonical-revision"
)

// Of is what a workload of cluster c is called in all that is counted
// (https://istio.io/latest/docs/reference/config/labels/#ServiceCanonicalName). Instances that share app and version are one
// workload, whatever their own names, unless a label says otherwise.
func Of(c mesh.ClusterName, w *mesh.Workload) Party {
	// What is no name, Kubernetes would not have as a label.
	first := func(labels ...string) string {
		for _, l := range labels {
			if value := w.Labels[l]; isName(value) {
				return value
			}
		}
		return ""
	}
	p := Party{
		Cluster: c, Namespace: w.Name.Namespace, Workload: first(labelWorkload),
		App:     first(labelName, "app.kubernetes.io/name", "app"),
		Version: first(labelRevision, "app.kubernetes.io/version", "version"),
	}
	switch {
	case p.Workload != "":
	case p.App != "" && p.Version != "":
		p.Workload = p.App + "-" + p.Version
	default:
		p.Workload = cmp.Or(p.App, w.Name.Name)
	}
	p.App, p.Version = cmp.Or(p.App, p.Workload), cmp.Or(p.Version, "latest")
	return p
}

const (
	// maxName bounds one name in a text: what a label of Kubernetes or a DNS name may have.
	maxName = 253
	// MaxPartyName bounds what [Party.Name] gives.
	MaxPartyName = 3*maxName + 2
)

// Name is what a proxy calls its own workload where its certificate says the rest: "workload/app/version".
func (p Party) Name() string { return p.Workload + "/" + p.App + "/" + p.Version }

// String is all but the principal: "cluster/namespace/workload/app/version".
func (p Party) String() string { return string(p.Cluster) + "/" + p.Namespace + "/" + p.Name() }

// ParseParty reads what [Party.String] gives.
func ParseParty(text string) (Party, error) {
	parts := strings.SplitN(text, "/", 3)
	if len(parts) < 3 {
		return Party{}, fmt.Errorf("%.80q is not cluster/namespace/workload/app/version", text)
	}
	p, err := parseName(parts[2])
	if err != nil {
		return Party{}, err
	}
	if !mesh.IsLabel(parts[0]) || !mesh.IsLabel(parts[1]) {
		return Party{}, fmt.Errorf("%.80q does not begin with a cluster and a namespace", text)
	}
	p.Cluster, p.Namespace = mesh.ClusterName(parts[0]), parts[1]
	return p, nil
}

// parseName reads what [Party.Name] gives, unknown parts too. It may come from anybody whom the mesh lets call.
func parseName(text string) (Party, error) {
	parts := strings.Split(text, "/")
	if len(parts) != 3 {
		return Party{}, fmt.Errorf("%.80q is not workload/app/version", text)
	}
	for _, name := range parts {
		if name != "" && !isName(name) {
			return Party{}, fmt.Errorf("%.80q is not a valid workload name", name)
		}
	}
	return Party{Workload: parts[0], App: parts[1], Version: parts[2]}, nil
}

// isName tells whether text may be a label's value: letters, digits, '-', '_' and '.'.
func isName(text string) bool {
	if text == "" || len(text) > maxName {
		return false
	}
	for _, c := range []byte(text) {
		if (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '-' && c != '_' && c != '.' {
			return false
		}
	}
	return true
}
