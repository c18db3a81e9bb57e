package world

import (
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// setFronts files what an object says of gateways, or of what comes by them, in the place of what it said. is must be linked.
func (f *folding) setFronts(name mesh.ObjectName, was, is *rule.Object) {
	var before, after rule.Object
	if was != nil {
		before = *was
	}
	if is != nil {
		after = *is
	}
	if shared := gatewayNamespaces(f.state.Mesh); after.Listen != nil && len(shared) > 0 {
		listen := *after.Listen
		listen.Shared, after.Listen = shared, &listen
	}
	if before.Listen != nil || after.Listen != nil {
		f.front(name, func(front *rule.Front) { front.Listen = after.Listen })
	}
	if before.Gated != nil {
		for _, gateway := range before.Gated.Gateways {
			f.lists.routes.set(gateway, name, nil)
		}
	}
	if after.Gated != nil {
		for _, gateway := range after.Gated.Gateways {
			f.lists.routes.set(gateway, name, after.Gated)
		}
	}
}

func gatewayNamespaces(m *rule.Mesh) []string {
	if m == nil {
		return nil
	}
	return m.GatewayNamespaces
}

// front changes a copy of what there is of a gateway.
func (f *folding) front(name mesh.ObjectName, change func(*rule.Front)) {
	var next rule.Front
	if had, ok := f.fronts.Get(name); ok {
		next = *had
	}
	if change(&next); next.Listen == nil && len(next.Routes) == 0 {
		f.fronts.Drop(name)
		return
	}
	f.fronts.Put(name, &next)
}

// setCredential files a certificate; nil withdraws it.
func (f *folding) setCredential(u mesh.SetCredential) {
	if u.Credential == nil {
		f.credentials.Drop(u.Name)
		return
	}
	f.credentials.Put(u.Name, u.Credential)
}
