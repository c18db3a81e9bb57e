package admin

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// answerWithin is how long other clusters have to say what they made of this one's rules: one that stands still must not
// hold up the answers of the others.
const answerWithin = 2 * time.Second

// verdict is what one cluster made of a rule of another, as the status of an object has it.
type verdict struct {
	Cluster  string `json:"cluster"`
	Accepted bool   `json:"accepted"`
	Reason   string `json:"reason,omitempty"`
}

// acceptances are the answers of the other clusters.
type acceptances struct {
	answers map[mesh.ClusterName]streams.Answer
}

// askRules asks them; none where this control plane cannot.
func (c *Config) askRules(ctx context.Context) *acceptances {
	if c.Peers == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	return &acceptances{c.Peers.AskRules(ctx)}
}

// of gives what became of an object at all clusters that import a service it is for.
func (a *acceptances) of(s *world.Snapshot, name mesh.ObjectName) []verdict {
	if a == nil {
		return nil
	}
	var out []verdict
	for host, travels := range hostsOf(s, name) {
		for _, v := range a.at(s, host, name, travels) {
			at := slices.IndexFunc(out, func(o verdict) bool { return o.Cluster == v.Cluster })
			switch {
			case at < 0:
				out = append(out, v)
			case out[at].Accepted && (!v.Accepted || out[at].Reason == ""):
				out[at] = v // the worst of several hosts
			}
		}
	}
	return out
}

// at gives what became of a rule for one host, at every cluster that may import the service. Nothing if the rule does not
// travel, or its service is not exported, or of another namespace.
func (a *acceptances) at(s *world.Snapshot, host mesh.Host, name mesh.ObjectName, travels bool) []verdict {
	service, _, ok := mesh.ParseHost(host)
	exported := s.Services.At(service)
	if a == nil || !travels || !ok || exported == nil || exported.Export == nil || service.Namespace != name.Namespace || s.Trust == nil {
		return nil
	}
	if self, known := s.Trust.Member(s.Trust.Self); !known || !self.Exports(exported) {
		return nil
	}
	var out []verdict
	for _, m := range s.Trust.Members {
		if m.Name != s.Trust.Self && mesh.Admits(exported.Export.To, m.Name) {
			out = append(out, a.by(m.Name, service, name.String()))
		}
	}
	return out
}

// by is what one cluster said of an object. What it does not mention is in force as it was written.
func (a *acceptances) by(c mesh.ClusterName, service mesh.ServiceName, object string) verdict {
	answer, answered := a.answers[c]
	if !answered {
		return verdict{string(c), false, "the cluster is not responding"}
	}
	if answer.Unused {
		return verdict{string(c), true, "not checked: the cluster uses no service of this cluster"}
	}
	for _, about := range []string{object, "Service " + service.String()} {
		for _, r := range answer.Rules {
			if r.Service == service && r.Object == about {
				return verdict{string(c), r.Accepted || about != object, r.Reason}
			}
		}
	}
	if answer.More {
		return verdict{string(c), false, "the cluster ignores too many exported routing resources to report them all; run isthmus analyze in that cluster"}
	}
	return verdict{string(c), true, ""}
}

// hostsOf are the hosts that a rule of this cluster is for, each with whether the rule may travel: only one for callers of all
// namespaces does.
func hostsOf(s *world.Snapshot, name mesh.ObjectName) map[mesh.Host]bool {
	out, value := map[mesh.Host]bool{}, s.Objects.At(name)
	if value == nil {
		return nil
	}
	o, _ := (*value).(*rule.Object)
	if o = s.Mesh.Defaults().Apply(o); o != nil && o.Gated != nil { // for callers from outside
		for _, host := range o.Gated.Hosts {
			out[host] = false
		}
	}
	if o != nil && o.Route != nil && slices.ContainsFunc(o.Route.Parents, func(p rule.Parent) bool { return s.GatewayAPI.Own(p.Gateway) != nil }) {
		for _, host := range o.Route.Hosts {
			out[host] = false
		}
	}
	for _, t := range o.InMesh() {
		for _, host := range t.Hosts {
			out[host] = t.Audience == nil
		}
	}
	if o != nil && o.Policy != nil {
		out[o.Policy.Host] = o.Policy.Travels()
	}
	return out
}

// ListRoutes shows the rules that govern hosts, and who follows them. Who followed them earlier nobody remembers.
func (s *meshServer) ListRoutes(ctx context.Context, request *adminpb.ListRoutesRequest) (*adminpb.ListRoutesResponse, error) {
	m, err := s.config.moment(request)
	if err != nil {
		return nil, err
	}
	var asked *acceptances
	if m.then == nil {
		asked = s.config.askRules(ctx)
	}
	return &adminpb.ListRoutesResponse{Routes: routes(m.snapshot, asked, request)}, nil
}

// routes is pure: the rules of this cluster, and those that came along with the exports of others. Sorted by host and object.
func routes(s *world.Snapshot, asked *acceptances, request *adminpb.ListRoutesRequest) []*adminpb.Route {
	wanted := func(namespace, name string) bool {
		return (request.GetNamespace() == "" || request.GetNamespace() == namespace) && (request.GetName() == "" || request.GetName() == name)
	}
	var out []*adminpb.Route
	for name := range s.Objects.Keys() {
		if !wanted(name.Namespace, name.Name) {
			continue
		}
		for host, travels := range hostsOf(s, name) {
			out = append(out, &adminpb.Route{Host: string(host), Object: name.String(), AcceptedBy: wireVerdicts(asked.at(s, host, name, travels))})
		}
	}
	for cluster := range s.Remote.Keys() {
		for _, a := range analyze.Accepted(s, cluster) {
			_, full, _ := strings.Cut(a.Object, " ")
			if namespace, name, _ := strings.Cut(full, "/"); !wanted(namespace, name) {
				continue
			}
			here := verdict{string(s.Trust.Self), a.Accepted, a.Reason}
			out = append(out, &adminpb.Route{
				Host: string(a.Service.ClusterSetHost()), Object: a.Object, Producer: string(cluster), AcceptedBy: wireVerdicts([]verdict{here}),
			})
		}
	}
	slices.SortFunc(out, func(a, b *adminpb.Route) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.Object, b.Object), cmp.Compare(a.Producer, b.Producer))
	})
	return out
}

func wireVerdicts(all []verdict) []*adminpb.RouteAcceptance {
	var out []*adminpb.RouteAcceptance
	for _, v := range all {
		out = append(out, &adminpb.RouteAcceptance{Cluster: v.Cluster, Accepted: v.Accepted, Reason: v.Reason})
	}
	return out
}
