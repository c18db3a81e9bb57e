package gatewayapi

import (
	"cmp"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// maxAncestors is the API's limit of a policy's status entries.
const maxAncestors = 16

// policyStatus returns the status to write for a BackendTLSPolicy, or nil. Other controllers' entries stay as and where they are.
func policyStatus(s *world.Snapshot, o *rule.Object, u *unstructured.Unstructured) any {
	linked := world.BackendTLSStatusOf(s, o.BackendTLS)
	if linked.Reading {
		return nil
	}
	var refs []gatewayv1.ParentReference
	for _, g := range linked.Gateways {
		to := rule.Reference{Group: gatewayv1.GroupName, Kind: config.KindGateway, Namespace: g.Namespace, Name: g.Name}
		refs = append(refs, referenceTo(rule.Parent{Written: to}))
	}
	next := field[gatewayv1.PolicyStatus](u, "status")
	// The API server rejects a status without the list, so it must not be nil.
	next.Ancestors = append([]gatewayv1.PolicyAncestorStatus{}, next.Ancestors...)
	next.Ancestors = slices.DeleteFunc(next.Ancestors, func(e gatewayv1.PolicyAncestorStatus) bool {
		current := slices.ContainsFunc(refs, func(ref gatewayv1.ParentReference) bool { return reflect.DeepEqual(e.AncestorRef, ref) })
		return e.ControllerName == mesh.GatewayController && !current
	})
	for _, ref := range refs {
		at := slices.IndexFunc(next.Ancestors, func(e gatewayv1.PolicyAncestorStatus) bool {
			return e.ControllerName == mesh.GatewayController && reflect.DeepEqual(e.AncestorRef, ref)
		})
		if at < 0 {
			if at = len(next.Ancestors); at >= maxAncestors {
				continue
			}
			next.Ancestors = append(next.Ancestors, gatewayv1.PolicyAncestorStatus{AncestorRef: ref, ControllerName: mesh.GatewayController})
		}
		c := conditions{&next.Ancestors[at].Conditions, u.GetGeneration()}
		c.unless(accepted, cmp.Or(invalid(s, o.Name, string(gatewayv1.PolicyReasonInvalid)), linked.Rejected))
		c.unless(resolved, linked.Unresolved)
	}
	return ifChanged(u, next)
}
