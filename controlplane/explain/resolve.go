package explain

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/clientname"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/xds"
)

// Codes of errors of a question.
const (
	CodeNoWorkload = "no_such_workload"
	CodeNoHost     = "no_such_host"
	CodeAlone      = "alone"
)

// who finds the caller, and what it is called.
func (q *question) who() error {
	trust := q.Snapshot.Identity
	if trust == nil {
		return alone()
	}
	w, how, err := q.find()
	if err != nil {
		return err
	}
	q.caller, q.out.From = w, w.Name
	account := cmp.Or(q.call.Account, w.ServiceAccount)
	q.identity = mesh.WorkloadID(mesh.TrustDomainOf(trust.Self, trust.Federation), w.Name.Namespace, account).String()
	if _, err := mesh.ParseSPIFFEID(q.identity); err != nil {
		return hint.Wrap(hint.Code(fmt.Errorf("service account %q: %w", account, err), CodeNoWorkload), "name a service account: lower-case letters, digits, '-' and '.'")
	}
	reason := fmt.Sprintf("workload %s of cluster %s%s, service account %s", w.Name, trust.Self, how, account)
	if q.call.Account != "" && q.call.Account != w.ServiceAccount {
		reason += " instead of its own, " + w.ServiceAccount
	}
	q.step(Identity, Origin{}, nil, q.identity, reason)
	return nil
}

// find gives the instance that a call is from; how says by what it was found, if not by its name.
func (q *question) find() (w *mesh.Workload, how string, err error) {
	client, err := clientname.Parse(q.call.From, q.call.Namespace)
	if err != nil {
		return nil, "", hint.Code(err, CodeGrammar)
	}
	if client.Kind != clientname.InMesh {
		err := hint.Code(fmt.Errorf("%s is not the name of a workload", q.call.From), CodeGrammar)
		return nil, "", hint.Wrap(err, "use NAME.NAMESPACE; only 'isthmus authz check --from' accepts a plaintext client")
	}
	if client.Cluster != "" && client.Cluster != q.Snapshot.Identity.Self {
		err := hint.Code(fmt.Errorf("%s is not a workload of this cluster, %s", q.call.From, q.Snapshot.Identity.Self), CodeNoWorkload)
		return nil, "", hint.Wrapf(err, "the client's cluster routes its requests, so select cluster %s", client.Cluster)
	}
	first := client.Names[0]
	if w := q.Snapshot.Workloads.At(mesh.WorkloadName{Namespace: first.Namespace, Name: first.Name}); w != nil && first.Type == "" {
		return w, "", nil // spares a forecast the list of all instances
	}
	var all []clientname.Instance
	var known []string
	for name, w := range q.Snapshot.Workloads.All() {
		all, known = append(all, clientname.InstanceOf(w, q.Snapshot.Serving.At(name))), append(known, name.Name+"."+name.Namespace)
	}
	if found := clientname.Select(all, client.Names...); len(found) > 0 {
		if !strings.Contains(q.call.From, found[0].Pod) {
			how = fmt.Sprintf(" (%s is not an instance name; using the first of %d matching instances)", q.call.From, len(found))
		}
		return q.Snapshot.Workloads.At(mesh.WorkloadName{Namespace: found[0].Namespace, Name: found[0].Pod}), how, nil
	}
	if likely := client.Likely(); likely.Type != "" {
		first = likely
	}
	missing := fmt.Errorf("workload %s does not exist in namespace %s of this cluster", first.Name, first.Namespace)
	return nil, "", hint.Wrap(hint.Code(missing, CodeNoWorkload), similar(first.Name+"."+first.Namespace, known,
		"'isthmus get workloadentry -A' lists the workloads; --from accepts INSTANCE.NAMESPACE"))
}

// where finds the virtual address of the host and the port, as the agent's DNS does (proxy/dns), or Kubernetes' for the names that it
// answers for.
func (q *question) where() (netip.AddrPort, error) {
	address, host, err := q.resolve()
	if err != nil {
		return netip.AddrPort{}, err
	}
	q.out.Host, q.out.Port = host, cmp.Or(q.call.Port, q.onlyPort(address))
	return netip.AddrPortFrom(address, uint16(q.out.Port)), nil
}

// asked is the call's host in canonical form.
func (q *question) asked() string {
	if address, err := netip.ParseAddr(q.call.Host); err == nil {
		return ipstack.Stored(address).String()
	}
	return q.Snapshot.Mesh.Domain().Canonical(strings.ToLower(strings.TrimSuffix(q.call.Host, ".")))
}

