package registration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Machine registers workloads without being an administrator, so it may replace only its own.
type Machine struct {
	// Machine and Enrollment are the name and the UID of an enrolled machine. They are empty for the control plane's own machine.
	Machine, Enrollment string
	// Ports and Weight come from the machine's WorkloadGroup.
	Ports  map[string]uint32
	Weight uint32
}

// gatewayAccounts are the service accounts of gateways that name none.
var gatewayAccounts = map[mesh.ProxyKind]string{mesh.EastWest: "gateway", mesh.Ingress: "ingress"}

// labelApp ties a registered workload to its service.
const labelApp = "app"

// ProxyOf is the proxy that a request is about.
func ProxyOf(w *adminpb.RegisterWorkloadRequest) mesh.ProxyID {
	return mesh.ProxyID{Kind: mesh.ProxyKind(w.GetKind()), Namespace: w.GetNamespace(), Instance: w.GetName()}
}

// Checked fills in what a request may leave out, and refuses what cannot be.
func Checked(request *adminpb.RegisterWorkloadRequest) (*adminpb.RegisterWorkloadRequest, error) {
	w := &adminpb.RegisterWorkloadRequest{
		Kind: request.GetKind(), Namespace: cmp.Or(request.GetNamespace(), "default"), Name: request.GetName(), ServiceAccount: request.GetServiceAccount(),
		Address: request.GetAddress(), Zone: request.GetZone(), Labels: maps.Clone(request.GetLabels()), Service: request.GetService(),
		Ports: request.GetPorts(), Export: request.GetExport(), TokenOnly: request.GetTokenOnly(),
	}
	if w.Labels == nil {
		w.Labels = map[string]string{}
	}
	w.Kind = cmp.Or(w.Kind, string(mesh.Sidecar))
	gateway := ProxyOf(w).Kind != mesh.Sidecar
	w.ServiceAccount = cmp.Or(w.ServiceAccount, gatewayAccounts[ProxyOf(w).Kind], config.DefaultAccount)
	invalid := func(format string, args ...any) error {
		return hint.Code(status.Errorf(codes.InvalidArgument, format, args...), "invalid")
	}
	if err := ProxyOf(w).Validate(); err != nil {
		return nil, invalid("%v", err)
	}
	switch {
	case !mesh.IsLabel(w.Name):
		return nil, invalid("instance name %q is not a DNS-1123 label", w.Name)
	case !mesh.IsSubdomain(w.ServiceAccount):
		return nil, invalid("service account %q is not a DNS-1123 name", w.ServiceAccount)
	case gateway && w.Namespace != mesh.SystemNamespace:
		return nil, invalid("%s: outside Kubernetes, gateways must run in namespace %s", ProxyOf(w), mesh.SystemNamespace)
	case gateway && w.Service != "":
		return nil, invalid("a gateway cannot be registered as an endpoint of a service")
	case w.Service == "" && w.Export:
		return nil, invalid("exporting requires a service name")
	case w.Service != "" && w.Labels[labelApp] != "" && w.Labels[labelApp] != w.Service:
		return nil, invalid("label %s=%s conflicts with service %s", labelApp, w.Labels[labelApp], w.Service)
	}
	for _, p := range w.Ports {
		switch mesh.Protocol(p.GetProtocol()) {
		case "", mesh.HTTP, mesh.GRPC, mesh.TCP:
		default:
			return nil, hint.Wrap(invalid("port %d: unknown protocol %q", p.GetNumber(), p.GetProtocol()), "use http, grpc or tcp")
		}
	}
	if w.Service != "" {
		w.Labels[labelApp] = w.Service
	}
	return w, nil
}

