package migrate

import (
	"slices"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/istioinstall"
	"isthmus.dev/isthmus/internal/several"
	"isthmus.dev/isthmus/mesh"
)

// removalSteps end the move.
func (p *planner) removalSteps() {
	if !p.hasIstio && !p.in.Installed {
		return
	}
	if len(p.Steps) == 0 {
		p.waitStep()
	}
	p.replaceIstiod(true)
	if p.hasIstio || p.TrustsIstio() {
		var commands []string
		// Another member may still need the certificate, and one from a CA below the root may be the company's own.
		if chain := p.istioChain(); (p.due[stepCertify] || len(chain) == 2) && len(p.input.Trust.GetClusters()) <= 1 {
			commands = append(commands, p.command("isthmus", "trust", "root", "remove", "--yes"))
		}
		p.step(stepDistrust, "Stop trusting Istio's CA.", append(commands, p.applyCommand())...)
	}
}

func (p *planner) waitStep() {
	var names []string
	for _, pod := range p.input.Pods {
		if hasIstioProxy(pod.Role) {
			names = append(names, pod.Namespace+"/"+pod.Name)
		}
	}
	if p.istioPods > 0 {
		p.step(stepWait, "Wait until Jobs and terminating pods with Istio's proxy have ended, and move any machines: "+several.Of(names, 5)+".")
	}
}

// replaceIstiod takes over Istio's labels while its injector still runs, so that one of the two serves every new pod.
// unhindered is false if another cluster has an earlier step.
func (p *planner) replaceIstiod(unhindered bool) {
	overlaps := p.hasIstio && (p.TrustsIstio() || len(p.Steps) > 0) // upgrade allows it only under trustIstio
	if overlaps {
		p.takeOverStep()
	}
	p.IstioRemovable = p.hasIstio && unhindered && len(p.Steps) == 0
	if commands := p.removalCommands(); p.hasIstio || p.due[stepRemove] {
		purpose := "Remove istiod and its webhooks, once this is the first step."
		if p.IstioRemovable {
			purpose = "Istio can be removed."
		}
		if len(commands) == 0 {
			purpose += " Use the tool that installed it."
		}
		p.step(stepRemove, purpose+" Keep its CRDs, its gateways' Deployments and Services, and the root namespace.", commands...)
	}
	if !overlaps {
		p.takeOverStep()
	}
}

func hasIstioProxy(role istioinstall.Role) bool {
	return role == istioinstall.IstioSidecar || role == istioinstall.IstioIngress || role == istioinstall.IstioEgress
}

// takeOverStep has our injector serve Istio's labels. It yields to Istio's injector, and the provisioner to istiod, while they run.
func (p *planner) takeOverStep() {
	values := fields{}
	set := func(path string) { values = with(values, path, true) }
	injection, _ := p.argument("isthmus-controlplane", "--injection=")
	if !p.in.Installed || strings.Contains(injection, "ignoreIstioLabels") {
		set("injection.istioLabel")
	}
	_, adopts := p.argument("isthmus-provisioner", "--adopt-istio-class")
	if !adopts && slices.ContainsFunc(p.byKind[config.KindAPIGateway], p.isIstioGateway) {
		set("gatewayAPI.adoptIstioClass")
	}
	const purpose = "Have Isthmus serve whatever asks for Istio, once Istio is gone."
	if !p.hasIstio {
		p.HelmValues = merged(p.HelmValues, values)
	}
	switch release := releaseOf(p.find("Deployment", mesh.SystemNamespace, "isthmus-controlplane")); {
	case len(values) == 0, !p.hasIstio && !p.TrustsIstio() && !p.due[stepTakeOver]:
	case release != "":
		p.step(stepTakeOver, purpose+" Upgrade the Helm release "+release+" with "+strings.Join(setFlags(values), " ")+".")
	default:
		p.step(stepTakeOver, purpose, p.isthmus(append([]string{"upgrade"}, setFlags(values)...)...))
	}
}

// releaseOf returns NAMESPACE/NAME of the Helm release that owns an object, or "".
func releaseOf(f fields) string {
	notes := stringsAt(f, "metadata.annotations")
	return strings.Trim(notes["meta.helm.sh/release-namespace"]+"/"+notes["meta.helm.sh/release-name"], "/")
}

// uninstallRelease uninstalls the release of a controller, and waits for its pods. Helm's --wait can fail while those terminate.
func (p *planner) uninstallRelease(o *object) []string {
	namespace, name, _ := strings.Cut(releaseOf(o.fields), "/")
	return []string{
		p.command("helm", "uninstall", "-n", namespace, name, "--cascade", "foreground", "--ignore-not-found"),
		p.kubectl(o.namespace, "wait", patience, "--for=delete", o.ref()),
	}
}

// removalCommands delete istiod, its meshConfigs and its webhooks. They uninstall a Helm release only if it is istiod's alone.
// istioctl uninstall would delete the moved gateways, and the chart base has the CRDs.
func (p *planner) removalCommands() (commands []string) {
	own := istioinstall.Namespaces(p.in.Named)
	var parts []*object
	uninstall, shared := map[string]bool{}, map[string]bool{}
	for _, o := range p.objects {
		istiod := o.kind == "Deployment" && labelsOf(o.fields)["app"] == "istiod" && slices.Contains(own, o.namespace)
		if istiod && (o.namespace == aksNamespace || at(o.fields, "metadata.ownerReferences") != nil) {
			return nil // an operator would restore it
		}
		if istiod || slices.ContainsFunc(list(o.fields, "webhooks"), func(hook any) bool {
			return strings.HasSuffix(text(hook, "name"), ".istio.io") && slices.Contains(own, text(hook, "clientConfig.service.namespace"))
		}) {
			parts = append(parts, o)
		}
		if release := releaseOf(o.fields); release != "" {
			uninstall[release] = uninstall[release] || istiod
			shared[release] = shared[release] || !strings.HasPrefix(labelsOf(o.fields)["helm.sh/chart"], "istiod-")
		}
	}
	refs, byHelm := map[string][]string{}, map[string]bool{}
	for _, o := range parts {
		release := releaseOf(o.fields)
		if !uninstall[release] || shared[release] {
			refs[o.namespace] = append(refs[o.namespace], o.ref())
		} else if o.kind == "Deployment" {
			commands = append(commands, p.uninstallRelease(o)...)
			byHelm[o.namespace+"/istio"+strings.TrimPrefix(o.name, "istiod")] = true
		}
	}
	for _, s := range p.in.MeshConfigs {
		if !byHelm[s.Namespace+"/"+s.Name] {
			refs[s.Namespace] = append(refs[s.Namespace], "configmap/"+s.Name)
		}
	}
	for _, namespace := range own {
		if names := refs[namespace]; names != nil {
			commands = append(commands, p.kubectl(namespace, append([]string{"delete", "--cascade=foreground"}, names...)...))
		}
	}
	if webhooks := refs[""]; webhooks != nil { // first, because they reject changes once istiod is gone
		commands = slices.Insert(commands, 0, p.command("kubectl", append([]string{"delete"}, webhooks...)...))
	}
	return commands
}
