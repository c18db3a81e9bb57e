package translate_test

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	. "isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/fakes"
)

// counter runs envoyproxy/ratelimit with a Redis until the test ends or stop is called.
func (l *lab) counter() (port int, stop func()) {
	l.t.Helper()
	skipIfShort(l.t)
	port = freePort(l.t)
	cmd := exec.Command("../../hack/ratelimit/serve.sh", fmt.Sprint(port))
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = os.Stderr, os.Stderr, &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		l.t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait(); close(ended) }()
	stopped := false
	stop = func() {
		if !stopped {
			stopped = true
			_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM)
			<-ended
		}
	}
	l.t.Cleanup(stop)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		if c, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port)); err == nil {
			c.Close()
			return port, stop
		}
		select {
		case err := <-ended:
			l.t.Fatalf("the server of limits ended: %v; run make ratelimit", err)
		default:
		}
		if time.Now().After(deadline) {
			l.t.Fatal("the server of limits does not listen")
		}
	}
}

// TestSharedLimits: of what a shared limit means as many requests pass as it says, whichever sidecar they come to. While nobody counts
// for all, each counts for itself, or lets everybody in, or nobody.
func TestSharedLimits(t *testing.T) {
	l := newLab(t)
	port, stop := l.counter()
	bank := fakes.NewIssuer(t, "a")
	west := l.cluster("west", podIP(1), podIP(2))
	server := mesh.ServiceName{Namespace: "shop", Name: "ratelimit"}
	west.Config.Services[server] = &mesh.Service{Name: server, Ports: []mesh.Port{{Name: "grpc", Number: 8081, Protocol: mesh.GRPC}}}
	name := ClusterName(8081, "", server.LocalHost())
	l.others = map[string]object{name: {"name": name, "type": "STATIC", "connectTimeout": "5s", "loadAssignment": object{"clusterName": name, "endpoints": []object{{"lbEndpoints": []object{{
		"endpoint": object{"address": object{"socketAddress": object{"address": "127.0.0.1", "portValue": port}}}}}}}},
		"typedExtensionProtocolOptions": object{"envoy.extensions.upstreams.http.v3.HttpProtocolOptions": object{
			"@type": "type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions", "explicitHttpConfig": object{"http2ProtocolOptions": object{}}}},
	}}
	// The longest time-out: that a slow machine answers late is another test's.
	shared := func(name, onFailure, limits string) string {
		return fmt.Sprintf("---\napiVersion: isthmus.dev/v1alpha1\nkind: RateLimit\nmetadata: {name: %s}\nspec:\n  selector: {matchLabels: {app: reviews}}\n"+
			"  shared: {server: 'ratelimit.shop.svc.cluster.local:8081', timeout: 1s, onFailure: %s}\n  limits:\n%s", name, onFailure, limits)
	}
	west.Config.Rules = compiled(t, security("PeerAuthentication", "shop", "both", "{mtls: {mode: PERMISSIVE}}")+
		security("RequestAuthentication", "shop", "bank", fmt.Sprintf("{jwtRules: [{issuer: bank, jwks: '%s'}]}", fakes.IssuerKeys(bank)))+
		shared("a", "local", `
  - {requests: 7, unit: DAY, match: {paths: [/all]}}
  - {requests: 3, unit: DAY, match: {paths: [/user]}, per: [{header: X-User}]}
  - {requests: 3, unit: DAY, match: {paths: [/claim]}, per: [{claim: "org:name"}, {peerCluster: true}]}
`)+shared("allow", "allow", "  - {requests: 2, unit: DAY, match: {paths: [/allow]}}\n")+shared("deny", "deny", "  - {requests: 2, unit: DAY, match: {paths: [/deny]}}\n")+
		shared("bookinfo", "deny", "  - {requests: 1, unit: MINUTE, match: {paths: [/productpage]}}\n  - {requests: 2, unit: MINUTE, match: {paths: ['/api/v1/products/*']}}\n"))
	l.server(west, 0)
	l.server(west, 1)
	client := &http.Client{Timeout: 10 * time.Second}
	passed := func(n int, path string, headers ...string) (by [2]int) {
		for i := range n {
			request, err := http.NewRequest("GET", fmt.Sprintf("http://%s:%d%s", podIP(1+i%2), httpPort, path), nil)
			if err != nil {
				t.Fatal(err)
			}
			for i := 0; i+1 < len(headers); i += 2 {
				request.Header.Set(headers[i], headers[i+1])
			}
			answer, err := client.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			answer.Body.Close()
			switch answer.StatusCode {
			case 200:
				by[i%2]++
			case 429:
			default:
				t.Errorf("%s %v is answered %d", path, headers, answer.StatusCode)
			}
		}
		return by
	}
	token := func(org string) string { return "Bearer " + bank.Token(map[string]any{"iss": "bank", "org:name": org}) }
	long := strings.Repeat("x", 128)
	// A minute of the clock must not end between requests that are counted by it.
	if left := time.Until(time.Now().Truncate(time.Minute).Add(time.Minute)); left < 10*time.Second {
		time.Sleep(left)
	}
	for _, c := range []struct {
		why     string
		n       int
		path    string
		headers []string
		want    int
	}{
		{"Istio's task about rate limits: a page once a minute", 2, "/productpage", nil, 1},
		{"and all products together twice", 3, "/api/v1/products/1", nil, 2},
		{"which this is one of", 1, "/api/v1/products/2", nil, 0},
		{"all callers together", 20, "/all", nil, 7},
		{"nobody counts these", 20, "/other", nil, 20},
		{"a user", 10, "/user", []string{"x-user", "ann"}, 3},
		{"another one", 10, "/user", []string{"x-user", "bob"}, 3},
		{"no user", 10, "/user", nil, 3},
		{"what is no text does not count", 10, "/user", []string{"x-user", "cid\xff1"}, 3},
		{"the same, written otherwise", 10, "/user", []string{"x-user", "cid\xfe2"}, 0},
		{"a long name", 10, "/user", []string{"x-user", long + "1"}, 3},
		{"its end does not count", 10, "/user", []string{"x-user", long + strings.Repeat("2", 5000)}, 0},
		{"a claim", 10, "/claim", []string{"Authorization", token("a")}, 3},
		{"another one", 10, "/claim", []string{"Authorization", token("b")}, 3},
		{"a claim that is no name", 10, "/claim", []string{"Authorization", token("ä\n\x00" + long)}, 3},
		{"no claim", 10, "/claim", nil, 3},
		{"no claim, which a caller cannot write himself", 10, "/claim", []string{"x-isthmus-claim-6f72673a6e616d65", "c"}, 0},
		{"what all may pass as long as somebody counts", 10, "/allow", nil, 2},
		{"what nobody may pass unless somebody counts", 10, "/deny", nil, 2},
	} {
		if by := passed(c.n, c.path, c.headers...); by[0]+by[1] != c.want {
			t.Errorf("%s: %v passed, want %d together", c.why, by, c.want)
		}
	}
	stop()
	for _, c := range []struct {
		path string
		want [2]int
	}{{"/all", [2]int{7, 7}}, {"/allow", [2]int{10, 10}}, {"/deny", [2]int{}}} {
		if by := passed(20, c.path); by != c.want {
			t.Errorf("without the server %v passed at %s, want %v", by, c.path, c.want)
		}
	}
}
