// Package stat answers what people ask about calls, from what proxies have counted of them: who calls whom, how often, how
// well, how fast, and what got lost on the way.
//
// Both ends of a call count it. [Edges] puts the two together, [Of] adds edges up by service, workload or cluster. Nothing is
// extrapolated, and what nobody has told is unknown, not 0.
package stat

import (
	"cmp"
	"iter"
	"math"
	"strings"
	"time"
	"unique"

	"isthmus.dev/isthmus/controlplane/telemetry"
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

	backends func(Service) bool // the backends at which routed requests count too; nil: none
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
	return Service{Name: string(host)}
}

func (s Service) compare(o Service) int {
	return cmp.Or(cmp.Compare(s.Namespace, o.Namespace), cmp.Compare(s.Name, o.Name))
}

// Calls is what one end has counted.
type Calls struct {
	// Number is that of requests and of TCP connections that have ended.
	Number, Errors uint64
	// Attempts are those that callers made. Of calls that only the server tells of they are as many as have arrived.
	Attempts uint64
	// Pace is how often such calls end lately, see [telemetry.Row].PerSecond: in thousandths of one a second, so that sums take little room.
	Pace uint64
	// Took is by [traffic.Counts].Buckets.
	Took [len(traffic.Bounds) + 1]uint64
	// Open are the long connections and streams at the window's end. Interrupted are the sessions among Number that the mesh cut;
	// they are not among Errors.
	Open, Interrupted uint64
	// sent and received are the bytes of TCP connections, in the unit of Pace.
	sent, received uint64
	// responses are the requests whose status is known here, and rejected those with a 4xx.
	responses, rejected uint64
}

// PerSecond is Pace as people say it.
func (c *Calls) PerSecond() float64 { return float64(c.Pace) / perThousand }

// BytesPerSecond returns the window's mean rates of TCP bytes to and from clients.
func (c *Calls) BytesPerSecond() (sent, received float64) {
	return float64(c.sent) / perThousand, float64(c.received) / perThousand
}

// Responses returns the number of requests whose status is known, and of those with a 4xx. Other clusters report no statuses.
func (c *Calls) Responses() (all, rejected uint64) { return c.responses, c.rejected }

const perThousand = 1000

// paceOf is the Pace of a row.
func paceOf(r *telemetry.Row) uint64 { return uint64(math.Round(r.PerSecond * perThousand)) }

// sparse is c in little room; [callsOf] takes it out.
func (c *Calls) sparse() traffic.Sparse {
	all := [numbers]uint64{c.Number, c.Errors, c.Attempts, c.Pace, c.Open, c.Interrupted, c.sent, c.received, c.responses, c.rejected}
	copy(all[numbers-len(c.Took):], c.Took[:])
	return traffic.SparseOf(all[:])
}

// numbers are in Calls.
const numbers = 10 + len(Calls{}.Took)

func callsOf(kept traffic.Sparse) Calls {
	var all [numbers]uint64
	kept.To(all[:])
	return Calls{
		Number: all[0], Errors: all[1], Attempts: all[2], Pace: all[3], Open: all[4], Interrupted: all[5], sent: all[6], received: all[7],
		responses: all[8], rejected: all[9], Took: [len(Calls{}.Took)]uint64(all[10:]),
	}
}

func (c *Calls) add(o *Calls) {
	c.Number += o.Number
	c.Errors += o.Errors
	c.Attempts += o.Attempts
	c.Pace += o.Pace
	c.Open += o.Open
	c.Interrupted += o.Interrupted
	c.sent += o.sent
	c.received += o.received
	c.responses += o.responses
	c.rejected += o.rejected
	for i, n := range o.Took {
		c.Took[i] += n
	}
}

// Tolerated is the share of calls that may fail before a service counts as failing; the alert IsthmusCallsFail has it, too.
const Tolerated = health.Tolerated

// Failing tells whether too many have failed.
func (c *Calls) Failing() bool {
	return health.Calls{Number: c.Number, Errors: c.Errors}.State() == health.Failing
}

// side is what one end tells of the calls of an edge.
type side struct {
	counted             traffic.Sparse // [Calls]: of a large federation there are tens of thousands of sides
	early, late         uint64         // see [telemetry.Row]
	unproxied           uint64         // calls that a pod without our proxy has served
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

func (s *side) add(c *Calls) {
	sum := callsOf(s.counted)
	sum.add(c)
	s.counted = sum.sparse()
}

// mtls is nil where no call tells.
func (s *side) mtls() *bool {
	if !s.certified && !s.clear {
		return nil
	}
	return new(!s.clear)
}

// fold adds up what each side of all calls has counted.
func fold(rows iter.Seq[*telemetry.Row], w *telemetry.Window, level Level) (callers, servers map[ends]*side, also aliases) {
	callers, servers, also = map[ends]*side{}, map[ends]*side{}, aliases{}
	cut, perByte := interruptions{}, perThousand/max(1, w.Span.Seconds())
	for r := range rows {
		if r.Denial.Reason != "" {
			continue
		}
		of := callers
		switch r.Reporter {
		case traffic.Passing:
			cut.add(r, nil)
			continue
		case traffic.Destination:
			of = servers
		}
		k := level.ends(&r.Series)
		one := of[k]
		if one == nil {
			one = &side{from: r.From, told: r.From != w.Self}
			of[k] = one
		}
		one.routed = one.routed || r.Backend != "" && r.Backend == r.Service
		if r.Reporter == traffic.Source {
			also.add(r, k)
		}
		number := r.Ended()
		calls := Calls{Number: number, Attempts: r.Tried(&r.Counts), Pace: paceOf(r), Took: r.Buckets, Open: r.Open}
		if !one.told {
			calls.responses = r.Requests
		}
		if r.Code/100 == 4 {
			calls.rejected = calls.responses
		}
		inUse := r.InUse()
		if inUse {
			one.inUse, calls.sent, calls.received = true, uint64(float64(r.Sent)*perByte), uint64(float64(r.Received)*perByte)
		}
		cut.add(r, one)
		if r.Failed() {
			calls.Errors = number
		}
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
	return callers, servers, also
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
