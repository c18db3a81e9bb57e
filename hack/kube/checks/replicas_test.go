//go:build faults

package checks

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/yaml"
)

// target is a server without a sidecar.
const target = `
apiVersion: v1
kind: Pod
metadata: {name: TARGET, namespace: shop, labels: {isthmus.dev/inject: disabled}}
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: echo, image: "isthmus.local/echo:1", env: [{name: POD, value: TARGET}]}]
`

// replicaLab is a federation whose cluster east has three replicas.
type replicaLab struct {
	east, west *cluster
	// pinned has a pod for each replica, by the replica's name.
	pinned map[string]string
	// targets are the two servers between which the Service moving alternates, and moves counts its changes.
	targets []*core.Pod
	moves   int
}

// TestReplicas: every replica serves proxies, the leader sees all of them, and they stay current while there is no leader.
func TestReplicas(t *testing.T) {
	for _, c := range clusters[:2] {
		t.Cleanup(func() {
			c.kubectl(t, "delete", "namespace", "shop", "--ignore-not-found")
			c.isthmus(t, "", "uninstall", "--purge", "--yes", "--timeout", "2m")
		})
		c.diagnoseOnFailure(t)
	}
	l := newReplicaLab(t, clusters[0], clusters[1])
	t.Run("the Service leads to all", func(t *testing.T) {
		l.east.routesToReplicas(t)
		l.east.kubectl(t, "-n", system, "patch", "service", "isthmus-controlplane", "-p", `{"spec":{"selector":null}}`)
		eventually(t, "the leader restores the selector", func() error {
			return wants(l.east.kubectl(t, "-n", system, "get", "service", "isthmus-controlplane", "-o", "jsonpath={.spec.selector}"), nil, "serves-proxies")
		})
		l.east.routesToReplicas(t)
	})
	t.Run("one view", l.oneView)
	for _, fault := range leaderFaults {
		t.Run(fault, func(t *testing.T) {
			figures := l.withFault(t, fault)
			t.Logf("figure: %s: %+v", fault, figures)
		})
	}
}

// leaderFaults end with the one that leaves a pinned pod without its replica.
var leaderFaults = []string{"healthy", "frozen", "killed"}

// BenchmarkLeaderLost measures what the proxies of followers notice of a leader that is frozen or killed. Its baseline is a healthy one.
func BenchmarkLeaderLost(b *testing.B) {
	all := ownLab(b, "bench", "--clusters", "2", "--nodes", "1", "--overlap")
	l := newReplicaLab(b, all[0], all[1])
	for _, fault := range leaderFaults {
		b.Run(fault, func(b *testing.B) {
			f := l.withFault(b, fault)
			b.ReportMetric(percentile(f.Endpoints, 50), "ms-endpoint-p50")
			b.ReportMetric(percentile(f.Endpoints, 100), "ms-endpoint-max")
			b.ReportMetric(f.Admitted.Seconds(), "s-pod-admitted")
			b.ReportMetric(f.Certified.Seconds(), "s-pod-ready")
			b.ReportMetric(f.Elected.Seconds(), "s-elected")
		})
	}
}

func newReplicaLab(t testing.TB, east, west *cluster) *replicaLab {
	l := &replicaLab{east: east, west: west, pinned: map[string]string{}}
	east.isthmus(t, "", append([]string{"install", "--cluster", "east", "--federation", "mesh.example.com", "--set", "controlPlane.replicas=3,controlPlane.args={--allow-tap}"}, images...)...)
	west.isthmus(t, "", append([]string{"install"}, images...)...)
	west.isthmus(t, east.isthmus(t, "", "cluster", "token", "create", "west", "--namespaces", "shop"), "cluster", "join", "--token", "-")
	for _, c := range []*cluster{east, west} {
		c.apply(t, "shop", upgraded)
		c.isthmus(t, "", "service", "export", c.Name, "-n", "shop")
	}
	east.apply(t, "shop", followed)
	for i, replica := range east.replicas(t) {
		l.pinned[replica.Name] = fmt.Sprint("pinned-", i)
		east.apply(t, "shop", pinned, "POD", l.pinned[replica.Name], "ADDRESS", replica.Status.PodIP)
	}
	for _, name := range []string{"target-a", "target-b"} {
		east.apply(t, "shop", target, "TARGET", name)
		l.targets = append(l.targets, east.ready(t, "shop", name))
	}
	if len(l.pinned) != 3 {
		t.Fatalf("east has the replicas %v, want three", l.pinned)
	}
	for _, pod := range l.pinned {
		east.shell(t, "shop", pod+"/tools", "curl -sSf -m 5 "+importURL(west.Name), west.Name)
	}
	west.reaches(t, importURL(east.Name))
	east.reaches(t, importURL(west.Name))
	return l
}

