package gatewayapi

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/rule"
)

const (
	plainGateway = "spec: {gatewayClassName: isthmus, listeners: [{name: http, port: 80, protocol: HTTP}]}"
	plainRoute   = "spec: {parentRefs: [{name: web}], rules: [{}]}"
)

// cluster runs a Controller and a Provisioner against one API server.
type cluster struct {
	*apiServer
	t        *testing.T
	monitor  *reconcile.Monitor
	state    world.Folded
	pending  []mesh.Update
	snapshot atomic.Pointer[world.Snapshot]
	stop     func()
}

func startCluster(t *testing.T) *cluster {
	return startClusterWith(t, func(*cluster, *ProvisionerConfig) {})
}

// startClusterWith calls prepare before the controllers start.
func startClusterWith(t *testing.T, prepare func(*cluster, *ProvisionerConfig)) *cluster {
	c := &cluster{apiServer: newAPIServer(), t: t, monitor: reconcile.NewMonitor()}
	for _, source := range mesh.Sources {
		c.pending = append(c.pending, mesh.Synced{Source: source})
	}
	binding := &unstructured.Unstructured{Object: object{
		"apiVersion": rbac.String(), "kind": "ClusterRoleBinding", "metadata": object{"name": provisionerBinding},
	}}
	if _, err := c.store(rbac.WithResource("clusterrolebindings"), binding); err != nil {
		t.Fatal(err)
	}
	provisioner := ProvisionerConfig{ShareSecrets: true}
	prepare(c, &provisioner)
	log := slog.New(slog.DiscardHandler)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		_ = New(Config{Client: c.apiServer, Snapshot: c.snapshot.Load, Monitor: c.monitor, Log: log}).Run(ctx)
	})
	running.Go(func() { _ = NewProvisioner(c.apiServer, provisioner, log).Run(ctx) })
	c.stop = func() { cancel(); running.Wait() }
	t.Cleanup(c.stop)
	c.pass(time.Second)
	return c
}

// put creates an object, or gives it a new spec. The snapshot has it after the next call of pass.
func (c *cluster) put(kind, namespace, name, spec string) {
	c.t.Helper()
	u, _ := stored(c.t, kind, spec)
	u.SetNamespace(namespace)
	u.SetName(name)
	if old := c.get(kind, namespace, name); old != nil {
		u.SetGeneration(old.GetGeneration() + 1)
		u.Object["status"] = old.Object["status"]
	}
	u, err := c.store(c.resources[kind], u)
	if err != nil {
		c.t.Fatal(err)
	}
	delete(u.Object, "status")
	text, _ := u.MarshalJSON()
	o := config.Object{Kind: kind, Namespace: namespace, Name: name, JSON: text}
	value, findings := config.Compile(o)
	value.(*rule.Object).Revision = rule.Revision(string(u.GetUID()), u.GetGeneration())
	c.pending = append(c.pending, mesh.SetObject{Name: o.ID(), Value: value, Findings: findings})
}

func (c *cluster) remove(kind, namespace, name string) {
	c.t.Helper()
	if err := c.Tracker().Delete(c.resources[kind], namespace, name); err != nil {
		c.t.Fatal(err)
	}
}

// pass publishes a snapshot, and lets d pass.
func (c *cluster) pass(d time.Duration) {
	c.state, c.pending = c.state.Apply(c.pending...), nil
	c.snapshot.Store(c.state.Snapshot())
	time.Sleep(d)
	synctest.Wait()
}

// served reports whether a Gateway has its Deployment, and is accepted in its current generation.
func (c *cluster) served(namespace, name string) bool {
	u := c.get(config.KindAPIGateway, namespace, name)
	status := field[gatewayv1.GatewayStatus](u, "status")
	return c.get("Deployment", namespace, nameFor(name)) != nil && conditions{&status.Conditions, u.GetGeneration()}.holds(accepted)
}