// Register writes a [Checked] workload and what is missing around it. The owner is nil for an administrator.
// The cluster must be in a federation.
func Register(ctx context.Context, registry platform.Registry, snapshot *world.Snapshot, w *adminpb.RegisterWorkloadRequest, owner *Machine) error {
	entry := mesh.ObjectName{Kind: config.KindWorkloadEntry, Namespace: w.GetNamespace(), Name: w.GetName()}
	var region string
	if self, ok := snapshot.Trust.Member(snapshot.Trust.Self); ok {
		region = self.Region
	}
	if other := snapshot.Workloads.At(mesh.WorkloadName{Namespace: entry.Namespace, Name: entry.Name}); owner == nil && other != nil && other.Ready && other.Address.String() != w.GetAddress() {
		return hint.Wrap(hint.Code(status.Errorf(codes.AlreadyExists, "workload %s/%s is already running at %s", entry.Namespace, entry.Name, other.Address), "already_exists"),
			"choose another name, or stop the other workload first")
	}
	name := mesh.ServiceName{Namespace: w.GetNamespace(), Name: w.GetService()}
	if w.GetExport() {
		if err := Exportable(snapshot, name); err != nil {
			return err
		}
	}
	// What another instance of the service adds at the same moment is there at the next try.
	for range 3 {
		missing, service, err := missingOf(ctx, registry, w, name)
		if err != nil {
			return err
		}
		raw, err := workloadObject(w, region, service, owner)
		if err != nil {
			return err
		}
		change, err := entryChange(ctx, registry, entry, raw, ProxyOf(w).Kind, owner)
		if err != nil {
			return err
		}
		_, err = registry.Commit(ctx, append(missing, change)...)
		if _, raced := errors.AsType[*config.ConflictError](err); !raced {
			return err
		}
	}
	return hint.Wrap(hint.Code(status.Errorf(codes.Aborted, "service %s is being modified concurrently", name), "conflict"), "try again")
}

// missingOf gives what has to be written so that the workload's service, and its
// export if asked for, exist. known is the service if it exists, and can be read.
func missingOf(ctx context.Context, registry platform.Registry, w *adminpb.RegisterWorkloadRequest, name mesh.ServiceName) (changes []config.Change, known *mesh.Service, err error) {
	if w.GetService() == "" {
		return nil, nil, nil
	}
	service := mesh.ObjectName{Kind: config.KindService, Namespace: name.Namespace, Name: name.Name}
	stored, err := registry.Get(ctx, service)
	switch {
	case errors.Is(err, config.ErrNotFound):
		raw, err := serviceObject(w)
		if err != nil {
			return nil, nil, err
		}
		changes = append(changes, config.Change{Name: service, JSON: raw, Expect: config.Absent})
	case err != nil:
		return nil, nil, err
	default:
		value, _ := config.Compile(stored.Object())
		known, _ = value.(*mesh.Service) // nil: its object says nothing that could be contradicted
		if err := fits(known, w); err != nil {
			return nil, nil, err
		}
	}
	if !w.GetExport() {
		return changes, known, nil
	}
	export := ExportName(name)
	_, err = registry.Get(ctx, export)
	if errors.Is(err, config.ErrNotFound) {
		raw, err := ExportObject(name, nil, nil)
		if err != nil {
			return nil, nil, err
		}
		return append(changes, config.Change{Name: export, JSON: raw, Expect: config.Absent}), known, nil
	}
	return changes, known, err
}

// fits refuses an instance that the service it names, which exists, would not have or could not use.
func fits(service *mesh.Service, w *adminpb.RegisterWorkloadRequest) error {
	if service == nil {
		return nil // its object says nothing that could be contradicted
	}
	refuse := func(fix, format string, args ...any) error {
		return hint.Wrap(hint.Code(status.Errorf(codes.FailedPrecondition, format, args...), "service_conflict"), fix)
	}
	if !mesh.Selected(service.Selector, w.GetLabels()) {
		return refuse("add the labels with --label NAME=VALUE", "service %s selects labels %s, but this workload has %s",
			service.Name, labelsText(service.Selector), labelsText(w.GetLabels()))
	}
	if len(w.GetPorts()) == 0 {
		for _, p := range service.Ports {
			if p.TargetName != "" {
				return refuse("declare the port with --port "+p.TargetName+":NUMBER", "service %s targets the named port %s, but this workload declares no port", service.Name, p.TargetName)
			}
		}
	}
	for _, p := range w.GetPorts() {
		at := slices.IndexFunc(service.Ports, func(have mesh.Port) bool { return leadsTo(have, p) })
		if at < 0 {
			return refuse("use one of the service's target ports, or change the service with isthmus apply", "service %s already exists and targets %s, not port %d",
				service.Name, portsText(service.Ports), p.GetNumber())
		}
		if have := service.Ports[at].Protocol; p.GetProtocol() != "" && mesh.Protocol(p.GetProtocol()) != have {
			return refuse("use "+string(have)+", or change the service with isthmus apply", "port %d of the existing service %s is %s, not %s",
				p.GetNumber(), service.Name, have, p.GetProtocol())
		}
	}
	return nil
}

