package migrate

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/controlplane/inject"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/istiotrust"
)

// Istio's labels.
const (
	injectionLabel = "istio-injection"
	sidecarLabel   = "sidecar.istio.io/inject"
	managedLabel   = "gateway.istio.io/managed"
	revisionLabel  = istiotrust.RevisionLabel
)

// templatePaths says where the objects of a kind have their pod template.
var templatePaths = map[string]string{
	"Deployment": "spec.template", "StatefulSet": "spec.template", "DaemonSet": "spec.template", "Job": "spec.template",
	"CronJob": "spec.jobTemplate.spec.template",
}

// workload is a controller with its pods, or a pod without one.
type workload struct {
	// object has no fields if the controller is not in the input. template is then its first pod.
	*object
	template fields
	labels   labels
	pods     []*object
	// istio and ours count the pods with each mesh's proxy, without those that are terminating.
	istio, ours int
	gateway     bool
	// relabel is the label that moves a workload that does not follow its namespace; empty if it needs none.
	relabel struct{ key, value string }
	// moved is the result of patchedSpec, or empty if nothing will read it; nil if the workload gets no proxy.
	moved fields
}

// provisionedFor names the Gateway API Gateway for which a controller created the workload, or is empty.
func (w *workload) provisionedFor() string {
	if w.labels[managedLabel] == "" {
		return ""
	}
	return w.labels[mesh.LabelGatewayName]
}

// controllerOf returns what users know as a pod's owner: a Deployment instead of its ReplicaSet.
func controllerOf(pod *object) *object {
	out := &object{kind: pod.kind, namespace: pod.namespace, name: pod.name}
	for _, owner := range list(pod.fields, "metadata.ownerReferences") {
		// The API server accepts any text as an owner's kind and name.
		if at(owner, "controller") == true && kindName.MatchString(text(owner, "kind")) && objectName.MatchString(text(owner, "name")) {
			out.kind, out.name = text(owner, "kind"), text(owner, "name")
		}
	}
	if name, ok := strings.CutSuffix(out.name, "-"+labelsOf(pod.fields)["pod-template-hash"]); ok && out.kind == "ReplicaSet" {
		out.kind, out.name = "Deployment", name
	}
	return out
}

// groupPods builds the workloads. A template is what the next pod is made from, so it takes precedence over running pods.
func (p *planner) groupPods() {
	byID := map[string]*workload{}
	add := func(o *object, template fields) *workload {
		if byID[o.id()] == nil {
			w := &workload{object: o, template: template, labels: labelsOf(template)}
			byID[o.id()], p.workloads[o.namespace] = w, append(p.workloads[o.namespace], w)
		}
		return byID[o.id()]
	}
	for _, o := range p.objects {
		if template, ok := at(o.fields, templatePaths[o.kind]).(fields); ok {
			add(o, template)
		}
	}
	for _, pod := range p.byKind["Pod"] {
		if phase := text(pod.fields, "status.phase"); phase == "Succeeded" || phase == "Failed" {
			continue
		}
		w, role := add(controllerOf(pod), pod.fields), p.roleOf[pod.id()]
		w.pods = append(w.pods, pod)
		switch {
		case at(pod.fields, "metadata.deletionTimestamp") != nil:
		case hasIstioProxy(role):
			w.istio++
		case role == istio.Isthmus || role == istio.IsthmusUnlabelled:
			w.ours++
		}
	}
}

// injector returns the settings of the installed injector, or else those of the printed Helm values.
func (p *planner) injector() inject.Config {
	values := p.helmValues()
	c := inject.Config{Image: "proxy", ControlPlane: inject.ControlPlane, IgnoreIstioLabels: true}
	settings, _ := p.argument("isthmus-controlplane", "--injection=")
	if !p.in.Installed {
		c.CNI, settings = at(values, "cni.enabled") == true, string(encoded(values["proxy"]))
	}
	if err := c.ReadSettings(cmp.Or(settings, "{}")); err != nil {
		p.block(codePod, "", "Istio's defaults for sidecars are not valid in Isthmus: "+err.Error(), "change that value in Istio")
	}
	return c
}

// argument returns the rest of an argument of one of the installation's Deployments.
func (p *planner) argument(deployment, prefix string) (value string, found bool) {
	for _, container := range list(p.find("Deployment", mesh.SystemNamespace, deployment), "spec.template.spec.containers") {
		for _, arg := range list(container, "args") {
			if s, _ := arg.(string); strings.HasPrefix(s, prefix) {
				return s[len(prefix):], true
			}
		}
	}
	return "", false
}

