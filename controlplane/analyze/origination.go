package analyze

import (
	"fmt"
	"slices"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

const (
	codeSNIAsName    = "ISM0355"
	codeGatewaysOnly = "ISM0356"
)

// sniAsName notes a check of the server's certificate that Istio omits. A public CA's certificate for the host passes it. t may be nil.
func (a *analysis) sniAsName(t *rule.ClientTLS, h *translate.Host) {
	if !t.Encrypts() || t.SNI == "" || t.Unverified || len(t.Names) > 0 || h.Outside != nil && len(h.Outside.Names) > 0 {
		return
	}
	if t.SNI != string(h.Name) || t.Credential != "" || t.CAFile != "" {
		a.add(mesh.LevelInfo, codeSNIAsName, t.Origin, "if the certificate has other names, list one in subjectAltNames",
			"the server's certificate must be valid for %s; Istio checks no name if sni is set", t.SNI)
	}
}

// credentialUsers returns the proxies that need a DestinationRule's credentials.
func (a *analysis) credentialUsers(p *rule.Policy) []*mesh.Workload {
	if p.Selector != nil {
		return a.selected(p.Object.Namespace, p.Selector).workloads
	}
	return slices.DeleteFunc(a.gatewaysUnder(p), func(w *mesh.Workload) bool { return !a.snapshot.UsesCredentials(w, p) })
}

// gatewaysUnder returns the gateways with a route to a host for which they follow a DestinationRule, by name.
func (a *analysis) gatewaysUnder(p *rule.Policy) (out []*mesh.Workload) {
	for _, w := range a.snapshot.Gateways.All() {
		targets, view := map[mesh.Host]bool{}, translate.GatewayView(w.Name.Namespace)
		for _, front := range build.FrontsOf(a.snapshot, w) {
			for _, routes := range front.Routes {
				routes.AddTargets(targets)
			}
		}
		for target := range targets {
			if h := a.host(target); h != nil && rule.Covers(p.Host, target) {
				rules := h.In(view).ForWorkload(view, w.Labels)
				if slices.ContainsFunc(rules.Own(), func(own *rule.Policy) bool { return own.Object == p.Object }) {
					out = append(out, w)
					break
				}
			}
		}
	}
	slices.SortFunc(out, func(x, y *mesh.Workload) int { return x.Name.Compare(y.Name) })
	return out
}

// gatewayCredentials checks the credentials of a DestinationRule without a selector.
func (a *analysis) gatewayCredentials(p *rule.Policy) {
	if len(p.Credentials()) == 0 {
		return
	}
	place, before := at(p.Origin, "spec.trafficPolicy.tls.credentialName"), len(a.out)
	gateways, level := a.gatewaysUnder(p), mesh.LevelInfo
	if len(gateways) == 0 && (a.snapshot.Trust != nil || a.snapshot.Workloads.Len() > 0) {
		level = mesh.LevelWarning
	}
	a.add(level, codeGatewaysOnly, place, "route the host through a gateway, or add a workloadSelector for the sidecars",
		"without a workloadSelector only gateways use the credential, so sidecars originate no TLS to %s", p.Host)
	a.because("credential-without-selector")
	for _, w := range gateways {
		namespace := w.Name.Namespace
		if !a.snapshot.UsesCredentials(w, p) {
			a.warn(codeGatewaysOnly, place, "move the DestinationRule to namespace "+namespace,
				"a rule in namespace %s cannot use the secrets of the gateways in %s: they cannot reach %s", p.Object.Namespace, namespace, p.Host)
			a.because("gateway-credential")
			continue
		}
		for _, name := range p.Credentials() {
			if a.snapshot.Trust != nil && !a.onKubernetes() && build.Shows(a.snapshot, namespace)(name) == nil {
				a.warn(mesh.CodeNothingToShow, place, fmt.Sprintf("isthmus secret create tls %s --cert FILE --key FILE -n %s", name, namespace),
					"secret %s does not exist in namespace %s: the gateway cannot reach %s", name, namespace, p.Host)
			}
		}
	}
	if a.snapshot.Trust != nil && a.onKubernetes() {
		a.clientSecrets(p)
	}
	a.dropRepeats(before)
}

// loopbackAuthorizer finds a CUSTOM policy whose provider is on loopback, but only for the pods of another namespace.
func (a *analysis) loopbackAuthorizer(h *translate.Host, policy rule.Origin) {
	if h.Outside.OnLoopback() && !h.Outside.Root && h.Service.Namespace != policy.Object.Namespace {
		a.warn(mesh.CodeNoProvider, policy, "move the ServiceEntry to namespace "+a.snapshot.Root(),
			"%s has an endpoint on loopback, so only its own namespace can use it: the checks of other workloads fail", h.Outside.Object)
		a.because("loopback-endpoint")
	}
}
