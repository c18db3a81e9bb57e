package explain

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
)

// server is whom an endpoint is.
type server struct {
	cluster  mesh.ClusterName
	locality mesh.Locality
	name     string
	workload *mesh.Workload // of this cluster; nil: unknown
	listener string         // internal listener of a slot; empty: it has an address
	address  netip.AddrPort
	at       string // address, or the id of a slot
	podSNI   string // set for a remote pod of a headless Service
}

// place writes where a server is: cluster (region/zone).
func (s server) place() string { return place(s.locality, s.cluster) }

func place(l mesh.Locality, c mesh.ClusterName) string {
	at := strings.Trim(l.Region+"/"+l.Zone, "/")
	switch {
	case c == "":
		return cmp.Or(at, "an unknown locality")
	case at == "":
		return string(c)
	}
	return fmt.Sprintf("%s (%s)", c, at)
}

func (q *question) region(c mesh.ClusterName) string {
	if m, ok := q.Snapshot.Identity.Member(c); ok {
		return m.Region
	}
	return ""
}

// server finds whom an endpoint is: an instance by its address, or a slot by its id.
func (q *question) server(t target, p placed) server {
	l := p.group.GetLocality()
	s := server{cluster: mesh.ClusterName(l.GetSubZone()), locality: mesh.Locality{Region: l.GetRegion(), Zone: l.GetZone()}}
	address := p.endpoint.GetEndpoint().GetAddress()
	if internal := address.GetEnvoyInternalAddress(); internal != nil {
		s.listener, s.name, s.at = internal.GetServerListenerName(), slotName(internal.GetEndpointId()), internal.GetEndpointId()
		return s
	}
	socket := address.GetSocketAddress()
	ip, err := netip.ParseAddr(socket.GetAddress())
	if err != nil {
		s.name = socket.GetAddress()
		return s
	}
	s.address = netip.AddrPortFrom(ip, uint16(socket.GetPortValue()))
	s.name, s.at = s.address.String(), s.address.String()
	_, _, host, _ := t.parts()
	service, _ := q.service(host)
	if b := q.Snapshot.Backends.At(service); b != nil {
		for _, w := range b.Instances {
			if w.Address == ip {
				s.workload, s.name = w, w.Name.Name
			}
		}
	}
	return s
}

// slotName is "slot 3" for the endpoint id of a slot, see translate.SlotEndpoint.
func slotName(id string) string {
	var index, generation uint32
	if _, err := fmt.Sscanf(id[strings.LastIndexByte(id, '/')+1:], "s%dg%d", &index, &generation); err != nil {
		return id
	}
	return fmt.Sprintf("slot %d", index)
}

// group is what a share is of.
type group struct {
	cluster      mesh.ClusterName
	zone, subset string
	host         mesh.Host
}

// share sums up endpoints by cluster, zone and destination, and adds those that the proxy was not told of.
func (q *question) share(all []picked) {
	index := map[group]int{}
	at := func(g group) *Share {
		i, ok := index[g]
		if !ok {
			i = len(q.out.Shares)
			index[g] = i
			q.out.Shares = append(q.out.Shares, Share{Cluster: g.cluster, Zone: g.zone, Subset: g.subset, Host: g.host})
		}
		return &q.out.Shares[i]
	}
	told, done := map[string]map[string]bool{}, map[string]bool{}
	subsets := q.ownSubsets(all)
	for i, p := range all {
		_, _, host, _ := p.target.parts()
		s := at(group{p.server.cluster, p.server.locality.Zone, subsets[i], cmp.Or(host, q.out.Host)})
		s.Predicted += p.load
		if p.cluster == nil {
			continue
		}
		s.Endpoints = append(s.Endpoints, Endpoint{
			Name: p.server.name, Healthy: p.placed.healthy, Weight: p.placed.weight(), Priority: p.placed.group.GetPriority(), Load: p.load, Peer: translate.PeerOf(p.placed.endpoint),
			Idle: p.idle(), Known: p.cluster.GetName() + " " + p.server.at,
		})
		if told[p.target.cluster] == nil {
			told[p.target.cluster] = map[string]bool{}
		}
		told[p.target.cluster][string(p.server.cluster)+"/"+p.server.name] = true
	}
	for _, p := range all {
		if done[p.target.cluster] {
			continue
		}
		done[p.target.cluster] = true
		_, subset, host, _ := p.target.parts()
		for _, e := range q.leftOf(p.target) {
			if !told[p.target.cluster][string(e.cluster)+"/"+e.Name] {
				s := at(group{e.cluster, e.zone, subset, host})
				s.Endpoints = append(s.Endpoints, e.Endpoint)
			}
		}
	}
	for i := range q.out.Shares {
		q.out.Shares[i].Endpoints = mergeCopies(q.out.Shares[i].Endpoints)
	}
	slices.SortStableFunc(q.out.Shares, func(a, b Share) int {
		return cmp.Or(cmp.Compare(b.Predicted, a.Predicted), cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.Zone, b.Zone), cmp.Compare(a.Subset, b.Subset))
	})
}

