package migrate

import (
	"cmp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/settings"
)

// This file compares Istio's networks. Its east-west gateway forwards to the pods of its own network, in whichever cluster they run.

func (m *member) network() string {
	return labelsOf(m.find(config.KindNamespace, "", m.istioNamespace()))[networkLabel]
}

// networkOf returns the network that a pod was injected with; empty if it follows its cluster.
func networkOf(pod *object) string { return labelsOf(podOf(pod))[networkLabel] }

// podsOutside returns the pods with Istio's sidecar that have a network of their own, other than the given one.
func (m *member) podsOutside(network string) (pods []string) {
	for _, o := range m.byKind["Pod"] {
		if own := networkOf(o); own != "" && own != network && m.roleOf[o.id()] == istio.IstioSidecar {
			pods = append(pods, o.namespace+"/"+o.name)
		}
	}
	return pods
}

// findNeighbours takes clusters without a network's name for one network, unless their pods have one.
func (m *member) findNeighbours() {
	m.neighbours = m.group.where(func(other *member) bool {
		return other != m && other.network() == m.network() && (m.network() != "" || len(m.podsOutside(""))+len(other.podsOutside("")) == 0)
	})
}

// checkNetwork blocks an east-west gateway that would miss some of the cluster's pods, or forward to pods that a client must not reach.
func (m *member) checkNetwork() {
	m.findNeighbours()
	switch pods := m.podsOutside(cmp.Or(networkOf(m.eastWest[0]), m.network())); {
	case m.network() == "" && len(m.neighbours) == 0:
		m.blockAll(codeLayout, "", "namespace "+m.istioNamespace()+" lacks the label "+networkLabel+", by which Istio locates moved pods",
			"set that label to the cluster's network")
	case len(pods) > 0:
		m.blockAll(codeLayout, "Pod "+pods[0], "Istio's east-west gateway does not serve pods of another network: "+hint.Several(pods, 3),
			"give the gateway and namespace "+m.istioNamespace()+" the network of these pods, or restart them")
	}
	if len(m.neighbours) == 0 {
		return
	}
	limit := m.clusterLimit()
	for _, server := range m.neighbours {
		if slices.Contains(server.watchers, m) && !subset(namesOf(m.watchers), append(namesOf(server.watchers), server.name)) {
			limit = "the lack of a remote Secret for " + server.name
		}
	}
	if limit != "" {
		m.blockAll(codeLayout, "", "on a shared network, Istio's east-west gateway forwards to all clusters, and would bypass "+limit,
			"remove that for the move; or give each cluster a network of its own in Istio, which needs a restart of every pod before the move")
	}
	m.Unchecked = append(m.Unchecked, "whether other clusters call pods without a sidecar, or pod IPs, which moved clients do not discover")
}

// clusterLimit names a setting that keeps some clients from some clusters; empty if there is none.
// clusterLocal is none if all clusters agree, because the gateway then applies it too.
func (m *member) clusterLimit() string {
	const field = "serviceSettings"
	for _, other := range m.group.members {
		if string(encoded(m.first().written[field])) != string(encoded(other.first().written[field])) {
			return field + ", which differ between the clusters"
		}
	}
	if m.spec[settings.Boundary.Field] != nil {
		return "the boundary of " + settingsID
	}
	for _, o := range m.byKind[config.KindDestinationRule] {
		if annotationsOf(o.fields)[settings.Boundary.Key] != "" ||
			strings.Contains(string(encoded(at(o.fields, "spec.subsets"))), `"topology.istio.io/cluster"`) {
			return "the choice of clusters in " + o.id()
		}
	}
	return ""
}
