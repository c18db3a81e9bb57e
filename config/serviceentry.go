package config

import (
	"net/netip"
	"slices"
	"strings"

	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
)

// serviceEntryFields says what is done with each field of networking.istio.io ServiceEntry. Its hosts become services as others are.
var serviceEntryFields = fieldTable([]field{
	{path: "spec.hosts", note: "full names, or `*.` and the end of some: such a pattern has one virtual address for every name that no other host has, and rules written for it count for those alone; of several entries for one host that of the caller's namespace applies, else the oldest, and those of one namespace merge, see [namespaces](namespaces.md); names of Services are refused, and patterns that would have them", test: "translate testdata/patterns.txtar"},
	{path: "spec.addresses", note: "single IPv4 addresses, for clients that do not ask for the name: a range is refused, as a sidecar has a listener for each; they lead to the first host; the address of a Service, or of a workload in another namespace, is ignored; names are answered with a virtual address", test: "translate testdata/outside.txtar"},
	{path: "spec.ports.number", test: "translate testdata/outside.txtar"},
	{path: "spec.ports.name", test: "translate testdata/outside.txtar"},
	{path: "spec.ports.protocol", values: []string{"HTTP", "GRPC", "HTTP2", "GRPC-WEB", "TCP", "TLS", "HTTPS", "MONGO", "MYSQL", "REDIS"}, standard: "by the name, else TCP", note: "TLS, HTTPS and those of databases are carried as TCP", test: "translate testdata/outside.txtar"},
	{path: "spec.ports.targetPort", standard: "number", test: "translate testdata/outside.txtar"},
	{path: "spec.location", note: "endpoints are called as the application calls them, workloads that workloadSelector picks by mTLS, wherever either is said to be", test: "config testdata/entries.txtar"},
	{path: "spec.resolution", values: []string{"NONE", "STATIC", "DNS", "DNS_ROUND_ROBIN", "DYNAMIC_DNS"}, standard: "NONE", ours: "NONE is the address that is given, or what the name resolves to", note: "names are asked of the sidecar's --dns-upstream; of a pattern NONE and DYNAMIC_DNS are the host that a request names, or the handshake of a TLS port", test: "translate testdata/outside.txtar"},
	{path: "spec.endpoints.address", note: "an IPv4 address, or a name for DNS; no socket", test: "translate testdata/outside.txtar"},
	{path: "spec.endpoints.ports", note: "by the name of the entry's port", test: "translate testdata/outside.txtar"},
	{path: "spec.endpoints.labels", note: "for subsets", test: "translate testdata/outside.txtar"},
	{path: "spec.endpoints.locality", note: "REGION/ZONE, of which the zone counts", test: "translate testdata/outside.txtar"},
	{path: "spec.endpoints.weight", standard: "1", test: "translate testdata/outside.txtar"},
	{path: "spec.endpoints.network", note: oneNetwork, test: "config testdata/entries.txtar"},
	{path: "spec.endpoints.serviceAccount", note: "no effect: endpoints have no sidecars, and no identity of the mesh; what their certificates must say is in subjectAltNames", test: "config testdata/entries.txtar"},
	{path: "spec.subjectAltNames", standard: "the host", note: "names, addresses or URIs, of which a server's certificate has to have one where a DestinationRule asks for TLS and names none; workloads that workloadSelector picks are known by their own", test: "translate testdata/outside.txtar"},
	{path: "spec.workloadSelector.labels", note: "WorkloadEntries of the namespace", test: "world TestOutside"},
	{path: "spec.exportTo", standard: "defaultServiceExportTo of MeshSettings", note: "namespaces, . for the own one, * for all", test: "translate/build TestOutsideSeen"},
})

const (
	maxEndpoints = 256
	maxShare     = 10_000 // of one endpoint's weight
)

