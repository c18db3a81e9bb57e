//go:build long

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"isthmus.dev/isthmus/demo/call"
	"isthmus.dev/isthmus/demo/control"
)

// Rules by which east, west and north call during TestBooks: a canary of reviews, and answers that are asked for again.
const booksYAML = `apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: reviews, namespace: shop}
spec:
  host: reviews.shop.svc.clusterset.local
  subsets:
  - {name: west, labels: {topology.istio.io/cluster: west}}
  - {name: north, labels: {topology.istio.io/cluster: north}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: reviews, namespace: shop}
spec:
  hosts: [reviews.shop.svc.clusterset.local]
  http:
  - retries: {attempts: 2, retryOn: "503"}
    route:
    - {destination: {host: reviews.shop.svc.clusterset.local, subset: west}, weight: 50}
    - {destination: {host: reviews.shop.svc.clusterset.local, subset: north}, weight: 50}
`

func (s sums) minus(o sums) sums {
	return sums{s.requests - o.requests, s.errors - o.errors, s.attempts - o.attempts, s.received - o.received, s.lost - o.lost}
}

// books have what callers have counted themselves, beside what was there before.
type books struct {
	demo   *demo
	before map[string]map[string]sums // by cluster and service, as isthmus says
	calls  sync.WaitGroup
	mu     sync.Mutex // guards what follows
	made   map[string]map[string]sums
	said   map[string]string // by cluster: its callers' words, for failures
}

// begin waits until the calls are counted that `demo up` has made.
func begin(t *testing.T, d *demo) *books {
	t.Helper()
	b := &books{demo: d, before: map[string]map[string]sums{}, made: map[string]map[string]sums{}, said: map[string]string{}}
	for _, c := range d.doc.Clusters {
		b.made[c.Name] = map[string]sums{}
		eventually(t, 30*time.Second, func() string {
			was := b.before[c.Name]
			b.before[c.Name] = d.seen(t, c.Name)
			for _, service := range []string{"ratings", "reviews", "inventory", "ledger"} {
				if s := b.before[c.Name][service]; s.requests == 0 || s.received != s.attempts || s != was[service] {
					time.Sleep(2 * time.Second) // sidecars tell no more often
					return fmt.Sprintf("%s has not heard of all calls for %s: %+v", c.Name, service, s)
				}
			}
			return ""
		})
	}
	return b
}

// call calls a service, in the background.
func (b *books) call(t *testing.T, from, service string, args ...string) {
	b.calls.Go(func() {
		service, path, _ := strings.Cut(service, "/")
		// With a port and a protocol the command does not ask the control plane, which may be frozen.
		port := map[string][2]string{"reviews": {":8080", "http"}, "inventory": {":9090", "grpc"}, "ledger": {":7000", "tcp"}}[service]
		got := b.demo.call(t, from, service+domain+port[0]+"/"+path, append([]string{"--protocol", port[1]}, args...)...)
		b.mu.Lock()
		defer b.mu.Unlock()
		b.made[from][service] = b.made[from][service].plus(sums{requests: got.Requests, errors: got.Failed})
		b.said[from] += fmt.Sprintf("\n%s: %v", service, got)
	})
}

// agree waits for the calls to end, until isthmus says of the clusters' calls what their callers say, and until each attempt has either
// arrived or is lost. It returns what isthmus says, by cluster and service.
func (b *books) agree(t *testing.T, clusters ...string) map[string]map[string]sums {
	t.Helper()
	b.calls.Wait()
	all := map[string]map[string]sums{}
	eventually(t, 30*time.Second, func() string {
		for _, c := range clusters {
			all[c] = b.demo.seen(t, c)
			for service, own := range b.made[c] {
				got := all[c][service].minus(b.before[c][service])
				all[c][service] = got
				if got.requests != own.requests || !sameErrors(service, got, own) || got.received+got.lost != got.attempts {
					return fmt.Sprintf("isthmus says of %s's calls for %s %+v, its callers %+v%s", c, service, got, own, b.said[c])
				}
			}
		}
		return ""
	})
	return all
}

