// Package packed reads and writes the extensions in Envoy's configuration. It encodes maps in a fixed order, because Envoy
// drains a filter chain whose bytes change.
package packed

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
)

// New wraps a message that was decoded, or whose strings are constant.
func New(m proto.Message) *anypb.Any {
	a := &anypb.Any{}
	_ = anypb.MarshalFrom(a, m, proto.MarshalOptions{Deterministic: true}) // fails only on invalid UTF-8
	return a
}

// Edit changes a packed message if it has the type of m.
func Edit[M proto.Message](a *anypb.Any, m M, change func(M)) {
	if !a.MessageIs(m) || a.UnmarshalTo(m) != nil {
		return
	}
	change(m)
	if value, err := (proto.MarshalOptions{Deterministic: true}).Marshal(m); err == nil {
		a.Value = value
	}
}