// leadsTo tells whether a service's port leads to an instance's.
func leadsTo(have mesh.Port, p *adminpb.WorkloadPort) bool {
	if have.TargetName != "" {
		return have.TargetName == p.GetName()
	}
	return have.TargetPort == p.GetNumber()
}

func labelsText(labels map[string]string) string {
	var parts []string
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		parts = append(parts, k+"="+labels[k])
	}
	return strings.Join(parts, ",")
}

func portsText(ports []mesh.Port) string {
	var parts []string
	for _, p := range ports {
		parts = append(parts, fmt.Sprintf("port %s (%s)", cmp.Or(p.TargetName, strconv.Itoa(int(p.TargetPort))), p.Protocol))
	}
	return strings.Join(parts, ", ")
}

// workloadObject is the instance's object. It names the ports that its service, if there is one, leads to by name.
func workloadObject(w *adminpb.RegisterWorkloadRequest, region string, service *mesh.Service, owner *Machine) ([]byte, error) {
	spec := map[string]any{"serviceAccount": w.GetServiceAccount(), "labels": w.GetLabels()}
	named := map[string]uint32{}
	for _, p := range w.GetPorts() {
		if service != nil && p.GetName() != "" && slices.ContainsFunc(service.Ports, func(have mesh.Port) bool { return have.TargetName == p.GetName() }) {
			named[p.GetName()] = p.GetNumber()
		}
	}
	if owner != nil {
		maps.Copy(named, owner.Ports)
		if owner.Weight > 0 {
			spec["weight"] = owner.Weight
		}
	}
	if len(named) > 0 {
		spec["ports"] = named
	}
	if w.GetAddress() != "" {
		spec["address"] = w.GetAddress()
	}
	if w.GetZone() != "" {
		spec["locality"] = region + "/" + w.GetZone()
	}
	return encode(config.KindWorkloadEntry, map[string]any{
		"metadata": map[string]any{"name": w.GetName(), "namespace": w.GetNamespace(), "annotations": map[string]string{config.AnnotationProxy: w.GetKind()}},
		"spec":     spec,
	})
}

func serviceObject(w *adminpb.RegisterWorkloadRequest) ([]byte, error) {
	var ports []map[string]any
	for _, p := range w.GetPorts() {
		port := map[string]any{"port": p.GetNumber(), "targetPort": p.GetNumber()}
		if p.GetName() != "" {
			port["name"] = p.GetName()
		}
		if p.GetProtocol() != "" {
			port["appProtocol"] = p.GetProtocol()
		}
		ports = append(ports, port)
	}
	if len(ports) == 0 {
		return nil, hint.Wrap(hint.Code(status.Errorf(codes.InvalidArgument, "service %s/%s does not exist, and creating it requires a port", w.GetNamespace(), w.GetService()), "no_port"),
			"add --port NAME:NUMBER[:http|grpc|tcp]")
	}
	return encode(config.KindService, map[string]any{
		"metadata": map[string]any{"name": w.GetService(), "namespace": w.GetNamespace()},
		"spec":     map[string]any{"selector": map[string]string{labelApp: w.GetService()}, "ports": ports},
	})
}

// entryChange returns the write of a workload's entry. An administrator, whose owner is nil, replaces whatever has the name.
func entryChange(ctx context.Context, registry platform.Registry, entry mesh.ObjectName, raw []byte, kind mesh.ProxyKind, owner *Machine) (config.Change, error) {
	if owner == nil {
		return config.Change{Name: entry, JSON: raw, Expect: config.AnyVersion}, nil
	}
	stored, err := registry.Get(ctx, entry)
	if errors.Is(err, config.ErrNotFound) {
		stored = config.Stored{Name: entry}
	} else if err != nil {
		return config.Change{}, err
	}
	return Claim(stored, raw, Owner{Kind: kind, Machine: owner.Machine, Enrollment: owner.Enrollment})
}
