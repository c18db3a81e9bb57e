// Package stat answers what people ask about calls, from what proxies have counted of them: who calls whom, how often, how
// well, how fast, and what got lost on the way.
//
// Both ends of a call count it. [Edges] puts the two together, [Of] adds edges up by service, workload or cluster. Nothing is
// extrapolated, and what nobody has told is unknown, not 0.
package stat

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"strings"
	"sync"
	"time"
	"unique"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// period is the time between two reports of a proxy.
const period = 2 * time.Second

// Slack is how long it may take until both ends of a call have told of it, where reports are so far apart: three times that.
// What is older is stale.
func Slack(apart time.Duration) time.Duration { return 3 * max(apart, period) }

// Seen is what this control plane has been told.
type Seen struct {
	Now time.Time
	// Window is what is asked about. Of its end perhaps only one end of a call has told yet, and of calls that had begun before it the
	// other: by Early and Late of its rows [Edges] does not take them for lost.
	Window telemetry.Window
	// Apart is the time between two reports of each other cluster; one that is missing tells as often as proxies do.
	Apart map[mesh.ClusterName]time.Duration
	// Reported are the failures that other clusters report for the same time, if any.
	Reported []observe.Row

	sessions func() map[Service]bool // see findSessions
	backends func(Service) bool      // the backends at which routed requests count too; nil: none
}

// Look takes all that Edges looks at out of a store; apart is [Seen].Apart.
func Look(store interface {
	Around(now time.Time, d, slack time.Duration) telemetry.Window
}, now time.Time, d time.Duration, apart map[mesh.ClusterName]time.Duration) Seen {
	slack := Slack(0)
	for _, a := range apart {
		slack = max(slack, Slack(a))
	}
	return Seen{Now: now, Window: store.Around(now, d, slack), Apart: apart}
}

// age is how long ago a cluster has told anything, and whether that is too long.
func (s *Seen) age(c mesh.ClusterName) (age time.Duration, stale, heard bool) {
	at, heard := s.Window.Heard[c]
	age = max(0, s.Now.Sub(at))
	return age, age > Slack(s.Apart[c]), heard
}

// Service is a service by any of its hosts; outside of the mesh, Name is the host.
type Service struct{ Namespace, Name string }

// ServiceOf is the service that a host is of.
func ServiceOf(host mesh.Host) Service {
	if name, _, ok := mesh.ParseHost(host); ok {
		return Service(name)
	}
	return Service{Name: traffic.DisplayName(host)}
}

func (s Service) compare(o Service) int {
	return cmp.Or(cmp.Compare(s.Namespace, o.Namespace), cmp.Compare(s.Name, o.Name))
}

// CallsOf returns the counts of one row. Only an [Edge] has what follows from several rows, such as excused errors.
func CallsOf(r *telemetry.Row) health.Calls {
	c := health.Calls{
		Number: r.Ended(), Attempts: r.Tried(&r.Counts), Open: r.Open, Responses: r.Requests, WouldDeny: r.WouldDeny,
		Pace: uint64(math.Round(r.PerSecond * health.Milli)),
	}
	c.Deny(r.Denial.Reason, r.Denied)
	if r.Failed() {
		c.Errors = c.Number
	}
	if r.Code/100 == 4 {
		c.Rejected = r.Requests
	}
	if r.Reporter == traffic.Source {
		c.Waited = r.Buckets
	} else {
		c.Took = r.Buckets
	}
	return c
}

// findSessions prepares [Seen.inSession] for the present window. It reads the rows only when a connection has failed.
func (s *Seen) findSessions() {
	if s.sessions != nil {
		return
	}
	rows := s.Window.Rows()
	s.sessions = sync.OnceValue(func() map[Service]bool {
		open, data := map[Service]bool{}, map[Service]bool{}
		for r := range rows {
			if r.Protocol == mesh.TCP && r.Reporter != traffic.Passing {
				to := ServiceOf(cmp.Or(r.Backend, r.Service))
				open[to], data[to] = open[to] || r.Open > 0, data[to] || r.Sent+r.Received > 0
			}
		}
		maps.DeleteFunc(open, func(to Service, _ bool) bool { return !data[to] })
		return open
	})
}

// inSession reports whether the service of a series has open TCP sessions that carry data.
func (s *Seen) inSession(of *traffic.Series) bool {
	return s.sessions()[ServiceOf(cmp.Or(of.Backend, of.Service))]
}

// side is what one end tells of the calls of an edge.
type side struct {
	counted             traffic.Sparse // [health.Calls]: of a large federation there are tens of thousands of sides
	denials             DenialSum
	suspects            uint64 // see [suspect]
	failedConnections   uint64 // the errors that are TCP's
	client              bool   // clients counted them
	partial             bool   // these are only the failures that no server saw
	early, late         uint64 // see [telemetry.Row]
	unproxied           uint64 // calls that a pod without our proxy has served
	from                mesh.ClusterName
	inUse               bool   // see [telemetry.Row.InUse]
	told                bool   // by another cluster
	routed              bool   // some calls asked for another service, see [andBackends]
	inspected           bool   // the server saw requests in these connections
	certified, clear    bool   // there were calls with a certificate of the other end, and without
	source, destination string // principals

	// What the other end tells of the same calls: to callers their servers; to servers how many callers there are to whom it could belong.
	servers []*side
	callers int
}

func (s *side) add(c *health.Calls) {
	sum := health.Unpack(s.counted)
	sum.Add(c)
	s.counted = sum.Pack()
}

// mtls is nil where no call tells.
func (s *side) mtls() *bool {
	if !s.certified && !s.clear {
		return nil
	}
	return new(!s.clear)
}

