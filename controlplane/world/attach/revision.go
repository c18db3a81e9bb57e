package attach

import (
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/istiotrust"
)

// IstioClass reports whether Istio's revisions share the Gateways of a class.
func (s State) IstioClass(class string) bool {
	if controller := s.Classes.At(class); controller != nil {
		return *controller == istiotrust.GatewayController
	}
	return class == istiotrust.GatewayClass
}

// revisionOf follows istiod, so that exactly one of the two manages a Gateway: its own label precedes its namespace's.
func (s State) revisionOf(g *rule.Gateway) string {
	if g.IstioRevision != nil {
		return *g.IstioRevision
	}
	if labels := s.Namespaces.At(g.Object.Namespace); labels != nil {
		return (*labels)[istiotrust.RevisionLabel]
	}
	return ""
}

// LeftToIstio reports whether istiod manages a Gateway and writes its status. After a move back, [State.Own] still returns
// that Gateway until istiod has replaced our last pod, which would otherwise lose its listeners.
func (s State) LeftToIstio(name mesh.ObjectName) bool {
	g := s.Gateways.At(name)
	return g != nil && s.IstioClass(g.Class) && s.revisionOf(g) != istiotrust.Revision
}
