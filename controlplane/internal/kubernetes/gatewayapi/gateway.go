package gatewayapi

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/internal/attach"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

func trouble(reason gatewayv1.GatewayConditionReason, message string) rule.Problem {
	return rule.Problem{Reason: string(reason), Message: message}
}

// reconcileGateway provisions one of our Gateways, and returns the status to write, or nil.
func (c *Controller) reconcileGateway(ctx context.Context, s *world.Snapshot, u *unstructured.Unstructured) any {
	o := compiled(s, config.KindAPIGateway, u)
	if o == nil || s.GatewayAPI.Own(o.Name) == nil || u.GetDeletionTimestamp() != nil {
		return nil
	}
	front, rejected := s.Fronts.At(o.Name), o.Gateway.Rejected
	if o.Name.Namespace == mesh.SystemNamespace {
		rejected = trouble(gatewayv1.GatewayReasonInvalid, "namespace "+mesh.SystemNamespace+" holds the CA keys; create the Gateway in another namespace")
	}
	listeners := s.GatewayAPI.ListenerStatuses(o.Gateway, front.Routes, s)
	usable := slices.DeleteFunc(slices.Clone(listeners), func(l attach.ListenerStatus) bool { return l.Rejected.Reason != "" })
	if len(usable) == 0 {
		rejected = cmp.Or(rejected, trouble(gatewayv1.GatewayReasonListenersNotValid, "no listener is valid"))
	}

	next := field[gatewayv1.GatewayStatus](u, "status")
	own := conditions{&next.Conditions, u.GetGeneration()}
	pending := trouble(gatewayv1.GatewayReasonInvalid, "the Gateway is not accepted")
	if next.Addresses = nil; rejected.Reason == "" {
		if next.Addresses, pending = c.provision(ctx, u, usable); pending.Reason == "" {
			pending = c.awaitProxies(s, front.Listen, listeners, next, u.GetGeneration())
		}
	}
	if rejected = cmp.Or(invalid(s, o.Name, string(gatewayv1.GatewayReasonInvalid)), rejected); rejected.Reason == "" && len(usable) < len(listeners) {
		own.set(accepted, true, string(gatewayv1.GatewayReasonListenersNotValid), "some listeners are not valid; see their conditions")
	} else {
		own.unless(accepted, rejected)
	}
	own.unless(programmed, pending)
	next.Listeners = listenerStatuses(listeners, next.Listeners, pending, u.GetGeneration())
	return ifChanged(u, next)
}

// awaitProxies returns why a Gateway's pods do not serve its listeners yet. Once they have acknowledged a generation with the same
// listeners it stays programmed, so that route changes and rollouts cause no writes.
func (c *Controller) awaitProxies(s *world.Snapshot, gateway *rule.Listen, listeners []attach.ListenerStatus, old *gatewayv1.GatewayStatus, generation int64) rule.Problem {
	var ready []mesh.WorkloadName
	for name, w := range s.Gateways.All() {
		if w.Ready && gateway.Configures(w) {
			ready = append(ready, name)
		}
	}
	served, known := false, true
	for _, l := range listeners {
		at := slices.IndexFunc(old.Listeners, func(o gatewayv1.ListenerStatus) bool { return string(o.Name) == l.PortName })
		served, known = served || l.Served, known && (!l.Served || at >= 0 && conditions{&old.Listeners[at].Conditions, generation}.holds(programmed))
	}
	switch {
	case slices.ContainsFunc(listeners, func(l attach.ListenerStatus) bool { return l.Reading }):
		return trouble(gatewayv1.GatewayReasonPending, "the listeners' Secrets are being read")
	case !served:
		return trouble(gatewayv1.GatewayReasonInvalid, "no listener can be served; see their conditions")
	case len(ready) == 0:
		return trouble(gatewayv1.GatewayReasonPending, "no pod of Deployment "+nameFor(gateway.Object.Name)+" is ready")
	case !known && slices.ContainsFunc(ready, func(pod mesh.WorkloadName) bool { return !c.Acknowledged(s, pod) }):
		c.again = true // no event reports an acknowledgement
		return trouble(gatewayv1.GatewayReasonPending, "the pods have not acknowledged the configuration; see isthmus proxy status")
	}
	return rule.Problem{}
}

// listenerStatuses returns a Gateway's status.listeners. pending is why the Gateway is not programmed.
func listenerStatuses(listeners []attach.ListenerStatus, old []gatewayv1.ListenerStatus, pending rule.Problem, generation int64) (out []gatewayv1.ListenerStatus) {
	for _, l := range listeners {
		next := gatewayv1.ListenerStatus{Name: gatewayv1.SectionName(l.PortName), AttachedRoutes: int32(l.Routes), SupportedKinds: []gatewayv1.RouteGroupKind{}}
		if at := slices.IndexFunc(old, func(o gatewayv1.ListenerStatus) bool { return o.Name == next.Name }); at >= 0 {
			next.Conditions = old[at].Conditions
		}
		for _, kind := range l.Kinds {
			next.SupportedKinds = append(next.SupportedKinds, gatewayv1.RouteGroupKind{Group: new(gatewayv1.Group(gatewayv1.GroupName)), Kind: gatewayv1.Kind(kind)})
		}
		c := conditions{&next.Conditions, generation}
		c.unless(accepted, l.Rejected)
		c.unless(resolved, l.Unresolved)
		if strings.HasSuffix(l.Rejected.Reason, "Conflict") {
			c.set(conflicted, true, l.Rejected.Reason, l.Rejected.Message)
		} else {
			c.set(conflicted, false, string(gatewayv1.ListenerReasonNoConflicts), "")
		}
		switch {
		case !l.Served && !l.Reading:
			c.unless(programmed, trouble(gatewayv1.GatewayReasonInvalid, "the listener is not served; see the other conditions"))
		case pending.Reason != "":
			c.unless(programmed, trouble(gatewayv1.GatewayReasonPending, pending.Message))
		default:
			c.unless(programmed, rule.Problem{})
		}
		out = append(out, next)
	}
	return out
}
