package stat

import (
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

func TestRequestsToPodsWithoutOurProxyAreNotLost(t *testing.T) {
	const web, pods, istio = "east/shop/web", "east/shop/ratings", "cluster.local/ns/shop/sa/ratings"
	for _, c := range []struct {
		why, principal, flags string
		code                  uint16
		sent, received        uint64 // between our sidecars
		want                  string
	}{
		{"Istio's pod", istio, "", 200, 0, 0, "received ?, lost ?"},
		{"an error of a pod without any sidecar", "", "", 500, 0, 0, "received ?, lost ?"},
		{"an ingress gateway, which does not report as a server", party(pods).Principal, "", 200, 0, 0, "lost 0"},
		{"half moved", istio, "", 200, 7, 7, "lost 0"},
		{"half moved, with real loss", istio, "", 200, 7, 4, "lost 3"},
		{"no connection", "", "UF", 503, 0, 0, "lost 10"},
	} {
		store, later := telemetry.New(func() mesh.ClusterName { return "east" }), begin.Add(20*time.Second)
		s := traffic.Series{Source: party(web), Destination: party(pods), Service: ratings, Protocol: mesh.HTTP, Code: c.code, Flags: c.flags}
		s.Destination.Principal = c.principal
		store.Add(begin, "east", s, traffic.Counts{Requests: 10, Attempts: 10})
		if c.sent > 0 {
			told{"east", caller, web, pods, ratings, 200, c.received, c.sent}.tell(store, begin)
			told{"east", server, web, pods, ratings, 200, c.received, 0}.tell(store, begin)
		}
		store.Heard(later, "east")
		for _, level := range []Level{ByWorkload, ByCluster, ByService, ByPair} {
			if got := texts(edges(Look(store, later, time.Minute, nil), level)); len(got) != 1 || !strings.HasSuffix(got[0], c.want) {
				t.Errorf("%s, level %d: got %q, want %q", c.why, level, got, c.want)
			}
		}
	}
}

func TestIstiosClientsCountInAdditionToOurs(t *testing.T) {
	store := telemetry.New(func() mesh.ClusterName { return "east" })
	told{"east", caller, "east/shop/web", "east/shop/ratings", ratings, 200, 30, 30}.tell(store, begin)
	told{"east", server, "east/shop/web", "east/shop/ratings", ratings, 200, 30, 0}.tell(store, begin)
	s := traffic.Series{Reporter: server, Destination: party("east/shop/ratings"), Service: ratings, Protocol: mesh.HTTP, Code: 200}
	s.Source = traffic.Party{Cluster: "east", Namespace: "shop", Workload: "old.istio", Principal: "cluster.local/ns/shop/sa/old"}
	store.Add(begin, "east", s, traffic.Counts{Requests: 10})
	for _, kind := range []Kind{Services, Workloads, Clusters} {
		if rows := Of(Look(store, begin, time.Minute, nil), kind, nil); len(rows) != 1 || rows[0].Calls.Number != 40 {
			t.Errorf("by %s: got %v, want 40 requests", kind, texts(rows))
		}
	}
}

func TestOnlyIstiosPodsInOtherClustersAreUnproxied(t *testing.T) {
	s := traffic.Series{Reporter: caller, Source: party("east/shop/web"), Destination: party("west/shop/ratings"), Code: 200}
	for principal, want := range map[string]bool{"cluster.local/ns/shop/sa/ratings": true, s.Destination.Principal: false, "": false} {
		if s.Destination.Principal = principal; unproxied(&s) != want {
			t.Errorf("a server with the identity %q: want unproxied to be %t", principal, want)
		}
	}
}
