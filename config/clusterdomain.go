package config

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/mesh"
)

// serviceReferences lists, by kind, the fields below spec that refer to a Service. Fields that are compared with what a client
// sends, such as sniHosts and the hosts of a Gateway or an AuthorizationPolicy, are not listed: clients send the real name.
func serviceReferences(kind string) []string {
	switch kind {
	case KindVirtualService:
		return []string{"http.route.destination.host", "http.mirror.host", "http.mirrors.destination.host", "tcp.route.destination.host", "tls.route.destination.host"}
	case KindService:
		return []string{"externalName"}
	case KindDestinationRule:
		return []string{"host"}
	case KindServiceEntry: // so that it cannot claim a Service's name
		return []string{"hosts"}
	case KindSidecar:
		return []string{"egress.hosts"}
	case KindRateLimit:
		return []string{"shared.server"}
	case KindMeshSettings:
		return []string{"extensionProviders.envoyExtAuthzHttp.service", "extensionProviders.envoyExtAuthzGrpc.service", "serviceSettings.hosts"}
	}
	return nil
}

// canonicalize replaces the names of Services in the cluster's own domain with their cluster.local names, and reports whether
// there were any. It changes the document, not only its meaning, because the document is what other clusters import.
func (m *maker) canonicalize() (changed bool) {
	domain, spec := m.item.ClusterDomain, child(m.root, "spec")
	if domain == "" {
		return false
	}
	replace := func(n *yaml.Node) {
		prefix := n.Value[:strings.IndexByte(n.Value, '/')+1] // NAMESPACE/
		name := prefix + domain.CanonicalAddress(n.Value[len(prefix):])
		changed, n.Value = changed || name != n.Value, name
	}
	for _, path := range serviceReferences(m.item.Kind) {
		eachScalar(spec, strings.Split(path, "."), replace)
	}
	if m.item.Kind != KindVirtualService {
		return changed
	}
	var sidecars, gateways bool
	eachScalar(spec, []string{"gateways"}, func(n *yaml.Node) {
		sidecars, gateways = sidecars || n.Value == meshGateway, gateways || n.Value != meshGateway
	})
	if !gateways {
		eachScalar(spec, []string{"hosts"}, replace)
	} else if sidecars { // a gateway needs the name that clients send
		changed = addCanonical(child(spec, "hosts"), domain) || changed
	}
	return changed
}

// addCanonical appends the cluster.local names of a list's hosts to it, and reports whether there were any.
func addCanonical(hosts *yaml.Node, domain mesh.ClusterDomain) (added bool) {
	if hosts == nil {
		return false
	}
	for _, written := range hosts.Content {
		host := *written
		host.Value = domain.Canonical(written.Value)
		if !slices.ContainsFunc(hosts.Content, func(n *yaml.Node) bool { return n.Value == host.Value }) {
			hosts.Content, added = append(hosts.Content, &host), true
		}
	}
	return added
}

// eachScalar calls visit for the scalars at a path of field names, in every element of the lists on the way.
func eachScalar(n *yaml.Node, path []string, visit func(*yaml.Node)) {
	switch {
	case n == nil:
	case n.Kind == yaml.SequenceNode:
		for _, element := range n.Content {
			eachScalar(element, path, visit)
		}
	case len(path) > 0:
		eachScalar(childOf(n, path[0]), path[1:], visit)
	case n.Kind == yaml.ScalarNode:
		visit(n)
	}
}
