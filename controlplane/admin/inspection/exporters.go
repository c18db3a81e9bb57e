package inspection

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// This file previews policies for other exporters. The files stay in this cluster, because a policy can hold secrets and a peer's
// verdicts would reveal its own. Each exporter reports its workloads and their clients, and package explain judges a model of it.

// Labels of a model's workloads.
const (
	labelServer = "preview-model/server"
	labelAllows = "preview-model/allows"
)

// modelPolicy stands for an exporter's own ALLOW policies, whose rules are unknown here.
const modelPolicy = `{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: isthmus-model-%[1]s, namespace: %[2]s},
  spec: {selector: {matchLabels: {` + labelAllows + `: %[1]s}}, rules: [%[3]s]}}`

// judgeExporters asks the exporters of the policies' namespaces.
func (p *preview) judgeExporters(ctx context.Context, s *Server) {
	request, reached, all := &peerrpc.ListClientsRequest{WindowMs: p.Window.Milliseconds()}, map[string]bool{}, false
	for _, policy := range p.policies {
		reached[policy.Object.Namespace] = true
		all = all || p.After.Snapshot.IsRoot(policy.Object.Namespace)
		request.ServerLabels = union(request.ServerLabels, slices.Collect(maps.Keys(policy.Labels))...)
	}
	exports := map[mesh.ClusterName]map[string][]string{} // the services of each member, by namespace
	for name, imported := range p.Before.Snapshot.Imports.All() {
		for _, e := range imported.Exporters {
			if e.Cluster == p.self || !all && !reached[name.Namespace] {
				continue
			}
			if exports[e.Cluster] == nil {
				exports[e.Cluster] = map[string][]string{}
			}
			exports[e.Cluster][name.Namespace] = append(exports[e.Cluster][name.Namespace], name.Name)
			request.ServerNamespaces = append(request.ServerNamespaces, name.Namespace)
		}
	}
	if len(exports) == 0 {
		return
	}
	request.ServerNamespaces = union(request.ServerNamespaces)
	members := slices.Sorted(maps.Keys(exports))
	reports := s.Ask(ctx, members, request)
	for _, member := range members {
		report := reports[member]
		period := &adminpb.ForecastPeriod{Cluster: string(member), SpanMs: min(max(report.GetSpanMs(), 0), request.WindowMs)}
		for namespace, services := range exports[member] {
			n := noteExporterPartial
			switch {
			case report.GetServers() == nil:
				n = noteExporterSilent
			case !slices.Contains(report.GetServers().GetNamespaces(), namespace):
				n = noteExporterHidden
			default:
				period.Namespaces = union(period.Namespaces, namespace)
			}
			if n != noteExporterPartial || report.GetPartial() {
				p.notes[placedNote{member, namespace, n}] = services
			}
		}
		if len(period.Namespaces) > 0 {
			p.out.Periods = append(p.out.Periods, period)
			p.judgeExporter(member, period.Namespaces, report.GetServers().GetItems())
		}
	}
}

// judgeExporter judges the servers that a member has reported. They are untrusted.
func (p *preview) judgeExporter(member mesh.ClusterName, namespaces []string, reported []*peerrpc.Server) {
	var servers []*peerrpc.Server
	for _, server := range reported {
		switch {
		case !isIn(namespaces, server.GetNamespace()):
		case !validServer(server) || len(servers) == maxServerEntries:
			p.note(member, server.GetNamespace(), noteExporterInvalid, string(member))
		default:
			servers = append(servers, server)
		}
	}
	before, after, instances, err := p.model(member, servers)
	byName := map[workloadName][]int{}
	for i, server := range servers {
		name := workloadName{server.GetNamespace(), server.GetWorkload()}
		byName[name] = append(byName[name], i)
	}
	for _, name := range slices.SortedFunc(maps.Keys(byName), workloadName.compare) {
		if err != nil {
			p.note(member, name.namespace, noteExporterInvalid, string(member))
			continue
		}
		first, changed := servers[byName[name][0]], false
		c := comparison{before: before, after: after, doubt: func(kind string) string { return p.doubt(first, kind) }}
		for _, i := range byName[name] {
			c.instances = append(c.instances, instances[i])
			changed = changed || !build.Guard(before.Snapshot, instances[i]).Same(build.Guard(after.Snapshot, instances[i]))
		}
		if changed {
			p.affected[name.namespace] = true
			p.judge(c, name, first.GetClients())
		}
	}
}

func validServer(s *peerrpc.Server) bool {
	invalid := func(c *peerrpc.ServedClient) bool {
		ports := slices.Concat(c.GetHttpPorts(), c.GetTcpPorts())
		return c.GetPrincipal() != "" && !literal.MatchString(c.GetPrincipal()) ||
			len(ports) == 0 || slices.Min(ports) == 0 || slices.Max(ports) > math.MaxUint16
	}
	return s.GetWorkload() != "" && literal.MatchString("x/"+s.GetWorkload()) && !slices.ContainsFunc(s.GetClients(), invalid)
}

