package view

import (
	"cmp"
	"fmt"
	"maps"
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
	Splits       []Split       `json:"splits"`
	History      []Kept        `json:"history"` // the newest first
}

// Split is a route whose traffic can be shifted.
type Split struct {
	Route string `json:"route"` // its field, such as http[1]
	Name  string `json:"name"`
	Match string `json:"match"` // empty: all requests
	// Weights add up to 100. A subset that a DestinationRule defines and the route does not use has 0.
	Weights []Weight `json:"weights"`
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
	Match   string  `json:"match"`   // the conditions in words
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
	hosts, routes, err := draft.RoutesOf(versions[0])
	if err != nil {
		return nil, err
	}
	namespace := versions[0].GetNamespace()
	out := &Route{
		Version: versions[0].GetVersion(), Hosts: append([]string{}, hosts...), Services: servicesOf(hosts, namespace),
		Destinations: []Destination{}, Splits: []Split{}, History: []Kept{},
	}
	for _, r := range routes {
		if len(r.Destinations) == 0 {
			out.Destinations = append(out.Destinations, Destination{Route: r.Title(), Matches: r.Matches, Match: r.Match})
		}
		for _, d := range r.Destinations {
			out.Destinations = append(out.Destinations, Destination{r.Title(), r.Matches, r.Match, d.Host, d.Subset, &d.Weight})
		}
		if weights := weightsOf(r, namespace, policies); len(weights) > 1 {
			out.Splits = append(out.Splits, Split{r.ID, r.Name, r.Match, weights})
		}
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

// weightsOf returns the percentages of a route's destinations, and the unused subsets of their host.
func weightsOf(r draft.Route, namespace string, policies []*adminpb.Object) (out []Weight) {
	weights := draft.Apportion(r.Destinations, 100)
	if i := slices.IndexFunc(r.Destinations, func(d draft.Destination) bool { return d.Subset != "" }); i >= 0 {
		for _, p := range policies {
			host, subsets := draft.SubsetsOf(p)
			for _, s := range subsets {
				used := slices.ContainsFunc(r.Destinations, func(d draft.Destination) bool { return d.Subset == s || d.Key == s })
				if !used && draft.FullHost(host, p.GetNamespace()) == draft.FullHost(r.Destinations[i].Host, namespace) {
					weights[s] = 0
				}
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(weights)) {
		out = append(out, Weight{key, weights[key]})
	}
	return out
}

// Draft is what other weights would do.
type Draft struct {
	// Version is that of the object that would be changed.
	Version  int64     `json:"version"`
	Diff     string    `json:"diff"` // empty: nothing differs
	Refused  bool      `json:"refused"`
	Findings []Finding `json:"findings"`
	// From, Host and Request are of the call whose shares are shown. Unavailable says why there is none.
	From        string  `json:"from"`
	Host        string  `json:"host"`
	Request     string  `json:"request"`
	Unavailable string  `json:"unavailable"`
	Shifts      []Shift `json:"shifts"`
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
	out := Draft{Version: d.Old.GetVersion(), Diff: difference, Findings: findingsOf(tried.GetFindings()), From: p.From, Host: p.Host, Request: p.Request, Shifts: []Shift{}, Clusters: all.Clusters, Unserved: all.Unserved}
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
