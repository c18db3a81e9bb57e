package problems

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/adminjson"
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// mostClients are named in a problem.
const mostClients = 5

// Destination is a service or host whose calls failed or were denied in the last minute. It is immutable.
type Destination struct {
	stat.Service
	problem   *adminpb.Problem
	diagnosis *adminpb.Diagnosis
}

// harmed narrows a window to the destinations that have any failure or denial, which are usually few.
func harmed(w telemetry.Window, reported []observe.Row) (_ telemetry.Window, found bool) {
	names := map[stat.Service]bool{}
	for r := range w.Rows() {
		if r.Service != "" && (r.Denied > 0 || r.Ended() > 0 && r.Failed()) {
			names[stat.ServiceOf(r.Service)] = true
		}
	}
	for i := range reported {
		names[stat.ServiceOf(reported[i].Service)] = true
	}
	return w.Only(func(r *telemetry.Row) bool { return names[stat.ServiceOf(r.Service)] }), len(names) > 0
}

func callsOf(r *telemetry.Row) health.Calls { return stat.CallsOf(r) }

func add(a, b health.Calls) health.Calls {
	a.Add(&b)
	return a
}

// tally is the calls to one destination.
type tally struct {
	clients map[traffic.Party]health.Calls
	denial  *adminpb.Denial // the most frequent one
}

// Failing returns the destinations in trouble. seen and reported cover the last minute.
func Failing(seen stat.Seen, reported []observe.Row) (out []Destination) {
	w, found := harmed(seen.Window, reported)
	if !found {
		return nil
	}
	seen.Window, seen.Reported = w, reported
	all := map[stat.Service]*tally{}
	count := func(to stat.Service, client traffic.Party, c health.Calls) *tally {
		t := cmp.Or(all[to], &tally{clients: map[traffic.Party]health.Calls{}})
		client.Principal = ""
		all[to], t.clients[client] = t, add(t.clients[client], c)
		return t
	}
	edges, _ := stat.Choice{}.Of(stat.Edges(seen, stat.ByWorkload))
	for e := range edges {
		t := count(e.Service, e.Source, e.Calls())
		if causes := e.Denials.Message().GetCauses(); len(causes) > 0 && causes[0].GetNumber() > t.denial.GetNumber() {
			t.denial = causes[0]
		}
	}
	completeRemote(all, w.Self)
	index := stat.NewDiagnosis(w, reported)
	for name, t := range all {
		if p := t.judge(name); p != nil && name.Name != "" {
			d := Destination{name, p, index.Of(name)}
			p.Cause = cmp.Or(p.Cause, d.cause())
			out = append(out, d)
		}
	}
	slices.SortFunc(out, func(a, b Destination) int { return cmp.Compare(a.problem.GetId(), b.problem.GetId()) })
	return out
}

// completeRemote adds the successes of a cluster's named clients to its unnamed ones, whose failures may be theirs.
func completeRemote(all map[stat.Service]*tally, self mesh.ClusterName) {
	for _, t := range all {
		for client, c := range t.clients {
			unnamed := traffic.Party{Cluster: client.Cluster}
			if _, found := t.clients[unnamed]; found && client != unnamed && client.Cluster != self {
				t.clients[unnamed] = add(t.clients[unnamed], c)
				delete(t.clients, client)
			}
		}
	}
}

// judge returns the destination's problem, or nil. One client is enough, however many others are served.
func (t *tally) judge(name stat.Service) *adminpb.Problem {
	var whole health.Calls
	var failed, denied []traffic.Party
	for client, c := range t.clients {
		whole = add(whole, c)
		// Failures that began half a minute ago concern half of the window's calls.
		if (health.Calls{Number: c.Number / 2, Errors: c.Errors}).State() == health.Failing {
			failed = append(failed, client)
		} else if c.Refused() >= health.Few && (health.Calls{Number: c.Number / 2, Denied: c.Refused()}).State() == health.Denying {
			denied = append(denied, client)
		}
	}
	p := &adminpb.Problem{
		Id: "calls/" + nameOf(name), Severity: adminjson.Warning, Services: []string{nameOf(name)}, Next: statCommand(name),
		Requests: whole.Number, Errors: whole.Errors,
	}
	clients, verb := failed, "failed"
	switch {
	case whole.State() == health.Failing:
		p.Severity = adminjson.Critical
	case len(failed) > 0 || whole.Errors >= health.Few && (health.Calls{Number: whole.Number, Errors: whole.Errors}).State() != health.Well:
	case len(denied) > 0:
		p.Id, p.Requests, p.Errors = "denials/"+nameOf(name), max(whole.Number, whole.Refused()), whole.Refused()
		p.Cause, clients, verb = strings.TrimSpace("denied by "+t.denial.GetReason()+" "+t.denial.GetPolicy()), denied, "were denied"
	default:
		return nil
	}
	p.Summary = fmt.Sprintf("%d of %d calls to %s %s in the last minute", p.GetErrors(), p.GetRequests(), inWords(name), verb)
	slices.SortFunc(clients, func(a, b traffic.Party) int {
		x, y := t.clients[a], t.clients[b]
		return cmp.Or(cmp.Compare(y.Errors+y.Refused(), x.Errors+x.Refused()), cmp.Compare(clientName(a), clientName(b)))
	})
	for _, c := range clients[:min(len(clients), mostClients)] {
		p.Clients = append(p.Clients, clientName(c))
	}
	return p
}

// cause describes the most frequent failure.
func (d *Destination) cause() string {
	if len(d.diagnosis.GetFailures()) == 0 {
		return ""
	}
	f := d.diagnosis.GetFailures()[0]
	text := f.GetCause().GetText()
	if detail := strings.TrimSpace(f.GetCause().GetStatus() + " " + f.GetCause().GetFlags()); detail != "" {
		text += " (" + detail + ")"
	}
	if f.GetBackend() != "" {
		text += " at " + nameOf(stat.Service{Namespace: f.GetBackendNamespace(), Name: f.GetBackend()})
	}
	if f.GetCluster() != "" {
		text += " in " + f.GetCluster()
	}
	return text
}

func nameOf(s stat.Service) string { return strings.TrimPrefix(s.Namespace+"/"+s.Name, "/") }

// inWords replaces the names of Envoy clusters that stand for unknown destinations.
func inWords(s stat.Service) string {
	if s.Namespace == "" && strings.HasSuffix(s.Name, "Cluster") {
		return "addresses outside the mesh"
	}
	return nameOf(s)
}

func clientName(c traffic.Party) string {
	switch {
	case c.Cluster == "":
		return "unidentified clients"
	case c.Workload == "":
		return "clients in " + string(c.Cluster)
	}
	return fmt.Sprintf("%s/%s in %s", c.Namespace, c.Workload, c.Cluster)
}

func statCommand(s stat.Service) string {
	if s.Namespace == "" {
		return "isthmus edges"
	}
	return fmt.Sprintf("isthmus stat service %s -n %s --why", s.Name, s.Namespace)
}
