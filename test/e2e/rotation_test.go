//go:build long || !tier

package e2e

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// roundsEnv is how many planned rotations TestRotation makes; `make soak-trust` asks for 60.
const roundsEnv = "ISTHMUS_TRUST_ROUNDS"

// Calls a second from each cluster to each service. A connection of its own costs the Envoys on its way 6 ms of a core at 2 GHz: two
// such cores carry the nine callers of a soak, with 100,000 handshakes, and not much else.
const (
	handshakeRate = 5
	soakRate      = 12
)

// patienceYAML gives a connection as much time as servers give a handshake: rotations are about certificates, not about how busy the machine is.
const patienceYAML = `
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: patience-%[1]s, namespace: shop}
spec: {host: %[1]s.shop.svc.clusterset.local, trafficPolicy: {connectionPool: {tcp: {connectTimeout: 5s}}}}
---
`

// handshakesYAML has every request make a connection of its own, with the same patience, and nobody try again.
const handshakesYAML = `
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: handshakes-%[1]s, namespace: shop}
spec: {host: %[1]s.shop.svc.clusterset.local, trafficPolicy: {connectionPool: {tcp: {connectTimeout: 5s}, http: {maxRequestsPerConnection: 1}}}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: handshakes-%[1]s, namespace: shop}
spec: {hosts: [%[1]s.shop.svc.clusterset.local], http: [{retries: {attempts: 0}, route: [{destination: {host: %[1]s.shop.svc.clusterset.local}}]}]}
---
`

// course is the document of trust rotate, resume and abort.
type course struct {
	ID     string `json:"id"`
	From   string `json:"from"`
	To     string `json:"to"`
	State  string `json:"state"`
	Phases []struct {
		Name   string  `json:"name"`
		Ms     float64 `json:"ms"`
		GateMs float64 `json:"gateMs"`
	} `json:"phases"`
	TotalMs             float64 `json:"totalMs"`
	HandshakesDrainedMs float64 `json:"handshakesDrainedMs"`
	Lost                []any   `json:"lost"`
}

func (c course) String() string {
	var phases []string
	for _, p := range c.Phases {
		phases = append(phases, fmt.Sprintf("%s %.1f s", p.Name, p.Ms/1000))
	}
	return fmt.Sprintf("%s: %s, %.1f s (%s; drained %.1f s)", c.ID, c.State, c.TotalMs/1000, strings.Join(phases, ", "), c.HandshakesDrainedMs/1000)
}

// trust runs a command of the authority about its root and wants the state that it ends with.
func (d *demo) trust(t *testing.T, state string, args ...string) (c course) {
	t.Helper()
	decode(t, "trust", d.isthmus(t, "east", append([]string{"trust", "-o", "json"}, args...)...), &c)
	if c.State != state {
		t.Errorf("trust %s: %s, want %s", strings.Join(args, " "), c, state)
	}
	return c
}