// idle says why an endpoint that could answer gets none of the calls; empty if it gets some, or could not.
func (p picked) idle() string {
	switch {
	case p.load > 0 || !p.placed.healthy:
		return ""
	case p.target.share == 0:
		return "the route gives its destination a weight of 0"
	case p.placed.group.GetPriority() > 0:
		return fmt.Sprintf("priority %d: higher priorities are healthy", p.placed.group.GetPriority())
	}
	return "its weight is 0"
}

// leftOut is an endpoint that no proxy is told of.
type leftOut struct {
	Endpoint
	cluster mesh.ClusterName
	zone    string
	labels  map[string]string
}

// leftOf are those of a target. They are looked for once: a step and the shares both tell of them.
func (q *question) leftOf(t target) []leftOut {
	port, subset, host, ok := t.parts()
	if !ok {
		return nil
	}
	out, done := q.silent[t.cluster]
	if !done {
		out = slices.DeleteFunc(q.left(host, port), func(e leftOut) bool {
			return subset != "" && !q.inSubset(host, subset, e.cluster, mesh.Locality{Region: q.region(e.cluster), Zone: e.zone}, e.labels)
		})
		if q.silent == nil {
			q.silent = map[string][]leftOut{}
		}
		q.silent[t.cluster] = out
	}
	return out
}

// passedOver are the places in which a target has endpoints and none that the proxy is told of. Without them one asks why a nearer one does
// not answer.
func (q *question) passedOver(t target, told map[string]bool) []Rejected {
	var out []Rejected
	for _, e := range q.leftOf(t) {
		one := Rejected{place(mesh.Locality{Region: q.region(e.cluster), Zone: e.zone}, e.cluster), e.Excluded}
		if !told[one.Object] && !slices.Contains(out, one) {
			out = append(out, one)
		}
	}
	return out
}

// left are the endpoints of a host's port that are known not to answer, or that cannot be reached, of
// whatever subset.
func (q *question) left(host mesh.Host, port uint32) []leftOut {
	name, clusterSet := q.service(host)
	if !clusterSet && q.Snapshot.Global.At(name) == nil {
		if service := q.Snapshot.Services.At(name); service != nil {
			return q.localLeft(service, port)
		}
		return nil
	}
	imported := q.Snapshot.Imports.At(name)
	h, rules := q.withRules(build.Host(q.Snapshot, host))
	if imported == nil || h == nil {
		return nil
	}
	out := q.notExporters(name, imported)
	d := translate.Destination{Host: h, Port: mesh.Port{Number: port}, Rules: rules}
	for i, v := range d.Verdicts(q.caller.Zone) {
		e := &h.Exporters[i]
		if e.Local != nil {
			out = append(out, q.localLeft(e.Local, port)...)
			continue
		}
		reason := exclusion(v, port)
		for _, slot := range e.Remote.Slots {
			why := reason
			switch {
			case why != "":
			case slot.Healthy == 0:
				why = "not ready"
			case slices.Contains(slot.Down, port):
				why = fmt.Sprintf("port %d does not respond", port)
			default:
				continue
			}
			out = append(out, leftOut{Endpoint{Name: fmt.Sprintf("slot %d", slot.Index), Excluded: why, Weight: slot.Healthy}, e.Cluster, slot.Zone, slot.Labels})
		}
	}
	return out
}

// notExporters are the endpoints of clusters that export a service and do not count.
func (q *question) notExporters(name mesh.ServiceName, imported *mesh.Import) (out []leftOut) {
	for i := range q.Snapshot.Identity.Members {
		m := &q.Snapshot.Identity.Members[i]
		catalogue := q.Snapshot.Remote.At(m.Name)
		if catalogue == nil || catalogue.Services[name] == nil || slices.ContainsFunc(imported.Exporters, func(e mesh.Exporter) bool { return e.Cluster == m.Name }) {
			continue
		}
		why := fmt.Sprintf("cluster %s does not export it to this cluster", m.Name)
		if !m.Grants(name.Namespace) {
			why = fmt.Sprintf("cluster %s is not allowed to export from namespace %s", m.Name, name.Namespace)
		}
		for _, slot := range catalogue.Services[name].Slots {
			out = append(out, leftOut{Endpoint{Name: fmt.Sprintf("slot %d", slot.Index), Excluded: why, Weight: slot.Healthy}, m.Name, slot.Zone, slot.Labels})
		}
	}
	return out
}

func (q *question) localLeft(service *mesh.Service, port uint32) []leftOut {
	p, ok := service.Port(port)
	b := q.Snapshot.Backends.At(service.Name)
	if !ok || b == nil {
		return nil
	}
	var out []leftOut
	for _, w := range b.Instances {
		why := ""
		switch target := w.TargetPort(p); {
		case !w.Ready:
			why = "not ready"
		case target == 0:
			why = "it has no port named " + p.TargetName
		case !w.Serves(target):
			why = fmt.Sprintf("port %d does not respond", target)
		case !w.Address.IsValid():
			why = "it has no address"
		default:
			continue
		}
		out = append(out, leftOut{Endpoint{Name: w.Name.Name, Excluded: why, Weight: 1}, q.Snapshot.Identity.Self, w.Zone, w.Labels})
	}
	return out
}
