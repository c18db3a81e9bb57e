package attach

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Reasons of the conditions of a ListenerSet and of its listeners.
const (
	SetNotAllowed     = "NotAllowed"
	ParentNotAccepted = "ParentNotAccepted"
	ListenersNotValid = "ListenersNotValid"
	hostnameConflict  = "HostnameConflict"
	protocolConflict  = "ProtocolConflict"
)

// IsSet reports whether a name is that of a ListenerSet.
func IsSet(name mesh.ObjectName) bool { return name.Kind == config.KindListenerSet }

// GatewayOf returns the Gateway that serves a route's parent: the parent itself, or that of a ListenerSet.
func (s State) GatewayOf(parent mesh.ObjectName) mesh.ObjectName {
	if set := s.Gateways.At(parent); set != nil && IsSet(parent) {
		return set.Parent
	}
	return parent
}

// SetsOf returns the linked ListenerSets that name one of our Gateways, in order of precedence.
func (s State) SetsOf(gateway mesh.ObjectName) []*rule.Gateway {
	if sets := s.Sets.At(gateway); sets != nil {
		return *sets
	}
	return nil
}

func byPrecedence(a, b *rule.Gateway) int {
	if order := mesh.CompareAge(a.Since, b.Since); order != 0 {
		return order
	}
	return strings.Compare(a.Object.Namespace+"/"+a.Object.Name, b.Object.Namespace+"/"+b.Object.Name)
}

// linked returns the linked form of a compiled ListenerSet, or nil if its Gateway is not ours.
func (s State) linked(set *rule.Gateway) *rule.Gateway {
	sets := s.SetsOf(set.Parent)
	if at, found := slices.BinarySearchFunc(sets, set, byPrecedence); found {
		return sets[at]
	}
	return nil
}

// LinkSets returns a Gateway's entry of [State.Sets]. sets are all that name it, as compiled. settings may be nil.
func (s State) LinkSets(gateway mesh.ObjectName, sets []*rule.Gateway, settings *rule.Mesh) *[]*rule.Gateway {
	g := s.Own(gateway)
	if g == nil || len(sets) == 0 {
		return nil
	}
	taken := claims{
		forms: map[uint32]string{}, hosts: map[portHost]bool{},
		owners: rule.OwnedGateway{Table: settings.Owners(), Exempt: append(settings.Roots(), gateway.Namespace)},
	}
	taken.add(g.Listeners, func(l *rule.Listener) bool { return isValid(l) || IsConflict(l.Rejected) })
	out := slices.SortedFunc(slices.Values(sets), byPrecedence)
	for i, compiled := range out {
		set := *compiled
		if set.Rejected = cmp.Or(set.Rejected, s.excluded(g, &set)); set.Rejected.Reason == "" {
			set.Listeners = taken.settle(set.Listeners)
		}
		out[i] = &set
	}
	return &out
}

func isValid(l *rule.Listener) bool { return l.Rejected.Reason == "" }

// IsConflict reports whether a listener's problem is another listener.
func IsConflict(p rule.Problem) bool {
	return p.Reason == hostnameConflict || p.Reason == protocolConflict
}

// excluded returns why a Gateway takes no listener of a ListenerSet, or no problem.
func (s State) excluded(g, set *rule.Gateway) rule.Problem {
	at, namespace := set.Origin, set.Object.Namespace
	at.Path = "spec.parentRef"
	switch {
	case g.Rejected.Reason != "" || !slices.ContainsFunc(g.Listeners, func(l rule.Listener) bool { return isValid(&l) }):
		return rule.Problem{Origin: at, Reason: ParentNotAccepted,
			Message: fmt.Sprintf("Gateway %s/%s is not accepted", g.Object.Namespace, g.Object.Name)}
	case g.SetsFrom == "" || g.SetsFrom == "Same" && namespace != g.Object.Namespace || !s.selects(g.SetNamespaces, namespace):
		return rule.Problem{Origin: at, Reason: SetNotAllowed,
			Message: fmt.Sprintf("the allowedListeners of Gateway %s/%s do not admit namespace %s", g.Object.Namespace, g.Object.Name, namespace)}
	}
	return rule.Problem{}
}

type portHost struct {
	port uint32
	host mesh.Host
}

// claims are the protocols and hostnames that listeners of higher precedence have taken. A listener whose Secret is missing
// keeps its claim, so that its clients never reach another namespace.
type claims struct {
	forms  map[uint32]string
	hosts  map[portHost]bool
	owners rule.OwnedGateway
}

func (c claims) add(listeners []rule.Listener, counts func(*rule.Listener) bool) {
	for i := range listeners {
		if l := &listeners[i]; counts(l) {
			c.forms[l.Port], c.hosts[portHost{l.Port, l.Hosts[0].Host}] = cmp.Or(c.forms[l.Port], l.Form()), true
		}
	}
}

// conflict returns why a listener loses, or no problem. It does not name the winner, which may be another tenant's.
func (c claims) conflict(l *rule.Listener) rule.Problem {
	host, namespace := l.Hosts[0].Host, l.Object.Namespace
	table := c.owners.For(namespace)
	reason, message := hostnameConflict, ""
	switch form, row := c.forms[l.Port], table.DeniesAny(namespace, string(host)); {
	case form != "" && form != l.Form():
		reason, message = protocolConflict, fmt.Sprintf("port %d already serves %s, and cannot also serve %s", l.Port, form, l.Form())
	case c.hosts[portHost{l.Port, host}]:
		message = fmt.Sprintf("the Gateway or an older ListenerSet already has port %d and hostname %s", l.Port, host)
	case row != "" && host != "*": // * takes no request from another listener
		message = table.Reason(row)
	default:
		return rule.Problem{}
	}
	return rule.Problem{Origin: l.Origin, Reason: reason, Message: message}
}

// settle returns a copy of a set's listeners with their conflicts, and adds the claims of the others. As in a Gateway, a
// conflict within the set has no winner.
func (c claims) settle(listeners []rule.Listener) []rule.Listener {
	listeners = slices.Clone(listeners)
	var rest []*rule.Listener
	for i := range listeners {
		l := &listeners[i]
		if l.Rejected = cmp.Or(l.Rejected, c.conflict(l)); isValid(l) {
			rest = append(rest, l)
		}
	}
	for _, l := range rest {
		for _, other := range rest {
			if l != other {
				l.Rejected = cmp.Or(l.Rejected, l.Conflict(other))
			}
		}
	}
	c.add(listeners, isValid)
	return listeners
}

// serverName returns a listener's name among all those of its Gateway. No Kubernetes name has an underscore.
func serverName(l *rule.Listener) string {
	if IsSet(l.Object) {
		return l.Object.Namespace + "_" + l.Object.Name + "_" + l.PortName
	}
	return l.PortName
}

// Refusal returns why a linked ListenerSet is not accepted, or no problem.
func (s State) Refusal(set *rule.Gateway) rule.Problem {
	if set.Rejected.Reason == "" && len(s.permitted(set)) == 0 {
		return rule.Problem{Reason: ListenersNotValid, Message: "no listener is valid; see their conditions"}
	}
	return set.Rejected
}

// Requested returns the listeners of the ListenerSets that a Gateway admits, if they may read their Secrets. It includes those
// that lose a conflict: the winner depends on MeshSettings and on last valid versions, which the provisioner does not have.
func (s State) Requested(gateway mesh.ObjectName) (out []rule.Listener) {
	for _, set := range s.SetsOf(gateway) {
		if set.Rejected.Reason == "" {
			out = append(out, s.permitted(s.Gateways.At(set.Object))...)
		}
	}
	return out
}
