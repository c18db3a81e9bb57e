package rule

import "isthmus.dev/isthmus/mesh"

// Claim returns the routing's claim to its hosts.
func (t *Traffic) Claim() mesh.Claim { return mesh.Claim{Object: t.Object, Since: t.Since} }

// Claim returns the policy's claim to its host.
func (p *Policy) Claim() mesh.Claim { return mesh.Claim{Object: p.Object, Since: p.Since} }

// Claim returns the Gateway's claim to its ports and hosts.
func (l *Listen) Claim() mesh.Claim { return mesh.Claim{Object: l.Object, Since: l.Since} }

// since returns the age of a VirtualService, DestinationRule or Gateway; 0 for any other object.
func (o *Object) since() int64 {
	switch {
	case o.Traffic != nil:
		return o.Traffic.Since
	case o.Gated != nil:
		return o.Gated.Since
	case o.Policy != nil:
		return o.Policy.Since
	case o.Listen != nil:
		return o.Listen.Since
	case o.Route != nil:
		return o.Route.Since
	case o.Gateway != nil:
		return o.Gateway.Since
	case o.BackendTLS != nil:
		return o.BackendTLS.Since
	}
	return 0
}

// Replacing returns o with the age of the stored object that it would replace, if o is not stored yet: an edit keeps an
// object's age, so a dry run must too.
func (o *Object) Replacing(stored *Object) *Object {
	since := stored.since()
	if o.since() != 0 || since == 0 {
		return o
	}
	next := *o
	next.editRoutes(func(t *Traffic) { t.Since = since })
	if o.Policy != nil {
		policy := *o.Policy
		policy.Since, next.Policy = since, &policy
	}
	if o.Listen != nil {
		listen := *o.Listen
		listen.Since, next.Listen = since, &listen
	}
	if o.Route != nil {
		next.Route = o.Route.aged(since)
	}
	if o.Gateway != nil {
		gateway := *o.Gateway
		gateway.Since, next.Gateway = since, &gateway
	}
	if o.BackendTLS != nil {
		policy := *o.BackendTLS
		policy.Since, next.BackendTLS = since, &policy
	}
	return &next
}

// Private reports whether callers in a namespace reach the host by that namespace's own ServiceEntry. Routes of other
// namespaces do not apply to them, except those of a root namespace.
func (h *Host) Private(namespace string) bool { return h.Entered && namespace == h.Service.Namespace }
