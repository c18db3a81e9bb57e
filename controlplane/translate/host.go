package translate

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/admission"
	"isthmus.dev/isthmus/rule/resilience"
)

// Self is this cluster as hosts see it.
type Self struct {
	Cluster    mesh.ClusterName
	Region     string
	Federation mesh.FederationName
	// Root is the namespace whose policies are for callers of every namespace.
	Root string
	// SecondRoot is a further root namespace, over which Root takes precedence; empty if there is only one.
	SecondRoot string
	// Localities are the mesh's defaults for the order of endpoints.
	Localities rule.LocalityDefaults
	// Scopes say which callers know which hosts.
	Scopes *rule.Scopes
	// Paths is the mesh's path normalization.
	Paths rule.Paths
	// Protocols are the mesh's settings for protocol detection and HTTP/1.1.
	Protocols rule.Protocols
	// FailureDetection is the mesh's profile.
	FailureDetection resilience.Profile
	// Lax is set while strictGuards is off.
	Lax bool
	// Domain is the DNS domain of the cluster's Services.
	Domain mesh.ClusterDomain
	// Stack has the IP families of the cluster's proxies.
	Stack ipstack.Stack

	// TrustDomainAliases are those of MeshSettings, separated by spaces so that Self stays comparable.
	TrustDomainAliases string
	// istio is [mesh.Trust.IstioDomain].
	istio mesh.TrustDomain
	// bridges are the [bridgedClusters], separated by spaces.
	bridges string
	// rebuilt is [mesh.Trust.Rebuilt].
	rebuilt uint64
}

// SelfOf reads it from the federation document; the others are the fields of their names.
func SelfOf(t *mesh.Trust, root string, scopes *rule.Scopes) Self {
	s := Self{Cluster: t.Self, Federation: t.Federation, Root: root, Scopes: scopes, istio: t.IstioDomain, rebuilt: t.Rebuilt}
	s.bridges = strings.Join(bridgedClusters(t), " ")
	if m, ok := t.Member(t.Self); ok {
		s.Region = m.Region
	}
	return s
}

// Scope returns the Sidecar that applies to a view, or nil. As in Istio, none applies to gateways.
func (s Self) Scope(view string) *rule.Scope {
	if isGatewayView(view) {
		return nil
	}
	return s.Scopes.For(view, s.Root, s.SecondRoot)
}

// Host is one name with everything that the resources of its outbound side are made of. It is made once for all proxies,
// and immutable.
type Host struct {
	// Host is what governs it.
	rule.Host
	ClusterSet bool
	VIP        netip.Addr // invalid while none is allocated
	Ports      []mesh.Port
	// ClusterSetIP is the cluster IP of the import's derived Service, which DNS prefers to the VIP; invalid if there is none.
	ClusterSetIP netip.Addr
	// Alias is set for a global name without a Service in this cluster. It is the clusterset name's address, which DNS returns.
	Alias netip.Addr
	// Headless is set for a headless import, whose endpoints are Pods.
	Headless bool
	Pods     []Pod
	// NodeLocal restricts this cluster's endpoints to those on ClientNode, which is empty for a client on no node.
	NodeLocal  bool
	ClientNode string
	// Exporters are the clusters that serve it, in document order, at least one. A local name has only this cluster,
	// unless it is global; see [GlobalHost].
	Exporters []Exporter
	// Splits are the sorted sets of subsets among which some route shares traffic; see [Host.Destinations].
	Splits [][]string
	// Lingering served it until a moment ago: the Envoy cluster keeps them, the endpoints do not.
	Lingering mesh.Lingering
	// Outside is set for a host that is none of the cluster's own.
	Outside *mesh.Outside
	// Rivals are the host as newer ServiceEntries define it; see [Host.In].
	Rivals []*Host
	// Audience are the namespaces that see a Service. Those of a ServiceEntry are in Outside.
	Audience rule.Audience
	Self     Self
	// Credential finds what its callers may show to servers outside: set where they are a workload that a rule selects. Without it no
	// rule that names a credential leads anywhere.
	Credential func(name string) *mesh.Credential
	// AgentReadsSecrets replaces Credential for a sidecar on Kubernetes, whose agent reads the Secrets with the pod's service account.
	AgentReadsSecrets bool
	// NotGlobal is set if this cluster's Service sets [mesh.AnnotationGlobal] to false, and NamespaceNotGlobal if its Namespace does.
	NotGlobal, NamespaceNotGlobal bool
	// RoutesOnly is set for a name without endpoints: an ExternalName Service, or a host that only routes define. See alias.go.
	RoutesOnly bool
	// AliasOf is the target of an ExternalName Service, and Aliases are those with routes whose target is this host.
	AliasOf mesh.Host
	Aliases []*Host
	// AliasedTargets are the hosts that its routes reach through ExternalName Services, sorted.
	AliasedTargets []mesh.Host

	// client is the path of the client's identity; see [Host.ForClient].
	client string
	// serverNames narrow the identities of its servers; see [Host.withServerNames].
	serverNames []string
	// edge is set if the client is the edge proxy; see [Host.EdgeDestination].
	edge bool
	// variant follows the subset in the Envoy cluster name of a backend's variant. inherited are the boundaries that it adds.
	variant   string
	inherited mesh.Boundaries
}

