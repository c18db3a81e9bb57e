package translate

import (
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	setfilterstatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/set_filter_state/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule"
)

// Sidecars tell each other in a header field what no certificate says: which workload calls, and which host it asked for. Both ends count
// by it. No application gets it, and nobody outside of the mesh.

// leaves tells whether requests of a route may get to servers outside of the mesh, or copies of them.
func (r *Linked) leaves() bool {
	outside := func(to Resolved) bool {
		return to.Host != nil && (to.opaque || to.Host.SkipsMTLS(to.Said) || to.Host.Dynamic())
	}
	return slices.ContainsFunc(r.Targets, outside) || slices.ContainsFunc(r.Mirrors, outside)
}

// introduce has requests of a virtual host, which is being written, say it: all of them by one field, but where some leave the mesh.
func introduce(l *linker, routes []Linked, by introduction) {
	if !slices.ContainsFunc(routes, func(r Linked) bool { return r.leaves() }) {
		l.fragment(by.host)
		return
	}
	for i := range routes {
		if !routes[i].leaves() {
			routes[i].introduces = by.route
		}
	}
}

// introduction adds the field to the requests of a virtual host, or of a route.
type introduction struct{ host, route rule.Fragment }

func introductionFor(p mesh.Protocol, h mesh.Host, more ...*corev3.HeaderValueOption) introduction {
	add := []*corev3.HeaderValueOption{{
		Header:       &corev3.HeaderValue{Key: traffic.PeerHeader, Value: "%ENVIRONMENT(" + traffic.PeerVariable + ")%/" + askedFor(p, h)},
		AppendAction: corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD,
	}}
	add = append(add, more...)
	return introduction{rule.Encode(&routev3.VirtualHost{RequestHeadersToAdd: add}), rule.Encode(&routev3.Route{RequestHeadersToAdd: add})}
}

var (
	hostIntroductions    = map[mesh.Protocol]introduction{mesh.HTTP: introductionFor(mesh.HTTP, ofRoute), mesh.GRPC: introductionFor(mesh.GRPC, ofRoute)}
	gatewayIntroduction  = introductionFor(mesh.HTTP, ofRule)
	detectedIntroduction = introductionFor(mesh.HTTP, ofRoute, &corev3.HeaderValueOption{Header: &corev3.HeaderValue{Key: versionHeader, Value: versionFromClient}})
)

func introductionAt(p mesh.Port) introduction {
	if p.Detect {
		return detectedIntroduction
	}
	return hostIntroductions[p.Protocol]
}

// saidKey is the filter state in which a server's sidecar keeps it for access logs. Listeners of earlier releases copy it to
// saidHeader first. They share their routes with the listener that replaces them, so routes remove both headers.
const (
	saidKey    = "isthmus.said"
	saidHeader = "isthmus-said"
	// longestSaid bounds it, and with it what a peer can have Envoy remember.
	longestSaid = "512"
)

// setSaid stores it.
func setSaid() *setfilterstatev3.FilterStateValue {
	said := stateValue(saidKey, "%REQ("+traffic.PeerHeader+"):"+longestSaid+"%")
	said.FactoryKey = "envoy.string"
	return said
}
