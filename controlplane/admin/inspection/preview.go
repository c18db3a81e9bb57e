package inspection

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// How many of a client's calls a change would deny.
const (
	extentAll     = "all"
	extentSome    = "some"    // it depends on the request or the port, which metrics do not record
	extentUnknown = "unknown" // it depends on policies or identities that this cluster cannot evaluate
)

// maxChecks limits the evaluations for one cluster. Each decodes a listener, which takes about a millisecond.
const maxChecks = 2000

// Proposal is a change of this cluster's objects.
type Proposal struct {
	Before, After explain.Mesh
	// Files are the changes that have objects, and Namespace is that of the objects that name none.
	Files     []explain.Change
	Namespace string
	// Window is how much traffic to check; 0 is all that is retained.
	Window time.Duration
}

// preview is the state of one [Server.Preview].
type preview struct {
	Proposal
	self mesh.ClusterName
	// policies are the files' objects that decide about inbound calls, by "KIND NAMESPACE/NAME".
	policies map[string]*rule.Access
	// outbound are the files' objects that can set outboundTrafficPolicy, and addsEntries is set if they have a ServiceEntry.
	outbound    []mesh.ObjectName
	addsEntries bool
	// affected are the namespaces in which the files change a workload's policies, in any cluster.
	affected map[string]bool
	checks   map[mesh.ClusterName]int
	notes    map[placedNote][]string
	out      *adminpb.AccessForecast
}

type placedNote struct {
	cluster   mesh.ClusterName
	namespace string
	note
}

// Preview lists the recent clients that a proposal would deny: at this cluster's sidecars, and at those of the other exporters if
// they had the same files.
func (s *Server) Preview(ctx context.Context, proposal Proposal) (*adminpb.AccessForecast, error) {
	p := &preview{
		Proposal: proposal, self: proposal.Before.Snapshot.Identity.Self, out: &adminpb.AccessForecast{},
		policies: map[string]*rule.Access{}, affected: map[string]bool{}, checks: map[mesh.ClusterName]int{}, notes: map[placedNote][]string{},
	}
	p.Window = cmp.Or(p.Window, retention)
	if err := p.read(); err != nil {
		return nil, err
	}
	if len(p.policies)+len(p.outbound) == 0 {
		return p.out, nil
	}
	now := time.Now()
	window, workloads := s.collected(now, p.Window), p.changedWorkloads()
	seen := s.recall(ctx, window, now.Add(-p.Window), slices.Concat(slices.Collect(maps.Values(workloads))...))
	p.out.Periods = []*adminpb.ForecastPeriod{{Cluster: string(p.self), SpanMs: window.Span.Milliseconds()}}
	p.judgeLocal(workloads, seen, connected(s.Proxies()))
	p.judgePassthrough(ctx, s, window)
	p.judgeHidden(window)
	p.judgeExporters(ctx, s)
	return p.result(), nil
}

// read sorts the files' objects.
func (p *preview) read() error {
	others := false
	for _, file := range p.Files {
		objects, err := file.Read(p.Namespace, p.Before.Snapshot.Mesh)
		if err != nil {
			return err
		}
		for _, o := range objects {
			switch o.Kind {
			case config.KindAuthorizationPolicy, config.KindPeerAuthentication, config.KindRequestAuthentication:
				compiled, _ := o.Value.(*rule.Object)
				if compiled == nil || compiled.Access == nil { // it has no effect
					break
				}
				access := compiled.Access
				p.policies[o.ID().String()] = access
				if access.Effect == rule.DryRunAdmit || access.Effect == rule.DryRunRefuse {
					p.out.DryRuns = union(p.out.DryRuns, o.ID().String())
				}
				continue
			case config.KindSidecar, config.KindMeshSettings:
				p.outbound = append(p.outbound, o.ID())
			case config.KindServiceEntry:
				p.addsEntries = true
			}
			others = true
		}
	}
	p.out.OnlyPolicies = len(p.policies) > 0 && !others
	return nil
}

