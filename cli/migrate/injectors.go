package migrate

import (
	"context"
	"maps"
	"slices"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/istiotrust"
)

// This file finds what is left between Istio and Isthmus: namespaces and pods that request a sidecar but match no living
// injector, and webhooks of Istio's that have lost their istiod. It is pure; package kubelist reads its input.

// Mesh is the owner of a webhook.
type Mesh string

// The values of Mesh.
const Istio, Isthmus Mesh = "Istio", "Isthmus"

const ownLabel, namespaceLabel, podLabel = "isthmus.dev/inject", "istio-injection", "sidecar.istio.io/inject"

// listed is how many names a message has.
const listed = 5

// Labels are those of a namespace or a pod.
type Labels = map[string]string

// Webhook is an injector of either mesh, or a validator of Istio's.
type Webhook struct {
	Mesh Mesh
	// Object is its configuration, as KIND/NAME for kubectl.
	Object string
	// Dead is set if its Service has no ready endpoint. The API server then rejects what it matches, unless FailsOpen.
	Dead, FailsOpen bool
	// Injects reports whether it selects a pod. It is nil for a validator.
	Injects func(namespace, pod Labels) bool
}

// InjectedPod is a pod or a workload's pod template.
type InjectedPod struct {
	Namespace, Name     string
	Labels, Annotations Labels
}

// Injectors is what decides the injection of a cluster's next pods.
type Injectors struct {
	Webhooks   []Webhook
	Namespaces map[string]Labels
	Pods       []InjectedPod
}

// InjectorReader reads the State of a cluster.
type InjectorReader interface {
	Injectors(context.Context) (Injectors, error)
}

// InjectorProblem is a dead webhook, or the requests for a sidecar that stay unmet for one reason.
type InjectorProblem struct {
	// Webhook is the Object of a dead webhook.
	Webhook string
	// Namespaces have the unmet requests, sorted.
	Namespaces []string
	// Broken is false if it affects no existing workload, and no write fails.
	Broken       bool
	Message, Fix string
}

// Without returns the state after a mesh's webhooks are deleted.
func (s Injectors) Without(m Mesh) Injectors {
	s.Webhooks = slices.DeleteFunc(slices.Clone(s.Webhooks), func(w Webhook) bool { return w.Mesh == m })
	return s
}

// Problems returns the dead webhooks of Istio's, and then the unmet requests.
func (s Injectors) Problems() []InjectorProblem { return append(s.deadWebhooks(), s.unmet()...) }

func (s Injectors) deadWebhooks() (out []InjectorProblem) {
	for _, w := range s.Webhooks {
		if !w.Dead || w.Mesh != Istio || slices.ContainsFunc(out, func(p InjectorProblem) bool { return p.Webhook == w.Object }) {
			continue
		}
		p := InjectorProblem{
			Webhook: w.Object, Broken: !w.FailsOpen, Message: "Istio's " + w.Object + " has no ready istiod",
			Fix: "restore istiod, or if Istio is removed: kubectl delete " + w.Object,
		}
		if p.Broken && w.Injects == nil {
			p.Message += ", so changes to the policies and routes that it selects are rejected"
		} else if p.Broken {
			p.Message += ", so the pods that it selects cannot be created"
		}
		out = append(out, p)
	}
	return out
}

// request returns the label by which a pod requests a sidecar from either mesh, or "".
func request(namespace Labels, p InjectedPod) string {
	refuses := func(l Labels) bool { return l[ownLabel] == "disabled" || l[ownLabel] == "false" }
	injection, decided := namespace[namespaceLabel]
	switch {
	case p.Namespace == "kube-system" || p.Namespace == mesh.SystemNamespace || refuses(p.Labels) || refuses(p.Annotations):
	case p.Labels[ownLabel] == "enabled":
		return ownLabel + "=enabled"
	case refuses(namespace) || optsOutOfIstio(p):
	case namespace[ownLabel] == "enabled":
		return ownLabel + "=enabled"
	case injection == "enabled":
		return namespaceLabel + "=enabled"
	case decided:
	case namespace[istiotrust.RevisionLabel] != "":
		return istiotrust.RevisionLabel + "=" + namespace[istiotrust.RevisionLabel]
	case p.Labels[istiotrust.RevisionLabel] != "":
		return istiotrust.RevisionLabel + "=" + p.Labels[istiotrust.RevisionLabel]
	case p.Labels[podLabel] == "true":
		return podLabel + "=true"
	}
	return ""
}

func optsOutOfIstio(p InjectedPod) bool {
	return p.Labels[podLabel] == "false" || p.Labels[podLabel] == "" && p.Annotations[podLabel] == "false"
}

// unmet groups the requests by their label and their fix. A pod without a name stands for the next one of its namespace.
func (s Injectors) unmet() (out []InjectorProblem) {
	var all []InjectedPod
	for _, name := range slices.Sorted(maps.Keys(s.Namespaces)) {
		all = append(all, InjectedPod{Namespace: name})
	}
	var names [][]string
	index := map[[2]string]int{}
	for _, p := range append(all, s.Pods...) {
		namespace := s.Namespaces[p.Namespace]
		label := request(namespace, p)
		serves := func(w Webhook) bool { return !w.Dead && w.Injects != nil && w.Injects(namespace, p.Labels) }
		if label == "" || slices.ContainsFunc(s.Webhooks, serves) {
			continue
		}
		key := [2]string{label, s.fix(p)}
		if _, known := index[key]; !known {
			index[key], names = len(out), append(names, nil)
			out = append(out, InjectorProblem{Fix: key[1], Message: "no running injector serves the label " + label +
				", so new pods get no sidecar and no policy, or do not start: "})
		}
		i, name := index[key], "namespace "+p.Namespace
		if p.Name != "" {
			name, out[i].Broken = p.Namespace+"/"+p.Name, true
		}
		out[i].Namespaces, names[i] = append(out[i].Namespaces, p.Namespace), append(names[i], name)
	}
	for i := range out {
		slices.Sort(out[i].Namespaces)
		out[i].Namespaces = slices.Compact(out[i].Namespaces)
		out[i].Message += hint.Several(names[i], listed)
	}
	return out
}

func (s Injectors) fix(p InjectedPod) string {
	const back = "to return them to Istio, run istiod, label their namespace istio-injection=enabled or with Istio's revision, " +
		"and remove istio.io/rev=isthmus from pod templates and Gateways"
	ours := slices.IndexFunc(s.Webhooks, func(w Webhook) bool { return w.Mesh == Isthmus })
	switch {
	case ours < 0 && optsOutOfIstio(p):
		return back + "; Istio also skips them until you remove " + podLabel + "=false from their pod templates"
	case ours < 0:
		return back
	case s.Webhooks[ours].Dead:
		return "restore the control plane in namespace " + mesh.SystemNamespace
	}
	return "use the label istio.io/rev=isthmus, without istio-injection on the namespace; or if Istio is removed, " +
		"run isthmus upgrade --set injection.istioLabel=true; then restart the pods that have no sidecar"
}
