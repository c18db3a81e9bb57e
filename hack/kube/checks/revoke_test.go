package checks

import (
	"fmt"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// heldOpen is an idle TCP connection and an HTTP request that never ends, from one cluster to ratings in another.
type heldOpen struct {
	from *cluster
	dir  string // in the client's pod; a client writes a file NAME.closed there when it exits
}

func holdOpen(t *testing.T, from, to *cluster, name string) heldOpen {
	t.Helper()
	return holdOpenTo(t, from, to, "ratings", name)
}

func holdOpenTo(t *testing.T, from, to *cluster, service, name string) heldOpen {
	t.Helper()
	host := service + ".shop.svc.clusterset.local"
	h := heldOpen{from, "/tmp/" + name}
	from.shell(t, "shop", "tools/tools", "curl -sSf -m 5 http://"+host+"/", `"cluster":"`+to.Name)
	from.shell(t, "shop", "tools/tools", fmt.Sprintf(`mkdir -p %s && cd %[1]s && exec >/dev/null 2>&1 </dev/null
		(nc -d %s 7000 >tcp; touch tcp.closed) &
		(while sleep 1; do echo more; done | { curl -v -T . -H 'Expect: 100-continue' http://%[2]s/ 2>stream; touch stream.closed; }) &`, h.dir, host), "")
	from.shell(t, "shop", "tools/tools", "cat "+h.dir+"/tcp", to.Name)
	from.shell(t, "shop", "tools/tools", "cat "+h.dir+"/stream", "100 Continue")
	return h
}

func (h heldOpen) closed(t *testing.T) []string {
	t.Helper()
	return strings.Fields(h.from.shell(t, "shop", "tools/tools", "ls "+h.dir+" | grep closed || true", ""))
}

// revokes runs a command that must close the connections of cut, and none of kept.
func revokes(t *testing.T, c *cluster, cut, kept heldOpen, args ...string) {
	t.Helper()
	if closed := cut.closed(t); len(closed) > 0 {
		t.Fatalf("before %s: %v", args[1], closed)
	}
	begin := time.Now()
	c.isthmus(t, "", args...)
	eventually(t, "both connections are closed", func() error {
		if closed := cut.closed(t); len(closed) < 2 {
			return fmt.Errorf("only %v", closed)
		}
		return nil
	})
	t.Logf("figure: cluster %s closes an idle TCP connection and an open stream within %.1f s", args[1], time.Since(begin).Seconds())
	if closed := kept.closed(t); len(closed) > 0 {
		t.Errorf("%s also closed another cluster's connections: %v\n%s", args[1], closed,
			kept.from.shell(t, "shop", "tools/tools", "ls -l --full-time "+kept.dir+"; tail -n 5 "+kept.dir+"/stream", ""))
		for _, end := range []*cluster{kept.from, c} {
			end.diagnose(t)
			t.Log(end.kubectl(t, "-n", "shop", "logs", "-l", "app in (tools,ratings)", "-c", "isthmus-proxy", "--prefix", "--tail=20"))
		}
	}
}

// revocationClosesConnections blocks west and evicts north. Injected sidecars have no capabilities, and the evicted
// cluster does not cooperate: its control plane is frozen.
func revocationClosesConnections(t *testing.T, east, west, north *cluster) {
	_, _ = north.tryIsthmus(t, "", "service", "unexport", "ratings", "-n", "shop") // an earlier subtest may have exported it
	east.isthmus(t, "", "service", "export", "ratings", "-n", "shop")
	fromNorth := holdOpen(t, north, east, "evicted")
	revokes(t, east, holdOpen(t, west, east, "blocked"), fromNorth, "cluster", "block", "west")
	east.isthmus(t, "", "cluster", "unblock", "west")

	fromWest := holdOpen(t, west, east, "unblocked")
	replicas, err := north.typed.CoreV1().Pods(system).List(t.Context(), metav1.ListOptions{LabelSelector: "app.kubernetes.io/component=controlplane"})
	if err != nil || len(replicas.Items) == 0 {
		t.Fatalf("list north's control plane: %v", err)
	}
	for i := range replicas.Items {
		north.signal(t, &replicas.Items[i], "STOP")
	}
	defer north.kubectl(t, "-n", system, "delete", "pod", "-l", "app.kubernetes.io/component=controlplane", "--grace-period=1", "--wait=false")
	revokes(t, east, fromNorth, fromWest, "cluster", "evict", "north", "--yes")
}
