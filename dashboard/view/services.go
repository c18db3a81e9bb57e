package view

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// Services are all that a cluster knows, with the calls of the last minute.
type Services struct {
	Items []Service `json:"items"`
}

// Listed is without what only the page of one service shows, and with ages in whole minutes: so that a row of ten thousand is another only if
// something has happened there.
func (s Services) Listed() Services {
	out := Services{Items: slices.Clone(s.Items)}
	for i := range out.Items {
		places := slices.Clone(out.Items[i].Places)
		for j := range places {
			places[j].Localities, places[j].AgeSeconds = nil, math.Floor(places[j].AgeSeconds/60)*60
		}
		out.Items[i].Places = places
	}
	return out
}

// Service in all clusters that have it.
type Service struct {
	Namespace string   `json:"namespace"`
	Name      string   `json:"name"`
	Host      string   `json:"host"`
	Ports     []string `json:"ports"` // "80/http"
	Exported  bool     `json:"exported"`
	Health    Health   `json:"health"`
	Calls
	Places []Place `json:"places"`
}

// Place is a service in one cluster.
type Place struct {
	Cluster    string            `json:"cluster"`
	Healthy    *uint32           `json:"healthy"` // instances; null: it was called there, and its cluster does not tell of any
	Total      *uint32           `json:"total"`
	Localities map[string]uint32 `json:"localities,omitzero"` // "region/zone": healthy instances
	Health     Health            `json:"health"`
	DownSince  *time.Time        `json:"downSince,omitempty"` // on the page of one service: since when no instance answers, if the last hours' events say it
	AgeSeconds float64           `json:"ageSeconds"`          // of what is oldest here
	// Unreachable is suspect or dead while the cluster's control plane is unreachable. Healthy is then the last known count,
	// AgeSeconds is the time since the last contact, and Routing is served, demoted or withdrawn.
	Unreachable string `json:"unreachable,omitempty"`
	Routing     string `json:"routing,omitempty"`
	// Condition is Unreachable as pages name it.
	Condition string `json:"condition,omitempty"`
	// Outdated is set if no stream to the cluster is open, so that Healthy and Total may be old.
	Outdated bool `json:"outdated,omitempty"`
	Calls
}

type serviceKey struct{ namespace, name string }

// ServicesOf puts together where services are and how they were called.
func ServicesOf(list *adminpb.ListServicesResponse, calls *adminpb.StatResponse) Services {
	called := map[serviceKey][]*adminpb.Stat{}
	for _, s := range calls.GetStats() {
		k := serviceKey{s.GetNamespace(), s.GetName()}
		called[k] = append(called[k], s)
	}
	out := Services{Items: []Service{}}
	for _, s := range list.GetServices() {
		out.Items = append(out.Items, serviceOf(s, called[serviceKey{s.GetNamespace(), s.GetName()}]))
	}
	for _, s := range list.GetServices() {
		delete(called, serviceKey{s.GetNamespace(), s.GetName()})
	}
	// Problems and dependencies link to services that only their traffic shows, such as another cluster's unexported ones.
	for k, stats := range called {
		host := mesh.ServiceName{Namespace: k.namespace, Name: k.name}.LocalHost()
		inUse := func(s *adminpb.Stat) bool { return s.GetCalls().GetNumber() > 0 || s.GetDenials() != nil }
		if k.namespace != "" && slices.ContainsFunc(stats, inUse) {
			out.Items = append(out.Items, serviceOf(&adminpb.Service{Namespace: k.namespace, Name: k.name, Host: string(host)}, stats))
		}
	}
	slices.SortFunc(out.Items, func(a, b Service) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Host, b.Host))
	})
	return out
}

func serviceOf(s *adminpb.Service, called []*adminpb.Stat) Service {
	out := Service{Namespace: s.GetNamespace(), Name: s.GetName(), Host: s.GetHost(), Ports: []string{}, Exported: s.GetExported(), Places: []Place{}}
	for _, p := range s.GetPorts() {
		out.Ports = append(out.Ports, fmt.Sprintf("%d/%s", p.GetPort(), p.GetProtocol()))
	}
	rest := slices.Clone(called)
	for _, c := range s.GetClusters() {
		p := Place{Cluster: c.GetName(), Healthy: new(c.GetHealthy()), Total: new(c.GetTotal()), Localities: c.GetLocalities(), AgeSeconds: c.GetAgeSeconds()}
		if i := slices.IndexFunc(rest, func(s *adminpb.Stat) bool { return s.GetCluster() == c.GetName() }); i >= 0 {
			p.take(rest[i])
			rest = slices.Delete(rest, i, i+1)
		}
		p.Outdated = c.GetOutdated()
		if c.GetUnreachable() != "" {
			p.Unreachable, p.Routing, p.AgeSeconds = c.GetUnreachable(), c.GetRouting(), c.GetAgeSeconds()
			p.Health = worst(cmp.Or(p.Health, Well), Stale)
			p.forget()
			p.Condition = health.Condition(c.GetUnreachable(), c.GetGatewayUp())
		}
		out.Places = append(out.Places, p.judged())
	}
	for _, s := range rest {
		if s.GetCluster() == "" { // nobody was found there, which is no place
			continue
		}
		p := Place{Cluster: s.GetCluster()}
		p.take(s)
		out.Places = append(out.Places, p.judged())
	}
	out.Calls, out.Health = ofStats(called...)
	out.Health = together(out)
	if out.Health == Stale || out.Health == Down {
		out.forget()
	}
	if out.SuccessRate == nil && len(out.Places) > 0 && !slices.ContainsFunc(out.Places, Place.mayRun) {
		out.Health = Idle
		for i := range out.Places {
			out.Places[i].Health = Idle
		}
	}
	return out
}

// silent reports whether the place in a cluster is unreachable, with its gateway.
func silent(places []Place, cluster string) bool {
	return slices.ContainsFunc(places, func(p Place) bool {
		return p.Cluster == cluster && p.Condition != "" && p.Condition != health.NoControlPlane
	})
}

// mayRun reports whether a place has instances, ready or not, or whether that is unknown.
func (p Place) mayRun() bool { return p.Total == nil || *p.Total > 0 || p.Unreachable != "" }

// together is how a service is as a whole: calls go where it is well, so that one place that is not makes it less and not bad.
func together(s Service) Health {
	serving, all := false, []Health{s.Health}
	for _, p := range s.Places {
		serving = serving || slices.Contains([]Health{Well, Degraded, Denying, Failing}, p.Health)
	}
	for _, p := range s.Places {
		if serving && p.Health != Well {
			p.Health = Degraded
		}
		all = append(all, p.Health)
	}
	return worst(all...)
}

// take sets what was counted of the calls there.
func (p *Place) take(s *adminpb.Stat) {
	p.Calls, p.Health = ofStats(s)
	p.AgeSeconds = max(p.AgeSeconds, s.GetAgeSeconds())
	if state, old := map[string]Health{"stale": Stale, "unknown": Unknown}[s.GetState()]; old {
		p.Health = worst(p.Health, state)
		p.forget()
	}
}

// judged says how it is there.
func (p Place) judged() Place {
	if p.Localities == nil {
		p.Localities = map[string]uint32{}
	}
	all := []Health{cmp.Or(p.Health, Well)}
	switch {
	case p.Healthy == nil:
	case *p.Healthy == 0 || p.Routing == "withdrawn" || p.Condition == "dead":
		all = append(all, Down)
	case *p.Healthy < *p.Total && p.Unreachable == "":
		all = append(all, Degraded)
	}
	p.Health = worst(all...)
	return p
}