// moveWorkloads decides which labels change, and runs the injector over every workload that then asks for a proxy.
func (p *planner) moveWorkloads() {
	injector, policies := p.injector(), map[string][]fields{}
	for _, o := range slices.Concat(p.byKind["LimitRange"], p.byKind["ResourceQuota"]) {
		policies[o.kind+o.namespace] = append(policies[o.kind+o.namespace], o.fields)
	}
	for _, o := range p.byKind[config.KindNamespace] {
		p.workloads[o.name] = slices.Clip(p.workloads[o.name]) // an empty namespace moves too
	}
	for _, name := range slices.Sorted(maps.Keys(p.workloads)) {
		if name == mesh.SystemNamespace {
			continue
		}
		stored := p.find(config.KindNamespace, "", name)
		after := inject.Namespace{Name: name, Labels: labelsOf(stored), Annotations: stringsAt(stored, "metadata.annotations")}
		// An API server has validated them. In files, an invalid one constrains nothing.
		_ = json.Unmarshal(encoded(policies["LimitRange"+name]), &after.LimitRanges)
		_ = json.Unmarshal(encoded(policies["ResourceQuota"+name]), &after.Quotas)
		if p.hasIstio && p.injectsForIstio(name, after.Labels) {
			p.namespace(name).relabel = true
			delete(after.Labels, injectionLabel)
			after.Labels[revisionLabel] = istiotrust.Revision
		}
		for _, w := range p.workloads[name] {
			p.move(w, injector, after)
		}
	}
}

// injectsForIstio reports whether Istio injects a namespace as a whole.
func (p *planner) injectsForIstio(name string, have labels) bool {
	if value, set := have[injectionLabel]; set {
		return value == "enabled"
	}
	if value, set := have[revisionLabel]; set {
		return value != istiotrust.Revision
	}
	// With enableNamespacesByDefault, pods have a sidecar that nothing asks for.
	return have[inject.LabelInject] == "" && slices.ContainsFunc(p.workloads[name], func(w *workload) bool {
		return w.labels[sidecarLabel]+w.labels[revisionLabel] == "" &&
			slices.ContainsFunc(w.pods, func(pod *object) bool { return p.roleOf[pod.id()] == istio.IstioSidecar })
	})
}

// chooseLabel sets w.relabel, and reports whether our webhook then selects the workload. namespace has its labels after the move.
func (w *workload) chooseLabel(namespace labels, fixedGateway bool) (selected bool) {
	injection, decided := namespace[injectionLabel]
	ours := w.labels[inject.LabelInject] == "enabled"
	// Istio's opt-out would apply to us too once we serve Istio's labels.
	keptFromIstio := w.ours > 0 && cmp.Or(w.labels[sidecarLabel], stringsAt(w.template, "metadata.annotations")[sidecarLabel]) == "false"
	switch {
	case !ours && (fixedGateway || keptFromIstio || decided && injection != "enabled" && w.istio > 0):
		w.relabel.key, w.relabel.value = inject.LabelInject, "enabled"
		return true
	case decided || w.labels[sidecarLabel] == "false":
	case namespace[revisionLabel] != "", w.labels[revisionLabel] == istiotrust.Revision:
		return ours || namespace[inject.LabelInject] != "disabled"
	case w.labels[sidecarLabel] == "true", w.labels[revisionLabel] != "", w.gateway && !ours:
		w.relabel.key, w.relabel.value = revisionLabel, istiotrust.Revision
		return ours || namespace[inject.LabelInject] != "disabled"
	}
	return ours || namespace[inject.LabelInject] == "enabled"
}

// provisioned stands for the pods that our provisioner creates.
const provisioned = `{"metadata": {"annotations": {"inject.istio.io/templates": "gateway"}},
	"spec": {"containers": [{"name": "istio-proxy", "image": "auto"}]}}`

