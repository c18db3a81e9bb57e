package build

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/admission"
	"isthmus.dev/isthmus/xds"
)

// Comparison compares the listeners of proxies under two plans. It translates only what a proxy does not share with others, and
// only where the inputs of that differ. Use [Compare].
type Comparison struct {
	before, after Plan
	// outbound is false if no sidecar's outbound listeners can differ.
	outbound bool
	// labelled are those of the plans' labelled hosts whose listeners can differ for a workload that has not changed.
	labelled [2]immutable.Map[mesh.Host, built]
	// policies are those that only one of the plans has, by namespace.
	policies map[string][]*rule.Access
	// views, unless empty, are those of the only sidecars that can differ.
	views []string
}

// Compare returns the comparison of two plans that serve proxies. It is cheap if after is a step from before.
func Compare(before, after Plan) Comparison {
	var reshaped []mesh.Host
	var labelled [2]immutable.Map[mesh.Host, built]
	for host := range immutable.Diff(before.hosts, after.hosts) {
		a, b := before.hosts.At(host), after.hosts.At(host)
		sameShape := a != nil && b != nil && a.shapes == b.shapes
		if !sameShape {
			reshaped = append(reshaped, host)
		}
		chosen := [2]*built{before.labelled.At(host), after.labelled.At(host)}
		if chosen[0] == chosen[1] || sameShape && len(a.host.Addresses()) == 0 {
			continue // endpoints alone change no listener, but an address may have another owner
		}
		for i, form := range chosen {
			if form != nil && mayChooseListeners(form.host) {
				labelled[i] = labelled[i].With(map[mesh.Host]*built{host: form})
			}
		}
	}
	views := rescoped(before.seen, after.seen)
	before, after = before.withPlaced(reshaped, views...), after.withPlaced(reshaped, views...)
	outbound := !before.layers.sameListeners(after.layers) || !before.addressLayers.sameListeners(after.addressLayers) ||
		labelled[0].Len()+labelled[1].Len() > 0 || before.ranged != after.ranged || before.seen.Scopes != after.seen.Scopes ||
		catchAllOf(before.seen) != catchAllOf(after.seen)
	if outbound && relabels(before.seen, after.seen) { // other rules may apply to its calls of any host
		before, after = before.withEveryHost(), after.withEveryHost()
	}
	return Comparison{before, after, outbound, labelled, changedPolicies(before.seen, after.seen), views}
}

// rescoped returns the views of the namespaces whose Sidecars differ, sorted. It returns nil if anything else does, or if a Sidecar
// is for the whole mesh.
func rescoped(before, after *world.Snapshot) (views []string) {
	for field := range immutable.ChangedFields(before, after) {
		if field != "Scopes" && field != "Objects" && field != "Findings" {
			return nil
		}
	}
	namespaces := map[string]bool{}
	for name := range immutable.Diff(before.Objects, after.Objects) {
		if name.Kind != config.KindSidecar || after.IsRoot(name.Namespace) {
			return nil
		}
		namespaces[name.Namespace] = true
	}
	views = slices.DeleteFunc(slices.Concat(before.Scopes.Views(), after.Scopes.Views()), func(view string) bool {
		namespace, _, _ := strings.Cut(view, "/")
		return !namespaces[namespace]
	})
	return slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(views, maps.Keys(namespaces)))))
}

// mayChooseListeners reports whether [Plan.forSome] can make listeners for a host. For HTTP, it makes only routes.
func mayChooseListeners(h *translate.Host) bool {
	return h.RoutesOnly || slices.ContainsFunc(h.Ports, mesh.Port.CarriesTCP) || slices.ContainsFunc(h.Rivals, mayChooseListeners)
}

func changedPolicies(before, after *world.Snapshot) map[string][]*rule.Access {
	out := map[string][]*rule.Access{}
	for namespace := range immutable.Diff(before.Access, after.Access) {
		all := slices.Concat(cmp.Or(before.Access.At(namespace), &rule.Gate{}).All, cmp.Or(after.Access.At(namespace), &rule.Gate{}).All)
		count := map[*rule.Access]int{}
		for _, policy := range all {
			count[policy]++
		}
		out[namespace] = slices.DeleteFunc(all, func(policy *rule.Access) bool { return count[policy] > 1 })
	}
	return out
}

// reguarded reports whether a policy that has changed selects a workload, which may be nil.
func (c Comparison) reguarded(w *mesh.Workload) bool {
	if w == nil || len(c.policies) == 0 {
		return false
	}
	for _, namespace := range slices.Concat(mesh.NamespacesOf(w.Name.Namespace), c.before.seen.Roots()) {
		if changed := c.policies[namespace]; len(changed) > 0 {
			labels := c.before.seen.Injected(w).LabelSets()
			if slices.ContainsFunc(changed, func(policy *rule.Access) bool { return slices.ContainsFunc(labels, policy.Selects) }) {
				return true
			}
		}
	}
	return false
}

// relabels reports whether a workload of one snapshot has other labels in the next.
func relabels(before, after *world.Snapshot) bool {
	for name := range immutable.Diff(before.Workloads, after.Workloads) {
		if a, b := before.Workloads.At(name), after.Workloads.At(name); a != nil && b != nil && !maps.Equal(a.Labels, b.Labels) {
			return true
		}
	}
	return false
}

