package gatewayapi

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/controlplane/world/attach"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// provisioningTime is how long a new Gateway's first status waits for the provisioner. Clients look for the Service as soon
// as the Gateway is accepted.
const provisioningTime = 10 * time.Second

func trouble(reason gatewayv1.GatewayConditionReason, message string) rule.Problem {
	return rule.Problem{Reason: string(reason), Message: message}
}

// accept returns the listeners of a Gateway that get a port, and why the Gateway is rejected if it is.
func accept(g *rule.Gateway) (usable []rule.Listener, rejected rule.Problem) {
	rejected = g.Rejected
	if g.Object.Namespace == mesh.SystemNamespace {
		rejected = trouble(gatewayv1.GatewayReasonInvalid, "namespace "+mesh.SystemNamespace+" holds the CA keys; create the Gateway in another namespace")
	}
	usable = slices.DeleteFunc(slices.Clone(g.Listeners), func(l rule.Listener) bool { return l.Rejected.Reason != "" })
	if len(usable) == 0 {
		rejected = cmp.Or(rejected, trouble(gatewayv1.GatewayReasonListenersNotValid, "no listener is valid"))
	}
	return usable, rejected
}

// gatewayStatus returns the status to write for one of our Gateways, or nil.
func (c *Controller) gatewayStatus(s *world.Snapshot, u *unstructured.Unstructured) any {
	o := compiled(s, config.KindAPIGateway, u)
	if o == nil || s.GatewayAPI.Own(o.Name) == nil || s.GatewayAPI.LeftToIstio(o.Name) || u.GetDeletionTimestamp() != nil {
		return nil
	}
	if !c.knowsServices() {
		return nil
	}
	front := s.Fronts.At(o.Name)
	listeners := s.GatewayAPI.ListenerStatuses(o.Gateway, front.Routes, s)
	usable, rejected := accept(o.Gateway)
	service, _ := c.cached("Service", u.GetNamespace(), c.nameOf(u))
	if service == nil && rejected.Reason == "" && time.Since(u.GetCreationTimestamp().Time) < provisioningTime {
		c.recheck.Store(true)
		return nil
	}

	next := field[gatewayv1.GatewayStatus](u, "status")
	own := conditions{&next.Conditions, u.GetGeneration()}
	pending := trouble(gatewayv1.GatewayReasonInvalid, "the Gateway is not accepted")
	if next.Addresses = nil; rejected.Reason == "" {
		if next.Addresses, pending = c.awaitService(u, service, usable); pending.Reason == "" {
			pending = c.awaitProxies(s, front.Listen, listeners, next, u.GetGeneration())
		}
	}
	own.accept(cmp.Or(invalid(s, o.Name, string(gatewayv1.GatewayReasonInvalid)), rejected), listeners)
	next.AttachedListenerSets = attachedSets(s, o.Gateway)
	own.unless(programmed, pending)
	next.Listeners = listenerStatuses(listeners, next.Listeners, pending, u.GetGeneration())
	return ifChanged(u, next)
}

// knowsServices reports whether the provisioned Services are cached. Until then, a new leader must not withdraw a status.
func (c *Controller) knowsServices() bool {
	w := (*c.watches.Load())[scope{kind: "Service"}]
	if w == nil || !w.HasSynced() {
		c.recheck.Store(true)
		return false
	}
	return true
}

// accept sets the condition Accepted of a Gateway or a ListenerSet.
func (c conditions) accept(rejected rule.Problem, listeners []attach.ListenerStatus) {
	if rejected.Reason == "" && slices.ContainsFunc(listeners, func(l attach.ListenerStatus) bool { return l.Rejected.Reason != "" }) {
		c.set(accepted, true, attach.ListenersNotValid, "some listeners are not valid; see their conditions")
	} else {
		c.unless(accepted, rejected)
	}
}

