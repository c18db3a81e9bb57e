package translate_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"isthmus.dev/isthmus/rule/resilience"
)

// writtenRetries are the retries of routes, by the prefix of their path.
var writtenRetries = map[string]string{
	"/istio":  `{attempts: 2, retryOn: "connect-failure,refused-stream,unavailable,cancelled"}`,
	"/once":   `{attempts: 1}`,
	"/status": `{attempts: 1, retryOn: "409"}`,
	"/5xx":    `{attempts: 2, retryOn: 5xx}`,
	"/slow":   `{attempts: 1, retryOn: gateway-error, perTryTimeout: 1s}`,
	"/paused": `{attempts: 2, backoff: 60ms}`,
}

func newRetryRulesLab(t *testing.T) *retryLab {
	const to = "route: [{destination: {host: reviews.shop.svc.clusterset.local}}]"
	routes := []string{"{match: [{uri: {prefix: /never}}], retries: {attempts: 0}, " + to + "}"}
	for prefix, retries := range writtenRetries {
		routes = append(routes, fmt.Sprintf("{match: [{uri: {prefix: %s}}], retries: %s, %s}", prefix, retries, to))
	}
	return newRetryLab(t, "ab", "{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: r}, "+
		"spec: {hosts: [reviews.shop.svc.clusterset.local], http: ["+strings.Join(routes, ", ")+"]}}")
}

func TestWrittenRetriesKeepFailover(t *testing.T) {
	l := newRetryRulesLab(t)
	failsOver := func(when string) {
		for prefix, retries := range writtenRetries {
			for _, method := range []string{"GET", "POST"} {
				if code, _ := l.once(l.web, method, prefix); code != http.StatusOK {
					t.Errorf("%s: %s with retries %s: status %d, want 200 from west", when, method, retries, code)
				}
			}
		}
	}
	for _, pod := range l.pods {
		pod.killApplication()
	}
	failsOver("east's applications are dead")
	if code, _ := l.once(l.web, "GET", "/never"); code != http.StatusServiceUnavailable {
		t.Errorf("attempts: 0 gives status %d, want 503", code)
	}
	for _, pod := range l.pods {
		if err := pod.server.Close(); err != nil {
			t.Fatal(err)
		}
	}
	failsOver("east's sidecars are dead")
}

// TestAttemptsLimitRequestsThatArrive: the retries that failover adds never reach an application.
func TestAttemptsLimitRequestsThatArrive(t *testing.T) {
	fail := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }
	reset := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	hang := func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
	cut := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(resilience.CutHeader, "1")
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	l := newRetryRulesLab(t)
	for _, deadPod := range []string{"no pod", "the nearest application", "the nearest sidecar"} {
		servers := []*standIn{l.pods[1], l.west}
		switch deadPod {
		case "no pod":
			servers = append(servers, l.pods[0])
		case "the nearest application":
			l.pods[0].instead.Store(nil)
			l.pods[0].killApplication()
		default:
			if err := l.pods[0].server.Close(); err != nil {
				t.Fatal(err)
			}
		}
		for _, c := range []struct {
			failure      string
			serve        http.HandlerFunc
			method, path string
			arrivals     int32
			code         int
		}{
			{"status 500", fail, "POST", "/5xx", 3, 500},
			{"status 500", fail, "GET", "/istio", 1, 500},
			{"reset by the application", cut, "GET", "/once", 2, 503},
			{"reset by the application", cut, "POST", "/once", 1, 503},
			{"reset by the application", cut, "POST", "/5xx", 3, 503},
			{"reset by the sidecar", reset, "GET", "/istio", 3, 503},
			{"reset by the sidecar", reset, "POST", "/istio", 1, 503},
			{"reset by the sidecar", reset, "POST", "/5xx", 3, 503},
			{"no response", hang, "POST", "/slow", 2, 504},
		} {
			var arrivals atomic.Int32
			counted := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if sent := r.Header.Get("x-isthmus-sent"); sent != "" {
					t.Errorf("the server received x-isthmus-sent: %s", sent)
				}
				arrivals.Add(1)
				c.serve(w, r)
			})
			for _, s := range servers {
				s.instead.Store(&counted)
			}
			if code, _ := l.once(l.web, c.method, c.path); code != c.code || arrivals.Load() != c.arrivals {
				t.Errorf("%s is dead, %s, %s with retries %s: status %d after %d arrivals, want %d after %d",
					deadPod, c.failure, c.method, writtenRetries[c.path], code, arrivals.Load(), c.code, c.arrivals)
			}
		}
	}
	if log := l.said("client"); log != "" {
		t.Errorf("Envoy logged errors:\n%s", log)
	}
}

// TestLastTimeoutIsReportedAsOne: Envoy's timers can fire a little early, so the time between attempts does not identify a timeout.
func TestLastTimeoutIsReportedAsOne(t *testing.T) {
	l := newRetryLab(t, "ab", "{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: r}, "+
		"spec: {hosts: [reviews.shop.svc.clusterset.local], http: [{route: [{destination: {host: reviews.shop.svc.clusterset.local}}], "+
		"retries: {attempts: 1, retryOn: gateway-error, perTryTimeout: 30ms, backoff: 1ms}}]}}")
	hang := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("x-envoy-is-timeout-retry"); got != "" {
			t.Errorf("the server received x-envoy-is-timeout-retry: %s", got)
		}
		<-r.Context().Done()
	})
	for _, s := range []*standIn{l.pods[0], l.pods[1], l.west} {
		s.instead.Store(&hang)
	}
	const requests = 500
	if got := l.rush(l.web, always("/"), requests, 500, nothing); got["504 Gateway Timeout"] != requests {
		t.Errorf("requests by status: %v, want %d with 504", got, requests)
	}
}