// Exporter is one cluster's part of a host.
type Exporter struct {
	mesh.Exporter
	// Backends are who is behind it in this cluster; nil for another.
	Backends *mesh.Backends
	// Reachable is false for a cluster without a gateway.
	Reachable bool
	// policies is the decoded Admission.
	policies *admission.Summary
	// standIn is set if the exporter is that of another host.
	standIn *standIn
}

// LocalHost is the local name of a service of this cluster.
func LocalHost(self Self, service *mesh.Service, backends *mesh.Backends, lingering *mesh.Lingering, rules *rule.Set, vip netip.Addr) *Host {
	e := Exporter{Exporter: mesh.Exporter{Cluster: self.Cluster, Region: self.Region, Local: service}, Backends: backends, Reachable: true}
	for _, p := range service.Ports {
		e.Ports = append(e.Ports, p.Number)
	}
	h := &Host{
		Host: rule.Host{Name: service.Name.LocalHost(), Service: mesh.ServiceName{Namespace: service.Home(), Name: service.Name.Name}, Rules: rules, Root: self.Root, SecondRoot: self.SecondRoot, Owner: self.Cluster, OwnPods: true},
		VIP:  vip, Ports: self.ports(service.Ports), Exporters: []Exporter{e}, Self: self, Outside: service.Outside,
	}
	h.Entered = service.Outside != nil
	h.NodeLocal = isNodeLocal(service)
	if service.Traits != nil && service.Traits.AffinitySeconds > 0 {
		h.Affinity = clientIPAffinity
	}
	h.Localities, h.ZonePreference = self.Localities, zonePreference(service)
	if lingering != nil {
		if accounts, ok := (*lingering)[self.Cluster]; ok {
			h.Lingering = mesh.Lingering{self.Cluster: accounts}
		}
	}
	return h
}

// SetHost is the clusterset name of an import. t says who has a gateway.
func SetHost(self Self, i *mesh.Import, backends *mesh.Backends, lingering *mesh.Lingering, rules *rule.Set, vip netip.Addr, t *mesh.Trust) *Host {
	h := &Host{
		Host:       rule.Host{Name: i.Service.ClusterSetHost(), Service: i.Service, Rules: rules, Root: self.Root, SecondRoot: self.SecondRoot, Owner: i.Owner},
		ClusterSet: true, VIP: vip, Ports: self.ports(i.Ports), Self: self,
	}
	h.Localities, h.Headless = self.Localities, i.Resolution.Headless
	if i.Resolution.AffinitySeconds > 0 {
		h.Affinity = clientIPAffinity
	}
	if lingering != nil {
		h.Lingering = *lingering
	}
	for _, from := range i.Exporters {
		e := Exporter{Exporter: from, policies: admission.Decode(from.Admission)}
		if from.Local != nil {
			e.Backends, e.Reachable, h.ZonePreference = backends, true, zonePreference(from.Local)
			h.NodeLocal = isNodeLocal(from.Local)
			served := backends != nil && (backends.Served || len(backends.Instances) > 0)
			follows := i.Owner != self.Cluster && from.Local.Export.AcceptsRoutes(i.Owner)
			// A Service without a selector waits for no pods: it is only a name for its routes.
			h.OwnPods, h.Yields = served && !follows, !served && i.Owner != self.Cluster && len(from.Local.Selector) > 0
		} else if m, ok := t.Member(from.Cluster); ok {
			e.Reachable = len(m.Gateways) > 0
		}
		if from.Remote != nil {
			if p, ok := from.Remote.Producer.(*rule.Producer); ok {
				h.Producers = append(h.Producers, p)
			}
		}
		h.Exporters = append(h.Exporters, e)
	}
	return h
}

func isNodeLocal(s *mesh.Service) bool { return s.Traits != nil && s.Traits.NodeLocal && !s.Headless }

