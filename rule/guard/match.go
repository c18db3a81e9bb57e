package guard

import (
	"cmp"
	"maps"
	"strings"

	"isthmus.dev/isthmus/rule/istiotrust"
)

// The codes of findings, which mesh.Codes describes.
const (
	CodeMisses   = "ISM0163"
	CodeUnmetTLS = "ISM0164"
	CodeLax      = "ISM0165"
)

// CodeOneFamily is the finding for a policy whose IP ranges miss one family of dual-stack pods.
const CodeOneFamily = "ISM0248"

// List is a field of a policy that lists ports or hosts. The policy denies less than it should if none of them exists.
type List struct {
	Path   string
	Hosts  bool
	Values []string
}

const canonicalName, canonicalRevision = "service.istio.io/canonical-name", "service.istio.io/canonical-revision"

// Injected returns a copy of a pod's labels with those that Istio's injector would add.
func Injected(labels map[string]string, pod string, gateway bool) map[string]string {
	const maxLabel = 63
	name := cmp.Or(labels["app.kubernetes.io/name"], labels["app"], labels["service.istio.io/workload-name"], pod)
	out := make(map[string]string, len(labels)+3)
	out[canonicalName] = strings.TrimSuffix(name[:min(len(name), maxLabel)], "-")
	out[canonicalRevision] = cmp.Or(labels["app.kubernetes.io/version"], labels["version"], "latest")
	if !gateway {
		out[istiotrust.Label] = istiotrust.Mutual
	}
	maps.Copy(out, labels)
	return out
}

// NeedsInjected reports whether a selector has a label that [Injected] adds.
func NeedsInjected(selector map[string]string) bool {
	return selector[canonicalName] != "" || selector[canonicalRevision] != "" || selector[istiotrust.Label] != ""
}
