package inspection

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/clientname"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/admission"
)

const (
	kindPod     = "Pod"
	actionAllow = "ALLOW"
)

// describable are the kinds that Describe reads. MeshSettings and Telemetry are not among them, because their providers
// can carry credentials.
var describable = append([]string{
	config.KindAuthorizationPolicy, config.KindPeerAuthentication, config.KindRequestAuthentication, config.KindRateLimit,
	config.KindService, config.KindWorkloadEntry, config.KindGateway, config.KindAPIGateway,
	config.KindVirtualService, config.KindEnvoyFilter,
}, config.RouteKinds()...)

// ListWorkloads implements adminrpc.InspectionServer.
func (s *Server) ListWorkloads(context.Context, *adminrpc.ListWorkloadsRequest) (*adminrpc.ListWorkloadsResponse, error) {
	z, online, out := analyze.New(s.Snapshot()), connected(s.Proxies()), &adminrpc.ListWorkloadsResponse{}
	for _, w := range z.Snapshot().Workloads.All() {
		out.Items = append(out.Items, workloadSummary(z, w, online))
	}
	slices.SortFunc(out.Items, func(a, b *adminrpc.WorkloadSummary) int {
		return cmp.Or(cmp.Compare(a.GetNamespace(), b.GetNamespace()), cmp.Compare(a.GetName(), b.GetName()))
	})
	return out, nil
}

// objectOf returns the object that declares a workload.
func objectOf(w *mesh.Workload) mesh.ObjectName {
	name := mesh.ObjectName{Kind: kindPod, Namespace: w.Name.Namespace, Name: w.Name.Name}
	if w.Entry || w.Machine {
		name.Kind = config.KindWorkloadEntry
	}
	return name
}

func workloadSummary(z *analyze.Analyzer, w *mesh.Workload, online map[string]bool) *adminrpc.WorkloadSummary {
	names := clientname.InstanceOf(w, z.Snapshot().Serving.At(w.Name))
	out := &adminrpc.WorkloadSummary{
		Namespace: w.Name.Namespace, Name: w.Name.Name, Workload: names.Workload, Kind: objectOf(w).Kind,
		Connected: online[w.Name.String()], Ready: w.Ready, ServiceAccount: w.ServiceAccount, Zone: w.Zone,
		Findings: link(z, objectOf(w)).GetFindings(), App: names.App, Services: names.Services,
	}
	if !w.Bare {
		out.Proxy = string(w.Kind())
	} else if admission.IsIstio(w) {
		out.Proxy = admission.IstioKey
	}
	if w.Address.IsValid() {
		out.Address = w.Address.String()
	}
	return out
}

func isGateway(name mesh.ObjectName) bool {
	return name.Kind == config.KindGateway || name.Kind == config.KindAPIGateway
}

// ListGatewayObjects implements adminrpc.InspectionServer. It includes the Gateways that were rejected.
func (s *Server) ListGatewayObjects(context.Context,
	*adminrpc.ListGatewayObjectsRequest) (*adminrpc.ListGatewayObjectsResponse, error) {
	z, out := analyze.New(s.Snapshot()), &adminrpc.ListGatewayObjectsResponse{}
	names := slices.AppendSeq(slices.Collect(z.Snapshot().Objects.Keys()), z.Snapshot().Findings.Keys())
	names = slices.DeleteFunc(names, func(name mesh.ObjectName) bool { return !isGateway(name) })
	slices.SortFunc(names, func(a, b mesh.ObjectName) int { return cmp.Compare(a.String(), b.String()) })
	for _, name := range slices.Compact(names) {
		out.Items = append(out.Items, gatewaySummary(z, name))
	}
	return out, nil
}

// proxiesOf returns the gateway workloads that a Gateway configures.
func proxiesOf(s *world.Snapshot, name mesh.ObjectName) (out []*mesh.Workload) {
	front := s.Fronts.At(name)
	if front == nil || front.Listen == nil {
		return nil
	}
	for _, w := range s.Gateways.All() {
		if front.Listen.Configures(w) {
			out = append(out, w)
		}
	}
	slices.SortFunc(out, func(a, b *mesh.Workload) int { return a.Name.Compare(b.Name) })
	return out
}

func gatewaySummary(z *analyze.Analyzer, name mesh.ObjectName) *adminrpc.GatewaySummary {
	out := &adminrpc.GatewaySummary{Object: link(z, name)}
	front := z.Snapshot().Fronts.At(name)
	if front == nil || front.Listen == nil {
		return out
	}
	for i := range front.Listen.Servers {
		server := &front.Listen.Servers[i]
		summary := &adminrpc.GatewayServer{Port: server.ExposedPort(), Tls: tlsMode(server)}
		for _, h := range server.Hosts {
			summary.Hosts = append(summary.Hosts, string(h.Host))
		}
		out.Servers = append(out.Servers, summary)
	}
	for _, route := range front.Routes {
		if !slices.ContainsFunc(out.Routes, names(route.Object)) {
			out.Routes = append(out.Routes, link(z, route.Object))
		}
	}
	for _, w := range proxiesOf(z.Snapshot(), name) {
		out.Proxies = append(out.Proxies, link(z, objectOf(w)))
	}
	return out
}

