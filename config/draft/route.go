package draft

import (
	"encoding/json"
	"fmt"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

// Route is what a VirtualService says of where calls go.
type Route struct {
	Hosts        []string
	Destinations []Destination
}

// Destination is one of a route. Of a route without any, as a redirect, there is one without a host.
type Destination struct {
	Route   string // its place and name, as "http[0] canary"
	Matches int    // conditions of the route; 0: it takes all calls
	Host    string
	Subset  string
	// Backend is the name by which [Weigh] knows a backend of a Gateway API route, or a Service in a VirtualService's split.
	Backend string
	Weight  *uint32 // nil: none is said, of one of several
}

// RouteOf reads a VirtualService or a Gateway API route; of another kind of object it gives nothing.
func RouteOf(o *adminpb.Object) (Route, error) {
	if config.IsRoute(o.GetKind()) {
		return apiRouteOf(o)
	}
	type route struct {
		Name  string
		Match []json.RawMessage
		Route []struct {
			Destination struct{ Host, Subset string }
			Weight      *uint32
		}
	}
	var object struct {
		Spec struct {
			Hosts          []string
			HTTP, TLS, TCP []route
		}
	}
	if err := json.Unmarshal(o.GetJson(), &object); err != nil {
		return Route{}, fmt.Errorf("read %s: %w", Name(o), err)
	}
	out := Route{Hosts: object.Spec.Hosts, Destinations: []Destination{}}
	for _, kind := range []struct {
		name   string
		routes []route
	}{{"http", object.Spec.HTTP}, {"tls", object.Spec.TLS}, {"tcp", object.Spec.TCP}} {
		for i, r := range kind.routes {
			one := Destination{Route: strings.TrimSpace(fmt.Sprintf("%s[%d] %s", kind.name, i, r.Name)), Matches: len(r.Match)}
			if len(r.Route) == 0 {
				out.Destinations = append(out.Destinations, one)
			}
			for _, d := range r.Route {
				one.Host, one.Subset, one.Weight = d.Destination.Host, d.Destination.Subset, d.Weight
				one.Backend = ""
				if one.Subset == "" && len(r.Route) > 1 {
					one.Backend = firstLabel(one.Host)
				}
				if d.Weight == nil && len(r.Route) == 1 {
					one.Weight = new(uint32(100))
				}
				out.Destinations = append(out.Destinations, one)
			}
		}
	}
	return out, nil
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
