package analyze

import (
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// shortNameBypass finds a canary that routes only the clusterset name of a Service that this cluster's clients can also call by its
// short name.
func (a *analysis) shortNameBypass(t *rule.Traffic, host mesh.Host, at rule.Origin, fix string) {
	name, clusterSet, _ := mesh.ParseHost(host)
	service := a.snapshot.Services.At(name)
	if !clusterSet || service == nil || a.snapshot.Global.At(name) != nil { // a global name follows the clusterset name's routes
		return
	}
	local := a.host(name.LocalHost())
	if local == nil || !a.choosesVersion(t, service) || a.choosesVersion(a.rulesFor(local, a.object.Namespace).Traffic, service) {
		return
	}
	a.warn("ISM0358", at, fix,
		"the route chooses versions only for %s: clients of the short name %s or of %s ignore its weights",
		host, name.Name, name.LocalHost())
}

// choosesVersion reports whether routes choose among the versions of a Service: by the labels of its pods, or by a split between
// Services of this cluster. A choice among clusters, regions or zones is none.
func (a *analysis) choosesVersion(t *rule.Traffic, service *mesh.Service) bool {
	if t == nil {
		return false
	}
	var routes [][]rule.Target
	for i := range t.HTTP {
		routes = append(routes, t.HTTP[i].Targets)
	}
	for _, r := range slices.Concat(t.TLS, t.TCP) {
		routes = append(routes, r.Targets)
	}
	return slices.ContainsFunc(routes, func(targets []rule.Target) bool {
		local := map[mesh.ServiceName]bool{}
		for _, to := range targets {
			name, _, _ := mesh.ParseHost(to.Host)
			if name == service.Name && a.selectsPods(to, service) {
				return true
			}
			if a.snapshot.Services.At(name) != nil {
				local[name] = true
			}
		}
		return len(local) > 1
	})
}

// selectsPods reports whether a target's subset leaves out some of the Service's pods by their labels.
func (a *analysis) selectsPods(to rule.Target, service *mesh.Service) bool {
	h := a.host(to.Host)
	if h == nil {
		return false
	}
	rules := a.rulesFor(h, a.object.Namespace)
	if subset, _ := rules.Subset(to.Subset); subset != nil {
		for label, value := range subset.Labels {
			if !mesh.IsTopology(label) && service.Selector[label] != value {
				return true
			}
		}
	}
	return false
}
