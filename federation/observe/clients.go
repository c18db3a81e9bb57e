package observe

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

const (
	// maxClients limits the pairs of client workload and service in a tally, and in one summary that is read.
	// The calls of other workloads are still counted for their cluster.
	maxClients = 2000
	// clientBytes is the space for clients in one summary. Where space is short, they get 1/clientPart of it.
	clientBytes, clientPart = 16 << 10, 8
)

// clientKey is a client workload and the service that it calls.
type clientKey struct {
	service  mesh.ServiceName
	protocol mesh.Protocol
	source   traffic.Party
}

// clientTotal is the number of calls since a client's row began.
type clientTotal struct{ calls, failed uint64 }

type clientCount struct {
	clientKey
	clientTotal
	minute, begun uint64 // as in Served
	open          uint64
}

// addClient needs mu.
func (t *Tally) addClient(at int64, key clientKey, more *Count, open uint64) {
	if key.source.Cluster == "" || key.source.Workload == "" || more.calls()+open == 0 {
		return
	}
	key.source.Version, key.source.Principal = "", ""
	if t.clients[key] == nil {
		if len(t.clients) >= maxClients { // Look removes idle rows
			return
		}
		t.clients[key] = &row{begun: t.number}
	}
	t.clients[key].add(at, &Count{Closed: more.calls(), Failed: more.Failed})
	t.addOpen(at, t.clients[key], open)
}

// clientsBefore needs mu. Its arguments are those of row.before.
func (t *Tally) clientsBefore(end, last int64) (out []clientCount) {
	for key, r := range t.clients {
		count, minute := r.before(end, last)
		out = append(out, clientCount{key, clientTotal{count.Closed, count.Failed}, minute, r.begun, count.open})
	}
	slices.SortFunc(out, func(a, b clientCount) int { return cmp.Compare(b.minute, a.minute) })
	return out
}

// visibleClients returns the busiest clients that a viewer may see and that fit. It omits the viewer's own workloads,
// whose proxies report to the viewer.
func (m *Moment) visibleClients(viewer mesh.ClusterName, served []int, seen []byte) (out []*observepb.Client) {
	if !slices.Contains(seen, byte(named)) {
		return nil
	}
	places := map[Key]int{}
	for place, i := range served {
		if sight(seen[i]) == named {
			places[Key{Service: m.Served[i].Service, Protocol: m.Served[i].Protocol}] = place
		}
	}
	room := clientBytes
	if m.Room > 0 {
		room = min(room, m.Room/clientPart)
	}
	for i := range m.clients {
		c := &m.clients[i]
		place, shown := places[Key{Service: c.service, Protocol: c.protocol}]
		if !shown || c.source.Cluster == viewer {
			continue
		}
		client := &observepb.Client{
			Service: uint32(place), Cluster: string(c.source.Cluster), Namespace: c.source.Namespace, Workload: c.source.Workload,
			App: c.source.App, Calls: c.calls, Failed: c.failed, Fresh: m.fresh(c.begun), Open: c.open,
		}
		room -= proto.Size(client) + 3
		if room < 0 {
			break
		}
		out = append(out, client)
	}
	return out
}

// clientsByPlace groups a summary's clients by the place of their service.
func (r *reading) clientsByPlace(d *observepb.Digest) map[int][]*observepb.Client {
	out := map[int][]*observepb.Client{}
	for _, c := range d.Clients[:min(len(d.Clients), maxClients)] {
		if mesh.ClusterName(c.Cluster) != r.peer.Self {
			out[int(c.Service)] = append(out[int(c.Service)], c)
		}
	}
	return out
}

// client appends the rows of a client's calls since the last summary, and subtracts them from succeeded and failed, the new
// calls of its cluster; likewise open. Naming clients therefore never changes a service's or a cluster's totals.
func (r *reading) client(rows []Row, s traffic.Series, service mesh.ServiceName, c *observepb.Client, number uint64,
	succeeded, failed, open *uint64) []Row {
	s.Source.Namespace, s.Source.Workload, s.Source.App = c.Namespace, c.Workload, c.App
	key := clientKey{service, s.Protocol, s.Source}
	if _, twice := r.totals[key]; twice || c.Workload == "" || s.Validate() != nil {
		r.out.Dropped++
		return rows
	}
	if r.totals == nil {
		r.totals = map[clientKey]clientTotal{}
	}
	r.totals[key] = clientTotal{c.Calls, c.Failed}
	if n := min(c.Open, *open); n > 0 {
		rows, *open = append(rows, Row{s, traffic.Counts{Open: n}}), *open-n
	}
	last, known := r.clients[key]
	switch {
	case r.restarted || r.isNew(number, c.Fresh) && !r.past: // the exporter forgets idle rows, so a known one can be new too
		last = clientTotal{}
	case !known && !r.isNew(number, c.Fresh):
		return rows
	}
	calls := c.Calls - min(last.calls, c.Calls)
	bad := min(c.Failed-min(last.failed, c.Failed), calls, *failed)
	good := min(calls-bad, *succeeded)
	*succeeded, *failed = *succeeded-good, *failed-bad
	return ended(rows, s, good, bad)
}