// split returns how many of a server's own policies of one kind the files keep, and how many they replace.
func (p *preview) split(s *peerrpc.Server, kind string) (kept, replaced int) {
	for _, name := range s.GetPolicies() {
		switch {
		case !strings.HasPrefix(name, kind+" "):
		case p.policies[name] == nil:
			kept++
		default:
			replaced++
		}
	}
	return kept, replaced
}

// doubt returns which of an exporter's own objects might still admit a client that the model denies, or "".
func (p *preview) doubt(s *peerrpc.Server, kind string) string {
	if kept, replaced := p.split(s, config.KindAuthorizationPolicy); kept > 0 && replaced > 0 {
		return "unless another ALLOW policy in that cluster admits it"
	}
	if kept, _ := p.split(s, config.KindPeerAuthentication); kind == kindPlaintext && kept > 0 {
		return "unless another PeerAuthentication in that cluster takes precedence"
	}
	if kind == kindEdge {
		return "unless that cluster accepts edge proxies"
	}
	return ""
}

// model returns a member as a mesh with this cluster's settings and one instance for each server. Before the change it admits every
// client, because the member has served them.
func (p *preview) model(member mesh.ClusterName, servers []*peerrpc.Server) (before, after explain.Mesh, out []*mesh.Workload, _ error) {
	trust, settings := *p.Before.Snapshot.Identity, rule.Mesh{}
	if own := p.Before.Snapshot.Mesh; own != nil {
		settings = *own
	}
	trust.Self, settings.Open = member, true
	name := mesh.ObjectName{Kind: config.KindMeshSettings, Namespace: mesh.SystemNamespace, Name: config.MeshSettingsName}
	updates := []mesh.Update{mesh.SetTrust{Trust: &trust}, mesh.SetObject{Name: name, Value: &rule.Object{Name: name, Mesh: &settings}}}
	for i, server := range servers {
		id, namespace := fmt.Sprintf("server-%d", i), server.GetNamespace()
		w := &mesh.Workload{
			Name: mesh.WorkloadName{Namespace: namespace, Name: id}, ServiceAccount: id, Ready: true,
			Address: netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}), Labels: map[string]string{},
		}
		maps.Copy(w.Labels, server.GetLabels())
		w.Labels[labelServer] = id
		// ALLOW policies add up, so those that the files keep still admit their clients. If the files replace others, any client may
		// have depended on these.
		if kept, replaced := p.split(server, config.KindAuthorizationPolicy); kept > 0 && replaced == 0 {
			w.Labels[labelAllows] = "all"
		} else if kept > 0 {
			w.Labels[labelAllows] = "none"
		}
		service := &mesh.Service{
			Name: mesh.ServiceName{Namespace: namespace, Name: id}, Selector: map[string]string{labelServer: id}, Ports: modelPorts(server),
		}
		out, updates = append(out, w), append(updates, mesh.SetWorkload{Workload: w},
			mesh.SetObject{Name: mesh.ObjectName{Kind: config.KindService, Namespace: namespace, Name: id}, Value: service},
			mesh.SetObject{Name: mesh.ObjectName{Kind: config.KindServiceExport, Namespace: namespace, Name: id}, Value: &mesh.Export{}})
	}
	allows := func(value, rules string) []explain.Change {
		return []explain.Change{{Kind: explain.File, Content: fmt.Appendf(nil, modelPolicy, value, settings.Roots()[0], rules)}}
	}
	was, err := explain.Apply(world.Folded{}.Apply(updates...), allows("all", "{}"), nil, p.Namespace)
	if err != nil {
		return before, after, nil, err
	}
	is, err := explain.Apply(was, append(allows("none", ""), p.Files...), nil, p.Namespace)
	if err != nil {
		return before, after, nil, err
	}
	plan := p.Before.Plan.Step(&world.Snapshot{}).Step(was.Snapshot())
	return explain.Mesh{Snapshot: was.Snapshot(), Plan: plan}, explain.Mesh{Snapshot: is.Snapshot(), Plan: plan.Step(is.Snapshot())}, out, nil
}

// modelPorts returns the ports that a server's clients have used. One that had both protocols detects them.
func modelPorts(s *peerrpc.Server) (out []mesh.Port) {
	var http, tcp []uint32
	for _, c := range s.GetClients() {
		http, tcp = union(http, c.GetHttpPorts()...), union(tcp, c.GetTcpPorts()...)
	}
	for _, n := range union(slices.Concat(http, tcp)) {
		port := mesh.Port{Name: fmt.Sprint("p", n), Number: n, TargetPort: n, Protocol: mesh.HTTP}
		if slices.Contains(tcp, n) {
			port.Protocol, port.Detect = mesh.TCP, slices.Contains(http, n)
		}
		if n != explain.OtherPort {
			out = append(out, port)
		}
	}
	return out
}
