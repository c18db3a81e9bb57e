package problems

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Evidence is what the metrics of the last minute show of the services in trouble. It is immutable.
type Evidence struct {
	symptoms []*symptom // the most frequent first
	tallies  map[stat.Service]*tally
	index    *stat.Diagnosis
}

// tally is all calls to one service.
type tally struct {
	health.Calls
	clients  map[traffic.Party]health.Calls
	from, to map[mesh.ClusterName]uint64 // the calls of each cluster's clients, and those that its servers served
}

// signs are what the calls of one symptom have in common.
type signs struct {
	service, backend stat.Service
	from, to         mesh.ClusterName
	denied, tcp      bool
	reason, text     string
	scope            string // the policy that denied the calls, or the namespace of blocked clients
}

// symptom is calls that failed or were denied in the same way and place.
type symptom struct {
	signs
	n           uint64
	clients     map[traffic.Party]uint64
	root        *symptom  // the one that causes it, or itself
	first, last time.Time // zero if only another cluster's report shows them
}

// unconfirmed is the reason of 403 responses from a member whose own count of denials is out of reach.
const unconfirmed = "unconfirmed"

// Gather collects the evidence about services with failures or denials, and those that the lost members export.
func Gather(seen stat.Seen, in *Input) Evidence {
	found, wanted := map[signs]*symptom{}, map[stat.Service]bool{}
	note := func(k signs, client traffic.Party, n uint64) {
		s := cmp.Or(found[k], &symptom{signs: k, clients: map[traffic.Party]uint64{}})
		found[k], s.n, s.clients[client] = s, s.n+n, s.clients[client]+n
	}
	lost := in.lostAt(in.Now)
	for name, imported := range in.Snapshot.Imports.All() {
		if slices.ContainsFunc(imported.Exporters, func(e mesh.Exporter) bool { return lost[e.Cluster] != nil }) {
			wanted[stat.Service(name)] = true
		}
	}
	for r := range seen.Window.Rows() {
		forbidden := r.From == seen.Window.Self && r.Requests > 0 && lost[r.Destination.Cluster] != nil && (r.Code == 403 || r.GRPC == "7")
		if r.Service == "" || !forbidden && r.Denied == 0 && (r.Ended() == 0 || !r.Failed()) {
			continue
		}
		k := signs{service: destinationOf(&r.Series), from: r.Source.Cluster, to: r.Destination.Cluster, denied: true, reason: unconfirmed}
		wanted[k.service], k.text = true, "denied by the mesh or by the application, which that cluster cannot report (403)"
		if forbidden {
			note(k, r.Source, r.Requests)
		}
	}
	for i := range seen.Reported {
		wanted[destinationOf(&seen.Reported[i].Series)] = true
	}
	if len(wanted) == 0 {
		return Evidence{}
	}
	seen.Window = seen.Window.Only(func(r *telemetry.Row) bool { return wanted[destinationOf(&r.Series)] })
	e := Evidence{tallies: map[stat.Service]*tally{}, index: stat.NewDiagnosis(seen.Window, seen.Reported)}
	e.count(seen, wanted, note)
	for name, t := range e.tallies {
		for _, f := range e.index.Failures(name) {
			k := signs{service: name, backend: f.Backend, from: f.Client.Cluster, to: f.Cluster, tcp: f.TCP, reason: f.Cause.GetReason()}
			k.text = f.Cause.GetText()
			if detail := strings.TrimSpace(f.Cause.GetStatus() + " " + f.Cause.GetFlags()); k.reason == stat.ReasonBlocked {
				k.scope = f.Client.Namespace
			} else if detail != "" {
				k.text += " (" + detail + ")"
			}
			if t.Errors > 0 && name.Name != "" {
				note(k, f.Client, min(f.Number, t.Errors))
			}
		}
	}
	e.symptoms = slices.SortedFunc(maps.Values(found), func(a, b *symptom) int {
		if a.n != b.n {
			return cmp.Compare(b.n, a.n)
		}
		return cmp.Compare(fmt.Sprint(a.signs), fmt.Sprint(b.signs))
	})
	date(e.symptoms, in.Traffic.Window(seen.Now, time.Hour), seen.Now)
	for _, s := range e.symptoms {
		s.root = e.root(s)
	}
	return e
}

