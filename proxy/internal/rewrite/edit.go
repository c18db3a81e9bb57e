package rewrite

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
)

// Edit changes a packed message if it has the type of m. It encodes maps in a fixed order, because Envoy drains a filter chain
// whose bytes change.
func Edit[M proto.Message](packed *anypb.Any, m M, change func(M)) {
	if !packed.MessageIs(m) || packed.UnmarshalTo(m) != nil {
		return
	}
	change(m)
	if value, err := (proto.MarshalOptions{Deterministic: true}).Marshal(m); err == nil {
		packed.Value = value
	}
}

// Pack wraps a message that was decoded, or whose strings are constant, with the encoding of [Edit].
func Pack(m proto.Message) *anypb.Any {
	a := &anypb.Any{}
	_ = anypb.MarshalFrom(a, m, proto.MarshalOptions{Deterministic: true}) // fails only on invalid UTF-8
	return a
}
