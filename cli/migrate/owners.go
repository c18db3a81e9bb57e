package migrate

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/internal/hint"
)

// owner is the tool that would revert a direct change of an object. It is zero if nothing shows one.
type owner struct {
	// name describes the tool for a person.
	name string
	// namespace and release are set for a Helm release that nothing else manages. chart and version are those of the object's
	// chart, if they are known. The release may be of another chart, which wraps that.
	namespace, release, chart, version string
}

// managerMarks are the labels and annotations with which GitOps tools name what manages an object.
var managerMarks = [][2]string{
	{"helm.toolkit.fluxcd.io/name", "Flux's HelmRelease"},
	{"kustomize.toolkit.fluxcd.io/name", "Flux's Kustomization"},
	{"argocd.argoproj.io/instance", "Argo CD's Application"},
	{"argocd.argoproj.io/tracking-id", "Argo CD's Application"},
}

var (
	// kindName and objectName match the text that may stand in a command, of fields that Kubernetes does not validate.
	kindName     = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9]*$`)
	objectName   = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]{0,252}$`)
	chartVersion = regexp.MustCompile(`-v?(\d+\.\d+\.\d+.*)$`)
	// byHand matches the field managers that change an object only when a person runs them. istioctl's is istio-operator.
	byHand = regexp.MustCompile(`^(kubectl.*|helm|istio-operator|istioctl|isthmus.*|before-first-apply)$`)
)

// ownerOf relies on the input to list only the field managers that applied the whole object.
func ownerOf(f fields) owner {
	for _, ref := range list(f, "metadata.ownerReferences") {
		return owner{name: "the operator of " + text(ref, "kind") + " " + text(ref, "name")}
	}
	notes := annotationsOf(f)
	for _, mark := range managerMarks {
		if name, _, _ := strings.Cut(cmp.Or(labelsOf(f)[mark[0]], notes[mark[0]]), ":"); name != "" {
			return owner{name: mark[1] + " " + name}
		}
	}
	for _, entry := range list(f, "metadata.managedFields") {
		if manager := text(entry, "manager"); !byHand.MatchString(manager) {
			return owner{name: "the source of " + manager}
		}
	}
	o := owner{namespace: notes["meta.helm.sh/release-namespace"], release: notes["meta.helm.sh/release-name"]}
	switch {
	case o.release == "" && text(f, "metadata.namespace") == aksNamespace:
		return owner{name: "AKS"}
	case o.release == "":
		return owner{}
	case !objectName.MatchString(o.namespace) || !objectName.MatchString(o.release):
		return owner{name: "its Helm release"}
	}
	o.name = "the Helm release " + o.namespace + "/" + o.release
	if match := chartVersion.FindStringSubmatch(labelsOf(f)["helm.sh/chart"]); match != nil {
		o.chart = strings.TrimSuffix(labelsOf(f)["helm.sh/chart"], match[0])
		o.version = strings.ReplaceAll(match[1], "_", "+")
	}
	return o
}

// restores reports whether the owner runs by itself, and so undoes a command at once.
func (o owner) restores() bool { return o.name != "" && o.release == "" }

// helmUpgrade changes a release's values. The user's shell names the chart, because it may be one that wraps Istio's.
func (p *planner) helmUpgrade(o owner, chartVariable string, args ...string) string {
	if o.version != "" {
		args = append(args, "--version", o.version)
	}
	return p.command("helm", slices.Concat([]string{"upgrade", "-n", o.namespace, o.release, "--reuse-values"}, args)...) +
		` "${` + chartVariable + `:?}"`
}

// inOwners returns a sentence that has the user repeat a change wherever some objects are managed; empty if none is.
func inOwners(verb string, objects ...fields) string {
	var names []string
	for _, f := range objects {
		if name := ownerOf(f).name; name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return " " + verb + " " + hint.Several(names, 4) + "."
}
