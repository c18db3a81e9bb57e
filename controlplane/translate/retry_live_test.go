package translate_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/allocate"
	. "isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds"
)

// retryLab is a client's Envoy in east's zone "a" that receives the endpoints of reviews over EDS. Plaintext servers stand
// in for the sidecars of east's pods and for west.
type retryLab struct {
	*lab
	east     *scene
	pods     []*standIn
	west     *standIn
	web, eds string
	westPort int
}

// standIn is a sidecar with its application. While dead is set, it calls that function and reports the application as unreached.
type standIn struct {
	server *http.Server
	dead   atomic.Pointer[func()]
	// instead, while it is set, handles all requests.
	instead atomic.Pointer[http.HandlerFunc]
}

func (s *standIn) killApplication() { s.dead.Store(new(func() {})) }

func newStandIn(t *testing.T, name, address string) *standIn {
	s := &standIn{server: &http.Server{Protocols: &http.Protocols{}}}
	s.server.Protocols.SetUnencryptedHTTP2(true)
	s.server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if instead := s.instead.Load(); instead != nil {
			(*instead)(w, r)
			return
		}
		if dead := s.dead.Load(); dead != nil {
			(*dead)()
			w.Header().Set(resilience.UnreachedHeader, "1")
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		_ = json.NewEncoder(w).Encode(answer{Instance: name})
	})
	serveOn(t, address, s.server)
	return s
}

// newRetryLab has one pod in east for each letter of zones.
func newRetryLab(t *testing.T, zones, rules string) *retryLab {
	l := &retryLab{lab: newLab(t), westPort: freePort(t)}
	l.west = newStandIn(t, "west", fmt.Sprintf("127.0.0.1:%d", l.westPort))
	var addresses []string
	for i := range zones {
		addresses = append(addresses, l.podIP(10+i))
		l.pods = append(l.pods, newStandIn(t, "east", fmt.Sprintf("%s:%d", addresses[i], httpPort)))
	}
	l.east = l.cluster("east", addresses...)
	l.east.Remote["west"] = exported(l.cluster("west", l.podIP(1)))
	l.east.Workloads[mesh.WorkloadName{Namespace: "shop", Name: "caller"}].Zone = "a"
	for i, zone := range zones {
		l.workload(i).Zone = string(zone)
	}
	if rules != "" {
		l.east.Config.Rules = compiled(t, rules)
	}
	var err error
	if l.east.VIPs, err = allocate.Addresses(nil, []mesh.Host{reviews.ClusterSetHost()}); err != nil {
		t.Fatal(err)
	}
	l.eds = filepath.Join(l.dir, "eds.json")
	b := bootstrap(t, l.resources(), l.ca, l.ca.leaf(t, id("east", "shop", "caller")))
	c := b.clusters[slices.IndexFunc(b.clusters, func(c object) bool { return c["name"] == retryCluster })]
	for _, field := range []string{"loadAssignment", "transportSocket", "transportSocketMatches"} {
		delete(c, field)
	}
	c["type"], c["edsClusterConfig"] = "EDS", object{"edsConfig": object{"pathConfigSource": object{"path": l.eds}}}
	l.web = l.opened(b)[RouteName(reviews.ClusterSetHost(), 8080)]
	l.writeEndpoints()
	l.envoy("client", b)
	return l
}

var retryCluster = ClusterName(8080, "", reviews.ClusterSetHost())

func (l *retryLab) workload(pod int) *mesh.Workload {
	return l.east.Workloads[mesh.WorkloadName{Namespace: "shop", Name: fmt.Sprintf("east-%d", pod)}]
}

func (l *retryLab) resources() map[string][]Named {
	return ResourcesOf(l.east, mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "caller"}, testOptions)
}

