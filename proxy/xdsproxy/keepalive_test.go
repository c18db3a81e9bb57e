package xdsproxy

import (
	"log/slog"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
)

func TestOpenListenerKeepsItsKeepalive(t *testing.T) {
	driver := rewrite.New(holdKeepalive(mesh.Ingress, slog.New(slog.DiscardHandler))...)
	// publish returns the keepalive time that Envoy gets. The listener's other fields must follow the control plane's.
	publish := func(seconds uint32) uint32 {
		t.Helper()
		l := &listenerv3.Listener{Name: "l", PerConnectionBufferLimitBytes: wrapperspb.UInt32(seconds)}
		if seconds > 0 {
			l.TcpKeepalive = &corev3.TcpKeepalive{KeepaliveTime: wrapperspb.UInt32(seconds)}
		}
		r, err := xds.New(l.Name, l)
		if err != nil {
			t.Fatal(err)
		}
		r, _ = driver.Apply(xds.State{}.Apply(xds.ListenerType, []xds.Resource{r}, nil)).Get(xds.ListenerType, l.Name)
		if err := r.Body.UnmarshalTo(l); err != nil || l.GetPerConnectionBufferLimitBytes().GetValue() != seconds {
			t.Fatalf("the listener is %v: %v", l, err)
		}
		return l.GetTcpKeepalive().GetKeepaliveTime().GetValue()
	}
	if got := [3]uint32{publish(0), publish(60), publish(60)}; got != [3]uint32{} {
		t.Errorf("a listener that was opened without keepalive gets %v", got)
	}
	driver.Apply(xds.State{})
	if got := [3]uint32{publish(60), publish(30), publish(0)}; got != [3]uint32{60, 60, 60} {
		t.Errorf("a listener that was opened again with 60 s gets %v", got)
	}
}
