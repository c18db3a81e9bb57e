package translate

import (
	"maps"
	"time"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/encoding/protowire"

	"isthmus.dev/isthmus/rule"
)

// This file holds what the routes and DestinationRules of a workload's clients mean for its own sidecar.

// Delivery are how a sidecar passes requests to its application. Only IPv6 changes a listener.
type Delivery struct {
	// Idle has the idle timeouts of connections, by target port.
	Idle map[uint32]time.Duration
	// ClientProtocol has the target ports with useClientProtocol.
	ClientProtocol map[uint32]bool
	// OriginalPath is set if a route to one of the workload's Services rewrites paths.
	OriginalPath bool
	// IPv6 is set if the sidecar has announced that feature.
	IPv6 bool
}

// Equal reports whether two settings are the same.
func (s Delivery) Equal(o Delivery) bool {
	return s.OriginalPath == o.OriginalPath && s.IPv6 == o.IPv6 &&
		maps.Equal(s.Idle, o.Idle) && maps.Equal(s.ClientProtocol, o.ClientProtocol)
}

var (
	actionFields  = (&routev3.RouteAction{}).ProtoReflect().Descriptor().Fields()
	prefixRewrite = actionFields.ByName("prefix_rewrite").Number()
	regexRewrite  = actionFields.ByName("regex_rewrite").Number()
)

// RewritesPath reports whether a route changes the path of the requests that it forwards.
func RewritesPath(r *rule.HTTP) bool {
	for rest := r.Other; ; {
		field, _, size := protowire.ConsumeField(rest)
		if size < 0 || field == prefixRewrite || field == regexRewrite {
			return size > 0
		}
		rest = rest[size:]
	}
}