// lowerServiceEntry makes a service of each host.
func lowerServiceEntry(m *maker) any {
	spec := &istio.ServiceEntry{}
	if !m.message(spec) {
		return nil
	}
	ports := m.enteredPorts(spec.Ports)
	outside := mesh.Outside{Object: m.item.ID(), Since: m.item.Created, Namespaces: m.seenBy(spec.ExportTo, "spec", "exportTo"), Endpoints: m.endpoints(spec, ports), Names: spec.SubjectAltNames}
	outside.DefaultNamespaces = len(spec.ExportTo) == 0
	m.serverNames(spec.SubjectAltNames, "spec", "subjectAltNames")
	switch spec.Resolution {
	case istio.ServiceEntry_DNS:
		outside.Resolution = mesh.ByName
	case istio.ServiceEntry_DNS_ROUND_ROBIN:
		outside.Resolution = mesh.RoundRobin
	}
	addresses := m.enteredAddresses(spec.Addresses)
	selector := spec.GetWorkloadSelector().GetLabels()
	m.resolvable(spec, selector, addresses)
	if len(spec.Hosts) == 0 || len(spec.Hosts) > maxHosts {
		m.invalid([]any{"spec", "hosts"}, "%d hosts, 1 to %d are possible", len(spec.Hosts), maxHosts)
		return nil
	}
	var out []*mesh.Service
	for i, host := range spec.Hosts {
		if slices.Contains(spec.Hosts[:i], host) {
			m.invalid([]any{"spec", "hosts", i}, "host %q is there twice", host)("remove one of the two")
		}
		if !m.enterable(host, "spec", "hosts", i) {
			continue
		}
		of := outside
		if i == 0 {
			of.Addresses = addresses
		}
		if len(of.Endpoints) == 0 && len(selector) == 0 {
			of.Endpoints = []mesh.Endpoint{{Address: host, Weight: 1}}
			switch {
			case spec.Resolution == istio.ServiceEntry_NONE && len(addresses) > 0:
				of.Endpoints[0].Address = addresses[0].String()
			case mesh.IsPattern(mesh.Host(host)):
				of.Resolution = mesh.Asked
				m.saysWho(spec, host)
			case spec.Resolution == istio.ServiceEntry_NONE:
				of.Resolution = mesh.ByName
			}
		}
		out = append(out, &mesh.Service{Name: mesh.OutsideName(mesh.Host(host)), Ports: ports, Selector: selector, Outside: &of})
	}
	return out
}

// saysWho refuses ports on which clients do not say which host of a pattern they mean.
func (m *maker) saysWho(spec *istio.ServiceEntry, pattern string) {
	for i, p := range spec.Ports {
		protocol := strings.ToLower(p.Protocol)
		if protocol == "" {
			protocol, _, _ = strings.Cut(strings.ToLower(p.Name), "-")
		}
		if known, ok := protocols[protocol]; (!ok || !known.IsHTTP()) && protocol != "tls" && protocol != "https" {
			m.invalid([]any{"spec", "ports", i}, "a connection to port %d does not say which host of %s it is for", p.Number, pattern)(
				"name the hosts, write protocol: HTTP or TLS if clients speak it, or give endpoints that serve all of them")
		}
	}
}

// resolvable checks what the fields say together.
func (m *maker) resolvable(spec *istio.ServiceEntry, selector map[string]string, addresses []netip.Addr) {
	at := []any{"spec", "resolution"}
	some := len(spec.Endpoints)+len(selector) > 0
	pattern := slices.IndexFunc(spec.Hosts, func(h string) bool { return mesh.IsPattern(mesh.Host(h)) })
	name := slices.IndexFunc(spec.Hosts, func(h string) bool { return !mesh.IsPattern(mesh.Host(h)) })
	byName := spec.Resolution == istio.ServiceEntry_DNS || spec.Resolution == istio.ServiceEntry_DNS_ROUND_ROBIN
	switch {
	case spec.Resolution == istio.ServiceEntry_DYNAMIC_DNS && name >= 0:
		m.invalid(at, "DYNAMIC_DNS is for patterns of hosts, and %s is a name", spec.Hosts[name])("write resolution: DNS, or an entry of its own for the name")
	case spec.Resolution == istio.ServiceEntry_DYNAMIC_DNS && some:
		m.invalid(at, "with DYNAMIC_DNS each client says which host it means, and the entry has endpoints")("remove them, or write resolution: DNS or STATIC")
	case byName && pattern >= 0 && !some:
		m.invalid(at, "%s is a pattern, which has no addresses", spec.Hosts[pattern])("write resolution: DYNAMIC_DNS, or endpoints that serve all of its hosts")
	case len(spec.Endpoints) > 0 && len(selector) > 0:
		m.invalid([]any{"spec", "workloadSelector"}, "there are endpoints as well, and one of the two says who serves the hosts")("remove endpoints or workloadSelector")
	case spec.Resolution == istio.ServiceEntry_NONE && some:
		m.invalid(at, "resolution NONE has no endpoints: connections go where the application sends them")("write resolution: STATIC, or DNS where the endpoints are names")
	case spec.Resolution == istio.ServiceEntry_STATIC && !some:
		m.invalid(at, "resolution STATIC needs endpoints, or a workloadSelector")("add endpoints with their addresses")
	case spec.Resolution == istio.ServiceEntry_NONE && len(addresses) > 1:
		m.unsupported([]any{"spec", "addresses"}, "resolution NONE with %d addresses is not supported yet: a connection could not be told where it was going", len(addresses))(
			"write an entry for each address, or resolution: STATIC with the addresses as endpoints")
	case len(selector) > 0 && spec.Resolution != istio.ServiceEntry_STATIC:
		m.invalid(at, "workloads have addresses, and no names to resolve")("write resolution: STATIC")
	case spec.Resolution == istio.ServiceEntry_DNS_ROUND_ROBIN && len(spec.Endpoints) > 1:
		m.invalid(at, "resolution DNS_ROUND_ROBIN has one endpoint at most, this entry has %d", len(spec.Endpoints))("write resolution: DNS")
	}
}

