package rule

import (
	"slices"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// This file separates the fields that change a request from the rest of an encoded Envoy message.

// RequestChangeOfRoute splits a Route.
func RequestChangeOfRoute(encoded []byte) (change, rest []byte) {
	return split(encoded, (*routev3.Route)(nil), headers)
}

// RequestChangeOfAction splits a RouteAction.
func RequestChangeOfAction(encoded []byte) (change, rest []byte) {
	return split(encoded, (*routev3.RouteAction)(nil), rewrite)
}

// RequestChangeOfShare splits a ClusterWeight.
func RequestChangeOfShare(encoded []byte) (change, rest []byte) {
	return split(encoded, (*routev3.WeightedCluster_ClusterWeight)(nil), headers, rewrite)
}

// HeaderChangeOfShare is OfShare, but leaves the host rewrite in the rest.
func HeaderChangeOfShare(encoded []byte) (change, rest []byte) {
	return split(encoded, (*routev3.WeightedCluster_ClusterWeight)(nil), headers)
}

// The parts of the field names that change a request.
const headers, rewrite = "request_headers_", "_rewrite"

// split takes a message that this process has encoded. An empty result is nil.
func split(encoded []byte, of proto.Message, parts ...string) (change, rest []byte) {
	fields := of.ProtoReflect().Descriptor().Fields()
	for len(encoded) > 0 {
		number, _, size := protowire.ConsumeField(encoded)
		name := string(fields.ByNumber(number).Name())
		if slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(name, part) }) {
			change = append(change, encoded[:size]...)
		} else {
			rest = append(rest, encoded[:size]...)
		}
		encoded = encoded[size:]
	}
	return change, rest
}
