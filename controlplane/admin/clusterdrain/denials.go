package clusterdrain

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule/eligibility"
)

// memory is how long ago a client may have been served by the drained cluster for its denials elsewhere to count against the drain.
const memory = 10 * time.Minute

// clientsOf returns one workload with a proxy for each identity and application, sorted.
func clientsOf(s *world.Snapshot) (out []*mesh.Workload) {
	first := map[string]*mesh.Workload{}
	for _, w := range s.Workloads.All() {
		if !w.Bare && !w.Edge {
			first[w.Name.Namespace+"/"+w.ServiceAccount+"/"+w.Labels["app"]] = s.Injected(w)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(first)) {
		out = append(out, first[key])
	}
	return out
}

// obstacle returns denied or bounded if that keeps some client of a host in a drained cluster although other clusters serve it.
// detail names the policy or the boundary.
func obstacle(s *world.Snapshot, host mesh.Host, cluster mesh.ClusterName, clients []*mesh.Workload) (reason, detail string) {
	h := build.Host(s, host)
	if h == nil {
		return "", ""
	}
	for _, w := range clients {
		view, labels := s.Scopes.View(w.Name.Namespace, w.Labels), mesh.TopologyOf(s.Identity, w)
		d := translate.Destination{Host: h.ForClient(w), Rules: h.ForWorkload(view, labels)}
		for _, d.Port = range h.Ports {
			all := d.Verdicts(w.Zone)
			if !serves(all, cluster) || slices.ContainsFunc(all, eligibility.Verdict.Preferred) {
				continue
			}
			all = slices.DeleteFunc(all, func(v eligibility.Verdict) bool { return !isAlternative(v) })
			if i := slices.IndexFunc(all, eligibility.Verdict.Usable); i >= 0 {
				return denied, fmt.Sprintf("%s in cluster %s; allow the clients there by their principals, %s/ns/NAMESPACE/sa/ACCOUNT",
					all[i].By, all[i].Cluster, s.Principals().Domain)
			}
			if len(all) > 0 {
				return bounded, all[0].By
			}
		}
	}
	return "", ""
}

// client identifies the calls of one workload to one service.
type client struct {
	namespace, workload string
	service             mesh.ServiceName
}

// denials returns, by service, the clusters that now deny clients of this cluster which a drained cluster has served without
// denying them. That covers what no summary shows: external authorizers, applications and exporters of earlier releases.
func (p Previewer) denials(drained mesh.ClusterName) map[mesh.ServiceName][]string {
	if p.Window == nil {
		return nil
	}
	now, out := time.Now(), map[mesh.ServiceName][]string{}
	served, refused := map[client]bool{}, map[client]bool{}
	p.eachCall(now, memory, func(c client, by mesh.ClusterName, isDenial bool) {
		if by != drained {
			return
		}
		// A server knows only the namespace and the service account of a TCP client.
		for _, key := range []client{c, {namespace: c.namespace, service: c.service}} {
			served[key], refused[key] = true, refused[key] || isDenial
		}
	})
	p.eachCall(now, quiet, func(c client, by mesh.ClusterName, isDenial bool) {
		if isDenial && by != drained && served[c] && !refused[c] {
			out[c.service] = union(out[c.service], []string{string(by)})
		}
	})
	return out
}

// eachCall visits the rows about this cluster's clients.
func (p Previewer) eachCall(now time.Time, d time.Duration, visit func(c client, by mesh.ClusterName, isDenial bool)) {
	w := p.Window(now, d)
	for r := range w.Rows() {
		name, _, ok := mesh.ParseHost(r.Service)
		if r.Backend != "" {
			name, _, ok = mesh.ParseHost(r.Backend)
		}
		if !ok || r.Source.Cluster != w.Self || r.Destination.Cluster == "" || !r.InUse() && r.Denied == 0 {
			continue
		}
		byStatus := r.Reporter == traffic.Source && (r.Code == http.StatusUnauthorized || r.Code == http.StatusForbidden)
		byProxy := r.Denied > 0 && r.Denial.Reason != denial.RateLimit && r.Denial.Reason != denial.NotExported // that one is retried
		visit(client{r.Source.Namespace, r.Source.Workload, name}, r.Destination.Cluster, byStatus || byProxy)
	}
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}
