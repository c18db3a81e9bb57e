package migrate

import (
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/internal/hint"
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
		if hasIstioProxy(pod.Role) && labelsOf(p.find("Pod", pod.Namespace, pod.Name))[managedLabel] == "" {
			names = append(names, pod.Namespace+"/"+pod.Name)
		}
	}
	if p.istioPods > p.staying {
		p.step(stepWait, "Wait until Jobs and terminating pods with Istio's proxy have ended, and move any machines: "+hint.Several(names, 5)+".")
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
	if commands, owners := p.removalCommands(); p.hasIstio || p.due[stepRemove] {
		purpose := "Remove istiod and its webhooks, once this is the first step."
		if p.IstioRemovable {
			purpose = "Istio can be removed."
		}
		if len(commands) == 0 && owners == "" {
			purpose += " Use the tool that installed it."
		}
		p.step(stepRemove, purpose+owners+" Keep its CRDs, its gateways' Deployments and Services, and the root namespace.", commands...)
	}
	if !overlaps {
		p.takeOverStep()
	}
	var commands []string
	for _, n := range p.Namespaces {
		if len(n.staying) > 0 {
			commands = append(commands, p.kubectl(n.Name, append([]string{"wait", patience, "--for=delete"}, n.staying...)...))
		}
	}
	if len(commands) > 0 {
		p.step(stepWait, "Wait until Isthmus has replaced the pods of Istio's Gateway API Gateways.", commands...)
	}
}

func hasIstioProxy(role istio.Role) bool {
	return role == istio.IstioSidecar || role == istio.IstioIngress || role == istio.IstioEgress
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
	var flags []string
	for _, path := range leaves(values, "") {
		flags = append(flags, "--set", path+"=true")
	}
	switch by := ownerOf(p.find("Deployment", mesh.SystemNamespace, "isthmus-controlplane")); {
	case len(values) == 0, !p.hasIstio && !p.TrustsIstio() && !p.due[stepTakeOver]:
	case by.name != "":
		p.step(stepTakeOver, purpose+" In "+by.name+", set the Helm values "+strings.Join(leaves(values, ""), " and ")+" to true.")
	default:
		p.step(stepTakeOver, purpose, p.isthmus(append([]string{"upgrade"}, flags...)...))
	}
}

// plainReleases returns the Helm releases that have only objects of Istio's chart istiod, by their description.
func (p *planner) plainReleases() map[string]owner {
	plain := map[string]owner{}
	for _, o := range p.byKind["Deployment"] {
		if by := ownerOf(o.fields); by.release != "" && by.chart == "istiod" && p.inIstios(o) {
			plain[by.name] = by
		}
	}
	for _, o := range p.objects {
		if by := ownerOf(o.fields); by.chart != "istiod" {
			delete(plain, by.name)
		}
	}
	return plain
}

// removalCommands uninstall istiod's Helm releases. Otherwise they delete istiod, its meshConfigs and its webhooks by name, because
// helm uninstall would also delete the policies of a chart that wraps Istio's, and istioctl uninstall the moved gateways.
// owners says what must change in the tools that manage them.
func (p *planner) removalCommands() (commands []string, owners string) {
	own := istio.Namespaces(p.in.Named)
	var istiods []fields
	var stop, gone []string
	refs, plain := map[string][]string{}, p.plainReleases()
	uninstalled := func(f fields) bool { return plain[ownerOf(f).name].release != "" }
	for _, o := range p.byKind["Deployment"] {
		if labelsOf(o.fields)["app"] != "istiod" || !p.inIstios(o) {
			continue
		}
		stop = append(stop, p.kubectl(o.namespace, "scale", o.ref(), "--replicas=0"))
		gone = append(gone, p.kubectl(o.namespace, "wait", patience, "--for=delete", "pod", "-l", "app=istiod"))
		if !uninstalled(o.fields) {
			istiods, refs[o.namespace] = append(istiods, o.fields), append(refs[o.namespace], o.ref())
		}
	}
	// An istiod that outlives its webhooks loses its revision tags, and removes the listeners of the Gateways that they select.
	if gone = slices.Compact(gone); p.staying > 0 {
		commands, gone = append(stop, gone...), nil
		owners = " Stop istiod before its webhooks go."
	}
	if slices.ContainsFunc(istiods, func(f fields) bool { return ownerOf(f).restores() }) {
		return nil, owners + inOwners("Remove it in", istiods...)
	}
	managed := istiods
	// Otherwise the webhooks go first, because they reject changes once istiod is gone.
	for _, o := range slices.Concat(p.byKind["MutatingWebhookConfiguration"], p.byKind["ValidatingWebhookConfiguration"]) {
		switch by := ownerOf(o.fields); {
		case uninstalled(o.fields), !slices.ContainsFunc(list(o.fields, "webhooks"), func(hook any) bool {
			return strings.HasSuffix(text(hook, "name"), ".istio.io") && slices.Contains(own, text(hook, "clientConfig.service.namespace"))
		}):
		case o.name == "istiod-default-validator" && by.release != "" &&
			!slices.ContainsFunc(istiods, func(f fields) bool { return ownerOf(f).name == by.name }):
			// The release of the chart base stays for its CRDs, and its next upgrade would restore the webhook.
			commands = append(commands, p.helmUpgrade(by, "ISTIO_BASE_CHART", "--set", "defaultRevision="))
			owners += " First set ISTIO_BASE_CHART to the chart of " + by.name + "."
		default:
			managed, refs[""] = append(managed, o.fields), append(refs[""], o.ref())
		}
	}
	if webhooks := refs[""]; webhooks != nil {
		commands = append(commands, p.command("kubectl", append([]string{"delete"}, webhooks...)...))
	}
	for _, name := range slices.Sorted(maps.Keys(plain)) {
		by := plain[name]
		commands = append(commands, p.command("helm", "uninstall", "-n", by.namespace, by.release))
	}
	for _, s := range p.in.MeshConfigs {
		if !uninstalled(p.find("ConfigMap", s.Namespace, s.Name)) {
			refs[s.Namespace] = append(refs[s.Namespace], "configmap/"+s.Name)
		}
	}
	for _, namespace := range own {
		if names := refs[namespace]; names != nil {
			commands = append(commands, p.kubectl(namespace, append([]string{"delete", "--cascade=foreground"}, names...)...))
		}
	}
	return append(commands, gone...), owners + inOwners("So that no upgrade restores them, also remove them from", managed...)
}
