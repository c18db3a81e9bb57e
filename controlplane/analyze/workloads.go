package analyze

import (
	"math"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/admission"
	"isthmus.dev/isthmus/rule/guard"
)

// workloadIndex finds the workloads that a selector matches.
//
// A snapshot without workloads, such as that of files, gets stand-ins: one for each Service, with the labels of its selector, and
// one for each Gateway selector. Every pod behind the Service has those labels, so a selector that matches the stand-in matches
// the pods. The converse does not hold.
type workloadIndex struct {
	byNamespace lazy[map[string][]*mesh.Workload] // "" has all; gateways are in each of their namespaces
	byLabel     cache[labelIn, map[string][]*mesh.Workload]
	selections  cache[labelIn, *selection]
	services    cache[string, *selectorIndex[*mesh.Service]] // of stand-ins, by namespace
	labels      cache[*mesh.Workload, []map[string]string]
	byHome      map[string][]*mesh.Service
}

// labelIn is a label's key, or a selectorKey, in a namespace. The empty namespace stands for all.
type labelIn struct{ namespace, key string }

// selection is what one selector matches.
type selection struct {
	workloads []*mesh.Workload // those with a proxy, by name
	gateways  []*mesh.Workload // the running ingress gateways among them
	bare      int              // how many pods without a sidecar it matches
	// istioGateway is set if one of the workloads is Istio's gateway.
	istioGateway bool

	served     lazy[*served]
	ports      lazy[*portSummary]
	exported   lazy[[]string]
	withoutJWT lazy[*mesh.Workload]
}

// assumesWorkloads reports whether the workloads are stand-ins.
func (z *Analyzer) assumesWorkloads() bool { return z.snapshot.Workloads.Len() == 0 }

func (z *Analyzer) workloadsByNamespace() map[string][]*mesh.Workload {
	return z.workloads.byNamespace.get(func() map[string][]*mesh.Workload {
		by := map[string][]*mesh.Workload{}
		add := func(w *mesh.Workload) {
			by[""] = append(by[""], w)
			for _, namespace := range mesh.NamespacesOf(w.Name.Namespace) {
				by[namespace] = append(by[namespace], w)
			}
		}
		for _, w := range z.snapshot.Workloads.All() {
			if !w.Edge { // no policy applies to it
				add(w)
			}
		}
		if !z.assumesWorkloads() {
			return by
		}
		z.workloads.byHome = map[string][]*mesh.Service{}
		for _, s := range z.snapshot.Services.All() {
			if len(s.Selector) > 0 && s.Outside == nil && !isInfrastructure(s) {
				add(standIn(s))
				z.workloads.byHome[s.Home()] = append(z.workloads.byHome[s.Home()], s)
			}
		}
		for _, g := range z.gatewayGroups() {
			add(g.proxy)
		}
		return by
	})
}

func standIn(s *mesh.Service) *mesh.Workload {
	return &mesh.Workload{Name: mesh.WorkloadName{Namespace: s.Home(), Name: s.Name.Name}, Labels: s.Selector}
}

func (z *Analyzer) workloadsIn(namespace string) []*mesh.Workload {
	return z.workloadsByNamespace()[namespace]
}

// labelSets returns those by which mesh objects select a workload.
func (z *Analyzer) labelSets(w *mesh.Workload) []map[string]string {
	return z.workloads.labels.get(w, func() []map[string]string { return z.snapshot.Injected(w).LabelSets() })
}

// describe names a workload in a finding.
func (z *Analyzer) describe(w *mesh.Workload) string {
	switch {
	case !z.assumesWorkloads():
		return "workload " + w.Name.String()
	case w.Ingress:
		return "the gateway"
	}
	return "the workloads of Service " + w.Name.String()
}

