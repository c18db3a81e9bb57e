package catalog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/istiotrust"
)

// reconnectStride is what one of View.Reconnects adds to a generation. That count restarts with the control plane. The
// stride is large, so that a slot's own generation cannot then repeat a value that meant other pods.
const reconnectStride = 1 << 20

// offerOf is one service as it would be announced; nil if it has no export. It is pure: all it reads of v is what
// belongs to that name.
func offerOf(self *mesh.Member, name mesh.ServiceName, v View) *offer {
	service := v.Services.At(name)
	if service == nil || service.Export == nil {
		return nil
	}
	if !self.Grants(name.Namespace) {
		return &offer{name: name, refused: mesh.Finding{
			Code: mesh.CodeExportNotGranted, Level: mesh.LevelError, Object: "Service " + name.String(),
			Message: fmt.Sprintf("cluster %q is not granted namespace %q, so the service is not exported", self.Name, name.Namespace),
			Fix:     fmt.Sprintf("run on the authority cluster: isthmus cluster grant %s %s", self.Name, name.Namespace),
		}}
	}
	if v.NoGateway {
		return &offer{name: name, refused: mesh.Finding{
			Code: mesh.CodeExportNoInbound, Level: mesh.LevelError, Object: "Service " + name.String(),
			Message: fmt.Sprintf("cluster %q has no east-west gateway address, so it can only import services", self.Name),
			Fix:     "expose the gateway and run isthmus cluster set-gateway HOST:PORT; behind NAT, use set-gateway --via HUB",
		}}
	}
	e := announced(service, v.Backends.At(name), v.Known.At(name))
	e.Draining = v.Draining || v.Drained // importers of 0.3.0 know only Draining
	e.Drained = service.Export.Drained
	e.Admission = v.Admissions.At(name).Public(string(mesh.TrustDomainOf(self.Name, v.Trust.Federation)))
	if v.Strict.At(name) != nil {
		e.Clients = mesh.SidecarClients
	}
	for i := range e.Slots {
		e.Slots[i].Generation += v.Reconnects * reconnectStride
	}
	traffic, policies := rulesOf(name, v)
	for _, t := range traffic {
		e.VirtualServices = append(e.VirtualServices, t.Source)
	}
	for _, p := range policies {
		e.DestinationRules = append(e.DestinationRules, p.Source)
	}
	if err := validate(e); err != nil {
		return &offer{name: name, refused: invalid(name, fmt.Errorf("encode service %s: %w", name, err))}
	}
	subsets := rule.SubsetsOf(policies)
	return &offer{name: name, service: e, subsets: subsets, cost: cost(e, self.Name, subsets)}
}

func invalid(name mesh.ServiceName, err error) mesh.Finding {
	return mesh.Finding{
		Code: mesh.CodeExportInvalid, Level: mesh.LevelError, Object: "Service " + name.String(),
		Message: err.Error(), Fix: "change the service, or unexport it",
	}
}

// announced is a service without its rules. Ports keep no target: that is the exporter's own affair.
func announced(service *mesh.Service, backends *mesh.Backends, known *Known) *mesh.ExportedService {
	e := &mesh.ExportedService{Name: service.Name, To: slices.Compact(slices.Sorted(slices.Values(service.Export.To)))}
	if e.Traits, e.Clients = service.ExportedTraits(), mesh.AllClients; service.Export.RequireSidecar {
		e.Clients = mesh.SidecarClients
	}
	for _, p := range service.Ports {
		p.TargetPort, p.TargetName, p.GRPCWeb = 0, "", false
		e.Ports = append(e.Ports, p)
	}
	if backends != nil {
		e.Pods = backends.Pods
		// A Service can list pods of other namespaces. Importers would reject it with their identities.
		e.Identities = slices.DeleteFunc(accountsOf(backends), func(account string) bool {
			return !strings.HasPrefix(account, e.Name.Namespace+"/")
		})
		for _, k := range backends.Slots {
			e.Slots = append(e.Slots, announcedSlot(k, backends))
			e.Served = e.Served || k.Slot.Healthy > 0
		}
	}
	slices.SortFunc(e.Slots, func(a, b mesh.Slot) int { return cmp.Compare(a.Index, b.Index) })
	if len(e.Slots) > MaxSlots {
		e.Slots = e.Slots[:MaxSlots]
	}
	if known != nil {
		e.Served = e.Served || known.Served
		if len(e.Identities) == 0 {
			e.Identities = known.Identities
		}
	}
	return e
}

