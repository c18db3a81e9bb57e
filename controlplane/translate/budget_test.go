package translate_test

import (
	"context"
	"fmt"
	"io"
	. "isthmus.dev/isthmus/controlplane/translate"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	grpcmeta "google.golang.org/grpc/metadata"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	luav3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/lua/v3"
	routerv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds"
)

// askYAML asks for retries of answers.
const askYAML = `
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: asks, namespace: shop}
spec:
  hosts: [reviews.shop.svc.clusterset.local]
  http:
  - match: [{uri: {prefix: /limited}}]
    route: [{destination: {host: reviews.shop.svc.clusterset.local}}]
    retries: {attempts: 2, retryOn: envoy-ratelimited}
  - route: [{destination: {host: reviews.shop.svc.clusterset.local}}]
    retries: {attempts: 3, retryOn: "5xx,unavailable"}
`

// asking is a lab whose client is in east; reviews is served by north's two pods behind one gateway, and by west's.
func asking(t *testing.T, rules string) (l *lab, ports map[string]string, stopApp func()) {
	l = newLab(t)
	east, west, north := l.cluster("east"), l.cluster("west", podIP(1)), l.cluster("north", podIP(3), podIP(4))
	if rules != "" {
		east.Config.Rules = compiled(t, rules)
	}
	l.server(west, 0)
	stopApp = l.server(north, 0)
	l.server(north, 1)
	l.gateway(west)
	l.gateway(north)
	east.Remote["west"], east.Remote["north"] = exported(west), exported(north)
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.ClusterSetHost()})
	return l, l.client(east), stopApp
}

// rush sends n requests at a rate a second, whatever becomes of those before, and counts what came of them. Strike comes
// when half of them are sent.
func (l *lab) rush(addr string, path func(i int) string, n, rate int, strike func()) map[string]int {
	client := &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: n}}
	defer client.CloseIdleConnections()
	var (
		mu    sync.Mutex
		all   sync.WaitGroup
		came  = map[string]int{}
		start = time.Now()
	)
	for i := range n {
		time.Sleep(time.Until(start.Add(time.Duration(i) * time.Second / time.Duration(rate))))
		if i == n/2 {
			strike()
		}
		all.Go(func() {
			of := ""
			if resp, err := client.Get("http://" + addr + path(i)); err != nil {
				of = err.Error()
			} else {
				_, _ = io.Copy(io.Discard, resp.Body)
				resp.Body.Close()
				of = resp.Status
				for _, h := range []string{resilience.RefusedHeader, resilience.UnreachedHeader, resilience.CutHeader} {
					if resp.Header.Get(h) != "" {
						of += " with " + h
					}
				}
			}
			mu.Lock()
			defer mu.Unlock()
			came[of]++
		})
	}
	all.Wait()
	return came
}

// asked gives the number of requests that applications saw during f.
func (l *lab) asked(f func()) int {
	l.mu.Lock()
	before := total(l.hits)
	l.mu.Unlock()
	f()
	l.mu.Lock()
	defer l.mu.Unlock()
	return total(l.hits) - before
}

func always(path string) func(int) string { return func(int) string { return path } }

func nothing() {}

// TestRetriesOfAnswers: they are a fifth of the load at most, and what is spent on them is missing nowhere else.
func TestRetriesOfAnswers(t *testing.T) {
	l, ports, stopApp := asking(t, askYAML)
	web, rpc := ports[RouteName(reviews.ClusterSetHost(), 8080)], ports[RouteName(reviews.ClusterSetHost(), 9090)]
	l.load(web, "GET", 30) // a rule acts from the first request, but the retries that are always granted should not matter below
	for _, c := range []struct {
		why, path string
		want      int
	}{
		{"what a server limited is retried if a rule says so", "/limited?limited=1&status=503", 3},
		{"and otherwise never", "/?limited=1&status=503", 1},
	} {
		if got := l.asked(func() { l.once(web, "GET", c.path) }); got != c.want {
			t.Errorf("%s: the application was asked %d times for %s, want %d", c.why, got, c.path, c.want)
		}
	}
	t.Run("one answer of ten", func(t *testing.T) {
		came := l.rush(web, func(i int) string {
			if i%10 == 5 {
				return fmt.Sprintf("/?once=%d", i)
			}
			return "/"
		}, 300, 150, nothing)
		if came["200 OK"] != 300 {
			t.Errorf("300 requests of which 30 fail once: %v, want none to fail", came)
		}
	})
	t.Run("every answer", func(t *testing.T) {
		var came map[string]int
		asked := l.asked(func() { came = l.rush(web, always("/?status=503"), 600, 200, nothing) })
		if want := "503 Service Unavailable"; came[want] != 600 {
			t.Errorf("600 requests that fail always: %v, want %s and no marks", came, want)
		}
		// The 330 requests before gave the right to some retries, too.
		if most := (600+330)*6/5 - 330; asked <= 600 || asked > most {
			t.Errorf("an application that fails always was asked %d times for 600 requests, want more than 600 and at most %d", asked, most)
		}
	})
	t.Run("every gRPC answer", func(t *testing.T) { l.failingCalls(t, rpc) })
	t.Run("an application killed when all retries of answers are spent", func(t *testing.T) {
		came := l.rush(web, func(i int) string {
			if i%2 == 1 {
				return "/?status=503" // so that they stay spent
			}
			return "/"
		}, 400, 200, stopApp)
		if came["200 OK"] != 200 {
			t.Errorf("200 requests, and 200 that fail always: %v, want none of the others to fail", came)
		}
	})
}

