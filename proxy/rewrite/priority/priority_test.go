//go:build integration

package priority

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/xds"
)

const bootstrap = `
node: {id: test, cluster: test}
admin: {address: {socket_address: {address: 127.0.0.1, port_value: %d}}}
dynamic_resources: {cds_config: {path_config_source: {path: %s/clusters.pb}}}
static_resources:
  listeners:
  - address: {socket_address: {address: 127.0.0.1, port_value: %d}}
    default_filter_chain:
      filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: test
          http_filters:
          - {name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}
          route_config:
            virtual_hosts:
            - name: all
              domains: ["*"]
              routes: [{match: {prefix: /}, route: {cluster_header: ":authority", timeout: 0s}}]
              retry_policy:
                retry_on: 5xx
                num_retries: 7
                retry_priority:
                  name: previous
                  typed_config:
                    "@type": type.googleapis.com/envoy.extensions.retry.priority.previous_priorities.v3.PreviousPrioritiesConfig
                    update_frequency: 2
`

// shape is a cluster's type, and the number of its priorities. An aggregate has a number for each part.
type shape struct {
	kind       string
	priorities []int
}

// fixture builds configurations whose priority n has one endpoint, at ports[n].
type fixture struct {
	*testing.T
	dir   string
	ports [3]uint16
}

func (f fixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f fixture) put(state xds.State, name string, m proto.Message, text string) xds.State {
	encoded, err := yaml.YAMLToJSON([]byte(text))
	f.check(err)
	f.check(protojson.Unmarshal(encoded, m))
	r := encode(name, m)
	return state.Apply(r.Body.TypeUrl, []xds.Resource{r}, nil)
}

// add adds a cluster whose endpoints start at ports[first]. Another timeout makes Envoy rebuild it.
func (f fixture) add(state xds.State, name string, s shape, first, timeout int) xds.State {
	var groups, parts []string
	for n := range s.priorities[0] {
		address := fmt.Sprintf("{socket_address: {address: 127.0.0.1, port_value: %d}}", f.ports[first+n])
		groups = append(groups, fmt.Sprintf("{priority: %d, lb_endpoints: [{endpoint: {address: %s}}]}", n, address))
	}
	assignment := fmt.Sprintf("{cluster_name: %s, endpoints: [%s]}", name, strings.Join(groups, ","))
	fields := "type: " + s.kind + ", dns_lookup_family: V4_ONLY, load_assignment: " + assignment
	switch s.kind {
	case "EDS":
		state = f.put(state, name, &endpointv3.ClusterLoadAssignment{}, assignment)
		fields = fmt.Sprintf("type: EDS, eds_cluster_config: {eds_config: {path_config_source: {path: %s/%s.pb}}}", f.dir, name)
	case "aggregate":
		for i, n := range s.priorities {
			parts = append(parts, fmt.Sprint(name, "-part", i))
			state = f.add(state, parts[i], shape{"EDS", []int{n}}, first, 5)
			first += n
		}
		timeout = 5
		fields = `lb_policy: CLUSTER_PROVIDED, cluster_type: {name: envoy.clusters.aggregate, typed_config: {"@type": ` +
			"type.googleapis.com/envoy.extensions.clusters.aggregate.v3.ClusterConfig, clusters: [" + strings.Join(parts, ",") + "]}}"
	}
	return f.put(state, name, &clusterv3.Cluster{}, fmt.Sprintf("{name: %s, connect_timeout: %ds, %s}", name, timeout, fields))
}

// publish writes the files that Envoy watches.
func (f fixture) publish(state xds.State) {
	write := func(name string, resources ...xds.Resource) {
		response := &discoveryv3.DiscoveryResponse{}
		for _, r := range resources {
			response.Resources = append(response.Resources, r.Body)
		}
		f.check(os.WriteFile(filepath.Join(f.dir, "new"), encode("", response).Body.Value, 0o600))
		f.check(os.Rename(filepath.Join(f.dir, "new"), filepath.Join(f.dir, name+".pb")))
	}
	for r := range state.All(xds.EndpointType) {
		write(r.Name, r)
	}
	write("clusters", slices.Collect(state.All(xds.ClusterType))...)
}

func (f fixture) await(what string, holds func() bool) {
	f.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			f.Fatal("timed out waiting until ", what)
		}
	}
}

// get returns the response's status and body, or the error.
func get(to netip.AddrPort, host, path string) string {
	request, _ := http.NewRequest("GET", "http://"+to.String()+path, nil)
	request.Host = host
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err.Error()
	}
	body, _ := io.ReadAll(response.Body)
	_ = response.Body.Close()
	return fmt.Sprintf("%d %s", response.StatusCode, body)
}

