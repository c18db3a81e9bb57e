package xds

import (
	"testing"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
)

func withInternal(s State, name string) State {
	r := res(ListenerType, name, "1")
	r.internal = true
	return s.Apply(ListenerType, []Resource{r}, nil)
}

// serving returns a session whose client has the clusters a and b, with their endpoints, and a listener.
func serving(t *testing.T) *script {
	p := newScript(t, Config{Authoritative: true})
	for _, typ := range []string{ClusterType, EndpointType, ListenerType} {
		p.s.Request(Request{TypeURL: typ, Subscribe: []string{Wildcard}})
	}
	p.update("start", stateOf("c:a=1", "e:a=1", "c:b=1", "e:b=1", "l:vip=1"), "Cluster a=1 b=1", "ClusterLoadAssignment a=1 b=1")
	p.ack("", ClusterType)
	p.ack("", EndpointType, "Listener vip=1")
	p.ack("", ListenerType)
	return p
}

// newExporter makes cluster a lead to the internal listener west, whose cluster is gw.
func newExporter(b string) State {
	return withInternal(stateOf("c:a=2", "e:a=west", "c:b=1", "e:b="+b, "c:gw=1", "e:gw=1", "l:vip=2"), "west")
}

func TestInternalListenerPrecedesEndpointsThatNameIt(t *testing.T) {
	p := serving(t)
	p.update("the listener's cluster", newExporter("1"), "Cluster gw=1", "ClusterLoadAssignment gw=1")
	p.ack("", EndpointType)
	p.ack("the listener alone", ClusterType, "Listener west=1")
	p.update("other endpoints do not wait", newExporter("2"), "ClusterLoadAssignment b=2")
	p.ack("", EndpointType)
	p.ack("now what leads to it", ListenerType, "Cluster a=2", "ClusterLoadAssignment a=west")
	p.ack("", EndpointType)
	p.ack("last the other listeners", ClusterType, "Listener vip=2")
}

func TestEndpointsWaitOnlyBrieflyForInternalListener(t *testing.T) {
	p := serving(t)
	p.update("", newExporter("1"), "Cluster gw=1", "ClusterLoadAssignment gw=1")
	p.ack("", EndpointType)
	for range maxHeldTicks - 1 {
		p.expect("the cluster still warms", p.s.Tick())
	}
	if !p.s.Waiting() {
		t.Fatal("the session wants no tick")
	}
	p.expect("", p.s.Tick(), "ClusterLoadAssignment a=west")
}

func TestRejectedInternalListenerHoldsNothingBack(t *testing.T) {
	p := serving(t)
	p.update("", newExporter("1"), "Cluster gw=1", "ClusterLoadAssignment gw=1")
	p.ack("", EndpointType)
	p.ack("", ClusterType, "Listener west=1")
	p.nack("", ListenerType, "Cluster a=2", "ClusterLoadAssignment a=west")
}

func TestReturningClientGetsInternalListenerFirst(t *testing.T) {
	p := newScript(t, Config{Authoritative: true})
	p.update("", newExporter("1"))
	has := func(typeURL string, names ...string) []Response {
		versions := map[string]string{}
		for _, name := range names {
			versions[name] = "v-1"
		}
		return p.s.Request(Request{TypeURL: typeURL, Subscribe: []string{Wildcard}, InitialVersions: versions})
	}
	p.expect("its listeners are not known yet", has(ClusterType, "a", "b"), "Cluster gw=1")
	p.expect("", has(EndpointType, "a", "b"), "ClusterLoadAssignment gw=1")
	p.expect("", has(ListenerType, "vip"))
	p.ack("", EndpointType)
	p.ack("", ClusterType, "Listener west=1")
	p.ack("", ListenerType, "Cluster a=2", "ClusterLoadAssignment a=west")
}

func TestNewRecognizesInternalListeners(t *testing.T) {
	internal := &listenerv3.Listener_InternalListener{InternalListener: &listenerv3.Listener_InternalListenerConfig{}}
	for want, l := range map[bool]*listenerv3.Listener{true: {ListenerSpecifier: internal}, false: {Name: "vip"}} {
		if r, err := New("x", l); err != nil || r.internal != want {
			t.Errorf("%v: internal is %t, %v", l, r.internal, err)
		}
	}
}
