package loopback

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/listener/tls_inspector/v3"
	authv3 "github.com/envoyproxy/go-control-plane/envoy/service/auth/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/internal/xdsname"
	"isthmus.dev/isthmus/proxy/internal/rewrite"
	"isthmus.dev/isthmus/xds"
)

func with(t *testing.T, state xds.State, name string, m proto.Message, text string) xds.State {
	if err := protojson.Unmarshal(must(yaml.YAMLToJSON([]byte(text)))(t), m); err != nil {
		t.Fatal(err)
	}
	r := must(xds.New(name, m))(t)
	return state.Apply(r.Body.TypeUrl, []xds.Resource{r}, nil)
}

func withEgress(t *testing.T, state xds.State) xds.State {
	return with(t, state, "egress_west", &listenerv3.Listener{}, `{name: egress_west, internal_listener: {}, filter_chains: [{filters: [{
		name: tcp, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy,
		stat_prefix: west, cluster: gateway}}]}]}`)
}

func withSlot(t *testing.T, state xds.State, name, key string) xds.State {
	return with(t, state, name, &endpointv3.ClusterLoadAssignment{}, `{endpoints: [{lb_endpoints: [{metadata: {filter_metadata: {`+key+`: {}}},
		endpoint: {address: {envoy_internal_address: {server_listener_name: egress_west}}}}]}]}`)
}

func TestMarkedSlotsFollowTheirListener(t *testing.T) {
	e := rewrite.New(NewEgress(ownNetwork()).Steps()...)
	slots := withSlot(t, withSlot(t, xds.State{}, "tcp", xdsname.OpaqueKey), "http", "other")
	for i, state := range []xds.State{slots, withEgress(t, slots), slots, withEgress(t, slots)} {
		out, l := e.Apply(state), &listenerv3.Listener{}
		if r, copied := out.Get(xds.ListenerType, "egress_west"+copySuffix); copied != (i%2 == 1) || copied && r.Body.UnmarshalTo(l) != nil {
			t.Fatalf("step %d: the listener has a copy: %t", i, copied)
		}
		for name, want := range map[string]netip.AddrPort{"tcp": fromEnvoy(l.Address), "http": {}} {
			r, _ := out.Get(xds.EndpointType, name)
			slot, to := must(r.Body.UnmarshalNew())(t).(*endpointv3.ClusterLoadAssignment).Endpoints[0].LbEndpoints[0], &corev3.Address{}
			_ = slot.Metadata.TypedFilterMetadata[connectKey].UnmarshalTo(to) // it may be missing
			if got := fromEnvoy(to); got != want {
				t.Errorf("step %d: the %s slot connects to %s, want %s", i, name, got, want)
			}
		}
	}
	if out := e.Apply(xds.State{}); !out.Empty() {
		t.Errorf("resources of the types %q outlast their originals", out.Types())
	}
}

// runCopy runs a listener's copy in Envoy, with the test as its agent, and returns its address.
func runCopy(t *testing.T, n Network, gateway net.Addr) string {
	e, agent := NewEgress(n), closing(t, must(net.Listen("tcp4", "127.0.0.1:0"))(t))
	server := grpc.NewServer()
	authv3.RegisterAuthorizationServer(server, e)
	go func() { _ = server.Serve(agent) }()
	t.Cleanup(server.Stop)
	r, _ := rewrite.New(e.Steps()...).Apply(withEgress(t, xds.State{})).Get(xds.ListenerType, "egress_west"+copySuffix)
	cluster := func(name string, at net.Addr, more string) string {
		return fmt.Sprintf("{name: %s, %s load_assignment: {cluster_name: c, endpoints: [{lb_endpoints: [{endpoint: {address: %s}}]}]}}",
			name, more, protojson.Format(EnvoyAddress(addressOf(at))))
	}
	config := fmt.Sprintf("{static_resources: {listeners: [%s], clusters: [%s, %s]}}", protojson.Format(must(r.Body.UnmarshalNew())(t)),
		cluster("gateway", gateway, ""), cluster("agent", agent.Addr(), "http2_protocol_options: {},"))
	path := cmp.Or(os.Getenv("ISTHMUS_ENVOY"), filepath.FromSlash("../../../.tools/envoy"))
	envoy := exec.Command(path, "--config-yaml", config, "--concurrency", "1", "--disable-hot-restart", "-l", "error")
	output := &strings.Builder{}
	envoy.Stderr = output
	if err := envoy.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_, _ = envoy.Process.Kill(), envoy.Wait()
		t.Log(output)
	})
	return e.addresses["egress_west"].String()
}

func TestCopyLeadsOnlyTheProxysUserToTheGateway(t *testing.T) {
	for name, c := range map[string]struct{ otherUser, want int }{"same user": {0, 1}, "another user": {1, 0}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var reached atomic.Int32
			gateway := closing(t, must(net.Listen("tcp4", "127.0.0.1:0"))(t))
			go func() {
				for conn, err := gateway.Accept(); err == nil; conn, err = gateway.Accept() {
					reached.Add(1)
					_ = conn.Close()
				}
			}()
			n := ownNetwork()
			n.User += c.otherUser
			address, deadline := runCopy(t, n, gateway.Addr()), time.Now().Add(time.Minute)
			conn, err := net.Dial("tcp4", address)
			for ; err != nil && time.Now().Before(deadline); conn, err = net.Dial("tcp4", address) {
				time.Sleep(50 * time.Millisecond)
			}
			_ = closing(t, must(conn, err)(t)).SetDeadline(deadline)
			err = tls.Client(conn, &tls.Config{ServerName: "slot"}).Handshake() // either the guard or the gateway closes it
			if got := int(reached.Load()); got != c.want || os.IsTimeout(err) {
				t.Errorf("%d connections reached the gateway, want %d (%v)", got, c.want, err)
			}
		})
	}
}
