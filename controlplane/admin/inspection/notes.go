package inspection

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule"
)

// note is a caveat of a suggestion, or the reason why there is none. The dashboard translates it by its code.
type note struct{ code, text string }

var (
	noteElsewhere = note{"elsewhere", "The service runs only in other clusters: {names}. " +
		"Only they know its policies and plaintext clients, so ask one of them."}
	noteNoSidecar = note{"noSidecar", "No instance of the service has a sidecar in this cluster, so no sidecar reports its clients."}
	noteSelector  = note{"noSelector", "The service has no selector, so a policy cannot select exactly its workloads."}

	noteNoTraffic = note{"noTraffic", "This period has no traffic that a policy can allow. The policy has no rules, and allows nothing."}
	noteShort     = note{"short", "The control plane's metrics cover only {names}. Earlier clients are listed, without their counts, " +
		"only if a running sidecar of the service or another cluster remembers them. " +
		"The others need the control plane's --prometheus-url and a --window."}
	noteForgot = note{"forgot", "Clients from before the control plane started may be missing, because these sidecars did not report them: " +
		"{names}."}
	noteUnnamed  = note{"unnamed", "The metrics store was full and dropped the names of some clients, so clients may be missing."}
	noteOffline  = note{"offline", "Clients may be missing, because these sidecars are not connected: {names}."}
	noteDisabled = note{"disabled", "Clients may be missing, because a Telemetry resource disables or changes server metrics of: {names}."}
	noteBare     = note{"bare", "These instances have no sidecar, so they report no clients and enforce no policy: {names}."}
	noteHidden   = note{"hidden", "These clusters hide their clients that another exporter serves: {names}. " +
		"A policy without them denies them after a failover. An ObserverGrant with traces in those clusters reveals them."}
	noteSilent = note{"silent", "These clusters did not respond: {names}. " +
		"Their clients that another exporter serves are missing."}
	noteRemembered = note{"remembered", "These clusters did not respond: {names}. " +
		"Their clients that another exporter serves are from their last report."}
	notePartial    = note{"partial", "These clusters reported only some of their clients, or a shorter period: {names}."}
	noteExporters  = note{"exporters", "These clusters also serve the service, and each needs its own policy: {names}."}
	notePrometheus = note{"prometheus", "The query to Prometheus failed, so older traffic is missing."}
	noteIncomplete = note{"incomplete", "Prometheus reported that its response is incomplete, so clients may be missing."}
	noteIdleLimit  = note{"idleLimit", "Only some of the identities without traffic are listed. Use isthmus authz check for the others."}

	notePlaintext = note{"plaintext", "Plaintext clients have no identity, so the policy denies them. Their calls in this period: {names}. " +
		"Give them a sidecar before you enforce it."}
	noteDenied = note{"denied", "These clients are not allowed, because they were denied or are denied now: {names}."}
	noteKept   = note{"kept", "These clients are left to the existing ALLOW policies, whose conditions a new rule could lift: {names}. " +
		"Keep those policies."}
	noteUnnameable = note{"unnameable", "The policy denies these clients, because it cannot name them exactly: {names}."}
	noteGateway    = note{"gateway", "Allowing a gateway allows every client that the gateway forwards: {names}."}
	noteEdge       = note{"edge", "Allowing an edge proxy allows every pod without a sidecar in its cluster: {names}."}
	noteExisting   = note{"existing", "ALLOW policies add up. Clients that these policies allow stay allowed until you delete them: {names}."}
	noteShared     = note{"shared", "The policy also applies to other services of the same workloads, and includes their clients: {names}."}
	noteRoot       = note{"root", "This is a root namespace, so the policy applies to workloads with these labels in every namespace."}
)

// The notes that only a preview has.
var (
	noteNoEffect       = note{"noEffect", "No workload that was checked would have other policies through {names}."}
	noteIdle           = note{"idle", "No client of these workloads was observed: {names}."}
	noteRecalled       = note{"recalled", "Clients from before the control plane started were checked too, without counts, for: {names}."}
	noteTooMany        = note{"tooMany", "There are too many clients, so not all were checked for: {names}."}
	noteGatewayClients = note{"gatewayClients", "The clients of these gateways were not checked, because metrics do not name them: {names}."}
	noteGone           = note{"gone", "These workloads used passthrough, but were not checked, because they are not running: {names}."}
	noteAddresses      = note{"addresses", "Only the passthrough addresses that one instance has used in the last seconds are known for: " +
		"{names}."}

	noteExporterHidden = note{"hidden", "Not checked: this exporter of {names} hides its clients. " +
		"Run the command there, or ask for an ObserverGrant with callers and traces."}
	noteExporterSilent  = note{"silent", "Not checked: this exporter of {names} did not respond, or runs an earlier release."}
	noteExporterPartial = note{"partial", "This exporter of {names} reported only some of its clients."}
	noteExporterInvalid = note{"invalid", "Some workloads were not checked, because the report of {names} could not be evaluated."}
)

const (
	// spanSlack is by how much a window's span may differ from the request because of the store's resolution.
	spanSlack = 30 * time.Second
	maxNames  = 10
)

func (n note) about(names ...string) *adminrpc.AccessNote {
	names = union(names)
	if more := len(names) - maxNames; more > 0 {
		names = append(names[:maxNames], "+"+strconv.Itoa(more))
	}
	subject := strings.Join(names, ", ")
	text := strings.Replace(n.text, "{names}", subject, 1)
	return &adminrpc.AccessNote{Code: n.code, Subject: subject, Text: text, Gap: slices.Contains(gaps, n)}
}

