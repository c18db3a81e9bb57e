package rule

import (
	"fmt"
	"slices"

	"isthmus.dev/isthmus/mesh"
)

// Gateway is a Gateway of the Gateway API. Which of its listeners are served depends on its class and on grants, so it becomes
// a [Listen] only when it is linked. A ListenerSet has this type too, with a Parent instead of a Class.
type Gateway struct {
	Origin
	// Since is the object's age, see [mesh.CompareAge].
	Since     int64
	Class     string
	Listeners []Listener
	// IstioRevision is the label istio.io/rev; nil if there is none.
	IstioRevision *string `json:",omitempty"`
	// Rejected is set if no listener may be served.
	Rejected Problem
	// Parent is the Gateway of a ListenerSet.
	Parent mesh.ObjectName
	// SetsFrom is Same, All or Selector if the Gateway admits ListenerSets. Their namespaces must also meet SetNamespaces.
	SetsFrom      string
	SetNamespaces []Requirement
}

// Listener is a server with the routes that it admits.
type Listener struct {
	// Server has the listener's name as PortName, and one host. Its credentials are NAMESPACE/NAME.
	Server
	// Kinds are the kinds of routes that may attach.
	Kinds []string
	// AnyNamespace admits the routes of all namespaces that meet Namespaces. Otherwise only the Gateway's own are admitted.
	AnyNamespace bool
	Namespaces   []Requirement
	// Rejected is set if the listener cannot be served. Certificates and OtherKinds are problems of its references.
	Rejected, Certificates, OtherKinds Problem
}

// Conflict returns the problem of l if a gateway cannot tell it from another listener of the same object.
func (l *Listener) Conflict(other *Listener) Problem {
	switch {
	case other.Port != l.Port:
	case other.Form() != l.Form():
		return Problem{Origin: l.Origin, Reason: "ProtocolConflict",
			Message: fmt.Sprintf("listener %s also uses port %d, which cannot serve both %s and %s", other.PortName, l.Port, other.Form(), l.Form())}
	case other.Hosts[0] == l.Hosts[0]:
		return Problem{Origin: l.Origin, Reason: "HostnameConflict",
			Message: fmt.Sprintf("listener %s also has port %d and hostname %s", other.PortName, l.Port, l.Hosts[0].Host)}
	}
	return Problem{}
}

// Requirement is one term of a label selector. Without Values it is about the presence of the label.
type Requirement struct {
	Key    string
	Values []string
	Not    bool
}

// MetBy reports whether labels meet the requirement.
func (r Requirement) MetBy(labels map[string]string) bool {
	value, has := labels[r.Key]
	return r.Not != (has && (len(r.Values) == 0 || slices.Contains(r.Values, value)))
}

// Grant lets objects of other namespaces refer to objects of its own. From has no names, To has no namespaces, and an empty
// name in To means all.
type Grant struct{ From, To []Reference }

// Permits reports whether the grant allows a reference.
func (g *Grant) Permits(from, to Reference) bool {
	from.Name, to.Namespace = "", ""
	return slices.Contains(g.From, from) && (slices.Contains(g.To, to) || slices.Contains(g.To, Reference{Group: to.Group, Kind: to.Kind}))
}

// servedBy reports whether a proxy serves a [Listen.Dedicated] Gateway. Plain machines have no provisioning, so there every
// ingress gateway does, unless it is labelled for another Gateway.
func (l *Listen) servedBy(w *mesh.Workload) bool {
	name, labelled := w.Labels[mesh.LabelGatewayName]
	if w.ReadsSecrets() {
		return w.Name.Namespace == l.Object.Namespace && w.Name.Namespace != mesh.SystemNamespace && name == l.Object.Name
	}
	return name == l.Object.Name || !labelled && mesh.RoleOf(w.Labels) != mesh.EgressRole
}

// targets reports whether labels are those of a pod of one of the Gateways.
func targets(gateways []string, labels map[string]string) bool {
	return slices.Contains(gateways, labels[mesh.LabelGatewayName])
}
