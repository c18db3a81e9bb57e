package admin

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/checks"
	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// Check looks at everything this control plane needs, and says what to do. Of the past it has what was remembered, and nothing that takes a look.
func (s *meshServer) Check(ctx context.Context, request *adminpb.CheckRequest) (*adminpb.CheckResponse, error) {
	if request.GetAtUnixMs() != 0 {
		return s.checkPast(ctx, request)
	}
	snapshot := s.config.State.Snapshot()
	slow := s.slowChecks(ctx, request.GetRecent())
	var proxies []*adminpb.Proxy
	out := []health.Check{slow.registry, checkState(snapshot), checkMembership(snapshot), s.checkPeers(&moment{snapshot: snapshot}),
		checkServices(snapshot, time.Now())}
	if s.config.Proxies != nil {
		// A gateway's entry is in the registry alone; where that cannot be read, the state knows the workloads.
		proxies = withAbsent(snapshot, s.config.Proxies.Proxies())
		out = append(out, checkProxies(expectedProxies(snapshot, slow.proxies), proxies))
		out = append(out, checks.Rejected(snapshot)...)
		out = append(out, checks.Versions(version.String(), s.config.Proxies.Proxies())...)
	}
	var calls telemetry.Window
	if s.config.Proxies != nil && s.config.Telemetry.Traffic != nil && snapshot.Trust != nil {
		now := time.Now()
		out = append(out, checkTraffic(s.config.Proxies.Proxies(), now, s.config.Telemetry.Traffic.Window(now, 0).Heard[snapshot.Trust.Self]))
		calls = s.config.Telemetry.Traffic.Window(now, checks.CallsWindow)
		out = slices.Concat(out, checks.Calls(calls), checks.GatewayPods(calls), checks.Denials(s.config.Telemetry.Traffic.Window(now, usualWindow)))
	}
	own := len(out)
	for _, c := range slow.others {
		// A platform that knows what the cluster waits for replaces the general check.
		if i := slices.IndexFunc(out[:own], func(general health.Check) bool { return general.ID == c.ID }); i >= 0 {
			out[i] = c
		} else {
			out = append(out, c)
		}
	}
	markConsequences(out, snapshot, time.Now(), calls)
	response := &adminpb.CheckResponse{Checks: adminrpc.Checks(out)}
	if request.GetProblems() {
		response.Problems = s.problems(ctx, &moment{snapshot: snapshot, traffic: s.config.Telemetry.Traffic}, out, proxies)
	}
	return response, nil
}

func (s *meshServer) checkPast(ctx context.Context, request *adminpb.CheckRequest) (*adminpb.CheckResponse, error) {
	m, err := s.config.moment(request)
	if err != nil {
		return nil, err
	}
	standing, err := decoded(m.then.Proxies, &adminpb.ProxyStatusResponse{})
	if err != nil {
		return nil, err
	}
	out := []health.Check{
		checkState(m.snapshot), checkMembership(m.snapshot), s.checkPeers(m), checkServices(m.snapshot, m.now()), checkProxies(expectedProxies(m.snapshot, 0), standing.GetProxies()),
	}
	markConsequences(out, m.snapshot, m.now(), telemetry.Window{})
	response := &adminpb.CheckResponse{Checks: adminrpc.Checks(out)}
	if request.GetProblems() {
		response.Problems = s.problems(ctx, m, out, standing.GetProxies())
	}
	return response, nil
}

// checkRegistry also counts the proxies that are registered.
func (s *meshServer) checkRegistry(ctx context.Context) (check health.Check, proxies int) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	objects, _, err := s.config.Registry.List(ctx, config.Query{})
	if err != nil {
		return health.Check{ID: "registry", Status: health.Fail, Message: err.Error(), Hint: "check the control plane's log, and the disk that holds its data directory"}, 0
	}
	for _, o := range objects {
		if o.Name.Kind == config.KindWorkloadEntry && bytes.Contains(o.JSON, []byte(`"`+config.AnnotationProxy+`"`)) &&
			!bytes.Contains(o.JSON, []byte(`"`+config.AnnotationProxy+`":"istio"`)) {
			proxies++
		}
	}
	return health.Check{ID: "registry", Status: health.OK, Message: fmt.Sprintf("%d objects", len(objects))}, proxies
}

func checkState(snapshot *world.Snapshot) health.Check {
	if !snapshot.Ready {
		return health.Check{ID: "state", Status: health.Fail, Message: "the control plane has not loaded its state yet, so proxies get no configuration", Hint: "wait a moment; if this persists, check the control plane's log"}
	}
	broken := 0
	for _, findings := range snapshot.Findings.All() {
		if config.HasError(*findings) {
			broken++
		}
	}
	if broken > 0 {
		return health.Check{ID: "state", Status: health.Warn, Message: fmt.Sprintf("%d resources are ignored because they have errors", broken), Hint: "list the errors: isthmus analyze"}
	}
	return health.Check{ID: "state", Status: health.OK, Message: fmt.Sprintf("%d services, %d workloads", snapshot.Services.Len(), snapshot.Workloads.Len())}
}