// enterable tells whether a host may be entered: a name that is nobody's yet, or a pattern of such.
func (m *maker) enterable(host string, at ...any) bool {
	rest, pattern := strings.CutPrefix(host, "*.")
	switch {
	case !pattern:
		return m.outsideName(host, at...)
	case ofMesh(rest) || below("cluster.local", rest) || below("clusterset.local", rest):
		m.invalid(at, "pattern %q has names of the mesh, which belong to its Services", host)("choose one that has none below cluster.local and clusterset.local")
	case !isHostName(rest) && !mesh.IsLabel(rest):
		m.invalid(at, "pattern %q is not *. and the end of names", host)("for example *.example.com")
	default:
		return true
	}
	return false
}

// ofMesh tells whether a name is one that Services have, or may have.
func ofMesh(host string) bool {
	return below(host, "cluster.local") || below(host, "clusterset.local") || below(host, "svc")
}

// outsideName tells whether a name is that of a host that is nobody's yet.
func (m *maker) outsideName(host string, at ...any) bool {
	switch {
	case ofMesh(host):
		m.invalid(at, "host %q is a name of the mesh: it belongs to the Service of that name", host)("apply a Service, or choose a name of your own")
	case !isHostName(host):
		m.invalid(at, "host %q is not the full name of a host", host)("it has two labels or more in lower case, such as api.example.com; addresses are written in addresses")
	default:
		return true
	}
	return false
}

func below(host, domain string) bool {
	return strings.HasSuffix("."+strings.ToLower(strings.TrimSuffix(host, ".")), "."+domain)
}

// enteredPorts are those of the hosts, by number.
func (m *maker) enteredPorts(all []*istio.ServicePort) []mesh.Port {
	if len(all) == 0 || len(all) > maxPorts {
		m.invalid([]any{"spec", "ports"}, "%d ports, 1 to %d are possible", len(all), maxPorts)
		return nil
	}
	var out []mesh.Port
	for i, p := range all {
		at := func(field string) []any { return []any{"spec", "ports", i, field} }
		twice := func(o mesh.Port) bool { return o.Number == p.Number || o.Name == p.Name }
		switch {
		case p.Number == 0 || p.Number > 65535:
			m.invalid(at("number"), "port %d is not in 1..65535", p.Number)
		case p.TargetPort > 65535:
			m.invalid(at("targetPort"), "port %d is not in 1..65535", p.TargetPort)
		case p.Name == "" || !mesh.IsLabel(strings.ToLower(p.Name)):
			m.invalid(at("name"), "port name %q is not a DNS-1123 label", p.Name)("every port of an entry has a name")
		case slices.ContainsFunc(out, twice):
			m.invalid(at("number"), "port %d (%q) is there twice", p.Number, p.Name)
		}
		port := mesh.Port{Name: p.Name, Number: p.Number, TargetPort: p.TargetPort, Protocol: mesh.TCP}
		if port.TargetPort == 0 {
			port.TargetPort = p.Number
		}
		if known, ok := protocols[strings.ToLower(p.Protocol)]; ok {
			port.Protocol = known
		} else if known, ok := ProtocolNamed(p.Name); ok && p.Protocol == "" {
			port.Protocol = known
		}
		out = append(out, port)
	}
	slices.SortFunc(out, func(a, b mesh.Port) int { return int(a.Number) - int(b.Number) })
	return out
}