// resolve asks the name table of the caller's proxy.
func (q *question) resolve() (netip.Addr, mesh.Host, error) {
	asked := q.asked()
	q.load(asked)
	if address, err := netip.ParseAddr(asked); err == nil {
		for r := range q.state.All(xds.NameTableType) {
			if host, at, err := named(r); err == nil && at == address {
				return address, q.aliased(host), nil
			}
		}
		for name := range q.Snapshot.ClusterSetIPs.Keys() {
			if q.Snapshot.VIP(name.ClusterSetHost()) == address {
				return address, name.ClusterSetHost(), nil
			}
		}
		for name, s := range q.Snapshot.Services.All() {
			if s.Address == address || s.SecondAddress == address {
				return address, name.LocalHost(), nil
			}
		}
		return address, mesh.Host(asked), nil
	}
	for _, name := range append(candidates(asked, q.caller.Name.Namespace), patterns(asked)...) {
		if r, ok := q.state.Get(xds.NameTableType, name); ok {
			host, address, err := named(r)
			return address, q.aliased(host), err
		}
	}
	for _, name := range candidates(asked, q.caller.Name.Namespace) {
		host := q.Snapshot.Aliases.Resolve(mesh.Host(name))
		if s := q.Snapshot.Services.At(serviceOf(host)); s != nil && s.Address.IsValid() {
			return s.Address, host, nil
		}
	}
	var known []string
	for r := range q.state.All(xds.NameTableType) {
		known = append(known, r.Name)
	}
	known = append(known, q.serviceNames()...)
	missing := hint.Code(fmt.Errorf("host %s does not resolve for %s", q.call.Host, q.caller.Name), CodeNoHost)
	full := candidates(asked, q.caller.Name.Namespace)[0]
	if imported := serviceOf(mesh.Host(full)).ClusterSetHost(); slices.Contains(known, string(imported)) {
		return netip.Addr{}, "", hint.Wrapf(missing, "did you mean %s? The service is imported, and this cluster has no Service of that name", imported)
	}
	return netip.Addr{}, "", hint.Wrap(missing,
		similar(full, known, "'isthmus service list' shows the hosts; a service in another cluster must be exported to this one"))
}

// aliased returns the clusterset name for a global name without a Service, which has that name's address, and the target of an
// ExternalName Service; else the host itself.
func (q *question) aliased(host mesh.Host) mesh.Host {
	host = q.Snapshot.Aliases.Resolve(host)
	if name := serviceOf(host); q.Snapshot.Global.At(name) != nil && q.Snapshot.Services.At(name) == nil {
		return name.ClusterSetHost()
	}
	return host
}

// serviceOf is the service of a local name; the zero name for any other.
func serviceOf(host mesh.Host) mesh.ServiceName {
	if name, set := mesh.ServiceOf(host); !set {
		return name
	}
	return mesh.ServiceName{}
}

// candidates are the names that a name may be short for, itself last.
func candidates(name, namespace string) []string {
	local := mesh.ClusterLocalDomain
	switch labels := strings.Split(name, "."); {
	case len(labels) == 1:
		return []string{name + "." + namespace + "." + local, name}
	case len(labels) == 2:
		return []string{name + "." + local, name}
	case len(labels) == 3 && labels[2] == "svc":
		return []string{name + strings.TrimPrefix(local, "svc"), name}
	}
	return []string{name}
}

// patterns are those that have a name, the nearest first.
func patterns(name string) []string {
	var out []string
	for _, rest, ok := strings.Cut(name, "."); ok; _, rest, ok = strings.Cut(rest, ".") {
		out = append(out, "*."+rest)
	}
	return out
}

// named decodes a resource of the name table: one host and its address.
func named(r xds.Resource) (mesh.Host, netip.Addr, error) {
	table, err := decode[*workloadpb.NameTable](r.Body)
	if err != nil {
		return "", netip.Addr{}, err
	}
	for host, text := range table.GetAddresses() {
		if host != r.Name { // a pod of a headless import
			continue
		}
		address, err := netip.ParseAddr(text)
		if err != nil { // none was allocated yet
			return "", netip.Addr{}, hint.Wrap(hint.Code(fmt.Errorf("%s has no virtual IP yet", host), CodeNoHost), "try again in a second")
		}
		return mesh.Host(host), address, nil
	}
	return "", netip.Addr{}, fmt.Errorf("the DNS table has no entry for %s", r.Name)
}

// onlyPort is the port of a virtual address that has one, or 80.
func (q *question) onlyPort(address netip.Addr) uint32 {
	var found []uint32
	for r := range q.state.All(xds.ListenerType) {
		var port uint32
		if rest, ok := strings.CutPrefix(r.Name, address.String()+"_"); ok {
			if _, err := fmt.Sscanf(rest, "%d", &port); err == nil {
				found = append(found, port)
			}
		}
	}
	if len(found) == 1 {
		return found[0]
	}
	return 80
}

// longestName is that of DNS; nothing like a longer one is looked for.
const longestName = 253

// similar suggests the known name that is nearest to one, of which a third of the first label may be otherwise; and says how to find
// out.
func similar(name string, known []string, otherwise string) string {
	label, _, _ := strings.Cut(name, ".")
	best, distance := "", len(label)/3+1
	if len(name) > longestName {
		return otherwise
	}
	slices.Sort(known)
	for _, k := range known {
		if d := hint.Distance(name, k); d < distance {
			best, distance = k, d
		}
	}
	if best == "" {
		return otherwise
	}
	return fmt.Sprintf("did you mean %s? %s", best, otherwise)
}