func (l layers) sameListeners(o layers) bool {
	same := func(a, b xds.State) bool {
		changed, removed := xds.Diff(a, b, xds.ListenerType)
		return len(changed)+len(removed) == 0
	}
	for _, of := range []layers{l, o} {
		for view := range of.namespaces {
			if !same(xds.Union(l.common, l.namespaces[view]), xds.Union(o.common, o.namespaces[view])) {
				return false
			}
		}
	}
	return same(l.common, o.common)
}

// OutboundDiffers reports whether the outbound listeners of any sidecar can differ.
func (c Comparison) OutboundDiffers() bool { return c.outbound }

// Candidates returns the workloads of the first plan whose listeners can differ, in no order.
func (c Comparison) Candidates() []*mesh.Workload {
	a, b := c.before.seen, c.after.seen
	all := c.outbound || a.Mesh != b.Mesh || a.Scopes != b.Scopes || a.Principals() != b.Principals() || a.Identity != b.Identity
	found := map[mesh.WorkloadName]bool{}
	if all || len(c.policies) > 0 {
		for name, w := range a.Workloads.All() {
			_, inView := slices.BinarySearch(c.views, name.Namespace)
			if all && (inView || len(c.views) == 0) || c.reguarded(w) {
				found[name] = true
			}
		}
	}
	for _, names := range []iter.Seq[mesh.WorkloadName]{a.Gateways.Keys(), immutable.Diff(a.Workloads, b.Workloads), immutable.Diff(a.Serving, b.Serving)} {
		for name := range names {
			found[name] = true
		}
	}
	var out []*mesh.Workload
	for name := range found {
		if w := a.Workloads.At(name); w != nil {
			out = append(out, w)
		}
	}
	return out
}

// Alike returns a key that is equal for sidecars whose outbound listeners differ in the same way. It is empty if their labels matter.
func (c Comparison) Alike(w *mesh.Workload) string {
	selects := func(p Plan) bool { return p.ranged != nil && len(p.ranged.selecting) > 0 }
	if c.labelled[0].Len()+c.labelled[1].Len() > 0 || selects(c.before) || selects(c.after) || c.after.seen.Workloads.At(w.Name) != w {
		return ""
	}
	return c.before.viewOf(w.Name) + " " + c.after.viewOf(w.Name)
}

// Outbound returns two states with those outbound listeners of a sidecar that can differ, and maybe others.
func (c Comparison) Outbound(name mesh.WorkloadName) (before, after xds.State) {
	if sameWorkload(c.before.seen.Workloads.At(name), c.after.seen.Workloads.At(name)) {
		c.before.labelled, c.after.labelled = c.labelled[0], c.labelled[1]
	}
	return c.before.Outbound(name), c.after.Outbound(name)
}

// InboundDiffers reports whether the inbound listeners of a sidecar can differ.
func (c Comparison) InboundDiffers(name mesh.WorkloadName) bool {
	a, b := c.before.seen, c.after.seen
	if a.Mesh == b.Mesh && a.Scopes == b.Scopes && a.Principals() == b.Principals() && a.Identity == b.Identity && a.Serving.At(name) == b.Serving.At(name) &&
		a.Workloads.At(name) == b.Workloads.At(name) && !c.reguarded(a.Workloads.At(name)) &&
		len(entriesAt(a, a.Workloads.At(name)))+len(entriesAt(b, b.Workloads.At(name))) == 0 {
		return false
	}
	next := c.after.inputs(name, Own{})
	return !next.sameServerSide(c.before.inputs(name, Own{}))
}

// Inbound returns two states with the inbound listeners of a sidecar.
func (c Comparison) Inbound(name mesh.WorkloadName) (before, after xds.State) {
	of := func(p Plan) xds.State {
		own := p.inputs(name, Own{})
		own.serverSide(Own{})
		return own.state
	}
	return of(c.before), of(c.after)
}

// GatewayDiffers reports whether the listeners of an ingress or egress gateway can differ.
func (c Comparison) GatewayDiffers(name mesh.WorkloadName) bool {
	a, b := c.before.seen, c.after.seen
	return !a.Fronts.Same(b.Fronts) || !a.Credentials.Same(b.Credentials) || !a.Secrets.Same(b.Secrets) || !a.Rules.Same(b.Rules) || !a.Services.Same(b.Services) ||
		!a.Imports.Same(b.Imports) || a.Mesh != b.Mesh || !a.GatewayAPI.BackendTLS.Same(b.GatewayAPI.BackendTLS) || c.InboundDiffers(name)
}

// Gateway returns two states with the listeners of an ingress or egress gateway. It links no routes.
func (c Comparison) Gateway(name mesh.WorkloadName) (before, after xds.State) {
	of := func(p Plan) xds.State {
		w, edits := p.seen.Workloads.At(name), newChange()
		if w == nil {
			return xds.State{}
		}
		next := &ingress{trust: p.seen.Identity, workload: w, serving: p.seen.Serving.At(name), guard: Guard(p.seen, w)}
		p.wire(next)
		p.originate(next, true)
		p.listen(next, &ingress{}, edits)
		for cluster := range p.seen.Identity.IstioGateways {
			if bridge, ok := p.layers.common.Get(xds.ListenerType, translate.EgressName(mesh.ClusterName(cluster+admission.BridgeSuffix))); ok {
				edits.put(xds.ListenerType, bridge)
			}
		}
		return edits.apply(xds.State{})
	}
	return of(c.before), of(c.after)
}
