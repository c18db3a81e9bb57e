package gatewayapi

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/controlplane/world/attach"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// listenerSetStatus returns the status to write for a ListenerSet of one of our Gateways, or nil. That status has a subset of
// the fields of a Gateway's, so one type serves both.
func (c *Controller) listenerSetStatus(s *world.Snapshot, u *unstructured.Unstructured) any {
	name := keyOf(config.KindListenerSet, u)
	set := s.GatewayAPI.Own(name)
	if set == nil || compiled(s, name.Kind, u) == nil || u.GetDeletionTimestamp() != nil || !c.knowsServices() {
		return nil
	}
	gateway, _ := c.cached(config.KindAPIGateway, set.Parent.Namespace, set.Parent.Name)
	if gateway == nil || s.GatewayAPI.LeftToIstio(set.Parent) {
		return nil // an event follows, or istiod writes the status
	}
	next, front := field[gatewayv1.GatewayStatus](u, "status"), s.Fronts.At(set.Parent)
	pending := s.GatewayAPI.Refusal(set)
	if _, rejected := accept(s.GatewayAPI.Own(set.Parent)); rejected.Reason != "" {
		pending = rule.Problem{Reason: attach.ParentNotAccepted, Message: "the Gateway is not accepted"}
	}
	rejected := cmp.Or(invalid(s, name, string(gatewayv1.ListenerSetReasonInvalid)), pending)
	var listeners []attach.ListenerStatus
	if pending.Reason == "" || pending.Reason == attach.ListenersNotValid {
		listeners = s.GatewayAPI.ListenerStatuses(set, front.Routes, s)
	}
	if pending.Reason == "" {
		var served []rule.Listener
		for _, l := range listeners {
			if l.Served {
				served = append(served, *l.Listener)
			}
		}
		service, _ := c.cached("Service", set.Parent.Namespace, c.nameOf(gateway))
		if _, pending = c.awaitService(gateway, service, served); pending.Reason != "" {
			pending.Reason = "ParentNotProgrammed"
		} else {
			pending = c.awaitProxies(s, front.Listen, listeners, next, u.GetGeneration())
		}
	}
	own := conditions{&next.Conditions, u.GetGeneration()}
	own.accept(rejected, listeners)
	own.unless(programmed, pending)
	next.Listeners = listenerStatuses(listeners, next.Listeners, pending, u.GetGeneration())
	return ifChanged(u, next)
}

// attachedSets returns a Gateway's status.attachedListenerSets. It is nil if the Gateway admits none: an older CRD drops the field.
func attachedSets(s *world.Snapshot, g *rule.Gateway) *int32 {
	if g.SetsFrom == "" {
		return nil
	}
	count := int32(0)
	if _, rejected := accept(g); rejected.Reason != "" {
		return &count
	}
	for _, set := range s.GatewayAPI.SetsOf(g.Object) {
		if s.GatewayAPI.Refusal(set).Reason == "" && invalid(s, set.Object, accepted).Reason == "" {
			count++
		}
	}
	return &count
}

// setsOf returns copies of the ListenerSets that name a Gateway, without the fields that decide no port and no Secret. If an edit
// makes one of those invalid, the control plane serves the last valid version, which must keep its ports and Secrets.
func (c *Provisioner) setsOf(gateway *unstructured.Unstructured) (out []*unstructured.Unstructured) {
	for _, u := range c.list(config.KindListenerSet) {
		name, _, _ := unstructured.NestedString(u.Object, "spec", "parentRef", "name")
		namespace, _, _ := unstructured.NestedString(u.Object, "spec", "parentRef", "namespace")
		if name != gateway.GetName() || cmp.Or(namespace, u.GetNamespace()) != gateway.GetNamespace() {
			continue
		}
		u = u.DeepCopy()
		found, _, _ := unstructured.NestedFieldNoCopy(u.Object, "spec", "listeners")
		listeners, _ := found.([]any)
		for _, entry := range listeners {
			l, _ := entry.(object)
			delete(l, "hostname")
			delete(l, "allowedRoutes")
			unstructured.RemoveNestedField(l, "tls", "options")
		}
		out = append(out, u)
	}
	return out
}

// namespacesOf returns the updates for the labels of the objects' namespaces. The first is a placeholder: with it, a namespace
// that is not cached yet counts as unknown, and not as one without labels.
func (c *Provisioner) namespacesOf(objects []*unstructured.Unstructured) []mesh.Update {
	out := []mesh.Update{mesh.SetNamespace{Labels: map[string]string{}}}
	for _, u := range objects {
		if namespace, _ := c.cached(config.KindNamespace, "", u.GetNamespace()); namespace != nil {
			out = append(out, mesh.SetNamespace{Name: namespace.GetName(), Labels: namespace.GetLabels()})
		}
	}
	return out
}

// withSets adds the listeners of ListenerSets to a Gateway's. The first listener of a port decides its protocol.
func withSets(own, requested []rule.Listener) []rule.Listener {
	all, forms := slices.Concat(own, requested), map[uint32]string{}
	return slices.DeleteFunc(all, func(l rule.Listener) bool {
		forms[l.Port] = cmp.Or(forms[l.Port], l.Form())
		return forms[l.Port] != l.Form()
	})
}

// knownPlan is the plan for one version of a Gateway, and for one value of Provisioner.changes.
type knownPlan struct {
	gateway *unstructured.Unstructured
	changes uint64
	plan
}

// planFor returns a Gateway's plan. It stores those that ListenerSets contribute to: each of their Roles needs the plan, and
// compiling all sets for each Role would take quadratic time.
func (c *Provisioner) planFor(gateway *unstructured.Unstructured) (plan, error) {
	key, changes := keyOf(config.KindAPIGateway, gateway), c.changes.Load()
	stored, _ := c.plans.Load(key)
	if known, _ := stored.(knownPlan); known.gateway == gateway && known.changes == changes {
		return known.plan, nil
	}
	p, err := c.newPlan(gateway)
	if p.hasSets {
		c.plans.Store(key, knownPlan{gateway, changes, p})
	}
	return p, err
}