// folded is what each side of all calls has counted.
type folded struct {
	callers, servers map[ends]*side
	also             aliases
	denials          []telemetry.Row
	// edges are the sides that become edges: the callers, and the servers that match none.
	edges map[ends]*side
}

// fold adds up rows by side.
func fold(s *Seen, rows iter.Seq[*telemetry.Row], level Level) *folded {
	f, w := &folded{callers: map[ends]*side{}, servers: map[ends]*side{}, also: aliases{}}, &s.Window
	cut, perByte := interruptions{}, health.Milli/max(1, w.Span.Seconds())
	for r := range rows {
		of := f.callers
		switch {
		case r.Denial.Reason != "":
			if r.Denied+r.WouldDeny > 0 {
				f.denials = append(f.denials, *r)
			}
			continue
		case r.Reporter == traffic.Passing:
			cut.add(r, nil)
			continue
		case r.Reporter == traffic.Destination:
			of = f.servers
		}
		k := level.ends(&r.Series)
		one := of[k]
		if one == nil {
			one = &side{from: r.From, told: r.From != w.Self, client: r.Reporter == traffic.Source}
			of[k] = one
		}
		one.routed = one.routed || r.Backend != "" && r.Backend == r.Service
		if one.client {
			f.also.add(r, k)
		}
		calls, number, inUse := CallsOf(r), r.Ended(), r.InUse()
		if one.told { // its statuses are placeholders
			calls.Responses, calls.Rejected = 0, 0
		}
		if inUse {
			one.inUse, calls.Sent, calls.Received = true, uint64(float64(r.Sent)*perByte), uint64(float64(r.Received)*perByte)
		}
		if r.Protocol == mesh.TCP && calls.Errors > 0 {
			one.failedConnections += number
			if s.inSession(&r.Series) {
				calls.Excused = number
			}
		}
		if suspect(&r.Series) {
			one.suspects += number
		}
		cut.add(r, one)
		one.add(&calls)
		if !one.told && unproxied(&r.Series) {
			one.unproxied += number
		}
		one.early, one.late = one.early+r.Early, one.late+r.Late
		if level == ByWorkload {
			one.source, one.destination = cmp.Or(one.source, r.Source.Principal), cmp.Or(one.destination, r.Destination.Principal)
		}
		switch {
		case !inUse || number > 0 && r.Failed():
		case r.Reporter == traffic.Source && r.Destination.Principal == "" && !reached(r):
		case r.Reporter == traffic.Source:
			one.certified, one.clear = one.certified || r.Destination.Principal != "", one.clear || r.Destination.Principal == "" && r.Source.Workload != "" // other clusters report no principals
		case r.Source.Cluster != "": // which is known by the certificate alone
			one.certified = true
		case r.Destination.Workload != "": // another cluster, which tells of no workloads, may just not say who called
			one.clear = true
		}
	}
	cut.attribute()
	return f
}

// reached reports whether a client's row shows a server. A call that ended during its handshake has no principal either.
func reached(r *telemetry.Row) bool {
	return r.Opened+r.Sent+r.PeakOpen > 0 || r.Requests > 0 && !r.Unreached()
}

// unproxied reports whether a client's calls reached a pod that does not report them. Such a pod presents a
// certificate of Istio's trust domain, or responds without any.
func unproxied(s *traffic.Series) bool {
	if s.Reporter != traffic.Source || s.Source.Principal == "" {
		return false
	}
	if s.Destination.Principal == "" {
		return s.Destination.Cluster == s.Source.Cluster && (!s.Failed() || s.Code != 0 && s.Flags == "")
	}
	client, _, _ := strings.Cut(s.Source.Principal, "/")
	server, _, _ := strings.Cut(s.Destination.Principal, "/")
	_, federation, _ := strings.Cut(client, ".")
	return server != client && server != string(s.Destination.Cluster)+"."+federation
}

// betweenMeshes reports whether the ends of a call are in one cluster, but in two trust domains.
func betweenMeshes(s *traffic.Series) bool {
	client, _, _ := strings.Cut(s.Source.Principal, "/")
	server, _, _ := strings.Cut(s.Destination.Principal, "/")
	return s.Source.Cluster == s.Destination.Cluster && client != server && client != "" && server != ""
}

var noService = unique.Make(Service{})

// ends is what of a series tells edges apart.
func (l Level) ends(s *traffic.Series) ends {
	from, to := end{cluster: s.Source.Cluster}, end{cluster: s.Destination.Cluster}
	from.istio = l != ByService && s.Reporter == traffic.Destination && betweenMeshes(s) // finer levels have their names
	switch l {
	case ByPair:
		return ends{unique.Make(from), unique.Make(to), noService, mesh.HTTP}
	case ByWorkload:
		from, to = endOf(&s.Source), endOf(&s.Destination)
	case ByService:
		from.namespace, from.workload = s.Source.Namespace, s.Source.App
	}
	return ends{unique.Make(from), unique.Make(to), unique.Make(ServiceOf(s.Service)), s.Protocol}
}

// end is what of a party tells workloads apart.
type end struct {
	cluster             mesh.ClusterName
	namespace, workload string
	// istio marks clients that only servers count, which must not be taken for the cluster's other clients.
	istio bool
}

func endOf(p *traffic.Party) end {
	return end{cluster: p.Cluster, namespace: p.Namespace, workload: p.Workload}
}

func (e end) party() traffic.Party {
	return traffic.Party{Cluster: e.cluster, Namespace: e.namespace, Workload: e.workload}
}
