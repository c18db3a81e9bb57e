package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// drainDoc is what drain and undrain print in JSON.
type drainDoc struct {
	Cluster string `json:"cluster"`
	Drained bool   `json:"drained"`
	// Complete is false if the command timed out or saw denials, or if a service still needs its pods.
	Complete bool              `json:"complete"`
	Flows    []drainFlowDoc    `json:"flows"`
	Sessions []drainSessionDoc `json:"sessions"`
	// Pending members are connected but have not acknowledged the change. Unreachable ones follow when they connect.
	Pending     []string `json:"pending"`
	Unreachable []string `json:"unreachable"`
	Ms          float64  `json:"ms"`
	// Carried are the members that have the cluster as a hub.
	Carried command.Carried `json:"carried,omitempty"`
	// Service is set if only one service is drained or undrained.
	Service *drainServiceDoc `json:"service,omitempty"`
}

// drainFlowDoc is the traffic from one cluster to one host.
type drainFlowDoc struct {
	Host      string   `json:"host"`
	From      string   `json:"from"`
	RPSBefore float64  `json:"rpsBefore"`
	RPS       float64  `json:"rps"`
	To        []string `json:"to"`
	// Stays is a key of stayReasons, or null if all of the traffic moves.
	Stays *string `json:"stays"`
	// Detail names the boundary, or the policy and the fix.
	Detail string `json:"detail,omitempty"`
	// DeniedBy are the clusters that deny traffic which has moved.
	DeniedBy []string `json:"deniedBy,omitempty"`
}

type drainSessionDoc struct {
	Host string `json:"host"`
	Open uint64 `json:"open"`
}

// String describes the sessions.
func (s drainSessionDoc) String() string {
	return fmt.Sprintf("%s has %d open TCP sessions, which stay until they close", terminal.Clean(s.Host), s.Open)
}

const noReport = "no-report"

// stayReasons explain why traffic does not leave a drained cluster.
var stayReasons = map[string]string{
	"no-other-exporter": "no other cluster has healthy endpoints",
	"pinned":            "a route selects endpoints that only this cluster has",
	"boundary":          "the other clusters are outside a boundary",
	"denied":            "a policy of the other clusters may deny it",
	"not-global":        "the cluster.local name is not global",
	"headless":          "clients address the pods of a headless service",
	"no-sidecar":        "clients without a sidecar keep their connections",
	"old-release":       "the clients' cluster runs 0.8.0, which ignores the drain of a service", // until: 10
	noReport:            "the clients' cluster has not reported its routes",
}

// docOfDrain describes the last status. before is nil for undrain, which lists no traffic.
func docOfDrain(before, last *adminrpc.DrainStatusResponse, complete bool, took time.Duration) drainDoc {
	doc := drainDoc{
		Cluster: last.GetCluster(), Drained: last.GetDrained(), Complete: complete, Flows: []drainFlowDoc{}, Sessions: []drainSessionDoc{},
		Pending: terminal.OrEmpty(last.GetPending()), Unreachable: terminal.OrEmpty(last.GetUnreachable()),
		Ms: float64(took.Microseconds()) / 1000,
	}
	if before == nil {
		return doc
	}
	key := func(f *adminrpc.DrainFlow) string {
		return fmt.Sprint(f.GetHost(), " ", f.GetFrom(), " ", f.GetStays() == "no-sidecar")
	}
	all := map[string]drainFlowDoc{}
	for _, s := range []*adminrpc.DrainStatusResponse{before, last} {
		for _, f := range s.GetFlows() {
			flow := drainFlowDoc{Host: f.GetHost(), From: f.GetFrom(), To: terminal.OrEmpty(f.GetTo()), Stays: terminal.Optional(f.GetStays())}
			flow.Detail, flow.DeniedBy = f.GetDetail(), f.GetDeniedBy()
			if s == before {
				flow.RPSBefore = f.GetPerSecond()
			} else {
				flow.RPSBefore, flow.RPS = all[key(f)].RPSBefore, f.GetPerSecond()
			}
			all[key(f)] = flow
		}
	}
	for _, k := range slices.Sorted(maps.Keys(all)) {
		doc.Flows = append(doc.Flows, all[k])
	}
	for _, host := range slices.Sorted(maps.Keys(last.GetSessions())) {
		doc.Sessions = append(doc.Sessions, drainSessionDoc{host, last.GetSessions()[host]})
	}
	return doc
}

