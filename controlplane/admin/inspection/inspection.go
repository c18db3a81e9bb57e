// Package inspection describes this cluster's workloads and gateways, reports who may call a service and who does, and
// suggests an AuthorizationPolicy. It evaluates no policy itself: every verdict comes from package explain.
package inspection

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/admission"
)

const (
	// retention is how long the control plane keeps metrics.
	retention = time.Hour
	// maxWindow limits a window that Prometheus completes.
	maxWindow = 366 * 24 * time.Hour
)

// Server implements adminrpc.InspectionServer. All fields but History and Inspect are required.
type Server struct {
	adminrpc.UnimplementedInspectionServer
	Snapshot func() *world.Snapshot
	Plan     func() build.Plan
	Window   func(now time.Time, d time.Duration) telemetry.Window
	Proxies  func() []*adminpb.Proxy
	Get      func(context.Context, mesh.ObjectName) (config.Stored, error)
	// Started is when this control plane began to collect metrics.
	Started time.Time
	// History completes a window from Prometheus. ok is false if Prometheus has nothing to add.
	History func(ctx context.Context, now time.Time, d time.Duration) (w telemetry.Window, ok bool, err error)
	// Ask omits the members that do not respond.
	Ask func(context.Context, []mesh.ClusterName, *peerrpc.ListClientsRequest) map[mesh.ClusterName]*peerrpc.ListClientsResponse
	// Changes collects a service's changes from all clusters.
	Changes func(context.Context, *adminrpc.ChangesRequest) *adminrpc.ServiceChangesResponse
	// Inspect queries a proxy's agent, and passes on each part of the response.
	Inspect func(ctx context.Context, proxy mesh.ProxyID, question *workloadpb.Question, take func([]byte) error) error

	last lastReports
	// recalled has the []earlierRow of each mesh.WorkloadName that has been asked. Pages poll, and the past does not change.
	recalled sync.Map
}

// report is the state of one ServiceAccess request.
type report struct {
	request  *adminrpc.ServiceAccessRequest
	mesh     explain.Mesh
	analyzer *analyze.Analyzer
	self     mesh.ClusterName
	name     mesh.ServiceName
	service  *mesh.Service // nil if the service is only imported
	// instances are all workloads that a policy with the service's selector applies to.
	instances []*mesh.Workload
	// targets are one port of one instance for each distinct set of policies.
	targets []target
	clients map[identity]*client
	notes   []*adminrpc.AccessNote
}

type target struct {
	workload *mesh.Workload
	guard    rule.Guard
	port     uint32
}

// ServiceAccess implements adminrpc.InspectionServer.
func (s *Server) ServiceAccess(ctx context.Context, q *adminrpc.ServiceAccessRequest) (*adminrpc.ServiceAccessResponse, error) {
	if q.GetWindowMs() < 0 || q.GetWindowMs() > maxWindow.Milliseconds() {
		return nil, hint.Code(status.Error(codes.InvalidArgument, "the time window is negative or longer than a year"), "usage")
	}
	r, err := s.newReport(q)
	if err != nil {
		return nil, err
	}
	now, asked := time.Now(), cmp.Or(time.Duration(q.GetWindowMs())*time.Millisecond, retention)
	window := s.window(ctx, r, now, asked)
	seen := s.recall(ctx, window, now.Add(-asked), r.instances)
	r.observe(seen.rows)
	period := seen.period(now) // that of the oldest call that any source has reported
	if members := r.importers(); len(members) > 0 {
		request := &peerrpc.ListClientsRequest{Namespace: r.name.Namespace, Name: r.name.Name, WindowMs: asked.Milliseconds()}
		reports, remembered := s.last.complete(now, members, request, s.Ask(ctx, members, request))
		period = min(max(period, r.addRemote(members, reports, period)), max(asked, period))
		r.noteAbout(noteRemembered, remembered)
	}
	if q.GetIdle() {
		r.addIdle()
	}
	out := &adminrpc.ServiceAccessResponse{
		Cluster: string(r.self), From: now.Add(-period).UTC().Format(time.RFC3339), Until: now.UTC().Format(time.RFC3339),
		Ports: r.portModes(), Clients: r.judge(ctx), Policies: policyLinks(r.analyzer, r.instances),
	}
	if err := ctx.Err(); err != nil {
		return nil, status.FromContextError(err).Err()
	}
	r.noteCoverage(asked, seen, connected(s.Proxies()))
	r.noteClients(out.Clients)
	r.notePolicies(out.Policies)
	r.restrict(out)
	if obstacle := r.obstacle(); obstacle != nil {
		out.Notes = slices.Insert(slices.DeleteFunc(r.notes, aboutSuggestion), 0, obstacle)
		return out, nil
	}
	out.Notes = r.notes
	out.PolicyYaml, err = r.suggestion(out)
	return out, err
}

// window returns the metrics of the last d. Only a request that names its window uses Prometheus, because pages poll.
func (s *Server) window(ctx context.Context, r *report, now time.Time, d time.Duration) telemetry.Window {
	if s.History != nil && r.request.GetWindowMs() != 0 {
		if w, ok, err := s.History(ctx, now, d); ok {
			if w.Warning != "" {
				r.note(noteIncomplete)
			}
			return w
		} else if err != nil {
			r.note(notePrometheus)
		}
	}
	return s.collected(now, d)
}

