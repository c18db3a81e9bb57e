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
	clientSummary                  // another cluster's totals, which have no causes
	serverSummary
)

// path is the clusters of a call's ends, and its transport.
type path struct {
	from, to mesh.ClusterName
	tcp      bool
}

// failure is what failed calls are grouped by.
type failure struct {
	path
	outcome
	version string
	backend Service       // zero: the service itself
	client  traffic.Party // its namespace, workload and app, as far as the witness knows them
}

// service is what the index has about the calls to one service.
type service struct {
	failures map[failure]uint64
	witness  map[path]witness
	apps     map[Service]bool // the apps and workloads that serve it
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
		by := witnessOf(r.Reporter, r.From == w.Self)
		x.add(&r.Series, by, r.Ended())
		x.addOutbound(r, by, w.Self)
	}
	for i := range reported {
		r := &reported[i]
		x.add(&r.Series, witnessOf(r.Reporter, true), r.Requests)
		x.addReported(r)
	}
	return x
}

func witnessOf(r traffic.Reporter, hasCauses bool) witness {
	by := client
	if r != traffic.Source {
		by = diagnosedServer
	}
	if !hasCauses {
		by += clientSummary
	}
	return by
}

// add counts n calls at the requested service, and at the backend that a route chose. Blocked calls all count at
// [traffic.BlackHole], with their address as the backend.
func (x *Diagnosis) add(s *traffic.Series, by witness, n uint64) {
	requested, backend := ServiceOf(s.Service), ServiceOf(cmp.Or(s.Backend, s.Service))
	switch {
	case n == 0:
	case s.Backend == traffic.BlackHole:
		x.addAt(backend, requested, s, by, n)
	case requested != backend:
		x.addAt(requested, backend, s, by, n)
		fallthrough
	default:
		x.addAt(backend, Service{}, s, by, n)
	}
}

func (x *Diagnosis) addAt(name, backend Service, s *traffic.Series, by witness, n uint64) {
	at := x.services[name]
	if at == nil {
		at = &service{map[failure]uint64{}, map[path]witness{}, map[Service]bool{}}
		x.services[name] = at
	}
	for _, app := range []string{s.Destination.App, s.Destination.Workload} {
		if app != "" && s.Destination.Namespace == name.Namespace { // a viewer may have no access to another namespace
			at.apps[Service{Namespace: name.Namespace, Name: app}] = true
		}
	}
	failed, on := s.Failed(), path{s.Source.Cluster, s.Destination.Cluster, s.Protocol == mesh.TCP}
	if failed {
		from := traffic.Party{Cluster: on.from, Namespace: s.Source.Namespace, Workload: s.Source.Workload, App: s.Source.App}
		at.failures[failure{on, outcomeOf(s, by), s.Destination.Version, backend, from}] += n
	}
	// An HTTP client that succeeded is a witness too: its retries can hide a server's failures. A TCP client's proxy cannot
	// tell that the application refused the connection.
	if best, known := at.witness[on]; (failed || by == client && !on.tcp) && (!known || by < best) {
		at.witness[on] = by
	}
}

// Of returns the diagnosis of a service. It is empty if the service has no traffic.
func (x *Diagnosis) Of(name Service) *adminpb.Diagnosis {
	out := &adminpb.Diagnosis{Failures: x.services[name].list()}
	x.follow(out, name, 1, map[Service]bool{name: true})
	return out
}

// Failure counts one client's calls to a service that failed in the same way and place.
type Failure struct {
	Client  traffic.Party
	Cluster mesh.ClusterName // of the server; empty: none was chosen
	Backend Service          // zero: the service itself
	TCP     bool
	Cause   *adminpb.Cause
	Number  uint64
}

// Failures returns all failures of a service, in no order.
func (x *Diagnosis) Failures(name Service) (out []Failure) {
	for f, n := range x.services[name].witnessed() {
		out = append(out, Failure{f.client, f.to, f.backend, f.tcp, f.cause(), n})
	}
	return out
}

// Serves reports whether a workload is one of a service's.
func (x *Diagnosis) Serves(p traffic.Party, name Service) bool {
	app, workload, at := Service{p.Namespace, p.App}, Service{p.Namespace, p.Workload}, x.services[name]
	return app == name || workload == name || at != nil && (at.apps[app] || at.apps[workload])
}

// witnessed returns each failure from its best witness. s may be nil.
func (s *service) witnessed() map[failure]uint64 {
	if s == nil {
		return nil
	}
	counts := map[failure]uint64{}
	served := map[failure]map[outcome]uint64{} // by response
	for f, n := range s.failures {
		if k := f.response(); f.by == diagnosedServer {
			if served[k] == nil {
				served[k] = map[outcome]uint64{}
			}
			served[k][f.outcome] += n
		}
	}
	for f, n := range s.failures {
		switch server := served[f.response()]; {
		case f.by != s.witness[f.path]:
		case f.by != client || f.reason != ReasonServer:
			counts[f] += n
		case server != nil:
			divide(counts, f, n, server)
		default:
			if f.code == 503 && f.to != "" && f.to != f.from {
				f.reason, f.text = ReasonRemote, "the server or its sidecar responded with an error"
			}
			counts[f] += n
		}
	}
	return counts
}

// response returns what a client and its server both know of a failure.
func (f failure) response() failure {
	return failure{path: f.path, code: f.code, grpc: f.grpc, version: f.version, backend: f.backend}
}

// divide shares a client's n error responses among the outcomes that servers counted, because a client cannot tell an
// application's 503 from that of its sidecar. Only the proportions apply: servers count each retry, and report at other times.
func divide(counts map[failure]uint64, f failure, n uint64, served map[outcome]uint64) {
	var all, sum, given uint64
	for _, more := range served {
		all += more
	}
	for _, o := range slices.SortedFunc(maps.Keys(served), outcome.compare) {
		sum += served[o]
		upTo, share := uint64(float64(n)*(float64(sum)/float64(all))), f
		if o.reason != ReasonServer {
			share.outcome = o
		}
		if upTo > given {
			counts[share] += upTo - given
		}
		given = upTo
	}
}

// list returns the most frequent failures of all clients.
func (s *service) list() (out []*adminpb.Failure) {
	counts := map[failure]uint64{}
	for f, n := range s.witnessed() {
		f.client, f.tcp = traffic.Party{}, false
		counts[f] += n
	}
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