// failingCalls makes gRPC calls that all fail as unavailable.
func (l *lab) failingCalls(t *testing.T, rpc string) {
	conn, err := grpc.NewClient(rpc, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	asked := func(calls int) int {
		return l.asked(func() {
			for range calls {
				ctx, cancel := context.WithTimeout(grpcmeta.AppendToOutgoingContext(context.Background(), "fail", "1"), 10*time.Second)
				if _, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{}); err == nil {
					t.Error("a call that fails was answered")
				}
				cancel()
			}
		})
	}
	few := asked(6)
	if few != 6*4 {
		t.Errorf("6 calls, with which somebody tries the rule, were asked %d times, want 4 times each", few)
	}
	if all := few + asked(94); all > 100*6/5+resilience.BudgetLeast {
		t.Errorf("an application that fails always was asked %d times for 100 calls, want no more than a fifth beyond what is always granted", all)
	}
}

// TestManyInFlight: each request on a connection that dies is retried, however many there are at once: about 250 here, as a
// frozen gateway is given up after a second with the Fast profile (docs/design/routing.md#retry-budget). A busy machine cannot carry four times as many
// beside other tests.
func TestManyInFlight(t *testing.T) {
	for _, c := range []struct{ name, rules string }{{"by default", ""}, {"with a rule", askYAML}} {
		t.Run(c.name, func(t *testing.T) {
			l, ports, _ := asking(t, meshWithProfile("Fast")+c.rules)
			web, gateway := ports[RouteName(reviews.ClusterSetHost(), 8080)], l.proxies["gateway-north"]
			l.load(web, "GET", 20)
			if came := l.rush(web, always("/"), 500, 250, func() { gateway.signal(syscall.SIGSTOP) }); came["200 OK"] != 500 {
				t.Errorf("500 requests in 2 s, the gateway frozen after one: %v, want none to fail", came)
			}
			gateway.signal(syscall.SIGCONT)
			if came := l.rush(web, always("/"), 250, 250, l.proxies["north-1"].stop); came["200 OK"] != 250 {
				t.Errorf("250 requests, a sidecar killed: %v, want none to fail", came)
			}
		})
	}
}

// TestBudgetWhereAsked: the budget's filter is disabled, and only routes that set retries enable it.
func TestBudgetWhereAsked(t *testing.T) {
	const rules = `
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: asks, namespace: shop}
spec:
  hosts: [reviews.shop.svc.clusterset.local]
  http:
  - match: [{port: %d}]
    route: [{destination: {host: reviews.shop.svc.clusterset.local}}]
    retries: {attempts: 3, retryOn: "%s"}
  - route: [{destination: {host: reviews.shop.svc.clusterset.local}}]
`
	for _, c := range []struct {
		why, retryOn string
		port         int
		want         bool
	}{
		{"the port's route asks for retries of answers", "5xx", 8080, true},
		{"another port's does", "5xx", 9999, false},
		{"the route asks for retries of connections", "reset,connect-failure", 8080, true},
	} {
		s := exporting(t, false, fmt.Sprintf(rules, c.port, c.retryOn), nil)
		vip := s.VIPs[reviews.ClusterSetHost()]
		l := resourceOf[*listenerv3.Listener](t, s, "shop", xds.ListenerType, ListenerName(vip, 8080))
		var m hcmv3.HttpConnectionManager
		var r routerv3.Router
		if err := l.DefaultFilterChain.Filters[0].GetTypedConfig().UnmarshalTo(&m); err != nil {
			t.Fatal(err)
		}
		if err := m.HttpFilters[len(m.HttpFilters)-1].GetTypedConfig().UnmarshalTo(&r); err != nil {
			t.Fatal(err)
		}
		if f := r.UpstreamHttpFilters[1]; !f.Disabled || !f.GetTypedConfig().MessageIs(&luav3.Lua{}) {
			t.Errorf("%s: the second upstream filter is %v, want the budget, disabled", c.why, f)
		}
		routes := resourceOf[*routev3.RouteConfiguration](t, s, "shop", xds.RouteType, RouteName(reviews.ClusterSetHost(), 8080))
		if got := strings.Contains(routes.String(), "LuaPerRoute"); got != c.want {
			t.Errorf("%s: the route enables the budget: %v, want %v", c.why, got, c.want)
		}
	}
}
