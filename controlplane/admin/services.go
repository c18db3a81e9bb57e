package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/checks/problems"
	"isthmus.dev/isthmus/controlplane/machines/registration"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// aloneName stands for this cluster while it is in no federation and has no name.
const aloneName = "local"

// meshServer serves adminrpc.Mesh.
type meshServer struct {
	adminrpc.UnimplementedMeshServer
	config Config
	sums   answers
	list   problems.List
	recent recentChecks
	asking chan struct{} // has one in it while PromQL is evaluated
}

// ListServices shows every service of this cluster and every import.
func (s *meshServer) ListServices(ctx context.Context, r *adminpb.ListServicesRequest) (*adminpb.ListServicesResponse, error) {
	m, err := s.config.moment(r)
	if err != nil {
		return nil, err
	}
	in := mesh.ClusterName(r.GetIn())
	names := namesOf(m.snapshot, func(name mesh.ServiceName) bool {
		return (r.GetName() == "" || name.Name == r.GetName()) && (in == "" || in == selfOf(m.snapshot) || exports(m.snapshot.Imports.At(name), in))
	})
	all := services(m.snapshot, names, m.taken())
	if r.GetNamespace() != "" || r.GetIn() != "" {
		all = slices.DeleteFunc(all, func(one *adminpb.Service) bool {
			return r.GetNamespace() != "" && one.GetNamespace() != r.GetNamespace() ||
				r.GetIn() != "" && !slices.ContainsFunc(one.GetClusters(), func(c *adminpb.ServiceCluster) bool { return c.GetName() == r.GetIn() })
		})
	}
	members, err := s.config.members(m)
	if err != nil {
		return nil, err
	}
	describeExporters(all, m.snapshot, members)
	return &adminpb.ListServicesResponse{Services: all}, nil
}

// exports tells whether a cluster is among those that an import is from; nil is from none.
func exports(i *mesh.Import, c mesh.ClusterName) bool {
	return i != nil && slices.ContainsFunc(i.Exporters, func(e mesh.Exporter) bool { return e.Cluster == c })
}

// namesOf are those that are wanted, or all for nil, of the services of this cluster and of the imports.
func namesOf(snapshot *world.Snapshot, wanted func(mesh.ServiceName) bool) map[mesh.ServiceName]bool {
	names := map[mesh.ServiceName]bool{}
	for _, of := range []iter.Seq[mesh.ServiceName]{snapshot.Imports.Keys(), snapshot.Services.Keys()} {
		for name := range of {
			if wanted == nil || wanted(name) {
				names[name] = true
			}
		}
	}
	return names
}

// services shows those of some names that there are. It is pure. A service that is exported by any cluster is shown under its clusterset host with every cluster that
// exports it to this one, as they are merged for proxies; one that this cluster keeps to itself is shown under its local
// host. Both may be there.
func services(snapshot *world.Snapshot, names map[mesh.ServiceName]bool, now time.Time) []*adminpb.Service {
	var out []*adminpb.Service
	for _, name := range slices.SortedFunc(maps.Keys(names), compareServices) {
		local, imported := snapshot.Services.At(name), snapshot.Imports.At(name)
		exported := local != nil && local.Export != nil
		if t := snapshot.Trust; exported && t != nil {
			self, member := t.Member(t.Self)
			exported = member && self.Grants(name.Namespace)
		}
		if local != nil && !exported {
			service := newService(snapshot, name, name.LocalHost(), local.Ports)
			service.Namespace = local.Home()
			service.Clusters = append(service.Clusters, ownInstances(snapshot, local))
			out = append(out, service)
		}
		switch {
		case imported != nil:
			service := newService(snapshot, name, name.ClusterSetHost(), imported.Ports)
			service.Exported = exported
			if exported {
				service.Clusters = append(service.Clusters, ownInstances(snapshot, local))
			}
			exporters := slices.Clone(imported.Exporters)
			slices.SortFunc(exporters, func(a, b mesh.Exporter) int { return cmp.Compare(a.Cluster, b.Cluster) })
			for _, e := range exporters {
				if e.Remote != nil {
					service.Clusters = append(service.Clusters, peersInstances(&e, snapshot.Remote.At(e.Cluster), now))
				}
			}
			out = append(out, service)
		case exported: // alone
			service := newService(snapshot, name, name.ClusterSetHost(), local.Ports)
			service.Exported = true
			service.Clusters = append(service.Clusters, ownInstances(snapshot, local))
			out = append(out, service)
		}
	}
	return out
}