// withLabel returns the workloads of a namespace that have a label.
func (z *Analyzer) withLabel(namespace string, l label) []*mesh.Workload {
	return z.workloads.byLabel.get(labelIn{namespace, l.key}, func() map[string][]*mesh.Workload {
		by, labelSets := map[string][]*mesh.Workload{}, (*mesh.Workload).LabelSets
		if guard.NeedsInjected(map[string]string{l.key: "any"}) {
			labelSets = z.labelSets // copies each pod's labels
		}
		for _, w := range z.workloadsIn(namespace) {
			for _, labels := range labelSets(w) {
				value := labels[l.key]
				if list := by[value]; len(list) == 0 || list[len(list)-1] != w {
					by[value] = append(list, w)
				}
			}
		}
		return by
	})[l.value]
}

// selected returns what a selector matches in a namespace, or in all for "". An empty selector matches every workload.
func (z *Analyzer) selected(namespace string, selector map[string]string) *selection {
	return z.workloads.selections.get(labelIn{namespace, selectorKey(selector)}, func() *selection {
		candidates := z.workloadsIn(namespace)
		for k, v := range selector {
			if list := z.withLabel(namespace, label{k, v}); len(list) < len(candidates) {
				candidates = list
			}
		}
		s := &selection{}
		for _, w := range candidates {
			switch {
			case len(selector) > 0 && !mesh.SelectedAny(selector, z.labelSets(w)):
			case w.IstioGateway:
				s.workloads, s.istioGateway = append(s.workloads, w), true
			case w.Bare && (z.snapshot.Mesh == nil || z.snapshot.Mesh.Istio == nil || !admission.IsIstio(w)): // Istio enforces policies too
				s.bare++
			default:
				s.workloads = append(s.workloads, w)
			}
		}
		slices.SortStableFunc(s.workloads, func(x, y *mesh.Workload) int { return x.Name.Compare(y.Name) })
		for _, w := range s.workloads {
			if w.Ingress && !z.assumesWorkloads() {
				s.gateways = append(s.gateways, w)
			}
		}
		return s
	})
}

// servicesOf returns the services that select a workload.
func (z *Analyzer) servicesOf(w *mesh.Workload) []*mesh.Service {
	if !z.assumesWorkloads() {
		if serving := z.snapshot.Serving.At(w.Name); serving != nil {
			return serving.Services
		}
		return nil
	}
	return z.workloads.services.get(w.Name.Namespace, func() *selectorIndex[*mesh.Service] {
		z.workloadsByNamespace()
		x := &selectorIndex[*mesh.Service]{}
		for _, s := range z.workloads.byHome[w.Name.Namespace] {
			x.add(s, s.Selector)
		}
		return x
	}).matching(w.LabelSets(), math.MaxInt)
}

// authentication returns the PeerAuthentications and RequestAuthentications in force for a workload. Of several with one selector,
// it has the oldest of each kind.
func (z *Analyzer) authentication(w *mesh.Workload) rule.Guard {
	return z.guards.get(w, func() rule.Guard {
		var gates cache[string, *rule.Gate] // rule.GuardFor recognizes a root namespace by its gate's identity
		levels := rule.LevelsOf(w.Name.Namespace, z.snapshot.Mesh, func(namespace string) *rule.Gate {
			return gates.get(namespace, func() *rule.Gate {
				return &rule.Gate{All: z.authenticationIn(namespace).matching(z.labelSets(w), 2)}
			})
		})
		return rule.GuardFor(z.labelSets(w), levels, z.snapshot.Mesh)
	})
}

// authenticationIn indexes the oldest PeerAuthentication and RequestAuthentication of each selector in a namespace.
func (z *Analyzer) authenticationIn(namespace string) *selectorIndex[*rule.Access] {
	return z.authn.get(namespace, func() *selectorIndex[*rule.Access] {
		x, seen := &selectorIndex[*rule.Access]{}, map[[2]string]bool{}
		if gate := z.snapshot.Access.At(namespace); gate != nil {
			for _, o := range gate.All {
				if o.TLS == nil && len(o.Issuers) == 0 {
					continue
				}
				for _, selector := range selectorsOf(o.Labels, o.Gateways) {
					if key := [2]string{o.Object.Kind, selectorKey(selector)}; !seen[key] {
						seen[key] = true
						x.add(o, selector)
					}
				}
			}
		}
		return x
	})
}