// changedWorkloads returns the workloads with sidecars of which an instance would have other policies.
func (p *preview) changedWorkloads() map[workloadName][]*mesh.Workload {
	all, changed := workloadsOf(p.Before.Snapshot, func(string) bool { return true }), map[workloadName][]*mesh.Workload{}
	for name, instances := range all {
		for _, w := range instances {
			if build.Guard(p.Before.Snapshot, w).Same(build.Guard(p.After.Snapshot, w)) {
				continue
			}
			p.affected[name.namespace] = true
			switch {
			case w.Bare:
				p.note(p.self, name.namespace, noteBare, w.Name.Name)
			case w.Ingress:
				p.note(p.self, name.namespace, noteGatewayClients, name.name)
			case w.Kind() == mesh.Sidecar:
				changed[name] = slices.DeleteFunc(slices.Clone(instances), func(w *mesh.Workload) bool { return w.Bare })
			}
		}
	}
	return changed
}

func (p *preview) judgeLocal(workloads map[workloadName][]*mesh.Workload, seen observation, online map[string]bool) {
	before, after := p.Before.Snapshot, p.After.Snapshot
	clients, unnamed := clientsOf(before, workloads, seen.rows)
	for _, w := range seen.forgetful {
		p.note(p.self, w.Name.Namespace, noteForgot, w.Name.Name)
	}
	for _, row := range seen.earlier {
		p.note(p.self, row.Destination.Namespace, noteRecalled, row.Destination.Workload)
	}
	for _, name := range slices.SortedFunc(maps.Keys(workloads), workloadName.compare) {
		var distinct []*mesh.Workload
		for _, w := range workloads[name] {
			if n, blind := blindSpot(before, w, online); blind {
				p.note(p.self, name.namespace, n, w.Name.Name)
			}
			if !slices.ContainsFunc(distinct, func(o *mesh.Workload) bool {
				return build.Guard(before, o).Same(build.Guard(before, w)) && build.Guard(after, o).Same(build.Guard(after, w))
			}) {
				distinct = append(distinct, w)
			}
		}
		if unnamed {
			p.note(p.self, name.namespace, noteUnnamed, name.name)
		}
		p.judge(comparison{before: p.Before, after: p.After, instances: distinct}, name, clients[name])
	}
}

// comparison is one workload of one cluster, before and after the change.
type comparison struct {
	before, after explain.Mesh
	// instances has one for each set of policies.
	instances []*mesh.Workload
	// doubt returns why a denial of a kind of client is not certain, or "". It is nil for this cluster.
	doubt func(kind string) string
}

// judge adds the denials of one workload's clients.
func (p *preview) judge(c comparison, name workloadName, clients []*peerrpc.ServedClient) {
	cluster := c.before.Snapshot.Identity.Self
	if len(clients) == 0 {
		p.note(cluster, name.namespace, noteIdle, name.name)
	}
	for _, client := range clients {
		p.checks[cluster] += 2 * len(c.instances) * (len(client.GetHttpPorts()) + len(client.GetTcpPorts()))
		if p.checks[cluster] > maxChecks {
			p.note(cluster, name.namespace, noteTooMany, name.name)
			return
		}
		described, check := (&report{mesh: c.before, self: cluster}).describe(identity{principal: client.GetPrincipal()})
		extent, reason := c.overall(described.GetKind(), check, client)
		if extent == "" {
			continue
		}
		if c.doubt != nil && c.doubt(described.GetKind()) != "" {
			extent, reason = extentUnknown, reason+", "+c.doubt(described.GetKind())
		}
		p.out.Denials = append(p.out.Denials, &adminpb.ForecastDenial{
			Cluster: string(cluster), Namespace: name.namespace, Client: cmp.Or(client.GetPrincipal(), kindPlaintext), Destination: name.String(),
			Calls: client.GetServed(), Extent: extent, Reason: reason,
		})
	}
}

// overall combines the results of a client's ports and of the instances. The extent is empty if nothing more would be denied.
func (c comparison) overall(kind string, check explain.Check, client *peerrpc.ServedClient) (extent, reason string) {
	extents := map[string]bool{}
	for _, w := range c.instances {
		for i, port := range slices.Concat(client.GetHttpPorts(), client.GetTcpPorts()) {
			check.To, check.Port, check.TCP, check.AnyRequest = w.Name.String(), port, i >= len(client.GetHttpPorts()), true
			e, why := c.one(w, kind, check)
			extents[e] = true
			extent, reason = cmp.Or(extent, e), cmp.Or(reason, why)
		}
	}
	if len(extents) > 1 && extent == extentAll {
		return extentSome, reason + ", on some of its ports or instances"
	}
	return extent, reason
}

