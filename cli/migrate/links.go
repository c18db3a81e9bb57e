package migrate

import (
	"cmp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
)

// RemoteSecretLabel marks the Secrets with which istiod watches other clusters.
const RemoteSecretLabel = "istio/multiCluster"

// CASecret holds a CA that the user has given to istiod.
const CASecret = "cacerts"

const (
	remoteSecretPrefix = "istio-remote-secret-"
	clusterAnnotation  = "networking.istio.io/cluster"
	networkLabel       = "topology.istio.io/network"
	defaultClusterID   = "Kubernetes"
	passAllContexts    = "plan all clusters of the mesh together: isthmus migrate --contexts CONTEXT,CONTEXT"
)

// links are what connects one cluster's Istio to the others.
type links struct {
	secrets []*object
	// crossings are the Gateways with AUTO_PASSTHROUGH. eastWest has the pods that they select, and the controllers of those.
	crossings, eastWest, eastWestServices []*object
	// strays would be among those, but are outside Istio's namespaces, where any team can create them.
	strays []*object
}

func isPassthrough(server any) bool { return text(server, "tls.mode") == "AUTO_PASSTHROUGH" }

// podOf returns a pod, or a controller's pod template.
func podOf(o *object) fields {
	if template, ok := at(o.fields, templatePaths[o.kind]).(fields); ok {
		return template
	}
	return o.fields
}

// selectsPod reports whether a Gateway or a Service selects a pod, or the pods of a controller.
func (o *object) selectsPod(pod *object) bool {
	selector := at(o.fields, "spec.selector")
	return (o.kind != config.KindService || selector != nil && o.namespace == pod.namespace) &&
		selects(fields{"matchLabels": selector}, labelsOf(podOf(pod)))
}

// findLinks also takes the east-west gateways out of the input, because they stay Istio's until they are deleted.
func (p *planner) findLinks() {
	for _, o := range p.byKind["Secret"] {
		if labelsOf(o.fields)[RemoteSecretLabel] == "true" {
			p.secrets = append(p.secrets, o)
		}
	}
	aside := map[string]bool{}
	for _, o := range p.byKind[config.KindGateway] {
		if servers := list(o.fields, "spec.servers"); slices.ContainsFunc(servers, isPassthrough) {
			if !p.inIstios(o) {
				p.strays = append(p.strays, o)
				continue
			}
			p.crossings = append(p.crossings, o)
			aside[o.id()] = !slices.ContainsFunc(servers, func(s any) bool { return !isPassthrough(s) })
		}
	}
	for _, o := range slices.Concat(p.byKind["Deployment"], p.byKind["DaemonSet"], p.byKind["Pod"]) {
		if containers := list(podOf(o), "spec.containers"); slices.ContainsFunc(containers, func(c any) bool {
			return text(c, "name") == "istio-proxy" && (o.kind != "Pod" || slices.Contains(list(c, "args"), any("router")))
		}) && slices.ContainsFunc(p.crossings, func(g *object) bool { return g.selectsPod(o) }) {
			if !p.inIstios(o) {
				p.strays = append(p.strays, o)
				continue
			}
			p.eastWest, aside[o.id()] = append(p.eastWest, o), true
		}
	}
	for _, o := range p.byKind[config.KindService] {
		if slices.ContainsFunc(p.eastWest, o.selectsPod) {
			p.eastWestServices, aside[o.id()] = append(p.eastWestServices, o), true
		}
	}
	isAside := func(o *object) bool { return aside[o.id()] }
	p.objects = slices.DeleteFunc(p.objects, isAside)
	for _, kind := range []string{"Pod", config.KindService, config.KindGateway} {
		p.byKind[kind] = slices.DeleteFunc(p.byKind[kind], isAside)
	}
	p.input.Pods = slices.DeleteFunc(slices.Clone(p.input.Pods), func(pod istio.Pod) bool {
		return aside["Pod "+pod.Namespace+"/"+pod.Name]
	})
}

// inIstios reports whether an object is in one of Istio's namespaces. Nothing else proves that it is Istio's.
func (p *planner) inIstios(o *object) bool {
	return slices.Contains(istio.Namespaces(p.in.Named), o.namespace)
}

func (p *planner) blockStrays() {
	for _, o := range p.strays {
		if o.kind != "Pod" || controllerOf(o).kind == "Pod" {
			p.blockAll(codeLayout, o.id(), "it serves AUTO_PASSTHROUGH to other clusters, but is outside Istio's namespaces",
				"if it is Istio's east-west gateway, repeat --istio-namespace with istiod's namespace and this one; otherwise remove it")
		}
	}
}

