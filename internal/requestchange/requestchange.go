// Package requestchange separates the fields that change a request from the rest of an encoded Envoy message.
package requestchange

import (
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// OfRoute splits a Route.
func OfRoute(encoded []byte) (change, rest []byte) { return split(encoded, (*routev3.Route)(nil)) }

// OfAction splits a RouteAction.
func OfAction(encoded []byte) (change, rest []byte) {
	return split(encoded, (*routev3.RouteAction)(nil))
}

// OfShare splits a ClusterWeight.
func OfShare(encoded []byte) (change, rest []byte) {
	return split(encoded, (*routev3.WeightedCluster_ClusterWeight)(nil))
}

// split takes a message that this process has encoded. An empty result is nil.
func split(encoded []byte, of proto.Message) (change, rest []byte) {
	fields := of.ProtoReflect().Descriptor().Fields()
	for len(encoded) > 0 {
		number, _, size := protowire.ConsumeField(encoded)
		if name := string(fields.ByNumber(number).Name()); strings.HasPrefix(name, "request_headers_") || strings.Contains(name, "_rewrite") {
			change = append(change, encoded[:size]...)
		} else {
			rest = append(rest, encoded[:size]...)
		}
		encoded = encoded[size:]
	}
	return change, rest
}