// sameErrors tells whether as many calls have failed as their callers say. A connection of TCP that is cut in its midst did not fail to
// be made: those are among the lost ones.
func sameErrors(service string, got, own sums) bool {
	cut := own.errors - got.errors
	return cut == 0 || service == "ledger" && cut > 0 && cut <= got.lost
}

// TestBooks: through a canary, retries, a new root, a cluster that dies, a control plane that stands still and a link that is cut, stat
// and edges say what callers and applications have counted, to the request. What cannot be known is marked.
func TestBooks(t *testing.T) {
	t.Parallel()
	d := up(t)
	b := begin(t, d)
	t.Run("canary, retries and a new root", b.canary)
	t.Run("a cluster dies, a control plane stands still", b.death)
	t.Run("a killed Envoy", b.killed)
	t.Run("a link is cut", b.cut)
}

func (b *books) canary(t *testing.T) {
	d := b.demo
	for _, c := range d.doc.Clusters {
		d.apply(t, c.Name, booksYAML)
	}
	for _, c := range d.doc.Clusters {
		b.call(t, c.Name, "reviews", "--method", "POST", "--rps", "20", "--count", "80")
		b.call(t, c.Name, "inventory", "--rps", "20", "--count", "80")
		b.call(t, c.Name, "inventory/?status=13", "--count", "7")
		b.call(t, c.Name, "ledger", "--rps", "10", "--count", "40")
	}
	d.trust(t, "done", "rotate", "--soak", "1s")
	for _, c := range d.doc.Clusters {
		b.call(t, c.Name, "reviews/?status=503", "--method", "POST", "--count", "6")
	}
	total := map[string]sums{}
	for c, services := range b.agree(t, "east", "west", "north") {
		for service, s := range services {
			total[service] = total[service].plus(s)
		}
		// Neither rules nor retries are about those: `demo up` has asked them, too.
		total["inventory"] = total["inventory"].plus(b.before[c]["inventory"])
	}
	if s := total["reviews"]; s.attempts < s.requests+3*6*2 {
		t.Errorf("reviews: %+v, want 2 attempts more for each of 18 requests", s)
	}
	for _, a := range []struct {
		service    string
		own, asked int // what applications have counted, and how many callers asked to fail
	}{{"reviews", d.posts(t, "reviews", call.HTTP, 8080), 3 * 6}, {"inventory", d.posts(t, "inventory", call.GRPC, 9090), 3 * 7}} {
		// On a machine without time a sidecar may have received what its application never got.
		if got := total[a.service]; a.own > got.received || got.received-a.own > got.errors-a.asked {
			t.Errorf("%s: %+v, its applications have counted %d", a.service, got, a.own)
		}
	}
}

func (b *books) death(t *testing.T) {
	callers := []string{"east", "north"}
	b.demo.afterRequests(t, 10, "reviews", callers, func() {
		for _, from := range callers {
			b.call(t, from, "reviews", "--rps", "20", "--count", "120")
			b.call(t, from, "inventory", "--rps", "20", "--count", "120")
			b.call(t, from, "ledger", "--rps", "10", "--count", "60")
		}
	})
	b.demo.fault(t, "freeze", "north/controlplane")
	b.demo.fault(t, "kill", "west")
	for _, from := range callers { // on a slow machine the load above may have ended already
		b.call(t, from, "ledger", "--count", "5")
	}
	b.calls.Wait()
	b.demo.fault(t, "restore", "west")
	b.demo.fault(t, "restore", "north/controlplane")
	for from, services := range b.agree(t, "east", "north") {
		// Who called while no server was there has lost no attempt.
		if s := services["ledger"]; s.errors == 0 || s.lost+s.requests-s.attempts < s.errors {
			t.Errorf("%s's calls for ledger, which died: %+v", from, s)
		}
	}
}