func (d drainDoc) print(p *terminal.Printer) {
	if len(d.Unreachable) > 0 {
		p.Progressf("warning: these clusters are not connected, and follow when they are: %s", hint.Several(d.Unreachable, mostNamed))
	}
	what, state := "cluster "+cmp.Or(d.Cluster, "(in no federation)"), "drained"
	if s := d.Service; s != nil {
		what = fmt.Sprintf("service %s/%s in %s", s.Namespace, s.Name, what)
		if !d.Complete {
			state = "not fully drained"
		}
	}
	if !d.Drained {
		p.Printf("%s is not drained\n", what)
		return
	}
	rps, sessions := 0.0, uint64(0)
	for _, f := range d.Flows {
		rps += f.RPS
	}
	for _, s := range d.Sessions {
		sessions += s.Open
	}
	p.Printf("%s is %s; it still gets %.1f requests/s and has %d open TCP sessions\n", what, state, rps, sessions)
	if d.Service != nil {
		d.Service.print(p, d)
	}
	if names := terminal.Map(d.Carried, func(m command.CarriedMember) string { return m.Name }); len(names) > 0 {
		p.Printf("as a hub, it also still carries the traffic to %s\n", terminal.Clean(hint.Several(names, mostNamed)))
	}
}

// printDrainPreview prints one row for all clusters whose traffic for a host has the same outcome.
func printDrainPreview(p *terminal.Printer, s *adminrpc.DrainStatusResponse) {
	type row struct{ host, to, stays string }
	from, rps := map[row][]string{}, map[row]float64{}
	for _, f := range s.GetFlows() {
		r := row{f.GetHost(), hint.Several(f.GetTo(), mostNamed), cmp.Or(stayReasons[f.GetStays()], f.GetStays())}
		from[r], rps[r] = append(from[r], cmp.Or(f.GetFrom(), "unknown")), rps[r]+f.GetPerSecond()
	}
	grid := terminal.NewGrid("HOST", "FROM", "REQUESTS/S", "MOVES TO", "STAYS BECAUSE")
	for _, r := range slices.SortedFunc(maps.Keys(from), func(a, b row) int {
		return cmp.Or(cmp.Compare(a.host, b.host), cmp.Compare(a.to, b.to), cmp.Compare(a.stays, b.stays))
	}) {
		slices.Sort(from[r])
		grid.Row(r.host, hint.Several(from[r], mostNamed), fmt.Sprintf("%.1f", rps[r]), r.to, r.stays)
	}
	grid.Print(p, "no client uses a service of this cluster")
	for _, f := range s.GetFlows() {
		if f.GetDetail() != "" {
			p.Printf("%s\n", terminal.Clean(fmt.Sprintf("%s from %s stays because of %s", f.GetHost(), f.GetFrom(), f.GetDetail())))
		}
	}
	for _, host := range slices.Sorted(maps.Keys(s.GetSessions())) {
		p.Printf("%s\n", drainSessionDoc{host, s.GetSessions()[host]})
	}
	if assumed := s.GetAssumed(); len(assumed) > 0 && s.GetService() == nil {
		p.Printf("these clusters did not report their routes, which can pin more traffic: %s\n", hint.Several(assumed, mostNamed))
	}
}

// drainWaitsFor returns what keeps a drain or undrain from being complete, or "".
func drainWaitsFor(s *adminrpc.DrainStatusResponse) string {
	var parts, moving []string
	if pending := s.GetPending(); len(pending) > 0 {
		parts = append(parts, "an acknowledgement from "+hint.Several(pending, mostNamed))
	}
	if !s.GetDrained() {
		return strings.Join(parts, "")
	}
	for _, f := range s.GetFlows() {
		if f.GetStays() == "" && f.GetPerSecond() > 0 {
			moving = append(moving, fmt.Sprintf("%s from %s (%.1f/s)", f.GetHost(), f.GetFrom(), f.GetPerSecond()))
		}
		if report := "a report from " + f.GetFrom(); f.GetStays() == noReport && f.GetRecent() && !slices.Contains(parts, report) {
			parts = append(parts, report)
		}
	}
	if len(moving) > 0 {
		parts = append(parts, "requests to leave: "+terminal.Clean(hint.Several(moving, 3)))
	} else if !s.GetMeasured() {
		parts = append(parts, "the proxies' next metrics reports")
	}
	return strings.Join(parts, ", and ")
}

// drainDenials lists the traffic that a drain has moved into a denial, or returns "".
func drainDenials(s *adminrpc.DrainStatusResponse) string {
	var all []string
	for _, f := range s.GetFlows() {
		if by := f.GetDeniedBy(); s.GetDrained() && len(by) > 0 {
			all = append(all, fmt.Sprintf("%s from %s is denied in %s", f.GetHost(), f.GetFrom(), hint.Several(by, mostNamed)))
		}
	}
	return terminal.Clean(hint.Several(all, mostNamed))
}