// clusterOf returns Istio's name for the cluster of a remote Secret, or else the Secret's name. It requests the annotations only if
// the name is none of those known, because kubectl apply copies a Secret's contents into one.
func (p *planner) clusterOf(secret *object, known ...string) string {
	id, notes := strings.TrimPrefix(secret.name, remoteSecretPrefix), annotationsOf(secret.fields)
	if p.input.Annotations != nil && !slices.ContainsFunc(known, func(name string) bool { return strings.EqualFold(name, id) }) {
		notes = p.input.Annotations(secret.namespace, secret.name)
	}
	return cmp.Or(notes[clusterAnnotation], id)
}

func (p *planner) istioNamespace() string {
	return cmp.Or(p.first().Namespace, istio.Namespaces(p.in.Named)[0])
}

// istiodEnv returns the environment of the cluster's istiods; nil if it has none.
func (p *planner) istiodEnv() (env map[string]string) {
	for _, o := range p.byKind["Pod"] {
		if o.namespace != p.istioNamespace() || p.roleOf[o.id()] != istio.Istiod {
			continue
		}
		if env == nil {
			env = map[string]string{}
		}
		for _, container := range list(o.fields, "spec.containers") {
			for _, variable := range list(container, "env") {
				env[text(variable, "name")] = text(variable, "value")
			}
		}
	}
	return env
}

// clusterID returns Istio's name for the cluster.
func (p *planner) clusterID() string {
	name, _ := p.istioValue("global.multiCluster.clusterName").(string)
	return cmp.Or(p.istiodEnv()["CLUSTER_ID"], name, defaultClusterID)
}

func (p *planner) blockAll(code, object, message, fix string) {
	p.Blockers = append(p.Blockers, mesh.Finding{Code: code, Level: mesh.LevelError, Object: object, Message: message, Fix: fix})
}

func (p *planner) blockRemoteIstiod() {
	p.blockAll(codeLayout, "", "no istiod runs in this cluster, so its policies and routes may be stored in another one",
		"make it a primary cluster first: copy Istio's objects here, and install an istiod under the same root CA")
}

// checkAlone blocks the plan of a single cluster whose Istio has others.
func (p *planner) checkAlone() {
	var signs []string
	id := p.clusterID()
	for _, o := range p.secrets {
		if !strings.EqualFold(p.clusterOf(o, id), id) {
			signs = append(signs, "the remote "+o.id())
		}
	}
	p.blockStrays()
	registries := map[any]bool{}
	walk(p.istioValue("global.meshNetworks"), "", func(path string, value any) bool {
		if name, ok := value.(string); ok && strings.HasSuffix(path, ".fromRegistry") {
			registries[name] = true
		}
		return false
	})
	if len(registries) > 1 {
		signs = append(signs, "several clusters in the meshNetworks of "+p.first().ID())
	}
	if len(p.eastWest) > 0 || len(p.crossings) > 0 && !p.input.InCluster {
		signs = append(signs, "the east-west "+p.crossings[0].id())
	}
	for _, o := range p.byKind[config.KindAPIGateway] {
		if labelsOf(o.fields)[networkLabel] != "" && slices.ContainsFunc(list(o.fields, "spec.listeners"), func(l any) bool {
			return number(l, "port") == 15443 || text(l, "protocol") == "HBONE" || strings.Contains(string(encoded(l)), "auto-passthrough")
		}) {
			signs = append(signs, "the east-west "+o.id())
		}
	}
	if p.spec[settings.IstioGateways.Field] != nil {
		signs, p.meshHasIstio = append(signs, settings.IstioGateways.Field+" in MeshSettings"), true
	}
	address, _ := p.istioValue("global.remotePilotAddress").(string)
	remote := address != "" || p.istioValue("istiodRemote.enabled") == true || text(p.first().operator, "profile") == "remote" ||
		annotationsOf(p.find(config.KindNamespace, "", p.istioNamespace()))["topology.istio.io/controlPlaneClusters"] != ""
	switch err := p.input.SecretsErr; {
	case remote && p.hasIstio && p.istiodEnv() == nil:
		p.blockRemoteIstiod()
	case len(signs) > 0:
		p.blockAll(codeSpans, "", "Istio spans other clusters, whose endpoints a moved client would lose; found "+hint.Several(signs, 3),
			passAllContexts)
	case err != nil && id != defaultClusterID:
		p.blockUnlistedSecrets()
	case err != nil:
		p.Unchecked = append(p.Unchecked, "whether Istio watches remote clusters, which a moved client cannot reach: "+err.Error())
	}
}

func (p *planner) blockUnlistedSecrets() {
	p.blockAll(codeSpans, "", "cannot check which clusters Istio spans: "+p.input.SecretsErr.Error(),
		"repeat the command as a user who may list Secrets in Istio's namespace; it requests only their names")
}