// killed: what an Envoy has counted in its last two seconds nobody can know. The other end does, and so more was received than attempted.
func (b *books) killed(t *testing.T) {
	d := b.demo
	before := d.seen(t, "east")["ratings"]
	done := make(chan calls, 1)
	d.afterRequests(t, 60, "ratings", []string{"east"}, func() {
		go func() {
			done <- d.call(t, "east", "ratings"+domain, "--rps", "50", "--count", "200", "--timeout", "3s")
		}()
	})
	if err := syscall.Kill(d.envoyOf(t, "east", "caller-eu-a"), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	got := <-done
	eventually(t, 20*time.Second, func() string {
		s := d.seen(t, "east")["ratings"].minus(before)
		if s.received < got.ByCode["200"] || s.received > got.Requests || s.requests > s.received || got.ByCode["200"]-s.requests > 50*3 || s.lost != 0 {
			return fmt.Sprintf("isthmus says %+v, the caller %v", s, got)
		}
		return ""
	})
}

func (b *books) cut(t *testing.T) {
	d := b.demo
	before := d.seen(t, "east")["ledger"]
	west := func() (age float64, state string) {
		var doc struct {
			Items []struct {
				AgeSeconds float64
				State      string
			}
		}
		decode(t, "stat", d.isthmus(t, "east", "stat", "cluster", "west", "-o", "json"), &doc)
		if len(doc.Items) != 1 {
			t.Fatalf("stat cluster west has %d rows", len(doc.Items))
		}
		return doc.Items[0].AgeSeconds, doc.Items[0].State
	}
	b.call(t, "east", "ledger", "--rps", "10", "--count", "100")
	d.fault(t, "cut", "west")
	eventually(t, 40*time.Second, func() string {
		lost := d.seen(t, "east")["ledger"].lost - before.lost
		if age, state := west(); lost < 10 || state != "stale" || age < 6 {
			return fmt.Sprintf("%d are lost, west is %s, heard %.0f s ago", lost, state, age)
		}
		return ""
	})
	d.fault(t, "restore", "west")
	b.agree(t, "east")
	eventually(t, 30*time.Second, func() string {
		if age, state := west(); state != "fresh" {
			return fmt.Sprintf("west is back and %s, heard %.0f s ago", state, age)
		}
		return ""
	})
}

// posts is how many POST requests the applications of a service have had since they started, in all clusters. They are asked on their
// pods' loopback, where no proxy is; a question by gRPC is one more.
func (d *demo) posts(t *testing.T, service string, protocol call.Protocol, port uint16) (sum int) {
	t.Helper()
	config, err := json.Marshal(call.Config{Host: "127.0.0.1", Port: port, Protocol: protocol, Count: 1, Concurrency: 1})
	if err != nil {
		t.Fatal(err)
	}
	question, answer := filepath.Join(t.TempDir(), "question"), filepath.Join(t.TempDir(), "answer")
	if err := os.WriteFile(question, config, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range d.doc.Clusters {
		for _, co := range c.Components {
			instance, kind, _ := strings.Cut(co.Name, "/")
			if kind != "app" || !strings.HasPrefix(instance, service+"-") {
				continue
			}
			var got calls
			decode(t, "call-worker", d.inPod(t, c.Name, instance, question, answer, bin("isthmus"), "demo", "call-worker"), &got)
			sum += got.FirstAnswer.Posts
			if protocol == call.GRPC {
				sum--
			}
		}
	}
	return sum
}

// inPod runs a program in a pod, with a file as its standard input and another for its output, which is returned.
func (d *demo) inPod(t *testing.T, cluster, pod, stdin, stdout string, argv ...string) string {
	t.Helper()
	in, err := os.Open(stdin)
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	out, err := os.Create(stdout)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	p, err := d.control(t).Start(t.Context(), control.Exec{
		ExecRequest: control.ExecRequest{Cluster: cluster, Pod: pod, Argv: argv, Env: os.Environ()}, Files: []*os.File{in, out, os.Stderr},
	})
	if err != nil {
		t.Fatal(err)
	}
	if code, err := p.Wait(); err != nil || code != 0 {
		t.Fatalf("%s in %s/%s: exit %d, %v", argv, cluster, pod, code, err)
	}
	text, err := os.ReadFile(stdout)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