// TestRotation: the root is replaced again and again, given up in each phase and replaced in a hurry, while every cluster
// calls every other one with a new handshake for each request. None fails, at either end.
func TestRotation(t *testing.T) {
	t.Parallel()
	d := up(t)
	d.forbidReuse(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	talk := d.workload(t, "east", "talk", "--name", "talk-1", "-n", "shop", "--", self, "ledger"+domain+":7000")
	talk.says(t, "talking")
	n, rate := 3, handshakeRate
	if rounds := os.Getenv(roundsEnv); rounds != "" {
		if n, err = strconv.Atoi(rounds); err != nil {
			t.Fatal(err)
		}
		rate = soakRate
	}
	before := d.handshakes(t)
	stop := d.handshake(t, rate)
	t.Logf("figure: a planned rotation of 3 clusters with the usual soak of 10 s: %s", d.trust(t, "done", "rotate"))
	for round := range n - 1 {
		t.Logf("figure: with a soak of 1 s: %s", d.trust(t, "done", "rotate", "--soak", "1s"))
		if t.Failed() {
			t.Fatalf("after round %d", round+2)
		}
	}
	t.Logf("figure: with a canary: %s", d.trust(t, "done", "rotate", "--canary", "north", "--soak", "1s"))
	for _, phase := range []string{"distribute", "switch", "soak"} {
		begun := d.trust(t, "paused", "rotate", "--pause-after", phase, "--soak", "1s")
		undone := d.trust(t, "aborted", "abort")
		t.Logf("figure: undone after phase %s: %s", phase, undone)
		if begun.ID != undone.ID {
			t.Errorf("aborted %s, want %s", undone.ID, begun.ID)
		}
	}
	if out := talk.output(); out != "talking\n" {
		t.Errorf("a connection that was there before: %s", out)
	}
	t.Logf("figure: forced: %s", d.trust(t, "done", "rotate", "--force", "--deadline", "2m", "--soak", "1s"))
	t.Logf("figure: calls meanwhile, a handshake each: %s", stop())
	talk.says(t, "cut after") // it was made under a root that may be in other hands
	d.noTLSErrorsSince(t, before)
	d.noConnectionsLeft(t)
}

// forbidReuse gives every request of the load its own connection, and no retry.
func (d *demo) forbidReuse(t *testing.T) {
	t.Helper()
	var rules strings.Builder
	for _, service := range []string{"reviews", "inventory"} {
		fmt.Fprintf(&rules, handshakesYAML, service)
	}
	fmt.Fprintf(&rules, patienceYAML, "ledger")
	for _, c := range d.doc.Clusters {
		d.apply(t, c.Name, rules.String())
	}
}

// noTLSErrorsSince compares the sidecars' TLS counters with an earlier result of handshakes.
func (d *demo) noTLSErrorsSince(t *testing.T, before map[string]int) {
	t.Helper()
	after := d.handshakes(t)
	t.Logf("figure: handshakes that Envoys count, at both ends: %d", after["handshake"]-before["handshake"])
	for name, count := range after {
		if name != "handshake" && count != before[name] {
			t.Errorf("Envoys count %d more ssl.%s", count-before[name], name)
		}
	}
}

// noConnectionsLeft waits until no sidecar holds a number of connections that grows with the requests it has served.
func (d *demo) noConnectionsLeft(t *testing.T) {
	t.Helper()
	const limit = 30 // a few to its agent, and one to each endpoint
	eventually(t, deadline, func() string {
		for _, c := range d.doc.Clusters {
			for _, co := range c.Components {
				instance, kind, _ := strings.Cut(co.Name, "/")
				if kind != "sidecar" {
					continue
				}
				for name, open := range d.envoyCounters(t, c, instance, `stream_cx_active$`) {
					if open > limit {
						return fmt.Sprintf("%s in %s: %s is %d, want at most %d", instance, c.Name, name, open, limit)
					}
				}
			}
		}
		return ""
	})
}

// handshakes sums the TLS counters of every sidecar, for both ends of its connections.
func (d *demo) handshakes(t *testing.T) map[string]int {
	t.Helper()
	sum := map[string]int{}
	for _, c := range d.doc.Clusters {
		for _, co := range c.Components {
			if instance, kind, _ := strings.Cut(co.Name, "/"); kind == "sidecar" {
				for name, count := range d.envoyCounters(t, c, instance, `\.ssl\.`) {
					sum[name[strings.LastIndex(name, ".")+1:]] += count
				}
			}
		}
	}
	return sum
}

// handshake has every cluster call others so many times a second, a handshake for each request, until stop is called, which says how
// many there were. Who gets no answer fails the test.
func (d *demo) handshake(t *testing.T, rate int) (stop func() string) {
	t.Helper()
	ended := make(chan struct{})
	var callers sync.WaitGroup
	var mu sync.Mutex // guards total
	total := map[string]int{}
	for _, c := range d.doc.Clusters {
		for _, to := range []struct{ service, protocol string }{{"reviews", "http"}, {"inventory", "grpc"}, {"ledger", "tcp"}} {
			callers.Go(func() {
				for {
					select {
					case <-ended:
						return
					default:
					}
					begin := time.Now()
					got := d.call(t, c.Name, to.service+domain, "--protocol", to.protocol, "--rps", strconv.Itoa(rate), "--count", strconv.Itoa(5*rate))
					if got.Failed != 0 {
						t.Errorf("from %s to %s, %s, since %s: %v", c.Name, to.service, to.protocol, begin.Format(time.StampMilli), got)
					}
					mu.Lock()
					total[to.protocol] += got.Requests
					total["failed"] += got.Failed
					mu.Unlock()
				}
			})
		}
	}
	return func() string {
		close(ended)
		callers.Wait()
		return fmt.Sprintf("%v requests", total)
	}
}

// trustStatus is the document of trust status, as far as the tests use it.
type trustStatus struct {
	Phase string `json:"phase"`
	Roots []struct {
		RootID string `json:"rootId"`
	} `json:"roots"`
	Gate *struct {
		WaitingFor []struct {
			Cluster string  `json:"cluster"`
			Proxy   *string `json:"proxy"`
			Reason  string  `json:"reason"`
		} `json:"waitingFor"`
	} `json:"gate"`
}

func (d *demo) trustStatus(t *testing.T) (s trustStatus) {
	t.Helper()
	decode(t, "trust status", d.isthmus(t, "east", "trust", "status", "-o", "json"), &s)
	return s
}

// TestRotationGoesOn: whoever is killed or cut off while the root is replaced, the rotation waits where it has to, ends, and
// costs no call a thing.
func TestRotationGoesOn(t *testing.T) {
	t.Parallel()
	d := up(t)
	for _, c := range d.doc.Clusters {
		for _, service := range []string{"reviews", "inventory", "ledger"} {
			d.apply(t, c.Name, fmt.Sprintf(patienceYAML, service))
		}
	}
	stop := d.handshake(t, handshakeRate)
	for _, f := range []struct{ phase, verb, whom string }{
		{"distribute", "kill", "east/controlplane"},
		{"switch", "kill", "east/controlplane"},
		{"soak", "kill", "east/controlplane"},
		{"switch", "kill", "west/controlplane"},
		{"distribute", "kill", "north/storefront-1/sidecar"},
		{"switch", "freeze", "north/storefront-1/sidecar"},
	} {
		t.Run(f.phase+" "+f.whom, func(t *testing.T) {
			old := ""
			eventually(t, 2*time.Minute, func() string {
				switch now := d.trustStatus(t); now.Phase {
				case f.phase:
					return ""
				case "idle": // it has not begun, or was over before anybody looked
					old = now.Roots[0].RootID
					d.trust(t, "running", "rotate", "--detach", "--soak", "2s")
					return "it has begun"
				default:
					return "it is in phase " + now.Phase
				}
			})
			d.fault(t, f.verb, f.whom)
			d.fault(t, "restore", f.whom)
			eventually(t, 3*time.Minute, func() string {
				if now := d.trustStatus(t); now.Phase != "idle" || len(now.Roots) != 1 || now.Roots[0].RootID == old {
					return fmt.Sprintf("it is in phase %s, with roots %v, waiting for %+v", now.Phase, now.Roots, now.Gate)
				}
				return ""
			})
		})
	}
	t.Log(stop())
}
