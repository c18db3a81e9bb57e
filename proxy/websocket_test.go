//go:build integration

package proxy

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"golang.org/x/net/websocket"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

const (
	// chatCluster ejects its only endpoint for an hour at the first reset.
	chatCluster = `{name: "%s", type: EDS, eds_cluster_config: {eds_config: {ads: {}, initial_fetch_timeout: 0s}},
common_lb_config: {healthy_panic_threshold: {}, update_merge_window: 0s},
outlier_detection: {consecutive_5xx: 1, max_ejection_percent: 100, base_ejection_time: 3600s}}`
	chatAggregate = `{name: "outbound|80||parts", lb_policy: CLUSTER_PROVIDED, cluster_type: {name: aggregate, typed_config: {
"@type": type.googleapis.com/envoy.extensions.clusters.aggregate.v3.ClusterConfig, clusters: ["outbound|80||parts@east"]}}}`
	chatRoutes = `{name: routes, validate_clusters: false, virtual_hosts: [{name: all, domains: ["*"], matcher: {
matcher_list: {matchers: [{on_match: {action: {name: websocket, typed_config: %s}}, predicate: {single_predicate: {
  input: {name: upgrade,
    typed_config: {"@type": type.googleapis.com/envoy.type.matcher.v3.HttpRequestHeaderMatchInput, header_name: upgrade}},
  value_match: {exact: websocket}}}}]},
on_no_match: {action: {name: others, typed_config: %s}}}}]}`
	// chatRouteList takes a prefix for the names of clusters, and the settings of the filter that loads them.
	chatRouteList = `{"@type": type.googleapis.com/envoy.config.route.v3.RouteList, routes: [
{match: {prefix: /chat}, route: {cluster: "%[1]soutbound|80||chat"}, typed_per_filter_config: {%[2]s}},
{match: {prefix: /split}, typed_per_filter_config: {%[2]s},
  route: {weighted_clusters: {clusters: [{name: "%[1]soutbound|80|v1|chat", weight: 1, typed_per_filter_config: {%[2]s}}]}}},
{match: {prefix: /parts}, route: {cluster: "%[1]soutbound|80||parts"}, typed_per_filter_config: {%[2]s}},
{match: {prefix: /missing}, route: {cluster: "%[1]soutbound|80||missing"}, typed_per_filter_config: {%[2]s}}]}`
	loadTwin = xdsname.TwinLoader + `: {"@type": type.googleapis.com/envoy.extensions.filters.http.on_demand.v3.PerRouteConfig,
odcds: {source: {ads: {}, resource_api_version: V3}, timeout: 20s}}`
)

// chatState returns a configuration whose routes lead to the socket s.app, except for /missing.
func chatState(t *testing.T, s scene) xds.State {
	state := s.state(t)
	put := func(name string, m proto.Message) {
		r := proxytest.Must(xds.New(name, m))(t)
		state = state.Apply(r.Body.TypeUrl, []xds.Resource{r}, nil)
	}
	parse := func(text string, into proto.Message) proto.Message {
		if err := protojson.Unmarshal(proxytest.Must(yaml.YAMLToJSON([]byte(text)))(t), into); err != nil {
			t.Fatal(err)
		}
		return into
	}
	for _, name := range []string{"outbound|80||chat", "outbound|80|v1|chat", "outbound|80||parts@east"} {
		put(name, parse(fmt.Sprintf(chatCluster, name), &clusterv3.Cluster{}))
		put(name, proxytest.Assignment(name, pipe(s.app)))
	}
	put("outbound|80||parts", parse(chatAggregate, &clusterv3.Cluster{}))
	handshakes, others := fmt.Sprintf(chatRouteList, xdsname.TwinPrefix, loadTwin), fmt.Sprintf(chatRouteList, "", "")
	put("routes", parse(fmt.Sprintf(chatRoutes, handshakes, others), &routev3.RouteConfiguration{}))
	l, manager := s.listener("plain", s.plain, false), &hcmv3.HttpConnectionManager{}
	config := l.FilterChains[0].Filters[0].GetTypedConfig()
	if err := config.UnmarshalTo(manager); err != nil {
		t.Fatal(err)
	}
	manager.UpgradeConfigs = []*hcmv3.HttpConnectionManager_UpgradeConfig{{UpgradeType: "websocket"}}
	manager.HttpFilters = slices.Insert(manager.HttpFilters, 0, clientFilter(t, xdsname.TwinLoader))
	manager.DelayedCloseTimeout = &durationpb.Duration{}
	config.Value = pack(manager).Value
	put("plain", l)
	return state
}