// accountsOf returns the accounts that importers verify, sorted: those of our sidecars, and of Istio's behind its gateway.
func accountsOf(b *mesh.Backends) []string {
	out := slices.Clone(b.Accounts)
	if len(b.Bridged) == 0 {
		return out
	}
	for _, w := range b.Instances {
		if b.Bridged[w.Name] {
			out = append(out, w.Name.Namespace+"/"+w.ServiceAccount)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// announcedSlot labels a slot whose pods are all behind Istio's gateway.
func announcedSlot(k mesh.SlotPods, b *mesh.Backends) mesh.Slot {
	if len(b.Bridged) == 0 || slices.ContainsFunc(k.Pods, func(pod mesh.WorkloadName) bool { return !b.Bridged[pod] }) {
		return k.Slot
	}
	labels := map[string]string{}
	maps.Copy(labels, k.Slot.Labels)
	labels[istiotrust.SlotLabel], k.Slot.Labels = istiotrust.Mutual, labels
	return k.Slot
}

// rulesOf are the rules that travel with a service, by name: a producer speaks for its own namespace only. The importer
// restricts what they may say.
func rulesOf(name mesh.ServiceName, v View) (traffic []*rule.Traffic, policies []*rule.Policy) {
	rules := v.Rules.At(name.ClusterSetHost())
	if rules == nil {
		return nil, nil
	}
	for _, w := range rules.Policies {
		if w.Rule.Object.Namespace == name.Namespace && w.Rule.Travels() && len(w.Rule.Source) > 0 {
			policies = append(policies, w.Rule)
		}
	}
	return Routes(name, rules), policies
}

// Routes returns the routes that a service's export carries, out of the rules for its clusterset name.
func Routes(name mesh.ServiceName, rules *rule.Set) (traffic []*rule.Traffic) {
	for _, w := range rules.Traffic {
		// One that names both hosts travels once.
		listed := slices.ContainsFunc(traffic, func(t *rule.Traffic) bool { return t.Object == w.Rule.Object })
		if w.Rule.Object.Namespace == name.Namespace && w.Rule.Audience == nil && len(w.Rule.Source) > 0 && !listed {
			traffic = append(traffic, w.Rule)
		}
	}
	// Gateway API routes override VirtualServices. Importers accept fewer than maxRoutes, so they ignore a list that is cut.
	if attached := slices.DeleteFunc(slices.Clone(traffic), func(t *rule.Traffic) bool { return !t.Attached }); len(attached) > 0 {
		traffic = attached[:min(len(attached), maxRoutes)]
	}
	return traffic
}

// Reckon says what exporting one more service would come to, before it is done: what would be found then that is not
// found now, of that service or of others. Nothing if the service has an export already. V is the view that e was made
// from.
func (e Exports) Reckon(v View, name mesh.ServiceName) []mesh.Finding {
	service := v.Services.At(name)
	if service == nil || service.Export != nil {
		return nil
	}
	exported := *service
	exported.Export = &mesh.Export{}
	with := v
	with.Services = v.Services.With(map[mesh.ServiceName]*mesh.Service{name: &exported})
	if b := v.Backends.At(name); b != nil && len(b.Slots) == 0 {
		// Slots are given out once the service is exported: one a pod.
		slots := *b
		for i := range min(len(b.Instances), MaxSlots) {
			slots.Slots = append(slots.Slots, mesh.SlotPods{Slot: mesh.Slot{Index: uint32(i), Healthy: 1, Total: 1, Labels: b.Instances[i].Labels}})
		}
		with.Backends = v.Backends.With(map[mesh.ServiceName]*mesh.Backends{name: &slots})
	}
	found := map[mesh.Finding]bool{}
	for _, f := range e.findings {
		found[f] = true
	}
	return slices.DeleteFunc(slices.Clone(e.Step(v, with).findings), func(f mesh.Finding) bool { return found[f] })
}