// move runs the injector over a workload, and reports what changes for its pods.
func (p *planner) move(w *workload, injector inject.Config, namespace inject.Namespace) {
	source := encoded(w.template)
	if w.provisionedFor() != "" {
		if o := p.byID[config.KindAPIGateway+" "+w.namespace+"/"+w.provisionedFor()]; w.istio > 0 && (o == nil || !p.isIstioGateway(o)) {
			p.block(codePod, w.id(), "Isthmus does not serve the class of its Gateway, such as a waypoint's", "replace that Gateway")
			return
		}
		source = []byte(provisioned)
	}
	request, err := inject.ReadPod(source)
	if err != nil {
		p.block(codePod, w.id(), "cannot read the pod template: "+err.Error(), "correct it")
		return
	}
	if request.Namespace = namespace; w.fields == nil && w.ours == 0 {
		request.Pod = istio.OriginalPod(request.Pod)
	}
	fixed := istio.IsRouter(request.Pod)
	if w.gateway = fixed || inject.WantsGateway(request.Pod); w.provisionedFor() == "" {
		// Files need not include the Namespace, which may be labelled.
		unknown := !p.input.InCluster && p.find(config.KindNamespace, "", w.namespace) == nil && w.labels[sidecarLabel] != "false"
		if !w.chooseLabel(namespace.Labels, fixed) && !unknown {
			p.losesProxy(w, "its labels or those of its namespace turn injection off")
			return
		}
		if request.Pod.Labels = maps.Clone(w.labels); w.relabel.key != "" {
			request.Pod.Labels[w.relabel.key] = w.relabel.value
		}
	}
	decision, err := injector.Decide(request)
	if err == nil && decision.Skipped == "" {
		w.moved = fields{}
		if p.hasPods() {
			w.moved, err = patchedSpec(encoded(request.Pod), decision.Patch)
		}
	}
	switch level := namespace.Labels["pod-security.kubernetes.io/enforce"]; {
	case err != nil:
		p.block(codePod, w.id(), "the injector would reject its pods: "+err.Error(), hint.Of(err))
	case decision.Skipped != "":
		w.relabel.key = ""
		p.losesProxy(w, decision.Skipped)
	case decision.Injected && !w.gateway && !injector.CNI && (level == "baseline" || level == "restricted"):
		p.block(codePod, w.id(), "the Pod Security level "+level+" forbids the sidecar's init container", "set the Helm value cni.enabled=true")
	case w.ours == 0 || w.istio > 0:
		for _, warning := range decision.Warnings {
			p.warn(codePod, w.id(), warning, "check that the pods work without it")
		}
		if p.input.InCluster && slices.ContainsFunc(w.pods, func(pod *object) bool { return p.roleOf[pod.id()] == istio.None }) {
			p.warn(codePod, w.id(), "a pod has no sidecar now, and gets one when it is replaced",
				"to keep it out of the mesh, label its template "+sidecarLabel+"=false")
		}
	}
	if w.moved != nil {
		p.namespace(w.namespace)
		p.proxies.add(w)
	}
}

func (p *planner) losesProxy(w *workload, why string) {
	if w.istio > 0 {
		p.block(codePod, w.id(), "its pods have Istio's proxy, but would not get Isthmus's: "+why,
			"let the webhook inject it: remove opt-outs, and any proxy container that istioctl kube-inject added")
	} else if n := p.namespaces[w.namespace]; n != nil && n.relabel {
		p.Skipped = append(p.Skipped, w.id())
	}
}

// patchedSpec returns a pod with only its spec. The spec's fields stay JSON, which takes much less memory than maps.
func patchedSpec(pod []byte, patch []inject.Operation) (fields, error) {
	changed, err := inject.Apply(pod, patch)
	if err != nil {
		return nil, err
	}
	var values map[string]json.RawMessage
	err = json.Unmarshal(changed["spec"], &values)
	spec := fields{}
	for name, value := range values {
		spec[name] = value
	}
	return fields{"spec": spec}, err
}

// labelIndex finds workloads by a selector without visiting the others. A key is a namespace, a label and its value.
// The empty namespace has the gateways of all namespaces, and the empty label has every workload.
type labelIndex map[[3]string][]*workload

func (x labelIndex) add(w *workload) {
	scopes := []string{w.namespace}
	if w.gateway {
		scopes = append(scopes, "")
	}
	for _, scope := range scopes {
		x[[3]string{scope}] = append(x[[3]string{scope}], w)
		for key, value := range w.labels {
			x[[3]string{scope, key, value}] = append(x[[3]string{scope, key, value}], w)
		}
	}
}

func (x labelIndex) selected(namespace string, selector any) []*workload {
	fewest := x[[3]string{namespace}]
	for key, value := range stringsAt(selector, "matchLabels") {
		if some := x[[3]string{namespace, key, value}]; len(some) < len(fewest) {
			fewest = some
		}
	}
	return slices.DeleteFunc(slices.Clone(fewest), func(w *workload) bool { return !selects(selector, w.labels) })
}
