package stat

import (
	"cmp"
	"maps"
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// This file finds why a service's calls fail, and follows them through its dependencies to the deepest failing one.
//
// It reads this cluster's metrics, and the causes that other clusters report for the last minute ([DiagnosisReports]).

// maxRows limits each list of a diagnosis.
const maxRows = 100

// witness is who counted a failure. Both ends of a call can, so only the first witness that exists is used.
type witness int

const (
	client          witness = iota // its proxy also sees calls that reached no server
	diagnosedServer                // its proxy
	summary                        // another cluster's totals, which have no causes
)

// path is the clusters of a call's ends.
type path struct{ from, to mesh.ClusterName }

// failure is what failed calls are grouped by.
type failure struct {
	path
	outcome
	version string
	backend Service // zero: the service itself
}

// service is what the index has about the calls to one service.
type service struct {
	failures map[failure]uint64
	witness  map[path]witness
	apps     map[Service]bool // of the workloads that serve it
}

// Diagnosis has the failures and outbound calls of all services. It is immutable, so one serves all viewers.
type Diagnosis struct {
	services map[Service]*service
	outbound map[Service]map[target]*calls // by the client's namespace and app
}

// NewDiagnosis indexes a window, and the failures that other clusters report for the same time.
func NewDiagnosis(w telemetry.Window, reported []observe.Row) *Diagnosis {
	x := &Diagnosis{map[Service]*service{}, map[Service]map[target]*calls{}}
	for r := range w.Rows() {
		if r.Reporter == traffic.Passing || !r.InUse() && r.Denied == 0 {
			continue
		}
		by := summary
		if r.From == w.Self {
			by = witnessOf(r.Reporter)
		}
		x.add(&r.Series, by, r.Ended())
		x.addOutbound(r, by, w.Self)
	}
	for i := range reported {
		r := &reported[i]
		x.add(&r.Series, witnessOf(r.Reporter), r.Requests)
		x.addReported(r)
	}
	return x
}

func witnessOf(r traffic.Reporter) witness {
	if r == traffic.Source {
		return client
	}
	return diagnosedServer
}

// add counts n calls at the requested service, and at the backend that a route chose.
func (x *Diagnosis) add(s *traffic.Series, by witness, n uint64) {
	if n == 0 {
		return
	}
	requested, backend := ServiceOf(s.Service), ServiceOf(cmp.Or(s.Backend, s.Service))
	x.addAt(backend, Service{}, s, by, n)
	if requested != backend {
		x.addAt(requested, backend, s, by, n)
	}
}

func (x *Diagnosis) addAt(name, backend Service, s *traffic.Series, by witness, n uint64) {
	at := x.services[name]
	if at == nil {
		at = &service{map[failure]uint64{}, map[path]witness{}, map[Service]bool{}}
		x.services[name] = at
	}
	if s.Destination.App != "" && s.Destination.Namespace == name.Namespace { // a viewer may have no access to another namespace
		at.apps[Service{Namespace: s.Destination.Namespace, Name: s.Destination.App}] = true
	}
	failed, on := s.Failed(), path{s.Source.Cluster, s.Destination.Cluster}
	if failed {
		at.failures[failure{on, outcomeOf(s, by), s.Destination.Version, backend}] += n
	}
	// A client that succeeded is a witness too: its retries can hide a server's failures.
	if best, known := at.witness[on]; (failed || by == client) && (!known || by < best) {
		at.witness[on] = by
	}
}

// Of returns the diagnosis of a service. It is empty if the service has no traffic.
func (x *Diagnosis) Of(name Service) *adminpb.Diagnosis {
	out := &adminpb.Diagnosis{}
	if at := x.services[name]; at != nil {
		out.Failures = at.list()
	}
	x.follow(out, name, 1, map[Service]bool{name: true})
	return out
}

// list returns the most frequent failures, each from its best witness.
func (s *service) list() (out []*adminpb.Failure) {
	counts := map[failure]uint64{}
	for f, n := range s.failures {
		if f.by == s.witness[f.path] {
			counts[f] = n
		}
	}
	// A client cannot tell an application's 503 from that of the server's proxy, whose flags say more.
	for f, n := range s.failures {
		plain := f
		plain.by, plain.flags = client, ""
		if moved := min(n, counts[plain]); f.by == diagnosedServer && f.flags != "" && moved > 0 {
			counts[plain] -= moved
			counts[f] += moved
		}
	}
	maps.DeleteFunc(counts, func(_ failure, n uint64) bool { return n == 0 })
	sorted := slices.SortedFunc(maps.Keys(counts), func(a, b failure) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), a.compare(b.outcome), cmp.Compare(a.to, b.to), cmp.Compare(a.from, b.from),
			cmp.Compare(a.version, b.version), compareNames(a.backend, b.backend))
	})
	for _, f := range sorted[:min(len(sorted), maxRows)] {
		out = append(out, &adminpb.Failure{
			Cause: f.cause(), Cluster: string(f.to), Version: f.version, ClientCluster: string(f.from),
			BackendNamespace: f.backend.Namespace, Backend: f.backend.Name, Number: counts[f],
		})
	}
	return out
}

func compareNames(a, b Service) int {
	return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
}
