package gatewayapi

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/controlplane/world/attach"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Condition types. Each is also the reason when the condition is true.
const (
	accepted   = "Accepted"
	resolved   = "ResolvedRefs"
	programmed = "Programmed"
	conflicted = "Conflicted"
)

// features are those that the conformance suite tests, sorted as the API requires.
var features = withKinds(`
	BackendTLSPolicySANValidation
	GRPCRouteNamedRouteRule GRPCRouteRequestHeaderModifier HTTPRouteRetryCodes HTTPRouteRetryConnectionError
	GatewayAddressEmpty GatewayHTTPListenerIsolation GatewayHTTPSListenerDetectMisdirectedRequests
	GatewayInfrastructure GatewayPort8080 HTTPRoute303RedirectStatusCode HTTPRoute307RedirectStatusCode HTTPRoute308RedirectStatusCode
	HTTPRouteBackendProtocolH2C HTTPRouteBackendProtocolWebSocket HTTPRouteBackendRequestHeaderModification HTTPRouteBackendTimeout HTTPRouteCORS
	HTTPRouteDestinationPortMatching HTTPRouteHostRewrite HTTPRouteMethodMatching HTTPRouteNamedRouteRule HTTPRouteParentRefPort HTTPRoutePathRedirect
	HTTPRoutePathRewrite HTTPRoutePortRedirect HTTPRouteQueryParamMatching HTTPRouteRequestMirror HTTPRouteRequestMultipleMirrors
	HTTPRouteRequestPercentageMirror HTTPRouteRequestTimeout HTTPRouteResponseHeaderModification HTTPRouteSchemeRedirect
	TLSRouteModeMixed TLSRouteModeTerminate`)

// withKinds adds to a list of features the core feature of each supported kind, which has the kind's name.
func withKinds(extended string) []string {
	all := strings.Fields(extended)
	for _, k := range config.Kinds() {
		if k.IsGatewayAPI() {
			all = append(all, k.Written())
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// conditions edits a list of conditions for one generation.
type conditions struct {
	list       *[]metav1.Condition
	generation int64
}

func (c conditions) set(kind string, value bool, reason, message string) {
	next := metav1.Condition{Type: kind, Status: metav1.ConditionFalse, Reason: reason, Message: message, ObservedGeneration: c.generation}
	if value {
		next.Status = metav1.ConditionTrue
	}
	meta.SetStatusCondition(c.list, next)
}

// unless sets a condition that is true unless there is a problem.
func (c conditions) unless(kind string, p rule.Problem) {
	message := p.Message
	if p.Path != "" {
		message = p.Path + ": " + message
	}
	c.set(kind, p.Reason == "", cmp.Or(p.Reason, kind), message)
}

func (c conditions) holds(kind string) bool {
	found := meta.FindStatusCondition(*c.list, kind)
	return found != nil && found.Status == metav1.ConditionTrue && found.ObservedGeneration == c.generation
}

// field decodes a top-level field of an object. The API server has validated it.
func field[T any](u *unstructured.Unstructured, name string) *T {
	out := new(T)
	if fields, ok := u.Object[name].(map[string]any); ok {
		_ = runtime.DefaultUnstructuredConverter.FromUnstructured(fields, out)
	}
	return out
}

// ifChanged returns next, or nil if the object has that status already.
func ifChanged[T any](u *unstructured.Unstructured, next *T) any {
	if equality.Semantic.DeepEqual(field[T](u, "status"), next) {
		return nil
	}
	return next
}

// invalid returns the errors of a stored object as a problem.
func invalid(s *world.Snapshot, name mesh.ObjectName, reason string) rule.Problem {
	findings := s.Findings.At(name)
	if findings == nil || !config.HasError(*findings) {
		return rule.Problem{}
	}
	return rule.Problem{Reason: reason, Message: reconcile.ConditionOf(name.Kind, *findings).Message}
}

// classStatus returns the status to write for a GatewayClass, or nil.
func classStatus(u *unstructured.Unstructured) any {
	spec, next := field[gatewayv1.GatewayClassSpec](u, "spec"), field[gatewayv1.GatewayClassStatus](u, "status")
	if spec.ControllerName != mesh.GatewayController {
		return nil
	}
	var problem rule.Problem
	if spec.ParametersRef != nil {
		problem = rule.Problem{Reason: string(gatewayv1.GatewayClassReasonInvalidParameters), Message: "parametersRef is not supported, and has no effect"}
	}
	conditions{&next.Conditions, u.GetGeneration()}.unless(accepted, problem)
	// An older CRD drops the list, which must not cause a write in every pass.
	if ifChanged(u, next) == nil && len(next.SupportedFeatures) == 0 {
		return nil
	}
	next.SupportedFeatures = nil
	for _, name := range features {
		next.SupportedFeatures = append(next.SupportedFeatures, gatewayv1.SupportedFeature{Name: gatewayv1.FeatureName(name)})
	}
	return ifChanged(u, next)
}

// maxParents is the API's limit of a route's status entries.
const maxParents = 32

// routeStatus returns the status to write for a route, or nil. Other controllers' entries stay as and where they are.
func routeStatus(s *world.Snapshot, o *rule.Object, u *unstructured.Unstructured) any {
	next := field[gatewayv1.RouteStatus](u, "status")
	current, problem := map[int]bool{}, invalid(s, o.Name, attach.UnsupportedValue)
	for _, p := range s.GatewayAPI.RouteStatus(o.Route, s) {
		ref := referenceTo(p.Parent)
		at := slices.IndexFunc(next.Parents, func(e gatewayv1.RouteParentStatus) bool {
			return e.ControllerName == mesh.GatewayController && reflect.DeepEqual(e.ParentRef, ref)
		})
		if at < 0 {
			at, next.Parents = len(next.Parents), append(next.Parents, gatewayv1.RouteParentStatus{ParentRef: ref, ControllerName: mesh.GatewayController})
		}
		c := conditions{&next.Parents[at].Conditions, u.GetGeneration()}
		c.unless(accepted, cmp.Or(problem, p.Rejected))
		c.unless(resolved, p.Unresolved)
		current[at] = true
	}
	kept := []gatewayv1.RouteParentStatus{}
	for i, e := range next.Parents {
		if (current[i] || e.ControllerName != mesh.GatewayController) && len(kept) < maxParents {
			kept = append(kept, e)
		}
	}
	next.Parents = kept
	return ifChanged(u, next)
}

func referenceTo(p rule.Parent) gatewayv1.ParentReference {
	ref := gatewayv1.ParentReference{Group: new(gatewayv1.Group(p.Written.Group)), Kind: new(gatewayv1.Kind(p.Written.Kind)), Name: gatewayv1.ObjectName(p.Written.Name)}
	if p.Written.Namespace != "" {
		ref.Namespace = new(gatewayv1.Namespace(p.Written.Namespace))
	}
	if p.Section != "" {
		ref.SectionName = new(gatewayv1.SectionName(p.Section))
	}
	if p.Port != 0 {
		ref.Port = new(gatewayv1.PortNumber(p.Port))
	}
	return ref
}