// gaps are the notes that say that clients may be missing or out of date.
var gaps = []note{
	noteShort, noteForgot, noteHidden, noteSilent, noteRemembered, notePartial, noteUnnamed, noteOffline, noteDisabled, noteBare,
	notePrometheus, noteIncomplete,
}

// aboutSuggestion reports whether a note matters only if there is a suggestion.
func aboutSuggestion(n *adminrpc.AccessNote) bool { return !n.GetGap() }

func (r *report) note(n note) { r.notes = append(r.notes, n.about()) }

// noteAbout adds a note unless there are no names.
func (r *report) noteAbout(n note, names []string) {
	if len(names) > 0 {
		r.notes = append(r.notes, n.about(names...))
	}
}

// obstacle returns why no policy can be suggested, or nil.
func (r *report) obstacle() *adminrpc.AccessNote {
	switch others := r.otherExporters(); {
	case len(r.instances) == 0 && len(others) > 0:
		return noteElsewhere.about(others...)
	case len(r.targets) == 0:
		return noteNoSidecar.about()
	case len(r.service.Selector) == 0:
		return noteSelector.about()
	}
	return nil
}

func (r *report) otherExporters() (out []string) {
	if imported := r.mesh.Snapshot.Imports.At(r.name); imported != nil {
		for _, e := range imported.Exporters {
			if e.Cluster != r.self {
				out = append(out, string(e.Cluster))
			}
		}
	}
	return out
}

// blindSpot returns why an instance reports no clients. blind is false if it does.
func blindSpot(s *world.Snapshot, w *mesh.Workload, connected map[string]bool) (_ note, blind bool) {
	switch {
	case w.Bare:
		return noteBare, true
	case !connected[w.Name.String()]:
		return noteOffline, true
	}
	return noteDisabled, hidesMetrics(s, w)
}

func hidesMetrics(s *world.Snapshot, w *mesh.Workload) bool {
	said := rule.SaidFor(s.Injected(w).LabelSets(), rule.LevelsOf(w.Name.Namespace, s.Mesh, s.Reports.At))
	return len(said.Told(s.Mesh, traffic.Metrics()).Server.Counts) > 0
}

// noteCoverage notes what the metrics and the selector do not cover.
func (r *report) noteCoverage(asked time.Duration, seen observation, connected map[string]bool) {
	s, names := r.mesh.Snapshot, map[note][]string{}
	if span := seen.window.Span; span < asked-spanSlack {
		r.noteAbout(noteShort, []string{span.Round(time.Second).String()})
	}
	for _, w := range seen.forgetful {
		names[noteForgot] = append(names[noteForgot], w.Name.Name)
	}
	for _, w := range r.instances {
		if n, blind := blindSpot(s, w, connected); blind {
			names[n] = append(names[n], w.Name.Name)
		}
		if serving := s.Serving.At(w.Name); serving != nil {
			for _, service := range serving.Services {
				if service.Name != r.name && service.Name.Namespace == r.name.Namespace {
					names[noteShared] = append(names[noteShared], service.Name.Name)
				}
			}
		}
	}
	for _, n := range []note{noteForgot, noteBare, noteOffline, noteDisabled, noteShared} {
		r.noteAbout(n, names[n])
	}
	r.noteAbout(noteExporters, r.otherExporters())
	if s.IsRoot(r.name.Namespace) {
		r.note(noteRoot)
	}
}

// noteClients explains each client with traffic that the policy omits, or that stands for other clients.
func (r *report) noteClients(clients []*adminrpc.AccessClient) {
	names, suggested := map[note][]string{}, false
	for _, c := range clients {
		var n note
		name, included := c.GetPrincipal(), len(c.GetSuggestedPorts()) > 0
		suggested = suggested || included
		switch {
		case c.GetKind() == kindPlaintext && c.GetServed() > 0:
			n, name = notePlaintext, strconv.FormatFloat(c.GetServed(), 'f', 0, 64)
		case name == "" || c.GetServed()+c.GetDenied() == 0:
			continue
		case c.GetServed() == 0 || c.GetVerdict() == denied:
			n = noteDenied
		case !r.nameable(c):
			n = noteUnnameable
		case len(c.GetSuggestedPorts()) < len(r.clients[identity{principal: name}].ports):
			n = noteKept
		case c.GetKind() == kindGateway:
			n = noteGateway
		case c.GetKind() == kindEdge:
			n = noteEdge
		}
		names[n] = append(names[n], name)
	}
	if !suggested {
		r.notes = slices.Insert(r.notes, 0, noteNoTraffic.about())
	}
	for _, n := range []note{notePlaintext, noteDenied, noteKept, noteUnnameable, noteGateway, noteEdge} {
		r.noteAbout(n, names[n])
	}
}

func (r *report) notePolicies(policies []*adminrpc.ObjectLink) {
	var names []string
	for _, p := range policies {
		if p.GetAction() != actionAllow || p.GetDryRun() {
			continue
		}
		name := p.GetNamespace() + "/" + p.GetName()
		if !r.visible(p.GetNamespace()) {
			name = "(hidden)"
		}
		names = append(names, name)
	}
	r.noteAbout(noteExisting, names)
}