func TestHangingGatewaysDelayNoOther(t *testing.T) {
	for _, hanging := range []int{1, 40} {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t)
			c.hang("stuck")
			for i := range hanging {
				c.put(config.KindAPIGateway, "team", fmt.Sprint("stuck-", i), plainGateway)
			}
			for i := range 20 { // through the first attempts and the retries
				namespace, name := []string{"shop", "team"}[i%2], fmt.Sprint("web-", i)
				c.put(config.KindAPIGateway, namespace, name, plainGateway)
				c.pass(time.Second)
				if !c.served(namespace, name) {
					t.Fatalf("with %d hanging Gateways, %s/%s is not served after 1 s", hanging, namespace, name)
				}
				c.pass(2 * time.Second)
			}
			if check := c.monitor.Check(); check.Status != health.Warn || !strings.Contains(check.Message, "Gateway team/stuck-") {
				t.Errorf("the check is %+v", check)
			}
			c.hang("")
			c.pass(time.Minute)
			if check := c.monitor.Check(); check.Status != health.OK || !c.served("team", "stuck-0") {
				t.Errorf("after the repair, served is %t and the check is %+v", c.served("team", "stuck-0"), check)
			}
		})
	}
}

func TestProvisionerFailureReachesTheLeadersCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t)
		c.hang(nameFor("web"))
		c.put(config.KindAPIGateway, "shop", "web", plainGateway)
		c.pass(time.Minute)
		const want = "apply ServiceAccount shop/web-isthmus: context deadline exceeded"
		status := field[gatewayv1.GatewayStatus](c.get(config.KindAPIGateway, "shop", "web"), "status")
		if got := meta.FindStatusCondition(status.Conditions, programmed); got == nil || got.Message != want {
			t.Errorf("the condition is %+v, want %q", got, want)
		}
		if check := c.monitor.Check(); !strings.HasSuffix(check.Message, "Gateway shop/web: "+want) {
			t.Errorf("the check is %+v, want %q", check, want)
		}
		c.hang("")
		c.pass(time.Minute)
		if check := c.monitor.Check(); check.Status != health.OK {
			t.Errorf("after the repair, the check is %+v", check)
		}
	})
}

func TestEachRouteCostsOneWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t)
		c.put(config.KindAPIGateway, "shop", "web", plainGateway)
		c.pass(time.Minute)
		expect := func(why string, want map[string]int) {
			t.Helper()
			c.takeWrites()
			c.pass(time.Minute)
			if got := c.takeWrites(); !maps.Equal(got, want) {
				t.Errorf("%s: wrote %v, want %v", why, got, want)
			}
		}
		for i := range 1000 {
			c.put(config.KindHTTPRoute, "shop", fmt.Sprint("route-", i), plainRoute)
		}
		expect("1,000 new routes", map[string]int{"httproutes": 1000, "gateways": 1})
		expect("no change", nil)
		c.put(config.KindHTTPRoute, "shop", "route-0", plainRoute)
		expect("an edit", map[string]int{"httproutes": 1})
		status := field[gatewayv1.RouteStatus](c.get(config.KindHTTPRoute, "shop", "route-0"), "status")
		if got := status.Parents[0].Conditions[0].ObservedGeneration; got != 2 {
			t.Errorf("observedGeneration is %d, want 2", got)
		}
		c.remove(config.KindHTTPRoute, "shop", "route-1")
		c.put(config.KindHTTPRoute, "shop", "route-1", plainRoute)
		expect("a recreation", map[string]int{"httproutes": 1})
	})
}