func tlsMode(s *rule.Server) string {
	switch {
	case s.Passes:
		return "passthrough"
	case s.Mesh:
		return "istio_mutual"
	case s.TLS == nil:
		return "none"
	case s.TLS.CA != "":
		return "mutual"
	}
	return "simple"
}

// Describe implements adminrpc.InspectionServer.
func (s *Server) Describe(ctx context.Context, q *adminrpc.DescribeRequest) (*adminrpc.DescribeResponse, error) {
	z, out := analyze.New(s.Snapshot()), &adminrpc.DescribeResponse{}
	name := mesh.ObjectName{Kind: q.GetKind(), Namespace: q.GetNamespace(), Name: q.GetName()}
	if !mesh.IsLabel(name.Namespace) || !mesh.IsObjectName(name.Name) {
		return nil, hint.Code(status.Error(codes.InvalidArgument, "the namespace or the name is invalid"), "usage")
	}
	var err error
	switch {
	case name.Kind == mesh.KindWorkload:
		w := z.Snapshot().Workloads.At(mesh.WorkloadName{Namespace: name.Namespace, Name: name.Name})
		if w == nil {
			return nil, hint.Code(status.Errorf(codes.NotFound, "workload %s/%s does not exist", name.Namespace, name.Name), "not_found")
		}
		name = objectOf(w)
		out.Workload, out.Policies = workloadSummary(z, w, connected(s.Proxies())), policyLinks(z, []*mesh.Workload{w})
		if w.Ingress {
			for _, front := range build.FrontsOf(z.Snapshot(), w) {
				out.Gateways = append(out.Gateways, link(z, front.Listen.Object))
			}
		}
		if name.Kind == kindPod {
			out.Yaml, err = podYAML(w)
		}
	case isGateway(name):
		out.Gateway, out.Policies = gatewaySummary(z, name), policyLinks(z, proxiesOf(z.Snapshot(), name))
	case !slices.Contains(describable, name.Kind):
		return nil, hint.Code(status.Errorf(codes.InvalidArgument, "objects of kind %.40q are not shown", name.Kind), "usage")
	}
	if name.Kind != kindPod {
		var stored config.Stored
		if stored, err = s.stored(ctx, name); err == nil {
			out.Yaml, err = redactedYAML(stored.JSON)
		}
	}
	if err != nil {
		return nil, err
	}
	out.Object = link(z, name)
	for _, f := range z.Object(name) {
		out.Findings = append(out.Findings, &adminpb.Finding{
			Code: f.Code, Level: string(f.Level), Object: f.Object, Path: f.Path, Message: f.Message, Fix: f.Fix,
		})
	}
	return out, nil
}

func link(z *analyze.Analyzer, name mesh.ObjectName) *adminrpc.ObjectLink {
	return &adminrpc.ObjectLink{Kind: name.Kind, Namespace: name.Namespace, Name: name.Name, Findings: uint32(len(z.Object(name)))}
}

func names(name mesh.ObjectName) func(*adminrpc.ObjectLink) bool {
	return func(l *adminrpc.ObjectLink) bool {
		return name == mesh.ObjectName{Kind: l.GetKind(), Namespace: l.GetNamespace(), Name: l.GetName()}
	}
}

func policyLink(z *analyze.Analyzer, policy *rule.Access) *adminrpc.ObjectLink {
	out := link(z, policy.Object)
	out.DryRun = policy.Effect == rule.DryRunAdmit || policy.Effect == rule.DryRunRefuse
	switch policy.Effect {
	case rule.Admit, rule.DryRunAdmit:
		out.Action = actionAllow
	case rule.Refuse, rule.DryRunRefuse:
		out.Action = "DENY"
	case rule.Report:
		out.Action = "AUDIT"
	case rule.Ask:
		out.Action = "CUSTOM"
	}
	return out
}

// policyLinks returns the security objects that are in effect for any of the workloads.
func policyLinks(z *analyze.Analyzer, workloads []*mesh.Workload) (out []*adminrpc.ObjectLink) {
	for _, w := range workloads {
		if w.Bare {
			continue
		}
		guard := build.Guard(z.Snapshot(), w)
		for _, policy := range guard.Said {
			if !slices.ContainsFunc(out, names(policy.Object)) {
				out = append(out, policyLink(z, policy))
			}
		}
		for _, port := range append(servedPorts(z.Snapshot(), w, nil), 0) { // 0 stands for any other port
			if _, origin := guard.Mode(port); origin.Object.Name != "" && !slices.ContainsFunc(out, names(origin.Object)) {
				out = append(out, link(z, origin.Object))
			}
		}
	}
	return out
}
