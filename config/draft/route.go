package draft

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

// Reference reads NAME, or KIND and NAME with a separator between them. It returns the kinds of routes that it can mean, in the
// order in which to look for one.
func Reference(text, separator string) (kinds []string, name string, err error) {
	written, name, qualified := strings.Cut(text, separator)
	if !qualified {
		return Kinds(), text, nil
	}
	if kind, _ := config.KindNamed(written); slices.Contains(Kinds(), kind.Name) {
		return []string{kind.Name}, name, nil
	}
	return nil, "", usage("%q is not a kind of route; use one of %s", written, strings.Join(Kinds(), ", "))
}

// Kinds returns the kinds that have routes, in the order in which a name without a kind is looked up.
func Kinds() []string { return append([]string{config.KindVirtualService}, config.RouteKinds()...) }

// Route is one route of a VirtualService, or one rule of a Gateway API route.
type Route struct {
	ID   string // its field in the spec, such as "http[1]" or "rules[0]"
	Name string // empty: it has none
	// Matches is the number of its alternative matches, and Match describes them. Both are zero if it takes all requests.
	Matches      int
	Match        string
	Destinations []Destination

	list  string // the field that ID indexes
	index int
}

// Title returns the ID with the name.
func (r Route) Title() string { return strings.TrimSpace(r.ID + " " + r.Name) }

// Destination is a destination or a backend of a route.
type Destination struct {
	Host, Subset string
	// Key names it in weights: its subset, or else its Service. A key that repeats in a route ends in #1, #2 and so on.
	Key    string
	Weight uint32 // relative to the route's other destinations
}

// reference is a parent or a backend of a Gateway API route.
type reference struct {
	Kind, Namespace, Name string
	Weight                *uint32
}

func (r reference) destination(namespace string) Destination {
	name := mesh.ServiceName{Namespace: cmp.Or(r.Namespace, namespace), Name: r.Name}
	d := Destination{Host: string(name.LocalHost()), Key: r.Name, Weight: *cmp.Or(r.Weight, new(uint32(1)))}
	if r.Kind == "ServiceImport" {
		d.Host = string(name.ClusterSetHost())
	}
	if name.Namespace != namespace {
		d.Key += "." + name.Namespace
	}
	if r.Kind != "" && r.Kind != config.KindService {
		d.Key = strings.ToLower(r.Kind) + "/" + d.Key
	}
	return d
}

// writtenRoute has the fields of both APIs.
type writtenRoute struct {
	Name           string
	Match, Matches []map[string]any
	BackendRefs    []reference
	Route          []struct {
		Destination struct{ Host, Subset string }
		Weight      uint32
	}
}

func (w writtenRoute) destinations(namespace string) (out []Destination) {
	for _, b := range w.BackendRefs {
		out = append(out, b.destination(namespace))
	}
	for _, d := range w.Route {
		to := d.Destination
		out = append(out, Destination{to.Host, to.Subset, cmp.Or(to.Subset, firstLabel(to.Host)), d.Weight})
	}
	if len(out) == 1 && (out[0].Weight > 0 || len(w.Route) > 0) { // only the Gateway API turns a single backend off with 0
		out[0].Weight = 100
	}
	total, seen := map[string]int{}, map[string]int{}
	for _, d := range out {
		total[d.Key]++
	}
	for i, d := range out {
		seen[d.Key]++
		if total[d.Key] > 1 {
			out[i].Key = fmt.Sprint(d.Key, "#", seen[d.Key])
		}
	}
	return out
}

// RoutesOf reads the hosts and the routes of a VirtualService or a Gateway API route.
func RoutesOf(o *adminpb.Object) (hosts []string, routes []Route, err error) {
	var object struct {
		Spec struct {
			Hosts, Hostnames      []string
			ParentRefs            []reference
			HTTP, TLS, TCP, Rules []writtenRoute
		}
	}
	if err := json.Unmarshal(o.GetJson(), &object); err != nil {
		return nil, nil, fmt.Errorf("read %s: %w", Name(o), err)
	}
	spec := object.Spec
	hosts = spec.Hosts
	for _, p := range spec.ParentRefs {
		host := p.destination(o.GetNamespace()).Host
		if (p.Kind == config.KindService || p.Kind == "ServiceImport") && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	if hosts == nil { // it has only Gateways
		hosts = spec.Hostnames
	}
	for kind, written := range [][]writtenRoute{spec.HTTP, spec.TLS, spec.TCP, spec.Rules} {
		list := []string{"http", "tls", "tcp", "rules"}[kind]
		for i, w := range written {
			r := Route{ID: fmt.Sprintf("%s[%d]", list, i), Name: w.Name, list: list, index: i}
			r.Destinations = w.destinations(o.GetNamespace())
			r.Matches, r.Match = describeMatches(append(w.Match, w.Matches...))
			routes = append(routes, r)
		}
	}
	return hosts, routes, nil
}

// FullHost is the name by which a host of an object is called: a short one is of the object's namespace.
func FullHost(host, namespace string) string {
	if host == "" || strings.Contains(host, ".") {
		return host
	}
	return string(mesh.ServiceName{Namespace: namespace, Name: host}.LocalHost())
}

// SubsetsOf are the subsets that a DestinationRule defines, and for which host. One that cannot be read has none.
func SubsetsOf(o *adminpb.Object) (host string, names []string) {
	var object struct {
		Spec struct {
			Host    string
			Subsets []struct{ Name string }
		}
	}
	if json.Unmarshal(o.GetJson(), &object) != nil {
		return "", nil
	}
	for _, s := range object.Spec.Subsets {
		names = append(names, s.Name)
	}
	return object.Spec.Host, names
}
