package problems

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/adminjson"
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// mostNamed clients, clusters or causes are named in a problem.
const mostNamed = 5

// effect is what one cause does to one service: directly, or through a dependency.
type effect struct {
	cause    cause
	service  stat.Service
	indirect bool
}

// calls traces each symptom to its cause, and lists the effects that are large enough.
func (b *builder) calls() {
	var direct, indirect []effect
	effects, own := map[effect][]*symptom{}, map[stat.Service][]*symptom{}
	for _, s := range b.Evidence.symptoms {
		if s.reason == unconfirmed && b.lostAt(s.last.Add(-2 * lookBack))[s.to] == nil {
			continue // that cluster could still report them
		}
		k := effect{cause{cluster: b.lostCause(s.root)}, s.service, s.root != s}
		if k.cause.cluster == "" {
			k.cause = cause{service: s.root.service, class: classOf(s.root.reason), scope: s.root.scope}
		}
		switch {
		case effects[k] != nil:
		case k.indirect:
			indirect = append(indirect, k)
		default:
			direct = append(direct, k)
		}
		effects[k] = append(effects[k], s)
		if !k.indirect && k.cause.cluster == "" && !s.denied {
			own[s.service] = append(own[s.service], s)
		}
	}
	for _, k := range slices.Concat(direct, indirect) {
		all := effects[k]
		v := b.Evidence.judge(all)
		if together := own[k.service]; len(together) > 0 && together[0] == all[0] {
			v.severity = b.Evidence.judge(together).severity // several small causes must not hide a failing service
		}
		p, stillLost := b.entries[k.cause], b.lostAt(b.Now)[k.cause.cluster] != nil
		switch {
		case v.severity == "" && !stillLost:
			continue
		case k.cause.cluster != "":
			p = b.cluster(k.cause.cluster)
			b.failover(k.cause.cluster, k.service).Errors += v.harmed
			p.Errors += v.harmed
		case p == nil:
			p = b.add(k.cause, b.describe(k.cause, all, v))
		case !slices.Contains(p.GetServices(), nameOf(k.service)):
			p.Services = append(p.Services, nameOf(k.service))
		}
		if v.severity == adminjson.Critical && (k.cause.cluster == "" || stillLost) {
			p.Severity = adminjson.Critical
		}
		for _, client := range v.clients {
			if len(p.GetClients()) < mostNamed && !slices.Contains(p.GetClients(), client) {
				p.Clients = append(p.Clients, client)
			}
		}
	}
}

// verdict is the weight of some symptoms of one service.
type verdict struct {
	severity      string // empty: they are no problem
	harmed, calls uint64
	clients       []string // those for which they are one, the most affected first
}

// judge applies the rule of health to the service, and to each client. One client is enough, however many others are served.
func (e *Evidence) judge(symptoms []*symptom) (v verdict) {
	t, denied := cmp.Or(e.tallies[symptoms[0].service], &tally{}), symptoms[0].denied
	harmed, tcp := map[traffic.Party]uint64{}, uint64(0)
	for _, s := range symptoms {
		v.harmed += s.n
		if s.tcp {
			tcp += s.n
		}
	}
	for client, calls := range t.clients {
		n := calls.Errors
		if denied {
			n = count(symptoms, client)
		} else if n > 0 {
			n = min(n, count(symptoms, client))
		}
		if client.Workload == "" && client.Cluster != "" {
			calls.Number = t.from[client.Cluster] // the failures of a cluster's unnamed clients may be those of its named ones
		}
		// Failures that began half a minute ago concern half of the window's calls.
		if (health.Calls{Number: calls.Number / 2, Errors: n}).State() == health.Failing {
			harmed[client] = n
		}
	}
	for _, client := range slices.SortedFunc(maps.Keys(harmed), func(a, b traffic.Party) int {
		return cmp.Or(cmp.Compare(harmed[b], harmed[a]), cmp.Compare(clientName(a), clientName(b)))
	}) {
		v.clients = append(v.clients, clientName(client))
	}
	v.calls = max(t.Number, v.harmed)
	switch state := (health.Calls{Number: v.calls, Errors: v.harmed, Excused: min(tcp, t.Excused)}).State(); {
	case !denied && state == health.Failing:
		v.severity = adminjson.Critical
	case len(harmed) > 0 || !denied && v.harmed >= health.Few && state != health.Well:
		v.severity = adminjson.Warning
	}
	return v
}