func (l *replicaLab) oneView(t *testing.T) {
	c := l.east
	for replica, pod := range l.pinned {
		eventually(t, "check counts proxies on "+replica, func() error {
			out, err := c.tryIsthmus(t, "", "check", "--no-canary")
			if strings.Contains(strings.Replace(out, " (leader)", "", 1), replica+" 0") {
				return errors.New(out)
			}
			return wants(out, err, replica+" ")
		})
		eventually(t, "proxy status has "+pod, func() error {
			out, err := c.tryIsthmus(t, "", "proxy", "status", "-o", "json")
			var list struct {
				Items []struct {
					Instance string
					Clusters struct{ Synced bool }
				}
			}
			err = errors.Join(err, json.Unmarshal([]byte(out), &list))
			for _, p := range list.Items {
				if strings.Contains(p.Instance, pod) && p.Clusters.Synced {
					return nil
				}
			}
			return errors.Join(errors.New(out), err)
		})
		service := "only-" + pod // no other client calls it
		c.apply(t, "shop", serverService, "SERVICE", service)
		call := func() { c.shell(t, "shop", pod+"/tools", "curl -sSf -m 5 http://"+service+"/", c.Name) }
		call()
		if err := wants(c.isthmus(t, "", "proxy", "config", "cluster", pod+".shop", "-o", "json"), nil, service); err != nil {
			t.Errorf("proxy config of %s: %.300v", pod, err)
		}
		eventually(t, "stat and edges have the requests of "+pod, func() error {
			call()
			stat, errStat := c.tryIsthmus(t, "", "stat", "service", service, "-n", "shop", "-o", "json")
			var list struct{ Items []struct{ Requests float64 } }
			if err := errors.Join(errStat, json.Unmarshal([]byte(stat), &list)); err != nil || len(list.Items) == 0 || list.Items[0].Requests == 0 {
				return errors.Join(errors.New(stat), err)
			}
			// The server's sidecar, on any replica, reports the requests too. Only the client's reports attempts.
			out, err := c.tryIsthmus(t, "", "edges", "-n", "shop", "-o", "json")
			var edges struct {
				Items []struct {
					Destination struct{ Service string }
					Attempts    float64
				}
			}
			err = errors.Join(err, json.Unmarshal([]byte(out), &edges))
			for _, e := range edges.Items {
				if strings.HasPrefix(e.Destination.Service, service) && e.Attempts > 0 {
					return nil
				}
			}
			return errors.Join(errors.New(out), err)
		})
		tapped := make(chan error, 1)
		go func() {
			out, err := c.tryIsthmus(t, "", "tap", "--to", service+".shop", "--count", "4")
			tapped <- wants(out, err, "caller")
		}()
		var err error
		eventually(t, "tap shows requests of "+pod, func() error {
			select {
			case err = <-tapped:
				return nil
			default:
				call()
				return errors.New("not yet")
			}
		})
		if err != nil {
			t.Errorf("tap of %s: %v", pod, err)
		}
		page, err := c.typed.CoreV1().Pods(system).ProxyGet("http", replica, "15014", "/metrics", nil).DoRaw(t.Context())
		if err := wants(string(page), err, `isthmus_xds_pushes_total{cluster="east"`); err != nil {
			t.Errorf("metrics of %s: %.300v", replica, err)
		}
	}
}

// faultFigures are measured at a follower.
type faultFigures struct {
	// Endpoints has, for each change of an EndpointSlice, the time from the request until a client reaches the new endpoint.
	Endpoints []time.Duration
	// Admitted is how long the webhook takes to admit a pod, with retries. Certified is how much later that pod is ready, which needs its certificate.
	Admitted, Certified time.Duration
	// Measured and Elected are the times from the fault until those figures were complete, and until another replica held the Lease.
	Measured, Elected time.Duration
}