func compareServices(a, b mesh.ServiceName) int {
	return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
}

func newService(snapshot *world.Snapshot, name mesh.ServiceName, host mesh.Host, ports []mesh.Port) *adminpb.Service {
	out := &adminpb.Service{Name: name.Name, Namespace: name.Namespace, Host: string(host), Vip: vipOf(snapshot, host)}
	for _, p := range ports {
		out.Ports = append(out.Ports, &adminpb.ServicePort{Name: p.Name, Port: p.Number, Protocol: string(p.Protocol)})
	}
	return out
}

// ownInstances counts the workloads of a service of this cluster.
func ownInstances(snapshot *world.Snapshot, service *mesh.Service) *adminpb.ServiceCluster {
	self, region := mesh.ClusterName(aloneName), ""
	if t := snapshot.Trust; t != nil {
		self, region = t.Self, regionOf(t, t.Self)
	}
	out := &adminpb.ServiceCluster{Name: string(self), Localities: map[string]uint32{}}
	if service.Outside != nil {
		for _, e := range service.Outside.Endpoints { // nobody looks whether they answer
			count(out, region, e.Zone, true)
		}
	}
	if b := snapshot.Backends.At(service.Name); b != nil {
		out.Slots = uint32(len(b.Slots))
		for _, w := range b.Instances {
			count(out, region, w.Zone, w.Answers(service) && !w.Unready)
		}
	}
	return out
}

func count(out *adminpb.ServiceCluster, region, zone string, ready bool) {
	out.Total++
	place := region + "/" + zone
	if _, known := out.Localities[place]; !known {
		out.Localities[place] = 0
	}
	if ready {
		out.Healthy++
		out.Localities[place]++
	}
}

// peersInstances sums up what a peer's catalogue says; c is that catalogue.
func peersInstances(e *mesh.Exporter, c *mesh.Catalogue, now time.Time) *adminpb.ServiceCluster {
	out := &adminpb.ServiceCluster{Name: string(e.Cluster), Slots: uint32(len(e.Remote.Slots)), Localities: map[string]uint32{}}
	if c != nil && c.ReceivedUnixMs > 0 {
		out.AgeSeconds = max(0, now.Sub(time.UnixMilli(c.ReceivedUnixMs)).Seconds())
	}
	for _, slot := range e.Remote.Slots {
		out.Healthy += slot.Healthy - slot.Unready
		out.Total += slot.Total
		out.Localities[e.Region+"/"+slot.Zone] += slot.Healthy - slot.Unready
	}
	return out
}

func regionOf(t *mesh.Trust, c mesh.ClusterName) string {
	if m, ok := t.Member(c); ok {
		return m.Region
	}
	return ""
}

