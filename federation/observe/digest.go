package observe

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// MaxBytes is the longest message that a viewer takes.
const MaxBytes = 256 << 10

// protocols as they travel.
var protocols = map[mesh.Protocol]observepb.Protocol{
	mesh.HTTP: observepb.Protocol_PROTOCOL_UNSPECIFIED, mesh.GRPC: observepb.Protocol_PROTOCOL_GRPC, mesh.TCP: observepb.Protocol_PROTOCOL_TCP,
}

// Moment is what all digests of one moment have in common.
type Moment struct {
	Exporter    *Exporter
	Incarnation uint64
	Number      uint64
	Counted
	Ago  time.Duration // since the counts were so
	Room int           // for what viewers share, in bytes; 0: as much as they take

	made      map[string]*shared
	audiences *audiences
}

// shared is the digest of all that may see the same.
type shared struct {
	encoded []byte
	// whole is how long it would be with all services, rest how many are left out.
	whole, rest int
	// served are the places in Moment.Served of its services.
	served []int
}

// For is the digest for one viewer, and how long it would be if nothing had been left out for want of room. What the viewer may
// not see is not in it.
func (m *Moment) For(viewer mesh.ClusterName) (digest *observepb.ObserveResponse, whole int) {
	m = m.narrow(viewer)
	seen := make([]byte, len(m.Served))
	for i := range m.Served {
		seen[i] = byte(m.Exporter.sees(viewer, m.Served[i].Service))
	}
	common := m.made[string(seen)]
	if common == nil {
		common = m.encode(seen)
		if m.made == nil {
			m.made = map[string]*shared{}
		}
		m.made[string(seen)] = common
	}
	own, d := &observepb.Caller{}, &observepb.Digest{}
	for place, i := range common.served {
		of := m.Served[i].Callers
		at, called := slices.BinarySearchFunc(of, viewer, func(c Called, v mesh.ClusterName) int { return cmp.Compare(c.Cluster, v) })
		if called && sight(seen[i]) < open {
			m.add(own, place, of[at])
		}
	}
	if len(own.Services) > 0 {
		trim(own)
		d.Callers = []*observepb.Caller{own}
	}
	d.Denials = m.denials(viewer, common.served, seen, open)
	if slices.Contains(seen, byte(named)) {
		d.NamedDenials = m.denials(viewer, common.served, seen, named)
	}
	d.Clients = m.visibleClients(viewer, common.served, seen)
	d.Failures = m.visibleFailures(viewer)
	used, left, cut := m.used(viewer)
	if d.Used = used; left > 0 {
		d.Rest = uint32(common.rest + left) // in the place of the common one
	}
	out := &observepb.ObserveResponse{Digest: common.encoded, Own: encode(d)}
	return out, common.whole + len(out.Own) + cut
}

// add adds what a caller has called of the service in that place of the digest.
func (m *Moment) add(to *observepb.Caller, place int, c Called) {
	to.Services, to.Calls, to.Failed = append(to.Services, uint32(place)), append(to.Calls, c.Calls), append(to.Failed, c.Failed)
	to.Fresh = append(to.Fresh, m.fresh(c.Begun))
	to.Open, to.Sent, to.Received = append(to.Open, c.open), append(to.Sent, c.sent), append(to.Received, c.received)
}

// longFresh is for how many digests a count is told to be new: a viewer that has missed more begins anew with it.
const longFresh = 100

func (m *Moment) fresh(begun uint64) uint32 {
	if ago := m.Number - begun; ago <= longFresh {
		return uint32(ago)
	}
	return 0
}

func trim(c *observepb.Caller) {
	c.Fresh, c.Open, c.Sent, c.Received = trimmed(c.Fresh), trimmed(c.Open), trimmed(c.Sent), trimmed(c.Received)
}

// trimmed leaves out a list that says nothing.
func trimmed[T uint32 | uint64](list []T) []T {
	if slices.Max(list) == 0 {
		return nil
	}
	return list
}

