package inspection

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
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
	noteScope     = note{"scope", "Some clients are in namespaces that you may not see. A policy without them would deny them."}

	noteNoTraffic = note{"noTraffic", "This period has no traffic that a policy can allow. The policy has no rules, and allows nothing."}
	noteShort     = note{"short", "The metrics cover only {names}. Older ones need the control plane's --prometheus-url and a --window."}
	noteUnnamed   = note{"unnamed", "The metrics store was full and dropped the names of some clients, so clients may be missing."}
	noteOffline   = note{"offline", "Clients may be missing, because these sidecars are not connected: {names}."}
	noteDisabled  = note{"disabled", "Clients may be missing, because a Telemetry resource disables or changes server metrics of: {names}."}
	noteBare      = note{"bare", "These instances have no sidecar, so they report no clients and enforce no policy: {names}."}
	noteHidden    = note{"hidden", "These clusters hide their clients that another exporter serves: {names}. " +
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
	return &adminrpc.AccessNote{Code: n.code, Subject: subject, Text: strings.Replace(n.text, "{names}", subject, 1)}
}

// aboutSuggestion reports whether a note matters only if there is a suggestion. The others say that the list of clients has gaps.
func aboutSuggestion(n *adminrpc.AccessNote) bool {
	gaps := []string{noteHidden.code, noteSilent.code, noteRemembered.code, notePartial.code, noteUnnamed.code}
	return !slices.Contains(gaps, n.GetCode())
}

func (r *report) note(n note) { r.notes = append(r.notes, n.about()) }

// noteAbout adds a note unless there are no names.
func (r *report) noteAbout(n note, names []string) {
	if len(names) > 0 {
		r.notes = append(r.notes, n.about(names...))
	}
}

// obstacle returns why no policy can be suggested, or nil.
func (r *report) obstacle(complete bool) *adminrpc.AccessNote {
	switch others := r.otherExporters(); {
	case len(r.instances) == 0 && len(others) > 0:
		return noteElsewhere.about(others...)
	case len(r.targets) == 0:
		return noteNoSidecar.about()
	case len(r.service.Selector) == 0:
		return noteSelector.about()
	case !complete:
		return noteScope.about()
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

// noteCoverage notes what the metrics and the selector do not cover.
func (r *report) noteCoverage(asked, span time.Duration, connected map[string]bool) {
	s := r.mesh.Snapshot
	if span < asked-spanSlack {
		r.noteAbout(noteShort, []string{span.Round(time.Second).String()})
	}
	var bare, offline, disabled, shared []string
	for _, w := range r.instances {
		said := rule.SaidFor(s.Injected(w).LabelSets(), rule.LevelsOf(w.Name.Namespace, s.Mesh, s.Reports.At))
		switch {
		case w.Bare:
			bare = append(bare, w.Name.Name)
		case !connected[w.Name.String()]:
			offline = append(offline, w.Name.Name)
		case len(said.Told(s.Mesh, traffic.Metrics()).Server.Counts) > 0:
			disabled = append(disabled, w.Name.Name)
		}
		if serving := s.Serving.At(w.Name); serving != nil {
			for _, service := range serving.Services {
				if service.Name != r.name && service.Name.Namespace == r.name.Namespace {
					shared = append(shared, service.Name.Name)
				}
			}
		}
	}
	r.noteAbout(noteBare, bare)
	r.noteAbout(noteOffline, offline)
	r.noteAbout(noteDisabled, disabled)
	r.noteAbout(noteShared, shared)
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
		case name == "" || c.GetServed()+c.GetDenied() == 0 || !r.visible(c.GetNamespace()):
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