// ExportService writes, narrows or deletes the ServiceExport of a service.
func (s *meshServer) ExportService(ctx context.Context, request *adminpb.ExportServiceRequest) (*adminpb.ExportServiceResponse, error) {
	name := mesh.ServiceName{Namespace: namespaceOf(request.GetNamespace()), Name: request.GetName()}
	if request.GetUnexport() {
		return s.unexport(ctx, name, request.GetTo())
	}
	if err := registration.Exportable(s.config.State.Snapshot(), name); err != nil {
		return nil, err
	}
	_, err := s.config.Registry.Get(ctx, mesh.ObjectName{Kind: config.KindService, Namespace: name.Namespace, Name: name.Name})
	if errors.Is(err, config.ErrNotFound) {
		return nil, hint.Wrap(hint.Code(status.Errorf(codes.NotFound, "service %s not found", name), "not_found"),
			"list the services with isthmus service list; to create one, apply a Service or use isthmus workload run --service")
	} else if err != nil {
		return nil, err
	}
	var findings []mesh.Finding
	if s.config.Peers != nil {
		findings = s.config.Peers.Reckon(name)
	}
	state := s.config.State.Folded()
	if presentExport(state.Snapshot(), name) == nil {
		state = state.Apply(mesh.SetObject{Name: registration.ExportName(name), Value: &mesh.Export{}})
	}
	findings = append(findings, analyze.PolicyGaps(state.Snapshot(), name)...)
	response, err := s.putExport(ctx, name, request.GetTo(), config.AnyVersion)
	if err != nil {
		return nil, err
	}
	response.Findings = wireFindings(findings)
	return response, nil
}

func (s *meshServer) putExport(ctx context.Context, name mesh.ServiceName, to []string, expect int64) (*adminpb.ExportServiceResponse, error) {
	to = slices.Compact(slices.Sorted(slices.Values(to)))
	raw, err := registration.ExportObject(name, to, presentExport(s.config.State.Snapshot(), name))
	if err != nil {
		return nil, err
	}
	if _, err := s.config.Registry.Commit(ctx, config.Change{Name: registration.ExportName(name), JSON: raw, Expect: expect}); err != nil {
		return nil, conflict(err)
	}
	return &adminpb.ExportServiceResponse{Exported: true, To: to}, nil
}

// unexport takes an export back from some clusters or, with none, from all.
func (s *meshServer) unexport(ctx context.Context, name mesh.ServiceName, from []string) (*adminpb.ExportServiceResponse, error) {
	missing := func(whom string) error {
		return hint.Wrap(hint.Code(status.Errorf(codes.NotFound, "service %s is not exported%s", name, whom), "not_exported"), "list the exported services with isthmus service list")
	}
	stored, err := s.config.Registry.Get(ctx, registration.ExportName(name))
	if errors.Is(err, config.ErrNotFound) {
		return nil, missing("")
	} else if err != nil {
		return nil, err
	}
	if len(from) > 0 {
		var export struct {
			Metadata struct {
				Annotations map[string]string `json:"annotations"`
			} `json:"metadata"`
		}
		if err := json.Unmarshal(stored.JSON, &export); err != nil {
			return nil, fmt.Errorf("decode %s: %w", registration.ExportName(name), err)
		}
		before := consumers(export.Metadata.Annotations[config.AnnotationExportTo], s.config.State.Snapshot().Trust)
		after := slices.DeleteFunc(slices.Clone(before), func(c string) bool { return slices.Contains(from, c) })
		if len(after) == len(before) {
			return nil, missing(" to " + strings.Join(from, ", "))
		}
		if len(after) > 0 {
			return s.putExport(ctx, name, after, stored.Version)
		}
	}
	if err := s.config.Registry.Delete(ctx, registration.ExportName(name), stored.Version); err != nil {
		return nil, conflict(err)
	}
	return &adminpb.ExportServiceResponse{}, nil
}

// consumers are the clusters of an export's annotation; without one, all that are members now.
func consumers(annotation string, trust *mesh.Trust) []string {
	var out []string
	if annotation != "" {
		for _, c := range strings.Split(annotation, ",") {
			out = append(out, strings.TrimSpace(c))
		}
		return out
	}
	if trust != nil {
		for _, m := range trust.Members {
			if m.Name != trust.Self {
				out = append(out, string(m.Name))
			}
		}
	}
	return out
}

// presentExport returns a service's export, or nil.
func presentExport(snapshot *world.Snapshot, name mesh.ServiceName) *mesh.Export {
	if service := snapshot.Services.At(name); service != nil {
		return service.Export
	}
	return nil
}