// A worker may read an object before the event of the last write arrives, and reach its own write after it.
func TestStatusOfAReplacedVersionIsNotWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t)
		c.stop()
		c.put(config.KindHTTPRoute, "shop", "route", plainRoute)
		writer := New(Config{Client: c.apiServer, Log: slog.New(slog.DiscardHandler)})
		go writer.follow(t.Context(), apiSources(config.KindHTTPRoute), nil, func() {})
		c.pass(time.Second)
		read, _ := writer.cached(config.KindHTTPRoute, "shop", "route")
		for range 2 {
			if err := writer.writeStatus(t.Context(), config.KindHTTPRoute, read, &gatewayv1.RouteStatus{}); err != nil {
				t.Fatal(err)
			}
			c.pass(time.Second)
		}
		if got := c.takeWrites()["httproutes"]; got != 1 {
			t.Errorf("%d writes from one version, want 1", got)
		}
	})
}

func TestWritesStopWithLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t)
		c.put(config.KindAPIGateway, "shop", "web", plainGateway)
		for i := range 400 {
			c.put(config.KindHTTPRoute, "shop", fmt.Sprint("route-", i), plainRoute)
		}
		c.pass(300 * time.Millisecond)
		if n := c.takeWrites()["httproutes"]; n == 0 || n == 400 {
			t.Fatalf("%d routes are written, want a backlog", n)
		}
		c.stop()
		c.pass(time.Minute)
		if writes := c.takeWrites(); len(writes) > 0 {
			t.Errorf("written after the end: %v", writes)
		}
	})
}

func TestProvisionerRepairsAndWithdraws(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t)
		c.put(config.KindAPIGateway, "shop", "web", `spec: {gatewayClassName: isthmus, listeners: [{name: a, port: 443, protocol: HTTPS,
			tls: {certificateRefs: [{name: own}]}}, {name: b, port: 444, protocol: HTTPS, tls: {certificateRefs: [{name: b, namespace: certs}]}}]}`)
		role := roleFor(c.get(config.KindAPIGateway, "shop", "web"))
		expect := func(why string, want bool, kind, namespace, name string) {
			t.Helper()
			c.pass(time.Second)
			if exists := c.get(kind, namespace, name) != nil; exists != want {
				t.Fatalf("%s: %s %s/%s exists: %t", why, kind, namespace, name, exists)
			}
		}
		expect("without a grant", false, "Role", "certs", role)
		c.put(config.KindReferenceGrant, "certs", "grant", `spec: {to: [{group: '', kind: Secret}],
			from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: shop}]}`)
		expect("with a grant", true, "RoleBinding", "certs", role)
		for _, o := range [][3]string{{"Role", "certs", role}, {"Service", "shop", nameFor("web")}, {classKind, "", mesh.DefaultGatewayClass}} {
			c.remove(o[0], o[1], o[2])
			expect("after its deletion", true, o[0], o[1], o[2])
		}
		c.hang("web-")
		c.remove("Service", "shop", nameFor("web"))
		c.pass(time.Second)
		c.remove(config.KindReferenceGrant, "certs", "grant")
		expect("without the grant, while the Gateway's writes hang", false, "Role", "certs", role)
		expect("in the Gateway's namespace", true, "Role", "shop", role)
		c.hang("")
		c.pass(time.Minute)

		class := c.get(classKind, "", mesh.DefaultGatewayClass)
		class.Object["spec"] = object{"controllerName": "example.com/other"}
		if _, err := c.store(c.resources[classKind], class); err != nil {
			t.Fatal(err)
		}
		expect("under another controller", false, "Deployment", "shop", nameFor("web"))
		expect("under another controller", false, "RoleBinding", "shop", role)
	})
}

func TestRolesOfADeletedGatewayAreWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t)
		c.put(config.KindAPIGateway, "shop", "web",
			"spec: {gatewayClassName: isthmus, listeners: [{name: a, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: own}]}}]}")
		c.pass(time.Second)
		role := roleFor(c.get(config.KindAPIGateway, "shop", "web"))
		before := c.get("Role", "shop", role)
		c.remove(config.KindAPIGateway, "shop", "web")
		c.pass(time.Second)
		if after := c.get("Role", "shop", role); before == nil || after != nil {
			t.Errorf("the Role was %v, and is %v", before, after)
		}
	})
}