// withFault applies a fault to east's leader while requests cross in both directions, none of which may fail.
func (l *replicaLab) withFault(t testing.TB, fault string) (f faultFigures) {
	c, leader := l.east, l.east.leader(t)
	replicas := c.replicas(t)
	follower := replicas[slices.IndexFunc(replicas, func(p core.Pod) bool { return p.Name != leader.Name })]
	move := l.mover(t, l.pinned[follower.Name])
	move() // loads the host
	loads := []func() load{c.load(t, "client", "GET", importURL(l.west.Name), rps/10), l.west.load(t, "client", "GET", importURL(c.Name), rps/10)}
	if fault != "healthy" {
		c.signal(t, leader, "STOP")
	}
	begin := time.Now()
	if fault == "killed" { // without its pod, it is not restarted
		if err := c.typed.CoreV1().Pods(system).Delete(t.Context(), leader.Name, metav1.DeleteOptions{GracePeriodSeconds: new(int64(0))}); err != nil {
			t.Fatal(err)
		}
		_ = c.trySignal(leader, "KILL") // the kubelet may have been faster
	}
	for range 20 {
		f.Endpoints = append(f.Endpoints, move())
	}
	f.Admitted, f.Certified = l.startPod(t, "new-"+fault, follower.Status.PodIP)
	f.Measured = time.Since(begin)
	if fault != "healthy" {
		c.servedByOther(t, leader.Name)
		lease, err := c.typed.CoordinationV1().Leases(system).Get(t.Context(), "isthmus-controlplane", metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		f.Elected = lease.Spec.AcquireTime.Sub(begin)
	}
	// New exports cross only if both clusters' gateways forward to the present leaders.
	service := "after-" + fault
	for _, from := range []*cluster{c, l.west} {
		from.apply(t, "shop", serverService, "SERVICE", service+from.Name)
		eventually(t, "a new Service is exported", func() error {
			_, err := from.tryIsthmus(t, "", "service", "export", service+from.Name, "-n", "shop")
			return err
		})
	}
	l.west.reaches(t, importURL(service+c.Name))
	for replica, pod := range l.pinned {
		if replica != leader.Name {
			c.shell(t, "shop", pod+"/tools", "curl -sSf -m 5 "+importURL(service+l.west.Name), l.west.Name)
			// Only Envoy adds this header, so a request that kube-proxy has routed lacks it.
			c.shell(t, "shop", pod+"/tools", "curl -sSf -m 5 http://moving/", "X-Envoy-Attempt-Count")
		}
	}
	if fault == "frozen" {
		c.signal(t, leader, "CONT")
		c.restarted(t, leader)
		c.shell(t, "shop", l.pinned[leader.Name]+"/tools", "curl -sSf -m 5 "+importURL(service+l.west.Name), l.west.Name)
	} else if fault == "killed" {
		c.kubectl(t, "-n", "shop", "delete", "pod", l.pinned[leader.Name])
	}
	c.routesToReplicas(t)
	c.green(t)
	for _, ended := range loads {
		if result := ended(); result.Failed > 0 {
			t.Errorf("%d of %d requests failed: %s", result.Failed, result.Sent, result.text)
		}
	}
	return f
}

// mover returns a function that moves the Service moving to the other target, and returns how much later a pod has reached that.
func (l *replicaLab) mover(t testing.TB, pod string) func() time.Duration {
	const poll = `while read want; do until curl -s -m 1 http://moving/ | grep -q "$want"; do :; done; echo; done`
	c := l.east
	command := exec.CommandContext(t.Context(), os.Getenv("KUBELAB"), "kubectl", "--name", c.lab, c.Name, "--", "-n", "shop", "exec", "-i", pod, "-c", "tools", "--", "sh", "-c", poll)
	input, errIn := command.StdinPipe()
	out, errOut := command.StdoutPipe()
	if err := errors.Join(errIn, errOut, command.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { input.Close(); _ = command.Wait() })
	lines, all := bufio.NewScanner(out), c.typed.DiscoveryV1().EndpointSlices("shop")
	return func() time.Duration {
		t.Helper()
		l.moves++
		to := l.targets[l.moves%2]
		slice, err := all.Get(t.Context(), "moving", metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		slice.Endpoints = []discovery.Endpoint{{Addresses: []string{to.Status.PodIP}}}
		defer time.AfterFunc(patience, func() { out.Close() }).Stop()
		begin := time.Now()
		if _, err = all.Update(t.Context(), slice, metav1.UpdateOptions{}); err == nil {
			_, err = fmt.Fprintln(input, to.Name)
		}
		if err != nil || !lines.Scan() {
			t.Fatalf("%s does not reach %s: %v", pod, to.Name, errors.Join(err, lines.Err()))
		}
		return time.Since(begin).Round(time.Millisecond)
	}
}

// startPod creates a pod that is pinned to a replica's address, and deletes it once it is ready.
func (l *replicaLab) startPod(t testing.TB, name, address string) (admitted, ready time.Duration) {
	var pod core.Pod
	if err := yaml.Unmarshal([]byte(strings.NewReplacer("POD", name, "ADDRESS", address).Replace(pinned)), &pod); err != nil {
		t.Fatal(err)
	}
	pods, begin := l.east.typed.CoreV1().Pods("shop"), time.Now()
	eventually(t, "pod "+name+" is admitted", func() error {
		_, err := pods.Create(t.Context(), &pod, metav1.CreateOptions{})
		return err
	})
	admitted = time.Since(begin)
	l.east.ready(t, "shop", name)
	ready = time.Since(begin) - admitted
	if err := pods.Delete(t.Context(), name, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	return admitted, ready
}