// zonePreference returns where a Service or ServiceEntry requests zone preference, or nil.
func zonePreference(s *mesh.Service) *rule.Origin {
	if s.ZonePreference == "" {
		return nil
	}
	object := mesh.ObjectName{Kind: "Service", Namespace: s.Name.Namespace, Name: s.Name.Name}
	if s.Outside != nil {
		object = s.Outside.Object
	}
	return &rule.Origin{Object: object, Path: s.ZonePreference}
}

// For is what governs the host for callers with a view (rule.Scopes), which is a namespace or a part of one.
func (h *Host) For(view string) rule.Effective { return h.ForWorkload(view, nil) }

// ForWorkload is For one of those callers, by its labels.
func (h *Host) ForWorkload(view string, labels map[string]string) rule.Effective {
	namespace, _, _ := strings.Cut(view, "/")
	if h.Labelled() {
		labels = mesh.TopologyLabels(labels, h.Self.Cluster, mesh.Locality{Region: h.Self.Region})
	}
	return h.Host.ForCaller(rule.Caller{Namespace: namespace, Labels: labels, View: view})
}

// Sees tells whether callers with a view know the host.
func (h *Host) Sees(view string) bool {
	namespace, _, _ := strings.Cut(view, "/")
	if h.RoutesOnly && h.AliasOf == "" {
		return h.seesRoutes(view)
	}
	return h.Outside.Sees(namespace) && h.Audience.Has(namespace) && !h.covered(view) &&
		h.Self.Scope(view).ShowsTo(namespace, h.Service.Namespace, h.Name, h.Service.LocalHost())
}

// Port gives the port of that number.
func (h *Host) Port(number uint32) (mesh.Port, bool) {
	for _, p := range h.Ports {
		if p.Number == number {
			return p, true
		}
	}
	return mesh.Port{}, false
}

// Bare tells whether some of the host's endpoints have no sidecar.
func (h *Host) Bare() bool {
	return slices.ContainsFunc(h.Exporters, func(e Exporter) bool { return e.Backends != nil && e.Backends.Bare })
}

// Named tells whether the mesh's names have the host: not where Kubernetes has given it its address, and answers for it.
func (h *Host) Named() bool {
	if h.RoutesOnly || !h.ClusterSet && h.Exporters[0].Local == nil {
		return h.Alias.IsValid()
	}
	return h.VIP.IsValid() && (h.ClusterSet || !h.Exporters[0].Local.Address.IsValid())
}

// servers are the clusters that serve a host, or did until a moment ago, sorted.
func (h *Host) servers() []mesh.ClusterName {
	found := map[mesh.ClusterName]bool{}
	for i := range h.Exporters {
		found[h.Exporters[i].Cluster] = true
	}
	for cluster := range h.Lingering {
		found[cluster] = true
	}
	return slices.Sorted(maps.Keys(found))
}

// identities are the SPIFFE IDs that may serve the part of a host that a cluster has, or did until a moment ago, sorted.
func (h *Host) identities(cluster mesh.ClusterName) []string {
	td := mesh.TrustDomainOf(cluster, h.Self.Federation)
	accounts := slices.Clone(h.Lingering[cluster])
	for i := range h.Exporters {
		switch e := &h.Exporters[i]; {
		case e.Cluster != cluster:
		case e.Backends != nil:
			accounts = append(accounts, e.Backends.Accounts...)
		case e.Remote != nil:
			accounts = append(accounts, e.Remote.Accounts()...)
		}
	}
	ids := map[string]bool{}
	for _, account := range accounts {
		if id, ok := remoteIdentity(td, account); ok {
			ids[id] = true
		}
	}
	return slices.Sorted(maps.Keys(ids))
}

// AtEachAddress returns the host at its VIP, and at its clusterset IP or its second cluster IP if it has one.
func (h *Host) AtEachAddress() []*Host {
	other := h.ClusterSetIP
	if !h.ClusterSet && !h.RoutesOnly && len(h.Exporters) > 0 && h.Exporters[0].Local != nil {
		other = h.Exporters[0].Local.SecondAddress
	}
	if !other.IsValid() {
		return []*Host{h}
	}
	return []*Host{h, h.At(other)}
}

// Targets are the hosts that any rule of h sends requests to, but for h itself, in no order.
func (h *Host) Targets() map[mesh.Host]bool {
	out := map[mesh.Host]bool{}
	if h.Rules != nil {
		for _, w := range h.Rules.Traffic {
			w.Rule.AddTargets(out)
		}
	}
	h.addBackends(out)
	h.addAliasTargets(out)
	delete(out, h.Name)
	return out
}