// one compares what one port of one instance decides about a client.
func (c comparison) one(w *mesh.Workload, kind string, check explain.Check) (extent, reason string) {
	was, is := build.Guard(c.before.Snapshot, w), build.Guard(c.after.Snapshot, w)
	if kind == kindLinked { // explain knows only the identities of members
		if slices.Equal(was.Said, is.Said) {
			return "", ""
		}
		return extentUnknown, "identities of other trust domains cannot be checked"
	}
	before, err := explain.MayCall(c.before, check)
	after, errAfter := explain.MayCall(c.after, check)
	if err := cmp.Or(err, errAfter); err != nil {
		return extentUnknown, err.Error()
	}
	switch mode, by := is.Mode(check.Port); {
	case !before.Allowed: // it is denied already
		return "", ""
	case !after.Allowed && kind == kindPlaintext && mode == rule.Strict && by.Object.Kind != "":
		return extentAll, by.Object.String() + " requires mTLS"
	case !after.Allowed:
		return extentAll, strings.Replace(after.Reason, cmp.Or(after.Caller, "a client without an identity"), "it", 1)
	case len(is.Issuers()) > 0 && !reflect.DeepEqual(providers(was), providers(is)):
		reason = "requests with a JWT that " + is.Issuers()[0].Object.String() + " does not accept"
	}
	reason = cmp.Or(narrower(before.Conditions, after.Conditions), reason)
	if reason == "" {
		return "", ""
	}
	return extentSome, reason
}

func providers(g rule.Guard) (out []rule.Fragment) {
	for _, issuer := range g.Issuers() {
		out = append(out, issuer.Provider)
	}
	return out
}

// narrower describes the requests that the conditions after a change may deny, and those before it allow. It returns "" for none.
func narrower(before, after []explain.Condition) string {
	has := func(all []explain.Condition, c explain.Condition) bool {
		return slices.ContainsFunc(all, func(o explain.Condition) bool { return o.Denies == c.Denies && o.Matches == c.Matches })
	}
	allows := func(c explain.Condition) bool { return !c.Denies }
	lost := !slices.ContainsFunc(before, allows) ||
		slices.ContainsFunc(before, func(c explain.Condition) bool { return allows(c) && !has(after, c) })
	for _, c := range after {
		if c.Denies && !has(before, c) {
			return "requests that match " + c.Rule
		} else if allows(c) && lost {
			return "requests that match no ALLOW rule, such as " + c.Rule
		}
	}
	return ""
}

func (p *preview) note(cluster mesh.ClusterName, namespace string, n note, name string) {
	key := placedNote{cluster, namespace, n}
	p.notes[key] = append(p.notes[key], name)
}

// result adds the notes, and sorts the lists.
func (p *preview) result() *adminpb.AccessForecast {
	for name, policy := range p.policies {
		namespace := policy.Object.Namespace
		if !p.affected[namespace] && (len(p.affected) == 0 || !p.After.Snapshot.IsRoot(namespace)) {
			p.note(p.self, namespace, noteNoEffect, name)
		}
	}
	for at, names := range p.notes {
		p.out.Notes = append(p.out.Notes, &adminpb.ForecastNote{
			Cluster: string(at.cluster), Namespace: at.namespace, Code: at.code, Text: at.about(names...).GetText(),
		})
	}
	slices.SortFunc(p.out.Notes, func(a, b *adminpb.ForecastNote) int {
		return slices.Compare([]string{a.Cluster, a.Namespace, a.Code}, []string{b.Cluster, b.Namespace, b.Code})
	})
	slices.SortFunc(p.out.Denials, func(a, b *adminpb.ForecastDenial) int {
		return slices.Compare([]string{a.Cluster, a.Destination, a.Client}, []string{b.Cluster, b.Destination, b.Client})
	})
	return p.out
}
