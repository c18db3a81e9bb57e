package analyze

import (
	"encoding/json"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/guard"
)

// selectorsOf returns a policy's selector, or one selector for each Gateway that it targets.
func selectorsOf(labels map[string]string, gateways []string) (out []map[string]string) {
	if len(gateways) == 0 {
		return []map[string]string{labels}
	}
	for _, name := range gateways {
		out = append(out, map[string]string{mesh.LabelGatewayName: name})
	}
	return out
}

// targeted returns the proxies of the Gateways that a policy targets, and reports each target on which it has no effect.
func (a *analysis) targeted(policy rule.Origin, field string, gateways []string) *selection {
	all := &selection{}
	for i, selector := range selectorsOf(nil, gateways) {
		s := a.selected(a.object.Namespace, selector)
		gateway := a.snapshot.GatewayAPI.Gateways.At(mesh.ObjectName{Kind: config.KindAPIGateway, Namespace: a.object.Namespace, Name: gateways[i]})
		if len(s.workloads) == 0 || gateway != nil && guard.IsWaypointClass(gateway.Class) { // a waypoint's pods are Istio's
			a.targetWithoutProxy(at(policy, "spec."+field), gateways[i])
		}
		all.workloads, all.gateways = append(all.workloads, s.workloads...), append(all.gateways, s.gateways...)
	}
	return all
}

// targetWithoutProxy reports why a targeted Gateway has no proxy, unless its pods have only not started yet.
func (a *analysis) targetWithoutProxy(field rule.Origin, name string) {
	api, gateway := a.snapshot.GatewayAPI, mesh.ObjectName{Kind: config.KindAPIGateway, Namespace: a.object.Namespace, Name: name}
	switch {
	case api.Gateways.At(gateway) == nil:
		a.absent(a.objectAbsence(gateway), mesh.CodeNoTarget, field, gateway.String(), func() {
			a.warn(mesh.CodeNoTarget, field, "correct the name, or move the policy to the Gateway's namespace", "%s does not exist, so this target has no effect", gateway)
		})
	case guard.IsWaypointClass(api.Gateways.At(gateway).Class):
		if !a.isGuard() {
			a.warn(mesh.CodeNoTarget, field, "delete the object once Istio no longer runs", "%s is a waypoint, so this target has no effect", gateway)
			return
		}
		a.add(mesh.LevelError, mesh.CodeUnenforcedGuard, field,
			"write it with selector.matchLabels; then remove this target, or annotate the policy with "+guard.Waiver(),
			"nothing would enforce the %s: %s is a waypoint, which Isthmus does not run", a.object.Kind, gateway)
	case a.snapshot.Trust == nil: // files do not tell the platform, or which classes are ours
	case api.Own(gateway) == nil:
		a.warn(mesh.CodeNoTarget, field, "set the Gateway's gatewayClassName: "+mesh.DefaultGatewayClass, "Isthmus does not serve %s, so this target has no effect", gateway)
	case !a.onKubernetes():
		a.warn(mesh.CodeNoTarget, field, "move the policy to "+mesh.SystemNamespace+", and either use a selector or label an ingress gateway with "+mesh.LabelGatewayName+"="+name,
			"on plain machines, %s has no proxies of its own, so this target has no effect", gateway)
	}
}

// isGuard reports whether the analyzed policy may restrict traffic, and is not waived.
func (a *analysis) isGuard() bool {
	var object any
	o, ok := (*a.snapshot.Objects.At(a.object)).(*rule.Object)
	return !ok || json.Unmarshal(o.Source, &object) != nil || guard.Of(a.object.Kind, a.object.Namespace, object) != nil
}
