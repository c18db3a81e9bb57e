package xdsname

import (
	"strings"
	"testing"
)

// The translator and the agent would follow a change together, but running agents would not.
func TestNamesAreThoseOfReleasedAgents(t *testing.T) {
	got := strings.Join([]string{
		OutboundListener, GatewayListener, EgressPrefix, EdgePrefix, OutboundPrefix, InboundPrefix, GatewayPrefix, PartSeparator,
		OpaqueKey, PlaintextKey, AnchorSecret,
	}, " ")
	if want := "outbound gateway egress_ edge_ outbound| inbound| gateway| @ isthmus.opaque clear ANCHOR"; got != want {
		t.Errorf("the names are %q, want %q", got, want)
	}
}
