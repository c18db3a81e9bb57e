package observe

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
)

const (
	// maxDenials limits the combinations of service, client and cause in a tally, and in one summary that is read.
	maxDenials = 2000
	// denialBytes is the room for denials in one summary. Where room is short, they get 1/denialPart of it.
	denialBytes, denialPart = 8 << 10, 8
)

// deniedKey is what denials are counted by.
type deniedKey struct {
	service  mesh.ServiceName
	protocol mesh.Protocol
	source   traffic.Party
	cause    denial.Cause
}

// deniedTotal is the number of denials, and of a dry run's would-be denials, since their row began.
type deniedTotal struct{ denied, wouldDeny uint64 }

type deniedCount struct {
	deniedTotal
	minute, begun uint64 // as in Served; minute has only real denials, so they are sent first
}

// addDenied needs mu. A row counts its denials as closed connections, and would-be denials as attempts.
func (t *Tally) addDenied(at int64, service mesh.ServiceName, s *traffic.Series, c *traffic.Counts) {
	key := deniedKey{service, s.Protocol, s.Source, s.Denial}
	key.source.Version = ""
	if t.denied[key] == nil {
		if len(t.denied) >= maxDenials && !purge(t.denied, at) {
			return
		}
		t.denied[key] = &row{begun: t.number}
	}
	t.denied[key].add(at, &Count{Closed: c.Denied, Attempts: c.WouldDeny})
}

// visibleDenials returns the denials that a viewer may see, with the places of their services in its summary. It sees who was
// denied and by which policy for its own clients. For other clients it sees the number and the reason, and with a grant for
// callers also the cluster and the policy. If most is named, a grant for traces adds the workload.
func (m *Moment) visibleDenials(viewer mesh.ClusterName, served []int, seen []byte, most sight) (map[deniedKey]deniedCount,
	map[mesh.ServiceName]int) {
	places, out := map[mesh.ServiceName]int{}, map[deniedKey]deniedCount{}
	for place, i := range served {
		places[m.Served[i].Service] = place
	}
	for key, count := range m.denied {
		place, shown := places[key.service]
		switch {
		case !shown:
			continue
		case key.source.Cluster == viewer:
		case min(most, sight(seen[served[place]])) == named:
			key.source.Principal = ""
		case sight(seen[served[place]]) >= open:
			key.source = traffic.Party{Cluster: key.source.Cluster}
		default:
			key.source, key.cause.Policy = traffic.Party{}, ""
		}
		if sum, found := out[key]; found {
			total := deniedTotal{sum.denied + count.denied, sum.wouldDeny + count.wouldDeny}
			count = deniedCount{total, sum.minute + count.minute, min(sum.begun, count.begun)}
		}
		out[key] = count
	}
	return out, places
}

// denials returns a viewer's denials as they are sent: the most frequent ones that fit.
func (m *Moment) denials(viewer mesh.ClusterName, served []int, seen []byte, most sight) (out []*observepb.Denial) {
	if len(m.denied) == 0 {
		return nil
	}
	counts, places := m.visibleDenials(viewer, served, seen, most)
	room := denialBytes
	if m.Room > 0 {
		room = min(room, m.Room/denialPart)
	}
	busiest := func(a, b deniedKey) int { return cmp.Compare(counts[b].minute, counts[a].minute) }
	for _, key := range slices.SortedFunc(maps.Keys(counts), busiest) {
		from := key.source
		d := &observepb.Denial{
			Service: uint32(places[key.service]), Protocol: protocols[key.protocol], Reason: string(key.cause.Reason), Policy: key.cause.Policy,
			Cluster: string(from.Cluster), Namespace: from.Namespace, Workload: from.Workload, App: from.App, Principal: from.Principal,
			Number: counts[key].denied, WouldDeny: counts[key].wouldDeny, Fresh: m.fresh(counts[key].begun),
		}
		if room -= proto.Size(d) + 3; room < 0 {
			break
		}
		out = append(out, d)
	}
	return out
}

// denials makes rows of the denials since the last summary, and returns their totals. hosts are those of the summary's
// services, by place.
func (r *reading) denials(d *observepb.Digest, hosts []mesh.Host) map[traffic.Series]deniedTotal {
	if len(d.Denials) == 0 {
		return nil
	}
	totals := map[traffic.Series]deniedTotal{}
	for _, one := range d.Denials[:min(len(d.Denials), maxDenials)] {
		if !denial.Reason(one.Reason).Known() {
			continue // from a later version
		}
		series, ok := r.deniedSeries(one, hosts)
		if _, twice := totals[series]; !ok || twice || max(one.Number, one.WouldDeny) > mostCalls {
			r.out.Dropped++
			continue
		}
		totals[series] = deniedTotal{one.Number, one.WouldDeny}
		last, known := r.denied[series]
		switch {
		case !r.begun:
			continue
		case r.restarted || r.isNew(d.Number, one.Fresh) && !r.past: // the exporter forgets idle rows, so a known one can be new too
			last = deniedTotal{}
		case !known && !r.isNew(d.Number, one.Fresh):
			continue
		}
		more := traffic.Counts{Denied: one.Number - min(last.denied, one.Number), WouldDeny: one.WouldDeny - min(last.wouldDeny, one.WouldDeny)}
		r.add([]Row{{series, more}})
	}
	return totals
}

func (r *reading) deniedSeries(d *observepb.Denial, hosts []mesh.Host) (s traffic.Series, ok bool) {
	if int64(d.Service) >= int64(len(hosts)) {
		return s, false
	}
	service, _, ok := mesh.ParseHost(hosts[d.Service])
	s = traffic.Series{
		Reporter: traffic.Destination, Service: hosts[d.Service], Denial: denial.Cause{Reason: denial.Reason(d.Reason), Policy: d.Policy},
		Source:      traffic.Party{Cluster: mesh.ClusterName(d.Cluster)},
		Destination: traffic.Party{Cluster: r.peer.Name, Namespace: service.Namespace},
	}
	for protocol, sent := range protocols {
		if sent == d.Protocol {
			s.Protocol = protocol
		}
	}
	switch from := &s.Source; {
	case from.Cluster == r.peer.Self:
		from.Namespace, from.Workload, from.App, from.Principal = d.Namespace, d.Workload, d.App, d.Principal
	case from.Cluster != "" && r.peer.Member(from.Cluster):
		from.Namespace, from.Workload, from.App = d.Namespace, d.Workload, d.App
	default: // for example, a linked trust domain
		from.Cluster = ""
	}
	return s, ok && s.Validate() == nil
}
