// Package problems keeps the control plane's one list of what is wrong. Each entry is one cause, with all that it affects.
//
// [Gather] sorts the last minute's failed and denied calls into symptoms, by service, clusters and reason. [List.Of] traces
// each symptom to a lost member, to a failing dependency or to the service itself, and adds gateways and checks.
package problems

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"isthmus.dev/isthmus/api/adminjson"
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// Traffic is the store of metrics.
type Traffic interface {
	Window(now time.Time, d time.Duration) telemetry.Window
}

// Input is what a list is made of. Now may be in the past.
type Input struct {
	Now      time.Time
	Snapshot *world.Snapshot
	Checks   []health.Check
	// LostAt returns the members that the check "peers" named at a time up to Now, as far as that is known.
	LostAt   func(time.Time) []*adminpb.Cluster
	Unready  []*adminpb.Service // those that the check "services" names
	Proxies  []*adminpb.Proxy
	Traffic  Traffic // may be nil without Evidence and Gateways
	Evidence Evidence
	Gateways []Gateway

	lost map[time.Time]map[mesh.ClusterName]*adminpb.Cluster // results of LostAt
}

// List remembers what successive lists need of each other. The zero value is ready.
type List struct {
	mu       sync.Mutex // guards the rest
	made     time.Time  // of the latest list
	episodes map[any][]episode
	outages  map[stat.Service]outage
}

// cause identifies an entry: a lost member, one class of a service's failures, or the ID of any other problem.
type cause struct {
	cluster          mesh.ClusterName
	service          stat.Service
	class, scope, id string
}

// builder makes one list.
type builder struct {
	*Input
	list    *List
	unready map[stat.Service]*adminpb.Service
	entries map[cause]*adminpb.Problem
	ids     map[string]int
	items   []*adminpb.Problem
}

// Of returns the list at in.Now, in no particular order.
func (l *List) Of(in *Input) *adminpb.ProblemList {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.episodes == nil {
		l.episodes = map[any][]episode{}
	}
	b := &builder{in, l, map[stat.Service]*adminpb.Service{}, map[cause]*adminpb.Problem{}, map[string]int{}, nil}
	for _, s := range in.Unready {
		b.unready[stat.Service{Namespace: s.GetNamespace(), Name: s.GetName()}] = s
	}
	for name := range in.lostAt(in.Now) {
		b.cluster(name)
	}
	b.calls()
	b.endpoints()
	b.checks(b.gateways())
	for _, p := range b.items {
		listFailovers(p)
	}
	if in.Now.After(l.made) {
		l.made = in.Now
	}
	for key, all := range l.episodes {
		l.episodes[key] = slices.DeleteFunc(all, func(e episode) bool { return l.made.Sub(e.until) > time.Hour })
	}
	maps.DeleteFunc(l.episodes, func(_ any, all []episode) bool { return len(all) == 0 })
	uncounted := slices.ContainsFunc(in.Checks, func(c health.Check) bool { return c.ID == "counts" && c.Status != health.OK })
	return &adminpb.ProblemList{Items: b.items, Stale: uncounted || !in.Snapshot.Ready}
}

// add appends an entry, and makes its ID unique.
func (b *builder) add(key cause, p *adminpb.Problem) *adminpb.Problem {
	b.ids[p.GetId()]++
	if n := b.ids[p.GetId()]; n > 1 {
		p.Id += fmt.Sprint("#", n)
	}
	b.entries[key], b.items = p, append(b.items, p)
	return p
}

// addSince appends an entry that its ID identifies. start is zero if no evidence shows when it began.
func (b *builder) addSince(p *adminpb.Problem, start time.Time) {
	key := cause{id: p.GetId()}
	p.SinceUnixMs = b.list.since(key, b.Now, func() time.Time { return start })
	b.add(key, p)
}

// endpoints lists the services without ready endpoints, unless their failing calls or their lost clusters show that.
func (b *builder) endpoints() {
	for name, s := range b.unready {
		own := slices.ContainsFunc(s.GetClusters(), func(c *adminpb.ServiceCluster) bool {
			return c.GetTotal() > 0 && !b.down(mesh.ClusterName(c.GetName()), b.Now, b.Now)
		})
		if own && b.entries[cause{service: name, class: unreachable}] == nil {
			b.addSince(&adminpb.Problem{
				Id: "endpoints/" + nameOf(name), Severity: adminjson.Warning, Summary: nameOf(name) + " has no ready endpoint in any cluster",
				Cause: "its pods are down or fail their probes", Next: "isthmus service list -n " + name.Namespace, Services: []string{nameOf(name)},
			}, time.Time{})
		}
	}
}

// checks lists the checks that did not pass, except for the warnings that other entries cover. down has the kinds of gateway
// that have an entry because they are disconnected.
func (b *builder) checks(down map[mesh.ProxyKind]bool) {
	lost := b.lostAt(b.Now)
	calls := slices.ContainsFunc(b.items, func(p *adminpb.Problem) bool { return p.GetErrors() > 0 })
	covered := map[string]bool{"services": true, "peers": len(lost) > 0, "calls": calls, "denials": calls}
	for _, id := range []string{"gateway", "inbound", "followers"} {
		covered[id] = down[mesh.EastWest]
	}
	var away []string
	for _, proxy := range b.Proxies {
		if !proxy.GetConnected() && !down[mesh.ProxyKind(proxy.GetKind())] {
			away = append(away, proxy.GetInstance())
		}
	}
	slices.Sort(away)
	covered["proxies"] = len(away) == 0 && len(down) > 0
	for _, c := range b.Checks {
		peers := slices.DeleteFunc(slices.Clone(c.Members), func(m mesh.ClusterName) bool { return !isPeer(b.Snapshot.Trust, m) })
		ofLost := len(peers) > 0 && !slices.ContainsFunc(peers, func(m mesh.ClusterName) bool { return b.entries[cause{cluster: m}] == nil })
		p, start := adminjson.ProblemOfCheck(c), time.Time{}
		switch {
		case p == nil || c.Status == health.Warn && (covered[c.ID] || ofLost):
			continue
		case c.ID == "proxies" && c.Status == health.Warn && len(away) == 0:
			p.Severity = adminjson.Advice // they are only taking an update
		case c.ID == "proxies" && c.Status == health.Warn:
			p.Summary, p.Next, p.Hint = "proxies are disconnected: "+hint.Several(away, mostNamed), "isthmus proxy status", ""
		case c.ID == "secrets": // its status sets an exit code, so it stays a warning when a certificate expires
			for name, secret := range b.Snapshot.Certificates().All() {
				if secret.NotAfter.Before(b.Now) && (start.IsZero() || secret.NotAfter.Before(start)) {
					p.Severity, start = adminjson.Critical, secret.NotAfter
					p.Cause = fmt.Sprintf("the certificate %s has expired, so clients reject it", name)
				}
			}
		}
		b.addSince(p, time.Time{})
		if !start.IsZero() {
			p.SinceUnixMs = start.UnixMilli()
		}
	}
}
