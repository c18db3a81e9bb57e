package stat

import (
	"cmp"
	"iter"
	"unique"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Only the proxy that denies a call knows that it did, so denials take no part in joining the two ends. They are added to the
// finished rows and edges.

// deniedRows returns the rows of the window that count denials.
func (s *Seen) deniedRows() iter.Seq[*telemetry.Row] {
	return andBackends(s.Window.Only(func(r *telemetry.Row) bool { return r.Denied > 0 }).Rows(), s.backends)
}

// clientKey is an identity's calls to one service in one cluster.
type clientKey struct {
	principal string
	on        road
}

// clients returns the workload of each identity that opened TCP connections, because the server that denies one knows only
// the identity. The workload is empty if several share the identity.
func (s *Seen) clients() map[clientKey]traffic.Party {
	out := map[clientKey]traffic.Party{}
	for r := range s.Window.Rows() {
		if r.Reporter != traffic.Source || r.Source.Principal == "" || r.Protocol.IsHTTP() {
			continue
		}
		key := clientKey{r.Source.Principal, road{r.Source.Cluster, r.Destination.Cluster, ServiceOf(cmp.Or(r.Backend, r.Service))}}
		client := r.Source
		if known, found := out[key]; found && known.Workload != client.Workload {
			client.Workload = ""
		}
		if known, found := out[key]; found && known.App != client.App {
			client.App = ""
		}
		out[key] = client
	}
	return out
}

// addDenials adds denials to the rows of their subjects. A subject that only denied connections gets a row without calls.
func addDenials(rows map[Subject]*Row, s *Seen, kind Kind) {
	for r := range s.deniedRows() {
		subject := kind.subject(&Edge{Destination: r.Destination, Service: ServiceOf(r.Service)})
		if subject.Name == "" {
			continue
		}
		if rows[subject] == nil {
			age, _, _ := s.age(r.From)
			rows[subject] = &Row{Subject: subject, Calls: &Calls{}, Servers: true, Age: age}
		}
		rows[subject].Denials = rows[subject].Denials.Add(&r.Series, r.Denied)
	}
}

// withDenials adds denials to the edges of their calls. Denials that match no edge, or several, get an edge without calls.
func withDenials(edges Set, s *Seen, level Level) Set {
	var index map[road][]int
	var clients map[clientKey]traffic.Party
	places := map[ends]int{}
	for r := range s.deniedRows() {
		if index == nil {
			index = map[road][]int{}
			for i := range edges {
				on := road{edges[i].source.Value().Cluster, edges[i].destination.Value().Cluster, edges[i].service.Value()}
				index[on] = append(index[on], i)
			}
		}
		series := r.Series
		on := road{r.Source.Cluster, r.Destination.Cluster, ServiceOf(r.Service)}
		if from := &series.Source; from.Workload == "" && from.Principal != "" {
			if clients == nil {
				clients = s.clients()
			}
			client := clients[clientKey{from.Principal, on}]
			from.Workload, from.App = client.Workload, client.App
		}
		k := level.ends(&series)
		at, found := places[k]
		if !found {
			at, found = edges.only(index[road{r.Source.Cluster, r.Destination.Cluster, k.service.Value()}], k)
		}
		if !found {
			e := s.edge(k, &side{from: r.From})
			e.Servers = &Calls{}
			at, edges = len(edges), append(edges, keep(&e))
		}
		places[k] = at
		edges[at].denials = edges[at].denials.Add(&r.Series, r.Denied)
		edges[at].flags |= isWrong
	}
	return edges
}

// only returns the candidate that has exactly the ends k, or else the only one that may be the same calls.
func (s Set) only(candidates []int, k ends) (at int, ok bool) {
	of := func(p unique.Handle[traffic.Party]) unique.Handle[end] { return unique.Make(endOf(new(p.Value()))) }
	similar := 0
	for _, i := range candidates {
		source, destination := of(s[i].source), of(s[i].destination)
		switch {
		case source == k.source && destination == k.destination && s[i].protocol == k.protocol:
			return i, true
		case s[i].protocol.IsHTTP() == k.protocol.IsHTTP() && fits(source, k.source) && fits(destination, k.destination):
			at, similar = i, similar+1
		}
	}
	return at, similar == 1
}