// serveChat serves its name on a Unix socket: as a response, or as the only message of a WebSocket, which it then closes.
func serveChat(t *testing.T, dir, name string) string {
	l := proxytest.Must(net.Listen("unix", filepath.Join(dir, name)))(t)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		_ = http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Upgrade") == "" {
				_, _ = io.WriteString(w, name)
				return
			}
			websocket.Handler(func(ws *websocket.Conn) { _, _ = io.WriteString(ws, name) }).ServeHTTP(w, r)
		}))
	}()
	return l.Addr().String()
}

// chat opens a WebSocket, and returns its messages when Envoy has closed the connection. Its deadline is shorter than
// Envoy's wait for a cluster that never comes.
func chat(socket, path string) (string, error) {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	config, err := websocket.NewConfig("ws://test"+path, "http://test")
	if err != nil {
		return "", err
	}
	if err := conn.SetDeadline(time.Now().Add(15 * time.Second)); err != nil {
		return "", err
	}
	ws, err := websocket.NewClient(config, conn)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(ws)
	if err == nil {
		_, err = io.Copy(io.Discard, conn)
	}
	return string(text), err
}

func TestWebSocketsGetTheirOwnClustersAtFirstUse(t *testing.T) {
	t.Parallel()
	dir := proxytest.Must(os.MkdirTemp("", "isthmus"))(t) // t.TempDir is too long for a socket
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	s := scene{plain: filepath.Join(dir, "plain"), secure: filepath.Join(dir, "secure"), app: serveChat(t, dir, "one"), appPort: 1}
	cp := newControlPlane(t, dir)
	cp.linger.Store(-1)
	cp.set(chatState(t, s))
	r := start(t, dir, filepath.Join(dir, "state", "caller"), cp.token(time.Minute), nil)
	eventually(t, "the first response", answers(s.plain, "/chat", "200 one"))
	twins := func() (names []string) {
		page := proxytest.Must(r.agent.envoy.Admin.Text(t.Context(), http.MethodGet, "/clusters"))(t)
		for line := range strings.Lines(page) {
			if name, _, ok := strings.Cut(line, "::observability_name::"); ok && strings.HasPrefix(name, "websocket|") {
				names = append(names, name)
			}
		}
		return slices.Sorted(slices.Values(names))
	}
	chats := func(path, want string) {
		t.Helper()
		for range 2 {
			if got, err := chat(s.plain, path); got != want || err != nil {
				t.Fatalf("a WebSocket at %s got %q (error: %v), want %q", path, got, err, want)
			}
		}
		if err := answers(s.plain, path, "200 "+want)(); err != nil {
			t.Fatalf("a request to %s after WebSockets: %v", path, err)
		}
	}
	if got := twins(); len(got) > 0 {
		t.Errorf("before any WebSocket, Envoy has the clusters %q", got)
	}

	chats("/chat", "one")
	if got := twins(); !slices.Equal(got, []string{"websocket|outbound|80||chat"}) {
		t.Errorf("after WebSockets to one host, Envoy has the clusters %q", got)
	}
	r.ads.cut() // Envoy subscribes again, to all clusters and to the twins
	chats("/parts", "one")
	if _, err := chat(s.plain, "/missing"); !errors.Is(err, websocket.ErrBadStatus) {
		t.Errorf("a WebSocket to a missing cluster: %v, want an error status", err)
	}

	cp.set(s.state(t))
	eventually(t, "the twins go with their originals", truth(func() bool { return len(twins()) == 0 }))
	s.app = serveChat(t, dir, "two")
	cp.set(chatState(t, s))
	eventually(t, "the hosts are back", answers(s.plain, "/parts", "200 two"))
	chats("/parts", "two")

	s.app = serveChat(t, dir, "three")
	cp.set(chatState(t, s))
	eventually(t, "a twin follows the endpoints", truth(func() bool { got, _ := chat(s.plain, "/chat"); return got == "three" }))

	cp.stop()
	chats("/split", "three")
}