// awaitService returns the addresses of a Gateway's Service, which may be nil, and why that does not lead to all listeners yet.
func (c *Controller) awaitService(gateway, service *unstructured.Unstructured, listeners []rule.Listener) ([]gatewayv1.GatewayStatusAddress, rule.Problem) {
	name := c.nameOf(gateway)
	waiting := trouble(gatewayv1.GatewayReasonPending, "Service "+name+" is not provisioned yet; check the Deployment "+
		mesh.SystemNamespace+"/isthmus-provisioner, which the Helm value gatewayAPI.gateways installs")
	var addresses []gatewayv1.GatewayStatusAddress
	pending := waiting
	if service != nil && metav1.IsControlledBy(service, gateway) {
		addresses, pending = addressesOf(service)
		ports := field[corev1.ServiceSpec](service, "spec").Ports
		for _, l := range listeners {
			if !slices.ContainsFunc(ports, func(p corev1.ServicePort) bool { return uint32(p.Port) == l.Port }) {
				pending = waiting
			}
		}
	}
	// While a write is merely retried, what exists keeps running.
	if failed := provisioningFailure(gateway); failed != nil && (failed.Reason != reasonRetrying || pending == waiting) {
		pending = trouble(gatewayv1.GatewayReasonNoResources, failed.Message)
	}
	return addresses, pending
}

// provisioningFailure returns the provisioner's condition for the current generation of a Gateway, or nil.
func provisioningFailure(gateway *unstructured.Unstructured) *metav1.Condition {
	failed := meta.FindStatusCondition(field[gatewayv1.GatewayStatus](gateway, "status").Conditions, provisioningFailed)
	if failed == nil || failed.ObservedGeneration != gateway.GetGeneration() {
		return nil
	}
	return failed
}

// addressesOf returns where clients reach a Gateway's Service.
func addressesOf(service *unstructured.Unstructured) (out []gatewayv1.GatewayStatusAddress, pending rule.Problem) {
	spec := field[corev1.ServiceSpec](service, "spec")
	add := func(kind gatewayv1.AddressType, value string) {
		if value != "" && len(out) < 16 { // the API's limit
			out = append(out, gatewayv1.GatewayStatusAddress{Type: &kind, Value: value})
		}
	}
	for _, ingress := range field[corev1.ServiceStatus](service, "status").LoadBalancer.Ingress {
		add(gatewayv1.IPAddressType, ingress.IP)
		add(gatewayv1.HostnameAddressType, ingress.Hostname)
	}
	if spec.Type != corev1.ServiceTypeLoadBalancer {
		add(gatewayv1.IPAddressType, spec.ClusterIP)
	}
	//lint:ignore SA1019 Kubernetes has no other portable way to request an address
	requested := spec.LoadBalancerIP
	switch {
	case len(out) == 0:
		pending = trouble(gatewayv1.GatewayReasonAddressNotAssigned, "the Service has no address yet; without a load balancer controller, annotate the Gateway with "+annotationServiceType+": NodePort")
	case requested != "" && !slices.ContainsFunc(out, func(a gatewayv1.GatewayStatusAddress) bool { return a.Value == requested }):
		pending = trouble(gatewayv1.GatewayReasonAddressNotUsable, "the load balancer did not assign the requested address "+requested)
	}
	return out, pending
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
		name := nameFor(gateway.Object.Name)
		if u, _ := c.cached(config.KindAPIGateway, gateway.Object.Namespace, gateway.Object.Name); u != nil {
			name = c.nameOf(u)
		}
		return trouble(gatewayv1.GatewayReasonPending, "no pod of Deployment "+name+" is ready")
	case !known && slices.ContainsFunc(ready, func(pod mesh.WorkloadName) bool { return !c.Acknowledged(s, pod) }):
		c.recheck.Store(true) // no event reports an acknowledgement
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
		if attach.IsConflict(l.Rejected) {
			c.set(conflicted, true, l.Rejected.Reason, l.Rejected.Message)
		} else {
			c.set(conflicted, false, string(gatewayv1.ListenerReasonNoConflicts), "")
		}
		switch {
		case attach.IsSet(l.Object) && attach.IsConflict(l.Rejected):
			c.unless(programmed, l.Rejected)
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
