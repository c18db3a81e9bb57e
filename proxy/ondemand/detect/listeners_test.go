package detect

import (
	"net/netip"
	"testing"
	"time"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
)

func withListener(t *testing.T, state xds.State, text string) xds.State {
	l := &listenerv3.Listener{}
	if err := protojson.Unmarshal(proxytest.Must(yaml.YAMLToJSON([]byte(text)))(t), l); err != nil {
		t.Fatal(err)
	}
	return state.Apply(xds.ListenerType, []xds.Resource{proxytest.Must(xds.New(l.Name, l))(t)}, nil)
}

// Envoy closes no connection if only a listener's matcher changes.
func TestChangesOfDetectionChangeOnlyTheMatcher(t *testing.T) {
	const http, tls = "{name: " + httpInspector + "}", "{name: " + tlsInspector + "}"
	base := withListener(t, xds.State{},
		"{name: "+xds.LoadedListener+", address: {pipe: {path: /run/known.sock}}, default_filter_chain: {name: agent}}")
	var listeners Listeners
	driver := rewrite.New(listeners.Step())
	var first *listenerv3.Listener
	for _, c := range []struct {
		fields  string
		want    Port
		detects bool
	}{
		{"listener_filters_timeout: 1s, listener_filters: [" + http + "]", Port{Silence: time.Second}, true},
		{"listener_filters_timeout: 0s, listener_filters: [" + tls + "," + http + "]", Port{SNI: true}, true},
		{"", Port{}, false},
	} {
		state := driver.Apply(withListener(t, base, "{name: web, bind_to_port: false, filter_chain_matcher: {}, "+
			"address: {socket_address: {address: 240.240.0.1, port_value: 80}}, "+c.fields+"}"))
		if got, detects := listeners.Port(netip.MustParseAddrPort("240.240.0.1:80")); got != c.want || detects != c.detects {
			t.Errorf("%q: got %+v, %t; want %+v, %t", c.fields, got, detects, c.want, c.detects)
		}
		l := decode(state.Get(xds.ListenerType, "web"))
		l.FilterChainMatcher = nil
		if first == nil {
			first = l
		}
		if len(l.ListenerFilters) > 0 || !proto.Equal(l, first) {
			t.Errorf("%q: got %v, want %v without listener filters", c.fields, l, first)
		}
	}
	if l := decode(driver.Apply(base).Get(xds.ListenerType, "web")); l != nil {
		t.Errorf("a removed listener stays: %v", l)
	}
}
