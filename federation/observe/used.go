package observe

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// usedPart of the room of a digest, where there is too little, is for what clients have seen of services elsewhere.
const usedPart = 4

// used is what a viewer is told of what clients here have seen of its services. Where there is too little room the busiest are told; left
// is how many others there are, and cut how many bytes they would take.
func (m *Moment) used(viewer mesh.ClusterName) (out []*observepb.Service, left, cut int) {
	seen := m.usedBy(viewer)
	if len(seen) == 0 {
		return nil, 0, 0
	}
	room := cmp.Or(m.Room, MaxBytes) / usedPart
	seen = slices.SortedStableFunc(slices.Values(seen), func(a, b Used) int { return cmp.Compare(b.Minute, a.Minute) })
	for i := range seen {
		u := &seen[i]
		s := m.service(&u.Served)
		s.Namespace, s.Name = u.Service.Namespace, u.Service.Name
		if u.Protocol.IsHTTP() {
			s.Retries = int64(u.Attempts - u.calls())
		}
		size := proto.Size(s) + 3
		if room -= size; room < 0 {
			left, cut = left+1, cut+size
			continue
		}
		out = append(out, s)
	}
	return out, left, cut
}

// used makes rows of what the peer's clients have newly seen of services here.
func (r *reading) used(d *observepb.Digest) {
	for _, s := range d.Used {
		key, ok := r.key(s, false, 0, nil)
		key.Other, key.Used = r.peer.Self, true
		count, sound := countOf(s)
		count.Attempts = count.calls() + uint64(s.Retries)
		if _, twice := r.held[key]; !ok || twice || !sound || count.Attempts > mostCalls {
			r.out.Dropped++
			continue
		}
		if key.Protocol == mesh.TCP {
			count.Attempts = 0
		}
		if more := r.since(key, count, d.Number, s.Fresh); !r.late {
			more.open = count.open
			r.seen(key, more)
		}
	}
}

// seen makes rows of what clients have newly seen of a service.
func (r *reading) seen(key Key, more Count) {
	series := traffic.Series{
		Protocol: key.Protocol, Service: key.Service.ClusterSetHost(), Source: traffic.Party{Cluster: r.peer.Name},
		Destination: traffic.Party{Cluster: key.Other, Namespace: key.Service.Namespace},
	}
	failed := min(more.Failed, more.calls())
	rows := ended(r.rows[:0], series, more.calls()-failed, failed)
	deal(rows, more.Buckets)
	rows = append(rows, Row{series, traffic.Counts{
		Attempts: more.Attempts, Opened: more.Opened, Sent: more.Sent, Received: more.Received, Open: more.open, Interrupted: more.interrupted,
	}})
	r.add(rows)
	r.rows = rows
}
