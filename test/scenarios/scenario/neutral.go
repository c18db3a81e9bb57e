package scenario

import (
	"fmt"
	"slices"
)

// Neutral is a change that must not alter where calls go.
type Neutral string

// The neutral changes.
const (
	ResponseHeader Neutral = "response-header" // on every HTTP route
	ListedHosts    Neutral = "listed-hosts"    // a Sidecar with only the hosts that flows call
	PortNames      Neutral = "port-names"      // a suffix, in the last cluster
	Lean           Neutral = "lean"
)

// Neutrals returns all neutral changes.
func Neutrals() []Neutral { return []Neutral{ResponseHeader, ListedHosts, PortNames, Lean} }

// ObjectsWith is Objects with a neutral change, unless that is empty.
func (s State) ObjectsWith(change Neutral, cluster string) []Object {
	switch change {
	case ResponseHeader:
		s.Rules = slices.Clone(s.Rules)
		for i, r := range s.Rules {
			s.Rules[i].Route.ResponseHeader = r.IsRoute() && r.Kind != TLSRoute
		}
	case Lean:
		settings := Rule{Kind: MeshSettings, Namespace: System, Mesh: s.Mesh(cluster)}
		settings.Mesh.Lean = !settings.Mesh.Lean
		s = s.After(Event{Do: Apply, Rule: &settings})
	case ListedHosts:
		return append(s.Objects(cluster), s.listedHosts(cluster)...)
	}
	objects := s.Objects(cluster)
	for _, o := range objects {
		if change == PortNames && o.Kind == GlobalService && cluster == s.ClusterNames()[s.Clusters-1] {
			for _, port := range o.Spec["ports"].([]obj) {
				port["name"] = fmt.Sprint(port["name"], "-main")
			}
		}
	}
	return objects
}

// listedHosts returns a Sidecar for each namespace that has callers and no Sidecar yet.
func (s State) listedHosts(cluster string) (objects []Object) {
	for _, namespace := range []string{Shop, Bank} {
		var hosts []string
		for _, f := range s.Flows {
			if host := "*/" + s.Service(f.To).Host(f.By); s.Pod(f.From).Namespace == namespace && !slices.Contains(hosts, host) {
				hosts = append(hosts, host)
			}
		}
		if _, scoped := s.Stored(cluster, Rule{Kind: SidecarScope, Namespace: namespace}); !scoped && len(hosts) > 0 {
			objects = append(objects, object(networking, SidecarScope, namespace, "listed", obj{"egress": list(obj{"hosts": hosts})}))
		}
	}
	return objects
}
