package config

import (
	"net/netip"
	"slices"
	"strings"

	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// serviceEntryFields says what is done with each field of networking.istio.io ServiceEntry. Its hosts become services as others are.
var serviceEntryFields = fieldTable([]field{
	{path: "spec.hosts", note: "Fully qualified names or `*.SUFFIX`. A wildcard covers only the matching names that are not defined as hosts of their own. Routes for the wildcard apply only to those names. If several ServiceEntries define a host, the one in the client's namespace applies. If that namespace has none, the oldest applies. ServiceEntries in the same namespace are merged (see [namespaces](namespaces.md)). The `cluster.local` name of a Service is ignored with a warning, because the Service takes precedence; it is an error if that Service does not exist. Other names in `cluster.local` and `clusterset.local`, and wildcards that cover them, are rejected.", test: "translate testdata/patterns.txtar"},
	{path: "spec.addresses", note: "IP addresses and CIDR ranges, for clients that connect by IP. Connections to them count for the first entry of `hosts`. " +
		"With resolution NONE, a range, a link-local address or several addresses keep each connection's destination, and are proxied as TCP without routes or DestinationRules; a rule that demands TLS [closes them](../security.md#strict-guards). " +
		"With STATIC, a range leads to the endpoints, but only for clients in the ServiceEntry's namespace unless that is a root namespace. " +
		"Services keep their addresses. A single address of a workload in another namespace is ignored, and so is IPv6 in an IPv4 cluster. DNS always returns the host's virtual IP.", test: "translate testdata/outside.txtar"},
	{path: "spec.ports.number", note: "`outboundTrafficPolicy` applies to other ports. A ServiceEntry without ports has no effect, and gets a warning.", test: "translate testdata/outside.txtar"},
	{path: "spec.ports.name", test: "translate testdata/outside.txtar"},
	{path: "spec.ports.protocol", standard: "from the port name, else detected", note: "A [protocol name](protocols.md) in any letter case. HTTP_PROXY is proxied as TCP, and UDP ports are skipped.", test: "config TestServiceEntryVariants"},
	{path: "spec.ports.targetPort", standard: "number", test: "translate testdata/outside.txtar"},
	{path: "spec.location", note: "No effect. Traffic to `endpoints` does not use mesh mTLS, and traffic to workloads selected by `workloadSelector` always does. To reach one workload of the entry's namespace with mTLS, list only its address in `addresses`, use resolution NONE, declare the ports' protocols, and set ISTIO_MUTUAL without `subjectAltNames` in a DestinationRule for exactly that host. Its sidecar then serves those ports without a Service. This needs `strictGuards`.", test: "config testdata/entries.txtar"},
	{path: "spec.resolution", values: []string{"NONE", "STATIC", "DNS", "DNS_ROUND_ROBIN", "DYNAMIC_DNS"}, standard: "NONE", ours: "NONE connects to the entry's address, or resolves the host", note: "The sidecar resolves names with the DNS server in its `--dns-upstream` flag. For a wildcard host, NONE and DYNAMIC_DNS connect to the name that the client resolved.", test: "translate testdata/outside.txtar"},
	{path: "spec.endpoints.address", note: "An IP address, or a host name if the ServiceEntry uses DNS resolution. On Kubernetes the name may be a Service's; as in Istio, that traffic has neither the Service's routes nor mesh mTLS. Proxies ignore DNS answers with a loopback address or `0.0.0.0`, but trust their own `/etc/hosts`. `127.0.0.1` is the proxy's own pod, for an [authorizer](../tasks/authorization.md#run-the-authorizer-in-the-pod). Unix sockets and other loopback addresses are not supported.", test: "translate testdata/outside.txtar"},
	{path: "spec.endpoints.ports", note: "Keyed by the port name in `spec.ports`.", test: "translate testdata/outside.txtar"},
	{path: "spec.endpoints.labels", note: "Used by subsets.", test: "translate testdata/outside.txtar"},
	{path: "spec.endpoints.locality", note: "`REGION/ZONE`. Only the zone is used.", test: "translate testdata/outside.txtar"},
	{path: "spec.endpoints.weight", standard: "1", test: "translate testdata/outside.txtar"},
	{path: "spec.endpoints.network", note: oneNetwork, test: "config testdata/entries.txtar"},
	{path: "spec.endpoints.serviceAccount", note: "No effect: endpoints have no sidecar and no mesh identity. Use `subjectAltNames` to verify their certificates.", test: "config testdata/entries.txtar"},
	{path: "spec.subjectAltNames", standard: "the host", note: "DNS names, IP addresses or URIs. With TLS origination, the server certificate must contain one of them, unless the DestinationRule sets its own `subjectAltNames`. Workloads selected by `workloadSelector` are verified by their mesh identity.", test: "translate testdata/outside.txtar"},
	{path: "spec.workloadSelector.labels", note: "Selects workloads in the same namespace.", test: "world TestOutside"},
	{path: "spec.exportTo", standard: "`defaultServiceExportTo` of MeshSettings", note: "A list of namespaces. `.` means the object's own namespace, and `*` means all namespaces.", test: "translate/build TestOutsideSeen"},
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
	if ignored := m.onlyServiceHosts(spec.Hosts); ignored != nil {
		return ignored
	}
	ports := m.enteredPorts(spec.Ports)
	outside := mesh.Outside{Object: m.item.ID(), Since: m.item.Created, Namespaces: m.seenBy(spec.ExportTo, "spec", "exportTo"), Endpoints: m.endpoints(spec, ports), Names: spec.SubjectAltNames}
	outside.DefaultNamespaces = len(spec.ExportTo) == 0
	m.serverNames(spec.SubjectAltNames, "spec", "subjectAltNames")
	switch spec.Resolution {
	case istio.ServiceEntry_NONE:
		outside.NoResolution = true
	case istio.ServiceEntry_DNS:
		outside.Resolution = mesh.ByName
	case istio.ServiceEntry_DNS_ROUND_ROBIN:
		outside.Resolution = mesh.RoundRobin
	}
	addresses, ranges := m.enteredAddresses(spec)
	selector := spec.GetWorkloadSelector().GetLabels()
	m.resolvable(spec, selector)
	if len(spec.Hosts) == 0 || len(spec.Hosts) > maxHosts {
		m.invalid([]any{"spec", "hosts"}, "%d hosts are listed, expected 1 to %d", len(spec.Hosts), maxHosts)
		return nil
	}
	out, zonePreference := []*mesh.Service{}, m.annotatedZonePreference()
	for i, host := range spec.Hosts {
		if slices.Contains(spec.Hosts[:i], host) {
			m.invalid([]any{"spec", "hosts", i}, "host %q is listed twice", host)("remove one of the two")
		}
		if !isServiceHost(host) && !m.enterable(host, "spec", "hosts", i) {
			continue
		}
		of := outside
		if i == 0 {
			of.Addresses, of.Ranges, of.KeepsDestination = addresses, ranges, len(ranges) > 0 && spec.Resolution == istio.ServiceEntry_NONE
		}
		if len(of.Endpoints) == 0 && len(selector) == 0 {
			of.Endpoints = []mesh.Endpoint{{Address: host, Weight: 1}}
			switch {
			case spec.Resolution == istio.ServiceEntry_NONE && len(addresses) > 0:
				of.Endpoints[0].Address = addresses[0].String()
			case mesh.IsPattern(mesh.Host(host)):
				of.Resolution = mesh.Asked
				m.saysWho(spec, ports, host)
			case spec.Resolution == istio.ServiceEntry_NONE:
				of.Resolution = mesh.ByName
			}
		}
		out = append(out, &mesh.Service{Name: mesh.OutsideName(mesh.Host(host)), Ports: ports, Selector: selector, Outside: &of, ZonePreference: zonePreference})
	}
	if len(ports) == 0 { // a virtual IP without listeners would reset connections that outboundTrafficPolicy allows
		m.warning(mesh.CodeNoEffect, []any{"spec", "hosts"}, "the ServiceEntry has no TCP port, so it has no effect and outboundTrafficPolicy applies to its hosts")(
			"list the ports that clients use in spec.ports")
		return out[:0]
	}
	return out
}

// saysWho refuses ports on which clients do not say which host of a pattern they mean.
func (m *maker) saysWho(spec *istio.ServiceEntry, ports []mesh.Port, pattern string) {
	for i, p := range spec.Ports {
		// A detected port is for requests, and for TLS by its SNI. With addresses, TCP clients need no name.
		if len(spec.Addresses) == 0 && slices.ContainsFunc(ports, func(q mesh.Port) bool { return q.Number == p.Number && !q.CarriesHTTP() && !q.TLS }) {
			m.invalid([]any{"spec", "ports", i}, "port %d is neither HTTP nor TLS, so the proxy cannot tell which host of %s a connection is for", p.Number, pattern)(
				"list the hosts or their address ranges, set protocol: HTTP or TLS, or add endpoints that serve all of the hosts")
		}
	}
}

// resolvable checks what the fields say together.
func (m *maker) resolvable(spec *istio.ServiceEntry, selector map[string]string) {
	at := []any{"spec", "resolution"}
	some := len(spec.Endpoints)+len(selector) > 0
	pattern := slices.IndexFunc(spec.Hosts, func(h string) bool { return mesh.IsPattern(mesh.Host(h)) })
	name := slices.IndexFunc(spec.Hosts, func(h string) bool { return !mesh.IsPattern(mesh.Host(h)) })
	byName := spec.Resolution == istio.ServiceEntry_DNS || spec.Resolution == istio.ServiceEntry_DNS_ROUND_ROBIN
	switch {
	case spec.Resolution == istio.ServiceEntry_DYNAMIC_DNS && name >= 0:
		m.invalid(at, "DYNAMIC_DNS requires wildcard hosts, and %s is not one", spec.Hosts[name])("set resolution: DNS, or move the host to a separate ServiceEntry")
	case spec.Resolution == istio.ServiceEntry_DYNAMIC_DNS && some:
		m.invalid(at, "DYNAMIC_DNS resolves the host that each client requests, so the ServiceEntry cannot have endpoints")("remove the endpoints, or set resolution: DNS or STATIC")
	case byName && pattern >= 0 && !some:
		m.invalid(at, "wildcard host %s cannot be resolved by DNS", spec.Hosts[pattern])("set resolution: DYNAMIC_DNS, or add endpoints that serve all of its hosts")
	case len(spec.Endpoints) > 0 && len(selector) > 0:
		m.invalid([]any{"spec", "workloadSelector"}, "workloadSelector cannot be combined with endpoints")("remove endpoints or workloadSelector")
	case spec.Resolution == istio.ServiceEntry_NONE && some:
		m.invalid(at, "resolution NONE cannot have endpoints: connections go to their original destination")("set resolution: STATIC, or DNS if the endpoints are names")
	case spec.Resolution == istio.ServiceEntry_STATIC && !some:
		m.invalid(at, "resolution STATIC needs endpoints, or a workloadSelector")("add endpoints with their addresses")
	case len(selector) > 0 && spec.Resolution != istio.ServiceEntry_STATIC:
		m.invalid(at, "workloadSelector requires resolution STATIC")("set resolution: STATIC")
	case spec.Resolution == istio.ServiceEntry_DNS_ROUND_ROBIN && len(spec.Endpoints) > 1:
		m.invalid(at, "resolution DNS_ROUND_ROBIN allows at most one endpoint, not %d", len(spec.Endpoints))("set resolution: DNS")
	}
}

// enterable tells whether a host may be entered: a name that is nobody's yet, or a pattern of such.
func (m *maker) enterable(host string, at ...any) bool {
	rest, pattern := strings.CutPrefix(host, "*.")
	switch {
	case !pattern:
		return m.outsideName(host, at...)
	case ofMesh(rest) || below("cluster.local", rest) || below("clusterset.local", rest):
		m.invalid(at, "wildcard %q covers names that are reserved for Services", host)("use a wildcard outside cluster.local and clusterset.local")
	case !isHostName(rest) && !mesh.IsLabel(rest):
		m.invalid(at, "wildcard %q must have the form *.DOMAIN", host)("for example *.example.com")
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
		m.invalid(at, "host %q is reserved for the Service of that name", host)("create a Service, or use another domain")
	case !isHostName(host):
		m.invalid(at, "host %q is not a fully qualified host name", host)("use a lower-case name with at least two labels, such as api.example.com; put IP addresses in addresses")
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
	if len(all) > maxPorts {
		m.invalid([]any{"spec", "ports"}, "%d ports exceed the limit of %d", len(all), maxPorts)
		return nil
	}
	var out []mesh.Port
	for i, p := range all {
		at := func(field string) []any { return []any{"spec", "ports", i, field} }
		if strings.EqualFold(p.GetProtocol(), "UDP") {
			m.info(mesh.CodeSkipped, at("protocol"), "the mesh carries only TCP, so it ignores UDP port %d", p.Number)("no change is needed; UDP bypasses the sidecars")
			continue
		}
		twice := func(o mesh.Port) bool { return o.Number == p.Number || o.Name == p.Name }
		switch {
		case p.Number == 0 || p.Number > 65535:
			m.invalid(at("number"), "port %d is not in 1..65535", p.Number)
		case p.TargetPort > 65535:
			m.invalid(at("targetPort"), "port %d is not in 1..65535", p.TargetPort)
		case p.Name == "" || !mesh.IsLabel(strings.ToLower(p.Name)):
			m.invalid(at("name"), "port name %q is not a DNS-1123 label", p.Name)("give every ServiceEntry port a valid name")
		case slices.ContainsFunc(out, twice):
			m.invalid(at("number"), "port %d (%q) is listed twice", p.Number, p.Name)
		}
		port := mesh.Port{Name: p.Name, Number: p.Number, TargetPort: p.TargetPort, Protocol: mesh.TCP}
		if port.TargetPort == 0 {
			port.TargetPort = p.Number
		}
		switch {
		case p.Protocol == "":
			declare(&port, protocolInName(strings.ToLower(p.Name)))
		case strings.EqualFold(p.Protocol, "HTTP_PROXY"): // requests to a proxy must keep their absolute URLs
		case !declare(&port, p.Protocol):
			m.invalid(at("protocol"), "unknown protocol %q", p.Protocol)("use HTTP, HTTP2, GRPC, GRPC-WEB, HTTPS, TLS, TCP, MONGO, MYSQL or REDIS")
		}
		out = append(out, port)
	}
	slices.SortFunc(out, func(a, b mesh.Port) int { return int(a.Number) - int(b.Number) })
	return out
}

// publicAddress reads the address of something outside: not the caller's own machine, nor what is next to it, nor the mesh.
func (m *maker) publicAddress(text string, at []any) (netip.Addr, bool) {
	addr, err := netip.ParseAddr(text)
	switch to := ipstack.BehindNAT64(addr); {
	case err != nil || !m.item.IPStack.Carries(addr):
		m.invalid(at, "%q is not an %s address", text, families(m.item.IPStack))
	case ipstack.IsOwn(to) || ipstack.IsLink(to) || to.IsMulticast() || to == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		m.invalid(at, "%s is a loopback, link-local, unspecified, multicast or broadcast address", addr)("use an address at which every client can reach the service")
	case mesh.Virtual.Contains(ipstack.Stored(addr)):
		m.invalid(at, "%s is in the mesh's virtual IP range", addr)("refer to the service by its host name")
	default:
		return addr, true
	}
	return netip.Addr{}, false
}

// endpoints are those that an entry lists.
func (m *maker) endpoints(spec *istio.ServiceEntry, ports []mesh.Port) []mesh.Endpoint {
	if len(spec.Endpoints) > maxEndpoints {
		m.invalid([]any{"spec", "endpoints"}, "%d endpoints exceed the limit of %d", len(spec.Endpoints), maxEndpoints)
		return nil
	}
	var out []mesh.Endpoint
	for i, e := range spec.Endpoints {
		at := func(steps ...any) []any { return append([]any{"spec", "endpoints", i}, steps...) }
		_, err := netip.ParseAddr(e.Address)
		switch {
		case strings.HasPrefix(e.Address, "unix:"):
			m.unsupported(at("address"), "Unix socket endpoints are not supported")("make the server listen on an IP address")
		case e.Address == podLoopback:
			m.loopbackPorts(e, ports, at("address"))
		case err == nil || spec.Resolution == istio.ServiceEntry_STATIC:
			m.publicAddress(e.Address, at("address"))
		case isHostName(e.Address) && below(e.Address, mesh.ClusterLocalDomain): // the cluster's DNS resolves it
		default:
			m.outsideName(e.Address, at("address")...)
		}
		one := mesh.Endpoint{Address: e.Address, Ports: e.Ports, Labels: e.Labels, Weight: max(e.Weight, 1)}
		for name, n := range e.Ports {
			switch {
			case n == 0 || n > 65535:
				m.invalid(at("ports", name), "port %d is not in 1..65535", n)
			case !slices.ContainsFunc(ports, func(p mesh.Port) bool { return p.Name == name }):
				m.invalid(at("ports", name), "the ServiceEntry has no port named %q", name)("use a port name from spec.ports")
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
const audienceNote = "The namespaces whose clients use this object. `.` means the object's own namespace, and `*` means all namespaces. An object that is limited to some namespaces is not propagated with an export."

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
			m.invalid(here, "%q is not allowed here: ~ is not supported, and * cannot be combined with namespaces", ns)("list namespaces, or only *")
		case !mesh.IsLabel(ns):
			m.invalid(here, "namespace %q is not a DNS-1123 label", ns)
		default:
			out = append(out, ns)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