// Each request fails over to the third priority and waits there, while its cluster changes to a shape with fewer.
func TestEnvoySurvivesClustersThatShrinkDuringRetries(t *testing.T) {
	f, release, waiting := fixture{T: t, dir: t.TempDir()}, make(chan struct{}), atomic.Int32{}
	for n := range f.ports {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/fail" {
				return
			}
			if n == 2 {
				waiting.Add(1)
				select {
				case <-release:
				case <-t.Context().Done():
				}
			}
			w.WriteHeader(http.StatusServiceUnavailable)
		}))
		t.Cleanup(server.Close)
		f.ports[n] = netip.MustParseAddrPort(server.Listener.Addr().String()).Port()
	}
	var before, after xds.State
	served := map[string]bool{}
	for _, from := range []shape{{"EDS", []int{3}}, {"aggregate", []int{2, 1}}} {
		for i, to := range []shape{
			{"EDS", []int{1}}, {"EDS", []int{0}}, {"STRICT_DNS", []int{1}}, {"LOGICAL_DNS", []int{1}}, {"STATIC", []int{0}},
			{"aggregate", []int{0, 1}}, {"aggregate", []int{1, 0}}, {"aggregate", []int{0, 0}},
		} {
			name := fmt.Sprint(from.kind, "-to-", to.kind, i)
			before, after = f.add(before, name, from, 0, 5), f.add(after, name, to, 0, 6)
			served[name] = slices.Max(to.priorities) > 0
		}
	}
	padder, admin, listener := New(), testport.Reserve(t), testport.Reserve(t)
	apply := func(state xds.State) {
		state, _ = padder.Apply(state, time.Now())
		f.publish(state)
	}
	awaitUpdate := func(n int) {
		f.await("Envoy has the clusters", func() bool {
			stats := get(admin, "", "/stats?filter=_manager")
			return strings.Contains(stats, fmt.Sprint("cds.update_success: ", n)) &&
				strings.Contains(stats, "warming_clusters: 0") && strings.Contains(stats, "workers_started: 1")
		})
	}
	apply(before)
	binary := cmp.Or(os.Getenv("ISTHMUS_ENVOY"), "../../../.tools/envoy")
	envoy := exec.CommandContext(t.Context(), binary, "--concurrency", "1", "--disable-hot-restart", "-l", "warning",
		"--config-yaml", fmt.Sprintf(bootstrap, admin.Port(), f.dir, listener.Port()))
	envoy.Stderr = t.Output()
	f.check(envoy.Start())
	t.Cleanup(func() { _ = envoy.Wait() })
	awaitUpdate(1)

	var requests sync.WaitGroup
	t.Cleanup(requests.Wait)
	for name := range served {
		requests.Go(func() {
			if got := get(listener, name, "/fail"); !strings.HasPrefix(got, "503") {
				t.Errorf("%s: the retried request got %q, want 503", name, got)
			}
		})
	}
	f.await("all requests have failed over", func() bool { return int(waiting.Load()) == len(served) })
	apply(after)
	awaitUpdate(2)
	close(release)
	requests.Wait()
	for name, want := range served {
		if got := get(listener, name, "/"); (got == "200 ") != want {
			t.Errorf("%s: a new request got %q, want success = %t", name, got, want)
		}
	}
}

func TestPaddingLastsOnlyWhileAClusterWarms(t *testing.T) {
	f, padder, now := fixture{T: t}, New(), time.Now()
	with := func(priorities, timeout int) xds.State {
		return f.add(xds.State{}, "web", shape{"EDS", []int{priorities}}, 0, timeout)
	}
	for _, step := range []struct {
		why    string
		state  xds.State
		after  time.Duration
		padded bool
	}{
		{"new", with(2, 5), 0, false},
		{"fewer endpoints, no rebuild", with(1, 5), 0, false},
		{"rebuilt later", with(1, 6), time.Hour, true},
		{"warm", with(1, 6), warming, false},
		{"rebuilt with all priorities", with(2, 5), 0, false},
		{"the endpoints follow the rebuild", with(1, 5), time.Second, true},
		{"removed", xds.State{}, time.Hour, false},
		{"back", with(1, 5), time.Hour, true},
		{"removed again", xds.State{}, 0, false},
		{"back after a long time", with(1, 5), longestRequest, false},
	} {
		now = now.Add(step.after)
		got, again := padder.Apply(step.state, now)
		changed, _ := xds.Diff(step.state, got, xds.EndpointType)
		if (len(changed) > 0) != step.padded || (again > 0) != step.padded {
			t.Errorf("%s: changed %v, again in %v; want padding = %t", step.why, changed, again, step.padded)
		}
	}
}
