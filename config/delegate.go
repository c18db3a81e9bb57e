package config

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// delegateFields name another VirtualService, whose http rules stand in the place of one.
var delegateFields = []field{
	{path: "spec.http.delegate.name", note: "A VirtualService without hosts. It cannot delegate further, and its matches must be a subset of this route's.", test: "config TestDelegated"},
	{path: "spec.http.delegate.namespace", standard: "the VirtualService's namespace", test: "config TestDelegated"},
}

// delegate notes to whom a rule is left. Its other fields are for the rules that say nothing of them, so they are checked here.
func (m *maker) delegate(t *rule.Traffic, r *istio.HTTPRoute, i int) {
	at := func(steps ...any) []any { return append([]any{"spec", "http", i}, steps...) }
	to := mesh.ObjectName{Kind: KindVirtualService, Namespace: r.Delegate.Namespace, Name: r.Delegate.Name}
	if to.Namespace == "" {
		to.Namespace = m.item.Namespace
	}
	switch {
	case len(t.Hosts) == 0:
		m.invalid(at("delegate"), "a VirtualService without hosts is a delegate, and cannot delegate further")("define the routes here, or set hosts")
	case len(r.Route) > 0 || r.Redirect != nil || r.DirectResponse != nil:
		m.invalid(at("delegate"), "delegate cannot be combined with route, redirect or directResponse")("remove one of the two")
	case to.Name == "" || !mesh.IsLabel(to.Namespace):
		m.invalid(at("delegate"), "delegate %q in namespace %q is not a valid VirtualService reference", to.Name, to.Namespace)
	default:
		alone := proto.CloneOf(r)
		alone.Delegate, alone.Route = nil, []*istio.HTTPRouteDestination{{Destination: &istio.Destination{Host: string(t.Hosts[0])}}}
		m.httpRoute(alone, i)
	}
	t.Delegates = append(t.Delegates, to)
}

// source is an object that is read once more, to be put together with others.
type source struct {
	item *item
	root *yaml.Node
	spec *istio.VirtualService
}

func sourceOf(t *rule.Traffic, r *report) source {
	s := source{item: &item{Object{Kind: t.Object.Kind, Namespace: t.Object.Namespace, Name: t.Object.Name}}, spec: &istio.VirtualService{}}
	root, ok := fromJSON(t.Source)
	if s.root = root; !ok || !(&maker{item: s.item, root: root, r: r}).message(s.spec) {
		s.spec = &istio.VirtualService{} // it was read before: this cannot be
	}
	return s
}

// Delegated is a routing with the rules of others in the place of those that it leaves to them; find gives what another object says, nil if
// there is none. What does not fit is left out, with a finding. It is the routing itself where it leaves nothing to others.
func Delegated(t *rule.Traffic, find func(mesh.ObjectName) *rule.Traffic) (*rule.Traffic, []mesh.Finding) {
	if len(t.Delegates) == 0 {
		return t, nil
	}
	r, out := &report{}, *t
	root, left := sourceOf(t, r), t.Delegates
	m := &maker{r: r}
	put := func(from source, route *istio.HTTPRoute, i int) {
		m.item, m.root = from.item, from.root // names are short for what they are where they were written
		out.HTTP = append(out.HTTP, m.httpRoute(route, i))
	}
	out.HTTP = nil
	for i, route := range root.spec.Http {
		if route.Delegate == nil {
			put(root, route, i)
			continue
		}
		name := left[0]
		left = left[1:]
		lost := func(format string, args ...any) {
			place{r: r, object: t.Object.String()}.level(mesh.LevelWarning, mesh.CodeNoDelegate, "", fmt.Sprintf("spec.http[%d].delegate", i), format, args...)(
				"correct the delegate; until then, requests fall through to the next route")
		}
		to := find(name)
		switch {
		case to == nil:
			lost("%s does not exist", name)
			continue
		case len(to.Hosts) > 0:
			lost("%s has hosts, but a delegate must have none", name)
			continue
		}
		theirs := sourceOf(to, r)
		for j, own := range theirs.spec.Http {
			if one := within(route, own, t.Object.Namespace); one != nil {
				put(theirs, one, j)
			} else {
				lost("spec.http[%d] of %s is ignored: it matches requests that the delegating route does not", j, name)
			}
		}
	}
	m.item, m.root = root.item, root.root
	if len(out.HTTP) > maxHTTPRoutes {
		m.invalid([]any{"spec", "http"}, "%d routes, including delegated ones, exceed the limit of %d", len(out.HTTP), maxHTTPRoutes)
	}
	if m.repeated(&out); m.bad {
		out.HTTP = nil // what is wrong is said; Envoy would refuse more than this
	}
	out.Sources = rule.SourcesOf(out.HTTP, slices.Concat(out.TLS, out.TCP)...)
	return &out, r.findings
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
	if root.Name != "" && own.Name != "" {
		out.Name = root.Name + "-" + own.Name
	} else if own.Name == "" {
		out.Name = root.Name
	}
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
		case !f.IsList() && !covers(v, theirs.Get(f)):
			fits = false
		}
		return true
	})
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