func (l *retryLab) writeEndpoints() {
	all := l.resources()[xds.EndpointType]
	assignment := rewrite(asJSON(l.t, all[slices.IndexFunc(all, func(r Named) bool { return r.Name == retryCluster })].Message), func(key string, v any) (string, any) {
		if key == "envoyInternalAddress" {
			return "socketAddress", object{"address": "127.0.0.1", "portValue": l.westPort}
		}
		return key, v
	}).(object)
	assignment["@type"] = xds.EndpointType
	raw, err := json.Marshal(object{"resources": []object{assignment}})
	if err == nil {
		err = os.WriteFile(l.eds+".new", raw, 0o600)
	}
	if err == nil {
		err = os.Rename(l.eds+".new", l.eds)
	}
	if err != nil {
		l.t.Error(err)
	}
}

// setReady changes the readiness of pods, and waits until Envoy has the new endpoints.
func (l *retryLab) setReady(t *testing.T, ready bool, pods ...int) {
	for _, pod := range pods {
		l.workload(pod).Ready = ready
	}
	updates := func() int { return l.proxies["client"].stat(t, "reviews_shop_clusterset.update_success") }
	before := updates()
	l.writeEndpoints()
	for deadline := time.Now().Add(time.Minute); updates() == before; {
		if time.Now().After(deadline) {
			t.Errorf("Envoy did not accept the endpoints:\n%s", l.said("client"))
			return
		}
	}
}

// expect sends n GETs, all of which one cluster must serve.
func (l *retryLab) expect(t *testing.T, n int, cluster, when string) {
	t.Helper()
	if by, failed, _ := l.load(l.web, "GET", n); by[cluster] != n {
		t.Errorf("%s: served by %v, want %d by %s; failed: %.300q", when, by, n, cluster, failed)
	}
}

// TestRetryStaysInClusterWhenEndpointIsRemoved: the zone's only endpoint is dead, and is removed during each possible attempt.
func TestRetryStaysInClusterWhenEndpointIsRemoved(t *testing.T) {
	l := newRetryLab(t, "ab", "")
	for attempt := range int32(4) {
		var seen atomic.Int32
		l.pods[0].dead.Store(new(func() {
			if seen.Add(1) == attempt+1 {
				l.setReady(t, false, 0)
			}
		}))
		l.expect(t, 1, "east", fmt.Sprintf("removed during attempt %d", attempt+1))
		l.setReady(t, true, 0)
	}
}

// TestRetrySurvivesRemovalOfAllLocalEndpoints: they are removed after Envoy has fixed the priority of the next attempts.
func TestRetrySurvivesRemovalOfAllLocalEndpoints(t *testing.T) {
	l := newRetryLab(t, "ab", "")
	l.pods[0].killApplication()
	l.pods[1].killApplication()
	l.expect(t, 3, "west", "both applications are dead")
	l.pods[1].dead.Store(new(func() { l.setReady(t, false, 0, 1) }))
	l.expect(t, 1, "west", "both endpoints are removed during an attempt in the other zone")
}

func TestPostStaysInClusterWithThreeDeadPods(t *testing.T) {
	for _, balancer := range []string{"ROUND_ROBIN", "LEAST_REQUEST"} {
		t.Run(balancer, func(t *testing.T) {
			l := newRetryLab(t, strings.Repeat("a", 5), "{apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: r}, "+
				"spec: {host: reviews, trafficPolicy: {loadBalancer: {simple: "+balancer+"}}}}")
			for _, pod := range l.pods[:3] {
				pod.killApplication()
			}
			stays := func(when string) {
				if by, failed, _ := l.load(l.web, "POST", 40); by["east"] != 40 {
					t.Errorf("%s: POSTs served by %v, want 40 by east; failed: %.300q", when, by, failed)
				}
			}
			stays("three of five applications are dead")
			for _, pod := range l.pods[:3] {
				pod.server.Close()
			}
			if _, failed, _ := l.load(l.web, "GET", 40); len(failed) > 0 { // they may leave, and they find the closed connections
				t.Errorf("three of five sidecars are dead: GETs failed: %.300q", failed)
			}
			stays("three of five sidecars are dead")
			for _, pod := range l.pods[3:] {
				pod.server.Close()
			}
			l.expect(t, 10, "west", "all sidecars are dead")
		})
	}
}