// count returns how many calls of the symptoms can be a client's. Either side may lack the name of the workload.
func count(symptoms []*symptom, client traffic.Party) (n uint64) {
	for _, s := range symptoms {
		fits := func(a, b string) bool { return a == b || !s.denied && (a == "" || b == "") }
		for c, more := range s.clients {
			if c.Cluster == client.Cluster && fits(c.Namespace, client.Namespace) && fits(c.Workload, client.Workload) {
				n += more
			}
		}
	}
	return n
}

// describe returns the entry of a cause that lies in the service of its symptoms, which are sorted by frequency.
func (b *builder) describe(key cause, symptoms []*symptom, v verdict) *adminpb.Problem {
	top, name, kind, verb := symptoms[0], nameOf(symptoms[0].service), "calls/", "failed"
	if top.denied {
		kind, verb = "denials/", "were denied"
	}
	p := &adminpb.Problem{Id: kind + name, Severity: v.severity, Services: []string{name}, Requests: v.calls, Errors: v.harmed}
	p.Next = fmt.Sprintf("isthmus stat service %s -n %s --why", top.service.Name, top.service.Namespace)
	if top.service.Namespace == "" {
		p.Next = "isthmus edges"
	}
	switch name {
	case traffic.Passthrough:
		name = "addresses outside the mesh"
	case traffic.BlackHole:
		name, p.Requests = "unknown addresses or ports", v.harmed // its other calls fail too
	}
	p.Summary = fmt.Sprintf("%d of %d calls to %s %s in the last minute", v.harmed, p.GetRequests(), name, verb)
	var causes []string
	var start time.Time
	places := map[string][]string{}
	for _, s := range symptoms {
		if s.n < top.n/10 && s.reason != stat.ReasonBlocked {
			break
		}
		if start.IsZero() || !s.first.IsZero() && s.first.Before(start) {
			start = s.first
		}
		text, place := b.words(s)
		if !slices.Contains(causes, text) {
			causes = append(causes, text)
		}
		if place != "" && !slices.Contains(places[text], place) {
			places[text] = append(places[text], place)
		}
	}
	for i, text := range causes {
		slices.Sort(places[text])
		causes[i] = strings.TrimSpace(text + " " + hint.Several(places[text], mostNamed))
	}
	p.Cause = strings.Join(causes[:min(len(causes), mostNamed)], "; ")
	p.SinceUnixMs = b.list.since(key, b.Now, func() time.Time { return start })
	return p
}

// words describes a symptom. The places of symptoms with one text are listed after it.
func (b *builder) words(s *symptom) (text, place string) {
	text = s.text
	if s.reason == "NC" && !isPeer(b.Snapshot.Trust, s.from) {
		namespace := slices.MinFunc(slices.Collect(maps.Keys(s.clients)), func(a, b traffic.Party) int {
			return cmp.Compare(a.Namespace, b.Namespace)
		}).Namespace
		if missing := analyze.MissingDestinations(b.Snapshot, mesh.ServiceName(s.service), namespace); len(missing) > 0 {
			return "a route has no destination:", hint.Several(missing, mostNamed)
		}
	}
	switch {
	case s.reason == stat.ReasonBlocked:
		return text + ":", s.backend.Name
	case s.backend.Name != "":
		text += " at " + nameOf(s.backend)
	}
	if s.to != "" {
		text += " in"
	}
	return text, string(s.to)
}

func nameOf(s stat.Service) string { return strings.TrimPrefix(s.Namespace+"/"+s.Name, "/") }

func clientName(c traffic.Party) string {
	switch {
	case c.Cluster == "":
		return "unidentified clients"
	case c.Workload == "":
		return "clients in " + string(c.Cluster)
	}
	return fmt.Sprintf("%s/%s in %s", c.Namespace, c.Workload, c.Cluster)
}
