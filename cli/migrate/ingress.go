package migrate

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

// This file accounts for the traffic that enters through Istio: each Ingress and Gateway that it serves moves, or blocks.

const classAnnotation = "kubernetes.io/ingress.class"

// servesIngress applies Istio's rule. annotated is the class in an Ingress's annotation, and named the one in its spec.
func (p *planner) servesIngress(annotated, named string) bool {
	meshConfig := p.first().written
	mode, class := text(meshConfig, "ingressControllerMode"), p.find("IngressClass", "", named)
	switch {
	case mode == "OFF":
		return false
	case annotated != "":
		return annotated == cmp.Or(text(meshConfig, "ingressClass"), "istio")
	case class != nil:
		return text(class, "spec.controller") == "istio.io/ingress-controller"
	}
	return mode == "DEFAULT" || named == "istio" // files may lack the IngressClass
}

// checkIngresses also finds cert-manager's issuers, whose Ingress exists only during a renewal.
func (p *planner) checkIngresses() {
	unnamed := "" // the class that the API server gives an Ingress without one
	for _, o := range p.byKind["IngressClass"] {
		if annotationsOf(o.fields)["ingressclass.kubernetes.io/is-default-class"] == "true" {
			unnamed = o.name
		}
	}
	for _, o := range p.byKind["Ingress"] {
		if p.servesIngress(annotationsOf(o.fields)[classAnnotation], cmp.Or(text(o.fields, "spec.ingressClassName"), unnamed)) {
			p.findings = append(p.findings, mesh.Finding{Code: codeDifference, Object: o.id(), Reason: "kubernetes-ingress"})
		}
	}
	for _, o := range slices.Concat(p.byKind["Issuer"], p.byKind["ClusterIssuer"]) {
		if slices.ContainsFunc(list(o.fields, "spec.acme.solvers"), func(solver any) bool {
			ingress := at(solver, "http01.ingress")
			return ingress != nil && p.servesIngress(text(ingress, "class"), cmp.Or(text(ingress, "ingressClassName"), unnamed))
		}) {
			p.block(codeDifference, o.id(), "it solves ACME challenges through an Ingress that Istio serves, so renewals would fail after the move",
				"use the solver http01.gatewayHTTPRoute, or dns01")
		}
	}
}

// checkHandOver blocks the Gateway API Gateways that Istio serves with pods that no controller has created for them.
func (p *planner) checkHandOver() {
	provisioned := map[string]*workload{}
	for namespace, all := range p.workloads {
		for _, w := range all {
			provisioned[namespace+"/"+w.provisionedFor()] = w
		}
	}
	for _, o := range p.byKind[config.KindAPIGateway] {
		if !p.isIstioGateway(o) {
			continue
		}
		if w := provisioned[o.namespace+"/"+o.name]; w != nil {
			if w.istio == 0 && w.ours > 0 && !isProgrammed(o) {
				p.notServing(o)
			}
			continue
		}
		name := cmp.Or(annotationsOf(o.fields)["gateway.istio.io/name-override"], o.name+"-"+text(o.fields, "spec.gatewayClassName"))
		service := p.find(config.KindService, o.namespace, name)
		byName := slices.ContainsFunc(list(o.fields, "spec.addresses"), func(a any) bool { return text(a, "type") == "Hostname" })
		if service != nil && labelsOf(service)[managedLabel] == "" || p.hasIstio && (byName || p.input.InCluster && isProgrammed(o)) {
			p.block(mesh.CodeNobodyListens, o.id(), "its pods were not deployed for it by istiod, so no step hands it over to Isthmus",
				"let istiod deploy the Gateway under another name, or serve those pods with a Gateway of networking.istio.io")
			p.blocksGateways = cmp.Or(p.blocksGateways, o.id())
		}
	}
}

// isProgrammed reports whether the status of a Gateway API Gateway shows that it and all its listeners are served.
func isProgrammed(o *object) bool {
	return hasCondition(o.fields["status"], "Programmed", "True") &&
		!slices.ContainsFunc(list(o.fields, "status.listeners"), func(l any) bool { return hasCondition(l, "Programmed", "False") })
}

func hasCondition(status any, kind, value string) bool {
	return slices.ContainsFunc(list(status, "conditions"), func(c any) bool { return text(c, "type") == kind && text(c, "status") == value })
}

// notServing records a gateway that has our proxy, but does not serve all its listeners.
func (p *planner) notServing(o *object) {
	if p.input.InCluster && p.hasIstio && o.namespace != mesh.SystemNamespace {
		n := p.namespace(o.namespace)
		n.notServing = append(n.notServing, o.id())
	}
}