func encode(m proto.Message) []byte {
	out, err := proto.Marshal(m)
	if err != nil {
		panic(err) // names are labels, so there is no text that cannot be encoded
	}
	return out
}

// encode makes the digest of those who see so much of each service.
func (m *Moment) encode(seen []byte) *shared {
	services := make([]*observepb.Service, len(seen))
	var shown []int
	for i := range seen {
		if sight(seen[i]) != hidden {
			services[i], shown = m.service(&m.Served[i]), append(shown, i)
		}
	}
	out := &shared{encoded: m.with(services, shown, seen, 0), served: shown}
	out.whole = len(out.encoded)
	room := cmp.Or(m.Room, MaxBytes/2) // half is for what is the viewer's own
	if m.Room > 0 && len(m.Used) > 0 {
		room -= room / usedPart
	}
	if len(out.encoded) > room {
		fitting := m.fit(services, shown, seen, room)
		out.rest = len(shown) - len(fitting)
		out.encoded, out.served = m.with(services, fitting, seen, out.rest), fitting
	}
	return out
}

// with is the digest with the services shown, of which so many more are not.
func (m *Moment) with(services []*observepb.Service, shown []int, seen []byte, rest int) []byte {
	d := &observepb.Digest{
		Incarnation: m.Incarnation, Number: m.Number, Numbering: m.Exporter.Catalogue.numbering,
		AgoMs: uint32(m.Ago.Milliseconds()), Rest: uint32(rest),
	}
	callers, next := map[mesh.ClusterName]*observepb.Caller{}, 0
	for place, i := range shown {
		d.Services = append(d.Services, services[i])
		if at, listed := m.Exporter.Catalogue.place(m.Served[i].Service); listed {
			services[i].Place = nil
			if at != next {
				services[i].Place = proto.Uint32(uint32(at))
			}
			next = at + 1
		}
		if sight(seen[i]) < open {
			continue
		}
		for _, c := range m.Served[i].Callers {
			if callers[c.Cluster] == nil {
				callers[c.Cluster] = &observepb.Caller{Cluster: string(c.Cluster)}
				d.Callers = append(d.Callers, callers[c.Cluster])
			}
			m.add(callers[c.Cluster], place, c)
		}
	}
	for _, c := range d.Callers {
		trim(c)
	}
	return encode(d)
}

// service is one as it travels, but for its place.
func (m *Moment) service(s *Served) *observepb.Service {
	out := &observepb.Service{
		Protocol: protocols[s.Protocol], Fresh: m.fresh(s.Begun), Failed: s.Failed, Opened: s.Opened, Closed: s.Closed, Sent: s.Sent, Received: s.Received,
		Open: s.open, Interrupted: s.interrupted, InterruptedAtGateway: s.atGateway,
	}
	if _, listed := m.Exporter.Catalogue.place(s.Service); !listed {
		out.Namespace, out.Name = s.Service.Namespace, s.Service.Name
	}
	out.First, out.Buckets = traffic.Moved(&s.Buckets)
	return out
}

// What is reckoned with before it is encoded, in bytes: the head of a digest, and one caller of one service.
const headSize, callSize = 64, 16

// fit gives the busiest services that have room together.
func (m *Moment) fit(services []*observepb.Service, shown []int, seen []byte, room int) []int {
	busy := slices.Clone(shown)
	slices.SortStableFunc(busy, func(a, b int) int { return cmp.Compare(m.Served[b].Minute, m.Served[a].Minute) })
	room -= headSize
	for n, i := range busy {
		perCaller := callSize
		if m.Served[i].Protocol == mesh.TCP {
			perCaller *= 2 // with its bytes
		}
		room -= proto.Size(services[i]) + 3 + perCaller
		if sight(seen[i]) >= open {
			room -= perCaller * len(m.Served[i].Callers)
		}
		if room < 0 {
			busy = busy[:n]
			break
		}
	}
	slices.Sort(busy)
	return busy
}
