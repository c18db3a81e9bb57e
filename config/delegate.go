package config

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
)

// delegateFields name another VirtualService, whose http rules stand in the place of one.
var delegateFields = []field{
	{path: "spec.http.delegate.name", producer: skipMatch, note: "A VirtualService without hosts that is exported to this VirtualService's namespace. Its routes apply wherever this route does: at gateways, in sidecars or both. It cannot delegate further, and its matches must be a subset of this route's.", test: "config TestDelegated"},
	{path: "spec.http.delegate.namespace", producer: skipMatch, standard: "the VirtualService's namespace", test: "config TestDelegated"},
}

// delegate checks a route that delegates, and returns the delegate's name. The route's other fields are defaults for the
// delegate's routes, so they are compiled here too, to report their errors.
func (m *maker) delegate(spec *istio.VirtualService, i int, where attached) mesh.ObjectName {
	r, at := spec.Http[i], []any{"spec", "http", i, "delegate"}
	to := mesh.ObjectName{Kind: KindVirtualService, Namespace: cmp.Or(r.Delegate.Namespace, m.item.Namespace), Name: r.Delegate.Name}
	switch {
	case len(spec.Hosts) == 0:
		m.invalid(at, "this VirtualService has no spec.hosts, which makes it a delegate, and a delegate cannot delegate further")(
			"set spec.hosts if this is the root VirtualService; otherwise define the routes here")
	case len(r.Route) > 0 || r.Redirect != nil || r.DirectResponse != nil:
		m.invalid(at, "delegate cannot be combined with route, redirect or directResponse")("remove one of the two")
	case to.Name == "" || !mesh.IsLabel(to.Namespace):
		m.invalid(at, "delegate %q in namespace %q is not a valid VirtualService reference", to.Name, to.Namespace)("set name, and namespace if the delegate is in another one")
	default:
		alone := proto.CloneOf(r)
		alone.Delegate, alone.Route = nil, []*istio.HTTPRouteDestination{{Destination: &istio.Destination{Host: "delegate"}}}
		m.split(alone, m.httpRoute(alone, i), i, where)
	}
	return to
}

// asDelegate rejects the fields that a VirtualService without hosts cannot have, as Istio does.
func (m *maker) asDelegate(spec *istio.VirtualService, where attached) {
	const is = "this VirtualService has no spec.hosts, which makes it a delegate, and a delegate "
	if len(where.gateways) > 0 {
		m.invalid([]any{"spec", "gateways"}, is+"uses the gateways of the VirtualService that delegates to it")("remove gateways, or set spec.hosts")
	}
	if len(spec.Tcp)+len(spec.Tls) > 0 {
		m.invalid([]any{"spec", "hosts"}, is+"can have only http routes")("set spec.hosts")
	}
}

// within is a rule of a delegate for the requests that the rule matches which is left to it, written in a namespace; nil if it matches others.
// What it does not say itself is said by that rule.
func within(root, own *istio.HTTPRoute, namespace string) *istio.HTTPRoute {
	out := proto.CloneOf(own)
	out.Match = nil
	for _, theirs := range own.Match {
		met := false
		for _, ours := range root.Match {
			if one := both(ours, theirs); one != nil {
				out.Match, met = append(out.Match, one), true
			}
		}
		if !met && len(root.Match) > 0 {
			return nil
		}
	}
	if len(own.Match) == 0 {
		out.Match = root.Match
	} else if len(root.Match) == 0 {
		out.Match = own.Match
	}
	out.Name = delegatedName(root.Name, own.Name)
	root = proto.CloneOf(root)
	for _, d := range append([]*istio.Destination{root.Mirror}, destinations(root.Mirrors)...) {
		if d != nil && !strings.Contains(d.Host, ".") {
			d.Host += "." + namespace + "." + mesh.ClusterLocalDomain
		}
	}
	headers := root.Headers
	if headers != nil && own.Headers != nil {
		proto.Merge(headers, own.Headers)
	}
	mirrored := own.Mirror != nil || len(own.Mirrors) > 0
	mine := root.ProtoReflect()
	mine.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch name := string(f.Name()); {
		case name == "match" || name == "name" || name == "delegate" || mirrored && strings.HasPrefix(name, "mirror"):
		case len(own.Route) == 0 && name != "headers" && name != "fault" && name != "cors_policy": // it sends nothing on
		case name == "headers" || !out.ProtoReflect().Has(f):
			out.ProtoReflect().Set(f, v)
		}
		return true
	})
	return out
}

// delegatedName joins the names of two routes or two matches, as Istio does.
func delegatedName(root, own string) string {
	if root != "" && own != "" {
		return root + "-" + own
	}
	return root + own
}

func destinations(all []*istio.HTTPMirrorPolicy) []*istio.Destination {
	var out []*istio.Destination
	for _, m := range all {
		out = append(out, m.GetDestination())
	}
	return out
}

// both matches what two matches do; nil if the second matches more, or nothing, of what the first does. Patterns cannot be compared.
func both(root, own *istio.HTTPMatchRequest) *istio.HTTPMatchRequest {
	out := proto.CloneOf(own)
	fits := root.IgnoreUriCase == own.IgnoreUriCase || root.Uri == nil || own.Uri == nil
	if len(root.Gateways) > 0 {
		fits = fits && !slices.ContainsFunc(own.Gateways, func(g string) bool { return !slices.Contains(root.Gateways, g) })
	} else if len(own.Gateways) > 0 { // a match that lists gateways ignores its source fields, which would widen the root's
		fits = fits && root.SourceNamespace == "" && len(root.SourceLabels) == 0
	}
	root.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		theirs := out.ProtoReflect()
		switch {
		case f.IsMap():
			has := theirs.Mutable(f).Map()
			v.Map().Range(func(key protoreflect.MapKey, value protoreflect.Value) bool {
				if has.Has(key) && !covers(value, has.Get(key)) {
					fits = false
				}
				if !has.Has(key) {
					has.Set(key, value)
				}
				return true
			})
		case f.Name() == "name" || f.Name() == "ignore_uri_case":
		case !theirs.Has(f):
			theirs.Set(f, v)
		case !f.IsList() && f.Name() != "stat_prefix" && !covers(v, theirs.Get(f)):
			fits = false
		}
		return true
	})
	out.Name = delegatedName(root.Name, own.Name)
	out.IgnoreUriCase = root.IgnoreUriCase || own.IgnoreUriCase
	if !fits {
		return nil
	}
	return out
}

// covers tells whether everything that one condition allows is allowed by another.
func covers(wide, narrow protoreflect.Value) bool {
	if wide.Equal(narrow) {
		return true
	}
	message, ok := wide.Interface().(protoreflect.Message)
	if !ok {
		return false
	}
	w, ok := message.Interface().(*istio.StringMatch)
	if !ok {
		return false
	}
	n := narrow.Message().Interface().(*istio.StringMatch)
	return w.GetMatchType() == nil || w.GetPrefix() != "" && (strings.HasPrefix(n.GetPrefix(), w.GetPrefix()) || strings.HasPrefix(n.GetExact(), w.GetPrefix()))
}
