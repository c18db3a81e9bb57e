package config

import (
	"cmp"
	"encoding/json"
	"slices"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

const listenerSetTest = "controlplane/world/attach TestListenerSetAdmission"

var listenerSetFields = fieldTable(slices.Concat(beneath([]string{"spec.parentRef"}, []field{
	{path: "group", standard: gatewayAPIGroup, test: listenerSetTest},
	{path: "kind", standard: "Gateway", note: "A ListenerSet with another kind of parent is ignored.", test: listenerSetTest},
	{path: "name", note: "The Gateway's `allowedListeners` must admit the ListenerSet's namespace.", test: listenerSetTest},
	{path: "namespace", standard: "the ListenerSet's", test: listenerSetTest},
}), listenerFields))

var allowedListenersFields = beneath([]string{"spec.allowedListeners.namespaces"}, []field{
	{path: "from", values: []string{"None", "Same", "All", "Selector"}, standard: "None", test: listenerSetTest,
		note: "The namespaces whose [ListenerSets](listenerset.md) may add listeners."},
	{path: "selector.matchLabels", test: listenerSetTest},
	{path: "selector.matchExpressions.key", test: listenerSetTest},
	{path: "selector.matchExpressions.operator", values: []string{"In", "NotIn", "Exists", "DoesNotExist"}, test: listenerSetTest},
	{path: "selector.matchExpressions.values", test: listenerSetTest},
})

// lowerListenerSet compiles a ListenerSet. Its conflicts depend on the Gateway and on other sets, so linking finds them.
func lowerListenerSet(m *maker, in *gatewayv1.ListenerSet) *rule.Object {
	if in.Spec.ParentRef.Name == "" || len(in.Spec.Listeners) == 0 {
		m.invalid(step{"spec"}, "a ListenerSet needs a parentRef and at least one listener")("name a Gateway in parentRef, and add listeners")
	}
	listeners := make([]gatewayv1.Listener, len(in.Spec.Listeners))
	for i, entry := range in.Spec.Listeners {
		listeners[i] = gatewayv1.Listener(entry)
	}
	return &rule.Object{Gateway: &rule.Gateway{
		Origin: m.origin(), Since: m.item.Created, Parent: parentGateway(in.Spec.ParentRef, m.item.Namespace),
		Listeners: m.apiListeners(listeners),
	}}
}

// parentGateway resolves the parent of a ListenerSet in a namespace. The result is empty if the parent is no Gateway.
func parentGateway(ref gatewayv1.ParentGatewayReference, namespace string) mesh.ObjectName {
	if valueOr(ref.Group, gatewayAPIGroup) != gatewayAPIGroup || valueOr(ref.Kind, KindGateway) != KindGateway {
		return mesh.ObjectName{}
	}
	return mesh.ObjectName{Kind: KindAPIGateway, Namespace: cmp.Or(string(valueOr(ref.Namespace, "")), namespace), Name: string(ref.Name)}
}

// allowedListeners notes which ListenerSets a Gateway admits.
func (m *maker) allowedListeners(g *rule.Gateway, in *gatewayv1.AllowedListeners) {
	if in == nil || in.Namespaces == nil {
		return
	}
	from := valueOr(in.Namespaces.From, gatewayv1.NamespacesFromNone)
	if from != gatewayv1.NamespacesFromNone {
		g.SetsFrom = string(from)
	}
	if from == gatewayv1.NamespacesFromSelector {
		g.SetNamespaces = m.namespaceSelector(in.Namespaces.Selector, step{"spec", "allowedListeners", "namespaces", "selector"})
	}
}

// listenerSet keeps the parent of an invalid ListenerSet, which decides whether Isthmus reports its status.
func (s *salvage) listenerSet(origin rule.Origin) *rule.Object {
	var object struct {
		Spec struct {
			ParentRef gatewayv1.ParentGatewayReference
		}
	}
	_ = json.Unmarshal(s.JSON, &object) // a parent that cannot be read gets no status
	rejected := rule.Problem{Origin: origin, Reason: string(gatewayv1.ListenerSetReasonInvalid), Message: "the ListenerSet is invalid"}
	set := &rule.Gateway{Origin: origin, Parent: parentGateway(object.Spec.ParentRef, s.Namespace), Rejected: rejected}
	return &rule.Object{Name: s.ID(), Source: s.JSON, Gateway: set}
}