// count adds up each service's edges, and notes their denials.
func (e *Evidence) count(seen stat.Seen, wanted map[stat.Service]bool, note func(signs, traffic.Party, uint64)) {
	edges, _ := stat.Choice{}.Of(stat.Edges(seen, stat.ByWorkload))
	for edge := range edges {
		name, client, calls := edge.Service, edge.Source, edge.Calls()
		if !wanted[name] { // a blocked address
			name = stat.Service{Name: traffic.BlackHole}
		}
		t := e.tallies[name]
		if t == nil {
			t = &tally{clients: map[traffic.Party]health.Calls{}, from: map[mesh.ClusterName]uint64{}, to: map[mesh.ClusterName]uint64{}}
		}
		e.tallies[name], client.Principal = t, ""
		sum := t.clients[client]
		sum.Add(&calls)
		t.Add(&calls)
		t.clients[client] = sum
		t.from[client.Cluster] += calls.Number
		t.to[edge.Destination.Cluster] += calls.Open + calls.Number - min(calls.Number, calls.Errors+calls.Refused())
		for _, d := range edge.Denials.Message().GetCauses() {
			k := signs{service: name, from: client.Cluster, to: edge.Destination.Cluster, denied: true, reason: d.GetReason()}
			k.scope, k.text = d.GetPolicy(), strings.TrimSpace("denied by "+d.GetReason()+" "+d.GetPolicy())
			note(k, client, d.GetNumber())
		}
	}
}

// root follows a symptom through those that explain it. In a cycle it is its own root.
func (e *Evidence) root(s *symptom) *symptom {
	for path := []*symptom{s}; ; {
		last := path[len(path)-1]
		i := slices.IndexFunc(e.symptoms, func(d *symptom) bool { return e.explains(d, last) })
		switch {
		case i < 0:
			return last
		case slices.Contains(path, e.symptoms[i]):
			return s
		}
		path = append(path, e.symptoms[i])
	}
}

// explains reports whether d causes s. Either the failing servers themselves make the calls of d, or d is the rejected
// handshakes of the calls s. And d must be a problem, occur often enough, and last as long.
func (e *Evidence) explains(d, s *symptom) bool {
	var n uint64
	switch class := classOf(s.reason); {
	case d.service == s.service:
		if class == unreachable && d.to == s.to && denial.Reason(d.reason).IsMTLS() {
			n = d.n
		}
	case d.from == s.to && d.reason != unconfirmed && (class == responded || class == slow):
		for client, more := range d.clients {
			if e.index.Serves(client, cmp.Or(s.backend, s.service)) {
				n += more
			}
		}
	}
	return stat.CanExplain(n, s.n) && (d.last.IsZero() || s.last.Sub(d.last) <= precision) && e.judge([]*symptom{d}).severity != ""
}

// destinationOf returns the service under which calls are listed. All blocked addresses are one.
func destinationOf(s *traffic.Series) stat.Service {
	if s.Backend == traffic.BlackHole {
		return stat.ServiceOf(s.Backend)
	}
	return stat.ServiceOf(s.Service)
}

// The classes of reasons that one fault gives in turn. Every other reason is a class of its own.
const unreachable, slow, responded = "unreachable", "slow", "responded"

func classOf(reason string) string {
	switch reason {
	case "UH", "UF", "UC", "UR", "LR", stat.ReasonNone, stat.ReasonApplication:
		return unreachable
	case "UT", "DC":
		return slow
	case stat.ReasonServer, stat.ReasonRemote, stat.ReasonUnreported:
		return responded
	}
	return reason
}