// enteredAddresses are those by which clients know the hosts.
func (m *maker) enteredAddresses(all []string) []netip.Addr {
	var out []netip.Addr
	for i, text := range all {
		at := []any{"spec", "addresses", i}
		network, err := netip.ParsePrefix(text)
		if err == nil && network.Bits() != network.Addr().BitLen() {
			m.refuse(at, "a range of addresses (%s) is refused: a sidecar has a listener for each address", text)("name the addresses that clients call, or leave them out: clients that ask for the host need none")
			continue
		}
		if addr, ok := m.publicAddress(strings.TrimSuffix(text, "/32"), at); ok {
			out = append(out, addr)
		}
	}
	return out
}

// publicAddress reads the address of something outside: not the caller's own machine, nor what is next to it, nor the mesh.
func (m *maker) publicAddress(text string, at []any) (netip.Addr, bool) {
	addr, err := netip.ParseAddr(text)
	switch {
	case err != nil || !addr.Is4():
		m.invalid(at, "%q is not an IPv4 address", text)
	case addr.IsLoopback() || addr.IsLinkLocalUnicast() || addr.IsUnspecified() || addr.IsMulticast() || addr == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		m.invalid(at, "%s is no address of a service: it means the caller's own machine or network", addr)("name the address under which everybody reaches it")
	case mesh.Virtual.Contains(addr):
		m.invalid(at, "%s is one of the mesh's own virtual addresses", addr)("name the service's host")
	default:
		return addr, true
	}
	return netip.Addr{}, false
}

// endpoints are those that an entry lists.
func (m *maker) endpoints(spec *istio.ServiceEntry, ports []mesh.Port) []mesh.Endpoint {
	if len(spec.Endpoints) > maxEndpoints {
		m.invalid([]any{"spec", "endpoints"}, "%d endpoints, %d at most", len(spec.Endpoints), maxEndpoints)
		return nil
	}
	var out []mesh.Endpoint
	for i, e := range spec.Endpoints {
		at := func(steps ...any) []any { return append([]any{"spec", "endpoints", i}, steps...) }
		_, err := netip.ParseAddr(e.Address)
		switch {
		case strings.HasPrefix(e.Address, "unix:"):
			m.unsupported(at("address"), "a socket on the caller's machine is not supported")("let the server listen on an address")
		case err == nil || spec.Resolution == istio.ServiceEntry_STATIC:
			m.publicAddress(e.Address, at("address"))
		default:
			m.outsideName(e.Address, at("address")...)
		}
		one := mesh.Endpoint{Address: e.Address, Ports: e.Ports, Labels: e.Labels, Weight: max(e.Weight, 1)}
		for name, n := range e.Ports {
			switch {
			case n == 0 || n > 65535:
				m.invalid(at("ports", name), "port %d is not in 1..65535", n)
			case !slices.ContainsFunc(ports, func(p mesh.Port) bool { return p.Name == name }):
				m.invalid(at("ports", name), "the entry has no port %q", name)("endpoints name the entry's ports")
			}
		}
		if e.Weight > maxShare {
			m.invalid(at("weight"), "weight %d is not in 1..%d", e.Weight, maxShare)
		}
		_, rest, _ := strings.Cut(e.Locality, "/")
		one.Zone, _, _ = strings.Cut(rest, "/")
		out = append(out, one)
	}
	return out
}

// audienceNote is of exportTo of rules.
const audienceNote = "namespaces whose callers it is for, . for the own one, * for all; a rule for some does not travel with an export"

// seenBy reads exportTo; nil is everybody.
func (m *maker) seenBy(all []string, at ...any) []string {
	var out []string
	for i, ns := range all {
		here := append(slices.Clone(at), i)
		switch {
		case ns == "*" && len(all) == 1:
			return nil
		case ns == ".":
			out = append(out, m.item.Namespace)
		case ns == "~" || ns == "*":
			m.invalid(here, "%q cannot be there: an object is for somebody, and * stands alone", ns)("write namespaces, or * alone")
		case !mesh.IsLabel(ns):
			m.invalid(here, "namespace %q is not a DNS-1123 label", ns)
		default:
			out = append(out, ns)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