// collected returns this control plane's own metrics of the last d.
func (s *Server) collected(now time.Time, d time.Duration) telemetry.Window {
	w := s.Window(now, min(d, retention))
	w.Span = min(w.Span, now.Sub(s.Started)) // another cluster's first summary can backdate the store
	return w
}

func (s *Server) newReport(q *adminrpc.ServiceAccessRequest) (*report, error) {
	snapshot, name := s.Snapshot(), mesh.ServiceName{Namespace: q.GetNamespace(), Name: q.GetName()}
	if snapshot.Identity == nil {
		err := hint.Code(status.Error(codes.FailedPrecondition, "this cluster is not in a federation"), explain.CodeAlone)
		return nil, hint.Wrap(err, "create one with 'isthmus cluster init' or join one with 'isthmus cluster join'")
	}
	r := &report{
		request: q, mesh: explain.Mesh{Snapshot: snapshot, Plan: s.Plan().Step(snapshot)}, analyzer: analyze.New(snapshot),
		self: snapshot.Identity.Self, name: name, service: snapshot.Services.At(name), clients: map[identity]*client{},
	}
	r.mesh.Servers = map[mesh.WorkloadName]build.Own{}
	if r.service == nil && snapshot.Imports.At(name) == nil {
		err := hint.Code(status.Errorf(codes.NotFound, "service %s not found", name), "not_found")
		return nil, hint.Wrap(err, "list the services with isthmus service list -A, and select a namespace with -n")
	}
	if backends := snapshot.Backends.At(name); backends != nil {
		r.instances = backends.Instances
	}
	for _, w := range r.instances {
		if w.Bare || w.Kind() != mesh.Sidecar {
			continue
		}
		guard := build.Guard(snapshot, w)
		for _, port := range servedPorts(r.mesh.Snapshot, w, nil) {
			if !slices.ContainsFunc(r.targets, func(t target) bool { return t.port == port && t.guard.Same(guard) }) {
				r.targets = append(r.targets, target{w, guard, port})
			}
		}
	}
	return r, nil
}

// servedPorts returns the ports on which a workload serves one service, or all of its services if only is nil.
func servedPorts(snapshot *world.Snapshot, w *mesh.Workload, only *mesh.ServiceName) []uint32 {
	serving := snapshot.Serving.At(w.Name)
	if serving == nil {
		return nil
	}
	var out []uint32
	for _, s := range serving.Services {
		for _, p := range s.Ports {
			if n := s.TargetPortAt(w, p); n != 0 && (only == nil || *only == s.Name) {
				out = append(out, n)
			}
		}
	}
	return out
}

func (r *report) portModes() []*adminrpc.PortMode {
	type portMode struct {
		port uint32
		mode string
	}
	modes := map[portMode]bool{}
	for _, t := range r.targets {
		mode, _ := t.guard.Mode(t.port)
		modes[portMode{t.port, string(mode)}] = true
	}
	for _, w := range r.instances {
		if w.Bare {
			mode := "none"
			if admission.IsIstio(w) {
				mode = admission.IstioKey
			}
			for _, port := range servedPorts(r.mesh.Snapshot, w, &r.name) {
				modes[portMode{port, mode}] = true
			}
		}
	}
	var out []*adminrpc.PortMode
	byPort := func(a, b portMode) int { return cmp.Or(cmp.Compare(a.port, b.port), cmp.Compare(a.mode, b.mode)) }
	for _, m := range slices.SortedFunc(maps.Keys(modes), byPort) {
		out = append(out, &adminrpc.PortMode{Port: m.port, Mode: m.mode})
	}
	return out
}

// restrict removes what the viewer may not see. A service's owner sees every client that has called it.
func (r *report) restrict(out *adminrpc.ServiceAccessResponse) {
	hidden := func(c *adminrpc.AccessClient) bool {
		return c.GetPrincipal() != "" && c.GetServed()+c.GetDenied() == 0 && !r.visible(c.GetNamespace())
	}
	for _, c := range out.Clients {
		differs := func(h *adminrpc.AccessClient) bool {
			return hidden(h) && h.GetCluster() == c.GetCluster() && h.GetVerdict() != c.GetVerdict()
		}
		if c.GetKind() == kindOther && slices.ContainsFunc(out.Clients, differs) { // it now stands for the hidden ones too
			c.Verdict = conditional
		}
		if c.GetDecidedBy() != nil && !r.visible(c.GetDecidedBy().GetNamespace()) {
			c.DecidedBy = nil
		}
	}
	out.Clients = slices.DeleteFunc(out.Clients, hidden)
	out.Policies = slices.DeleteFunc(out.Policies, func(l *adminrpc.ObjectLink) bool { return !r.visible(l.GetNamespace()) })
}

func (r *report) visible(namespace string) bool {
	return !r.request.GetScoped() || slices.Contains(r.request.GetVisible(), namespace)
}

// connected returns the connected proxies as NAMESPACE/INSTANCE.
func connected(proxies []*adminpb.Proxy) map[string]bool {
	out := map[string]bool{}
	for _, p := range proxies {
		out[p.GetInstance()] = out[p.GetInstance()] || p.GetConnected()
	}
	return out
}

func (s *Server) stored(ctx context.Context, name mesh.ObjectName) (config.Stored, error) {
	o, err := s.Get(ctx, name)
	if errors.Is(err, config.ErrNotFound) {
		return o, hint.Code(status.Errorf(codes.NotFound, "%s does not exist", name), "not_found")
	} else if err != nil {
		return o, fmt.Errorf("read %s: %w", name, err)
	}
	return o, nil
}