func checkMembership(snapshot *world.Snapshot) health.Check {
	t := snapshot.Trust
	if t == nil {
		return health.Check{ID: "federation", Status: health.Warn, Message: "this cluster is not in a federation and is waiting to join one",
			Hint: "join one with 'isthmus cluster join'; a member that has lost its state must restore a backup or rejoin " +
				"(docs/operations/recover.md); only if no federation exists yet, create one with 'isthmus cluster init'"}
	}
	if _, ok := t.Member(t.Self); !ok {
		return health.Check{ID: "federation", Status: health.Fail, Message: fmt.Sprintf("cluster %s is no longer a member of the federation", t.Self), Hint: "create a join token on the authority cluster and join again"}
	}
	return health.Check{ID: "federation", Status: health.OK, Message: fmt.Sprintf("%s in %s, %d members, document %d.%d", t.Self, t.Federation, len(t.Members), t.Term, t.Seq)}
}

// mostUnanswered services are named.
const mostUnanswered = 5

// unready returns the services that have instances, none of which is ready in any cluster. One without any may not have started yet.
func unready(snapshot *world.Snapshot, now time.Time) (out []*adminpb.Service) {
	for _, s := range services(snapshot, namesOf(snapshot, nil), now) {
		total, healthy := uint32(0), uint32(0)
		for _, c := range s.GetClusters() {
			total, healthy = total+c.GetTotal(), healthy+c.GetHealthy()
		}
		if total > 0 && healthy == 0 {
			out = append(out, s)
		}
	}
	return out
}

func checkServices(snapshot *world.Snapshot, now time.Time) health.Check {
	var silent []string
	for _, s := range unready(snapshot, now) {
		silent = append(silent, s.GetNamespace()+"/"+s.GetName())
	}
	if len(silent) == 0 {
		return health.Check{ID: "services", Status: health.OK, Message: "every service with endpoints has at least one ready endpoint"}
	}
	return health.Check{ID: "services", Status: health.Warn, Message: "no ready endpoint in any cluster for " + hint.Several(silent, mostUnanswered),
		Hint: "'isthmus events' shows when this began, and 'isthmus service list' shows where the endpoints are"}
}

// expectedProxies returns how many proxies should be connected, given the number of WorkloadEntries. None can connect before the
// cluster has joined a federation.
func expectedProxies(snapshot *world.Snapshot, entries int) int {
	if snapshot.Trust == nil {
		return 0
	}
	n := 0
	for _, w := range snapshot.Workloads.All() {
		if hasProxy(w) {
			n++
		}
	}
	return max(n, entries)
}

// hasProxy is false for an unregistered machine, which may have the sidecar of another mesh.
func hasProxy(w *mesh.Workload) bool { return !w.Bare && (!w.Machine || w.UID != "") }

// withAbsent adds the proxies of started workloads that the xDS server does not know. It forgets lost proxies at a restart.
func withAbsent(snapshot *world.Snapshot, proxies []*adminpb.Proxy) []*adminpb.Proxy {
	known, all := make(map[string]bool, len(proxies)), slices.Clone(proxies)
	for _, p := range proxies {
		known[p.GetInstance()] = true
	}
	for name, w := range snapshot.Workloads.All() {
		if snapshot.Trust != nil && hasProxy(w) && (w.Ready || w.Failed) && !w.Terminating && !known[name.String()] {
			all = append(all, &adminpb.Proxy{Instance: name.String()})
		}
	}
	return all
}

// checkProxies looks at what proxies have taken. When none of the registered ones is connected, it is not them who are
// away.
func checkProxies(registered int, all []*adminpb.Proxy) health.Check {
	var refused, behind []string
	connected := 0
	for _, p := range all {
		if p.GetConnected() {
			connected++
		}
		switch {
		case p.GetNack() != "":
			refused = append(refused, p.GetInstance())
		case !p.GetConnected() || !proxies.Synced(p):
			behind = append(behind, p.GetInstance())
		}
	}
	slices.Sort(refused)
	slices.Sort(behind)
	switch {
	case registered > 0 && connected == 0:
		return health.Check{ID: "proxies", Status: health.Fail, Message: fmt.Sprintf("none of the %d registered proxies is connected", registered),
			Hint: "proxies reconnect within a minute of a control plane restart; if they do not, check a proxy's log (restart any workload whose certificate expired more than a week ago)"}
	case len(refused) > 0:
		return health.Check{ID: "proxies", Status: health.Fail, Message: "proxies rejected their configuration: " + hint.Several(refused, 10), Hint: "'isthmus proxy status' shows the reason; please report this as a bug"}
	case len(behind) > 0:
		return health.Check{ID: "proxies", Status: health.Warn, Message: "proxies are not synced: " + hint.Several(behind, 10), Hint: "'isthmus proxy status' shows which resources are stale"}
	}
	return health.Check{ID: "proxies", Status: health.OK, Message: fmt.Sprintf("%d synced", len(all))}
}
