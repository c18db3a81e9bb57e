package view

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/config/draft"
	"isthmus.dev/isthmus/mesh"
)

// Routes are the rules for calls, of this cluster and of those whose services it imports.
type Routes struct {
	Items []Ruled `json:"items"`
}

// Ruled is one rule for one host.
type Ruled struct {
	Host      string `json:"host"`
	Kind      string `json:"kind"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Producer  string `json:"producer"` // the cluster that wrote it; empty: this one
	// Accepted are the clusters in which it is in force; Reasons say why not elsewhere, or what of it is otherwise.
	Accepted []string `json:"accepted"`
	Reasons  []string `json:"reasons"`
}

// RoutesOf has them in the order of the answer.
func RoutesOf(r *adminpb.ListRoutesResponse) Routes {
	out := Routes{[]Ruled{}}
	for _, one := range r.GetRoutes() {
		kind, name, _ := strings.Cut(one.GetObject(), " ")
		ruled := Ruled{Host: one.GetHost(), Kind: kind, Producer: one.GetProducer(), Accepted: []string{}, Reasons: []string{}}
		ruled.Namespace, ruled.Name, _ = strings.Cut(name, "/")
		for _, a := range one.GetAcceptedBy() {
			if a.GetAccepted() {
				ruled.Accepted = append(ruled.Accepted, a.GetCluster())
			}
			if a.GetReason() != "" {
				ruled.Reasons = append(ruled.Reasons, a.GetCluster()+": "+a.GetReason())
			}
		}
		out.Items = append(out.Items, ruled)
	}
	return out
}

// Route is one VirtualService.
type Route struct {
	Version      int64         `json:"version"`
	Hosts        []string      `json:"hosts"`
	Services     []Named       `json:"services"` // that the hosts are
	Destinations []Destination `json:"destinations"`
	// Weights are what its subsets have of 100. Those that a DestinationRule defines and no route uses have 0.
	Weights []Weight `json:"weights"`
	History []Kept   `json:"history"` // the newest first
}

// Named is a service.
type Named struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

// servicesOf are those that hosts name, each once.
func servicesOf(hosts []string, namespace string) []Named {
	out := []Named{}
	for _, h := range hosts {
		name, _, ok := mesh.ParseHost(mesh.Host(draft.FullHost(h, namespace)))
		if one := (Named{name.Namespace, name.Name}); ok && !slices.Contains(out, one) {
			out = append(out, one)
		}
	}
	return out
}

// Destination is where a route sends some calls.
type Destination struct {
	Route   string  `json:"route"`
	Matches int     `json:"matches"` // conditions; 0: it takes all calls
	Host    string  `json:"host"`
	Subset  string  `json:"subset"`
	Weight  *uint32 `json:"weight"`
}

// Weight is the part of 100 that a subset gets.
type Weight struct {
	Subset string `json:"subset"`
	Weight uint32 `json:"weight"`
}

// Kept is one version of an object.
type Kept struct {
	Version int64  `json:"version"`
	Diff    string `json:"diff"` // to the one before; empty for the oldest that is kept
}

// RouteOf shows the newest of some versions. Policies are the DestinationRules that there are.
func RouteOf(versions, policies []*adminpb.Object) (*Route, error) {
	if len(versions) == 0 {
		return nil, fmt.Errorf("the VirtualService has no stored version")
	}
	now, err := draft.RouteOf(versions[0])
	if err != nil {
		return nil, err
	}
	out := &Route{Version: versions[0].GetVersion(), Hosts: append([]string{}, now.Hosts...), Services: servicesOf(now.Hosts, versions[0].GetNamespace()), Destinations: []Destination{}, Weights: weightsOf(now, versions[0].GetNamespace(), policies), History: []Kept{}}
	for _, d := range now.Destinations {
		out.Destinations = append(out.Destinations, Destination{d.Route, d.Matches, d.Host, d.Subset, d.Weight})
	}
	for i, v := range versions {
		kept := Kept{Version: v.GetVersion()}
		if i+1 < len(versions) {
			before := versions[i+1]
			if kept.Diff, err = draft.Diff(fmt.Sprintf("version %d", before.GetVersion()), before.GetJson(), fmt.Sprintf("version %d", v.GetVersion()), v.GetJson()); err != nil {
				return nil, err
			}
			kept.Diff = cmp.Or(kept.Diff, "# No difference, other than in redacted values.\n")
		}
		out.History = append(out.History, kept)
	}
	return out, nil
}

// weightsOf are those of the route for all calls; if it has no subsets, of the first that has.
func weightsOf(r draft.Route, namespace string, policies []*adminpb.Object) []Weight {
	out, route, hosts := []Weight{}, "", map[string]bool{}
	for _, general := range []bool{true, false} {
		for _, d := range r.Destinations {
			if d.Subset = cmp.Or(d.Backend, d.Subset); d.Subset == "" || general && d.Matches > 0 || route != "" && route != d.Route {
				continue
			}
			route = d.Route
			hosts[draft.FullHost(d.Host, namespace)] = d.Backend == "" // backends have no subsets
			if !slices.ContainsFunc(out, func(w Weight) bool { return w.Subset == d.Subset }) {
				w := Weight{Subset: d.Subset}
				if d.Weight != nil {
					w.Weight = *d.Weight
				}
				out = append(out, w)
			}
		}
	}
	for _, p := range policies {
		host, subsets := draft.SubsetsOf(p)
		for _, s := range subsets {
			if hosts[draft.FullHost(host, p.GetNamespace())] && !slices.ContainsFunc(out, func(w Weight) bool { return w.Subset == s }) {
				out = append(out, Weight{Subset: s})
			}
		}
	}
	slices.SortFunc(out, func(a, b Weight) int { return cmp.Compare(a.Subset, b.Subset) })
	return out
}

// Draft is what other weights would do.
type Draft struct {
	// Version is that of the object that would be changed.
	Version  int64     `json:"version"`
	Diff     string    `json:"diff"` // empty: nothing differs
	Refused  bool      `json:"refused"`
	Findings []Finding `json:"findings"`
	// From and Host are of the call whose shares are shown.
	From   string  `json:"from"`
	Host   string  `json:"host"`
	Shifts []Shift `json:"shifts"`
	// Clusters are what all callers of this cluster would ask of each, per second.
	Clusters []ForecastCluster `json:"clusters"`
	Unserved []string          `json:"unserved"`
}

// Shift is the part of the calls that a zone gets, 0..1.
type Shift struct {
	Cluster string  `json:"cluster"` // empty: nobody answers
	Zone    string  `json:"zone"`
	Subset  string  `json:"subset"`
	Now     float64 `json:"now"`
	Then    float64 `json:"then"`
}

// DraftOf shows a draft, tried without being applied.
func DraftOf(d draft.Draft, difference string, tried *adminpb.ApplyResponse, p draft.Preview, moved *adminpb.ForecastResponse) Draft {
	all := ForecastOf(moved)
	out := Draft{Version: d.Old.GetVersion(), Diff: difference, Findings: findingsOf(tried.GetFindings()), From: p.From, Host: p.Host, Shifts: []Shift{}, Clusters: all.Clusters, Unserved: all.Unserved}
	for _, f := range out.Findings {
		out.Refused = out.Refused || f.Level == "error"
	}
	for _, s := range p.Shifts {
		out.Shifts = append(out.Shifts, Shift{s.Cluster, s.Zone, s.Subset, s.Now, s.Then})
	}
	return out
}

// Applied is what became of a change.
type Applied struct {
	Applied  bool      `json:"applied"`
	Version  int64     `json:"version"` // of the object now
	Findings []Finding `json:"findings"`
}

// AppliedOf is about a change of one object.
func AppliedOf(r *adminpb.ApplyResponse) Applied {
	out := Applied{Applied: r.GetApplied(), Findings: findingsOf(r.GetFindings())}
	for _, o := range r.GetObjects() {
		out.Version = o.GetVersion()
	}
	return out
}
