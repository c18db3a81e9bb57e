package bench

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"isthmus.dev/isthmus/test/kit/meshtest/crowd"
)

var (
	viewedClusters = flag.Int("viewed-clusters", 50, "clusters, with ten services each, that BenchmarkViewers shows")
	viewedFor      = flag.Duration("viewed-for", time.Minute, "how long BenchmarkViewers measures each number of viewers")
)

const manyViewers = 50

// BenchmarkViewers measures the control plane's CPU while users of a shared dashboard watch the service graph. Each user has
// another set of namespaces, so no two share a filtered page, and they arrive at different times.
//
//	idle-%, one-%, fifty-%  CPU of the control plane with no viewer, one and 50
//	ratio                   fifty divided by one; the goal is at most 2
func BenchmarkViewers(b *testing.B) {
	before, f := load(), figures{}
	p, _ := crowdedPlane(b, *viewedClusters-1)
	view := sharedDashboard(b, p)
	busy := func(viewers int) float64 {
		ctx, leave := context.WithCancel(b.Context())
		defer leave()
		for i := range viewers {
			view(ctx, i)
			time.Sleep(70 * time.Millisecond)
		}
		time.Sleep(*viewedFor / 6) // the first responses are not typical
		was := cpuTime(b, p.cmd.Process.Pid)
		time.Sleep(*viewedFor)
		return 100 * (cpuTime(b, p.cmd.Process.Pid) - was) / float64(viewedFor.Microseconds())
	}
	idle, one, fifty := busy(0), busy(1), busy(manyViewers)
	f.add("idle %", idle)
	f.add("one %", one)
	f.add("fifty %", fifty)
	f.add("cpu ratio", fifty/one)
	f.report(b, before)
	if fifty > 2*one {
		b.Errorf("50 viewers cost %.2f %% of a CPU and one costs %.2f %%, want at most twice as much", fifty, one)
	}
}

// sharedDashboard restarts the control plane with a remote admin port, and runs `isthmus dashboard serve` for it. The result
// opens the stream of one viewer, which is read until its context ends.
func sharedDashboard(b *testing.B, p *plane) func(ctx context.Context, viewer int) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		b.Fatal(err)
	}
	keys := &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "k", Algorithm: "RS256"}}}
	issuer := httptest.NewServer(keys)
	b.Cleanup(issuer.Close)
	keys.SetIssuer(issuer.URL)
	admin, address, credential := unusedAddress(b), unusedAddress(b), filepath.Join(b.TempDir(), "credential")
	p.stop()
	p.args = append(p.args, "--admin-listen", admin)
	p.start()
	p.cluster.Ready()
	isthmus(b, "", "--admin", filepath.Join(p.run, "admin.sock"), "admin", "credential", "create", "dashboard", "--read-only",
		"--address", admin, "--out", credential)
	args := []string{"dashboard", "serve", "--credential", credential, "--listen", address, "--external-url", "http://" + address,
		"--oidc-issuer", issuer.URL, "--oidc-client-id", "isthmus"}
	for i := range manyViewers {
		args = append(args, fmt.Sprintf("--grant=view:team-%d=%s,team-%[1]d", i, crowd.Namespace))
	}
	server := exec.CommandContext(b.Context(), program(b, "isthmus"), args...)
	if err := server.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = server.Wait() }) // the context has killed it
	return func(ctx context.Context, viewer int) {
		const claims = `{"iss":%q,"aud":"isthmus","exp":%d,"email":"user-%d","groups":["team-%[3]d"]}`
		token := oidctest.SignIDToken(key, "k", "RS256", fmt.Sprintf(claims, issuer.URL, time.Now().Add(time.Hour).Unix(), viewer))
		openGraph(ctx, b, address, token)
	}
}

// openGraph waits until the graph shows the services of all clusters, and then streams it.
func openGraph(ctx context.Context, b *testing.B, address, token string) {
	get := func(path string) (*http.Response, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/api/isthmus/v1/"+path, nil)
		if err != nil {
			return nil, err
		}
		request.Header.Set("Authorization", "Bearer "+token)
		return http.DefaultClient.Do(request)
	}
	for begun := time.Now(); ; time.Sleep(time.Second) {
		var text []byte
		response, err := get("graph")
		if err == nil {
			text, err = io.ReadAll(response.Body)
			_ = response.Body.Close()
		}
		if strings.Count(string(text), `"namespace":"`+crowd.Namespace+`"`) >= 10*(*viewedClusters-1) {
			break
		}
		if time.Since(begun) > time.Minute {
			b.Fatalf("the graph is incomplete (%v): %.500s", err, text)
		}
	}
	response, err := get("stream?page=status&page=members&page=graph")
	if err != nil || response.StatusCode != http.StatusOK {
		b.Fatalf("open a stream: %v, %v", response, err)
	}
	go func() {
		defer response.Body.Close()
		if _, err := io.Copy(io.Discard, response.Body); ctx.Err() == nil {
			b.Errorf("a stream ended early: %v", err)
		}
	}()
}

func unusedAddress(b *testing.B) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer listener.Close()
	return listener.Addr().String()
}
