package clusterdrain

import (
	"fmt"
	"maps"
	"slices"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/eligibility"
)

// Why traffic stays in a drained cluster.
const (
	noOtherExporter = "no-other-exporter"
	pinned          = "pinned"
	bounded         = "boundary"
	denied          = "denied"
	notGlobal       = "not-global"
	headless        = "headless"
	noSidecar       = "no-sidecar"
	noReport        = "no-report"
	oldRelease      = "old-release" // until: 10, because 0.8.0 ignores the drain of a service
)

// outcome is what a drain does to the traffic of one cluster's clients for one host.
type outcome struct {
	to       []string // the clusters that get traffic instead
	stays    string   // why some of it stays; empty if none does
	detail   string   // names the policy or the boundary
	deniedBy []string // see [Previewer.denials]
}

// covers reports whether the drain of a service concerns a host.
func covers(service mesh.ServiceName, host mesh.Host) bool {
	name, _, _ := mesh.ParseHost(host)
	return service == mesh.ServiceName{} || name == service
}

// outcomes predicts a drain in any member for this cluster's clients, as `--if cluster:NAME=drained` does.
func (p Previewer) outcomes(cluster mesh.ClusterName, service mesh.ServiceName) (map[mesh.Host]outcome, error) {
	state := p.Folded()
	s := state.Apply(explain.Drain(state.Snapshot(), cluster, service)...).Snapshot()
	receivers, err := explain.Receivers(explain.Mesh{Snapshot: s, Plan: p.Plan().Step(s)}, cluster, service)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(receivers, func(host mesh.Host, _ []mesh.ClusterName) bool { return !covers(service, host) })
	out, clients, denials := map[mesh.Host]outcome{}, clientsOf(s), p.denials(cluster)
	for host, all := range receivers {
		name, _, _ := mesh.ParseHost(host)
		var o outcome
		for _, to := range all {
			if to == cluster {
				o.stays = whyStays(s, host, cluster, len(all) > 1)
			} else {
				o.to = append(o.to, string(to))
			}
		}
		if o.stays == pinned || o.stays == notGlobal {
			if reason, detail := obstacle(s, host, cluster, clients); reason != "" {
				o.stays, o.detail = reason, detail
			}
		}
		if len(o.to) > 0 {
			o.deniedBy = denials[name]
		}
		out[host] = o
	}
	for name, i := range s.Imports.All() {
		if i.Resolution.Headless && i.Exporter(cluster) != nil && covers(service, name.ClusterSetHost()) {
			out[name.ClusterSetHost()] = outcome{stays: headless} // clients choose the pod
		}
	}
	return out, nil
}

// whyStays names the reason for which a drained cluster gets traffic for a host. partly is set if others get some too.
func whyStays(s *world.Snapshot, host mesh.Host, cluster mesh.ClusterName, partly bool) string {
	name, clusterSet, _ := mesh.ParseHost(host)
	switch {
	case !hasAlternative(build.Host(s, name.ClusterSetHost()), cluster):
		return noOtherExporter
	case !clusterSet && !partly && cluster == s.Identity.Self: // a local name that reaches another cluster is global
		return notGlobal
	}
	return pinned
}

// hasAlternative reports whether other clusters could serve a host, at each port that a drained one serves. h may be nil.
func hasAlternative(h *translate.Host, drained mesh.ClusterName) (found bool) {
	isOther := func(v eligibility.Verdict) bool { return v.Cluster != drained && isAlternative(v) }
	for i := 0; h != nil && i < len(h.Ports); i++ {
		switch all := (translate.Destination{Host: h, Port: h.Ports[i]}).Verdicts(""); {
		case slices.ContainsFunc(all, isOther):
			found = true
		case serves(all, drained):
			return false
		}
	}
	return found
}

func serves(all []eligibility.Verdict, cluster mesh.ClusterName) bool {
	return slices.ContainsFunc(all, func(v eligibility.Verdict) bool { return v.Cluster == cluster && v.Ready > 0 })
}

// isAlternative reports whether an exporter is preferred, or would be but for a boundary or a policy.
func isAlternative(v eligibility.Verdict) bool { return v.Ready > 0 && !v.Lost && !v.Drained }

// For responds to another member that wants to know what its drain does to this cluster's traffic.
func (p Previewer) For(member mesh.ClusterName, only mesh.ServiceName) (*peerrpc.PreviewDrainResponse, error) {
	outcomes, err := p.outcomes(member, only)
	if err != nil {
		return nil, err
	}
	services, out := map[mesh.ServiceName]*peerrpc.DrainedService{}, &peerrpc.PreviewDrainResponse{ForService: only.Name != ""}
	for _, host := range slices.Sorted(maps.Keys(outcomes)) { // the member knows a service by its clusterset name only
		name, _, _ := mesh.ParseHost(host)
		service, o := services[name], outcomes[host]
		if service == nil {
			service = &peerrpc.DrainedService{Namespace: name.Namespace, Name: name.Name}
			services[name], out.Services = service, append(out.Services, service)
		}
		service.To, service.DeniedBy = union(service.To, o.to), union(service.DeniedBy, o.deniedBy)
		if o.stays != "" {
			service.Stays, service.Detail = o.stays, o.detail
		}
	}
	return out, nil
}

// outcomesOf reads a member's preview. It keeps only what concerns this cluster's exports and names known members and reasons.
func outcomesOf(s *world.Snapshot, preview *peerrpc.PreviewDrainResponse, only mesh.ServiceName) map[mesh.Host]outcome {
	if only.Name != "" && !preview.GetForService() { // until: 10
		return map[mesh.Host]outcome{only.ClusterSetHost(): {stays: oldRelease}}
	}
	out := map[mesh.Host]outcome{}
	for _, service := range preview.GetServices() {
		name := mesh.ServiceName{Namespace: service.GetNamespace(), Name: service.GetName()}
		if local := s.Services.At(name); local == nil || local.Export == nil || !covers(only, name.ClusterSetHost()) {
			continue
		}
		o := outcome{stays: service.GetStays(), to: members(s, service.GetTo()), deniedBy: members(s, service.GetDeniedBy())}
		o.detail = fmt.Sprintf("%.*s", maxDetail, service.GetDetail())
		if !slices.Contains([]string{"", noOtherExporter, bounded, denied, headless}, o.stays) {
			o.stays = pinned
		}
		out[name.ClusterSetHost()] = o
	}
	return out
}

// maxDetail limits the text that a member supplies, in characters.
const maxDetail = 400

// members returns those of a peer's names that are members.
func members(s *world.Snapshot, names []string) (out []string) {
	for _, name := range names[:min(len(names), len(s.Trust.Members))] {
		if _, member := s.Trust.Member(mesh.ClusterName(name)); member {
			out = append(out, name)
		}
	}
	return out
}
