package checks

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	system = "isthmus-system"
	// rps is the load under faults, in calls a second.
	rps = 200
	// controlPlanes selects the pods of a control plane.
	controlPlanes = "app.kubernetes.io/component=controlplane"
)

// load is what became of calls.
type load struct {
	Sent, Failed   int
	LongestSeconds float64
	text           string // all that is known
}

// onWrite is a writer that calls a function for each write.
type onWrite func()

func (f onWrite) Write(p []byte) (int, error) { f(); return len(p), nil }

// load has a pod of a deployment of shop call a URL 200 times a second, until the function that it returns is called.
func (c *cluster) load(t testing.TB, deployment, method, url string, rps int) (end func() load) {
	t.Helper()
	return c.loggedLoad(t, io.Discard, deployment, rps, "--for", "15m", "--method", method, url)
}

// loggedLoad is load with the arguments of echo load. It writes each failed request to log at once.
func (c *cluster) loggedLoad(t testing.TB, log io.Writer, deployment string, rps int, args ...string) (end func() load) {
	t.Helper()
	namespace := "shop"
	if other, name, named := strings.Cut(deployment, "/"); named {
		namespace, deployment = other, name
	}
	command := exec.CommandContext(t.Context(), os.Getenv("KUBELAB"), append([]string{"kubectl", "--name", c.lab, c.Name, "--", "-n", namespace, "exec", "-i", "deploy/" + deployment, "-c", "echo", "--",
		"/echo", "load", "--while-input", "--rps", fmt.Sprint(rps)}, args...)...)
	var out, problems bytes.Buffer
	started := make(chan struct{})
	command.Stdout, command.Stderr = &out, io.MultiWriter(&problems, log, onWrite(sync.OnceFunc(func() { close(started) })))
	input, err := command.StdinPipe()
	if err == nil {
		err = command.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { input.Close() })
	select {
	case <-started: // echo reports its first second of load on standard error
	case <-time.After(patience):
		t.Fatal("the load did not start")
	}
	begun := time.Now()
	return func() (l load) {
		t.Helper()
		due := int(float64(rps) * time.Since(begun).Seconds())
		if err := errors.Join(input.Close(), command.Wait(), json.Unmarshal(out.Bytes(), &l)); err != nil || l.Sent < due*9/10 {
			t.Fatalf("%d calls were due: %s%s %v", due, &out, &problems, err)
		}
		l.text = strings.TrimSpace(out.String())
		return l
	}
}

// calling is a load on reviews of all clusters, of which no call may fail.
func (c *cluster) calling(t testing.TB) (end func() load) {
	t.Helper()
	ended := c.load(t, "reviews", "GET", "http://reviews.shop.svc.clusterset.local/", rps)
	return func() load {
		t.Helper()
		l := ended()
		if t.Logf("figure: %s", l.text); l.Failed > 0 {
			t.Errorf("%d of %d calls failed", l.Failed, l.Sent)
		}
		return l
	}
}

// servedByOther waits until another control plane than one has loaded its state, signs, and is where the CLI goes.
func (c *cluster) servedByOther(t testing.TB, than string) {
	t.Helper()
	eventually(t, "another control plane serves", func() error {
		slice, err := c.typed.DiscoveryV1().EndpointSlices(system).Get(t.Context(), "isthmus-controlplane-leader", metav1.GetOptions{})
		if err == nil && slice.Endpoints[0].TargetRef.Name == than {
			err = fmt.Errorf("%s does", than)
		}
		return err
	})
}

// leader is the pod that speaks for a cluster.
func (c *cluster) leader(t testing.TB) *core.Pod {
	t.Helper()
	var pod *core.Pod
	eventually(t, "a control plane leads", func() error {
		lease, err := c.typed.CoordinationV1().Leases(system).Get(t.Context(), "isthmus-controlplane", metav1.GetOptions{})
		if err != nil {
			return err
		}
		if lease.Spec.HolderIdentity == nil {
			return fmt.Errorf("nobody holds the lease")
		}
		pod, err = c.typed.CoreV1().Pods(system).Get(t.Context(), *lease.Spec.HolderIdentity, metav1.GetOptions{})
		return err
	})
	return pod
}

// signal sends one to the control plane in a pod.
func (c *cluster) signal(t testing.TB, pod *core.Pod, name string) {
	t.Helper()
	if err := c.trySignal(pod, name); err != nil {
		t.Fatal(err)
	}
}

func (c *cluster) trySignal(pod *core.Pod, name string) error {
	line := `for p in /proc/[0-9]*; do grep -q pod` + string(pod.UID) + ` $p/cgroup && grep -q ^isthmus-control $p/comm && exec kill -` + name + ` ${p#/proc/}; done 2>/dev/null; exit 1`
	_, err := kubelab("exec", "--name", c.lab, c.Name+"/"+pod.Spec.NodeName, "--", "sh", "-c", line)
	return err
}

// restarted waits until a leader that was frozen has exited, and serves as a follower.
func (c *cluster) restarted(t testing.TB, frozen *core.Pod) {
	t.Helper()
	eventually(t, "the frozen leader has exited and follows", func() error {
		now, err := c.typed.CoreV1().Pods(system).Get(t.Context(), frozen.Name, metav1.GetOptions{})
		if err == nil && now.Status.ContainerStatuses[0].RestartCount == frozen.Status.ContainerStatuses[0].RestartCount {
			err = fmt.Errorf("it goes on")
		}
		if err == nil {
			err = podReady(now)
		}
		return err
	})
}

// scale gives a deployment so many pods.
func (c *cluster) scale(t *testing.T, ns, name string, to int) {
	t.Helper()
	c.kubectl(t, "-n", ns, "scale", "deployment", name, fmt.Sprintf("--replicas=%d", to))
}

// green waits until nothing is wrong with a control plane.
func (c *cluster) green(t testing.TB) {
	t.Helper()
	eventually(t, "check of "+c.Name+" is green", func() error { _, err := c.tryIsthmus(t, "", "check", "--no-canary"); return err })
}

// says is the error of a cluster whose check lacks a text.
func (c *cluster) says(t *testing.T, want string) error {
	out, _ := c.tryIsthmus(t, "", "check", "--no-canary") // what fails is said as well
	return wants(out, nil, want)
}

// restart ends all replicas of the control plane at once.
func (c *cluster) restart(t *testing.T) {
	t.Helper()
	if err := c.typed.CoreV1().Pods(system).DeleteCollection(t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{LabelSelector: controlPlanes}); err != nil {
		t.Fatal(err)
	}
}

// leaderFrozen: where a control plane hangs another speaks, and what it says is taken by the other clusters. The first one ends when it wakes.
func leaderFrozen(t *testing.T, from, to *cluster) {
	ended := from.calling(t)
	frozen := to.leader(t)
	to.signal(t, frozen, "STOP")
	begin := time.Now()
	to.servedByOther(t, frozen.Name)
	t.Logf("figure: another control plane leads %.1f s after the first froze", time.Since(begin).Seconds())
	to.scale(t, "shop", "reviews", 3)
	eventually(t, "its word counts", func() error {
		out, err := from.tryIsthmus(t, "", "service", "list", "-n", "shop")
		return wants(out, err, "west 3/3")
	})
	to.signal(t, frozen, "CONT")
	to.restarted(t, frozen)
	to.scale(t, "shop", "reviews", 2)
	eventually(t, "the successor's word still counts, and nothing was refused", func() error {
		out, err := from.tryIsthmus(t, "", "service", "list", "-n", "shop")
		return errors.Join(wants(out, err, "west 2/2"), from.says(t, "ok   streams"), from.says(t, "ok   document"))
	})
	to.green(t)
	ended()
}

// replaced: what Kubernetes makes anew in a cluster is missed by no caller from another one: its leader, then all control planes, then a gateway.
func replaced(t *testing.T, from, to *cluster) {
	ended := from.calling(t)
	to.signal(t, to.leader(t), "KILL")
	to.green(t)
	to.restart(t)
	to.green(t)
	gateways, err := to.typed.CoreV1().Pods(system).List(t.Context(), metav1.ListOptions{LabelSelector: "app.kubernetes.io/component=gateway"})
	if err != nil || len(gateways.Items) < 2 {
		t.Fatalf("%d gateways: %v", len(gateways.Items), err)
	}
	to.kubectl(t, "-n", system, "delete", "pod", gateways.Items[0].Name) // and waits until it is gone
	time.Sleep(2 * time.Second)
	ended()
	to.running(t)
}

// apiServerAway: without the API server of a cluster its pods are called as before, and the others see it alive.
func apiServerAway(t *testing.T, from, to *cluster) {
	ended := from.calling(t)
	to.fault(t, "apiserver-stop")
	time.Sleep(time.Minute)
	out, err := from.tryIsthmus(t, "", "cluster", "list", "-o", "json")
	var list struct {
		Items []struct{ Name, State string }
	}
	if err == nil {
		err = json.Unmarshal([]byte(out), &list)
	}
	for _, one := range list.Items {
		if one.State != "ready" {
			t.Errorf("a minute without the API server of %s: %s is %s", to.Name, one.Name, one.State)
		}
	}
	if err != nil || len(list.Items) < 2 {
		t.Errorf("%s %v", out, err)
	}
	to.fault(t, "apiserver-start")
	to.green(t)
	ended()
}

// peersDead: a control plane that starts while no other cluster's answers gives new pods what it knew of them.
func peersDead(t *testing.T, c *cluster, others ...*cluster) {
	for _, other := range others {
		other.scale(t, system, "isthmus-controlplane", 0)
	}
	eventually(t, "the others have ended", func() error {
		for _, other := range others {
			pods, err := other.typed.CoreV1().Pods(system).List(t.Context(), metav1.ListOptions{LabelSelector: controlPlanes})
			if err != nil || len(pods.Items) > 0 {
				return fmt.Errorf("%d pods in %s, %w", len(pods.Items), other.Name, err)
			}
		}
		return nil
	})
	c.restart(t)
	heir := &core.Pod{ObjectMeta: metav1.ObjectMeta{Name: "heir"}, Spec: core.PodSpec{Containers: []core.Container{{Name: "tools", Image: "isthmus.local/tools:1", Command: []string{"sleep", "infinity"}}}}}
	eventually(t, "a pod is made", func() error {
		_, err := c.typed.CoreV1().Pods("shop").Create(t.Context(), heir, metav1.CreateOptions{})
		return err
	})
	t.Cleanup(func() {
		_ = c.typed.CoreV1().Pods("shop").Delete(context.Background(), heir.Name, metav1.DeleteOptions{})
	})
	c.ready(t, "shop", heir.Name)
	c.shell(t, "shop", heir.Name+"/tools", "curl -sSf -m 5 http://reviews.shop.svc.clusterset.local/", others[0].Name)
	for _, other := range others {
		other.scale(t, system, "isthmus-controlplane", 2)
	}
	for _, one := range append(others, c) {
		one.green(t)
	}
}

// stateDamaged: a control plane whose state somebody has damaged does not go on with the rest of it, and whoever asks is told what is wrong.
func stateDamaged(t *testing.T, c *cluster) {
	secrets := c.typed.CoreV1().Secrets(system)
	key, err := secrets.Get(t.Context(), "isthmus-state.trust.intermediate.key", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	put := func(data map[string][]byte) {
		t.Helper()
		_ = secrets.Delete(t.Context(), key.Name, metav1.DeleteOptions{})
		if data == nil {
			return
		}
		if _, err := secrets.Create(t.Context(), &core.Secret{
			ObjectMeta: metav1.ObjectMeta{Name: key.Name, Labels: key.Labels, Annotations: key.Annotations}, Data: data}, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	cut := map[string][]byte{}
	for name, data := range key.Data {
		cut[name] = data[:len(data)/2]
	}
	packed := func(data []byte) map[string][]byte {
		var out bytes.Buffer
		w := gzip.NewWriter(&out)
		if _, err := w.Write(data); errors.Join(err, w.Close()) != nil {
			t.Fatal(err)
		}
		return map[string][]byte{"gzip": out.Bytes()}
	}
	put(cut)
	eventually(t, "who runs says it", func() error { return c.says(t, "deleted or edited: "+key.Name) })
	for _, damage := range []struct {
		want string
		data map[string][]byte
	}{{"is missing", nil}, {"unexpected EOF", cut}, {"was modified", packed([]byte("other"))}, {"has more than", packed(make([]byte, 100<<20))}} {
		put(damage.data)
		c.restart(t)
		eventually(t, "a person is told", func() error {
			_, err := c.tryIsthmus(t, "", "service", "list")
			if err == nil || !strings.Contains(err.Error(), damage.want) || !strings.Contains(err.Error(), "isthmus.dev/state") {
				return fmt.Errorf("it says %w, want %q and the label of the Secrets", err, damage.want)
			}
			return nil
		})
	}
	put(key.Data)
	c.restart(t) // and does not wait for the kubelet's next try
	c.green(t)
}

// rotated: the root is replaced after a leader was killed that had just issued a certificate. Its proxy is waited for like all, and no call fails.
func rotated(t *testing.T, authority *cluster) {
	authority.kubectl(t, "-n", "shop", "run", "last", "--image=isthmus.local/echo:1")
	authority.ready(t, "shop", "last")
	authority.signal(t, authority.leader(t), "KILL")
	authority.green(t)
	ended := authority.calling(t)
	out := authority.isthmus(t, "", "trust", "rotate", "--soak", "1s", "--timeout", "3m", "-o", "json")
	ended()
	t.Logf("figure: %s", out)
	var status struct {
		Clusters []struct{ Proxies struct{ Total, Reissued int } }
	}
	out = authority.isthmus(t, "", "trust", "status", "-o", "json")
	images := authority.kubectl(t, "get", "pods", "-A", "-o", `jsonpath={range .items[*]}{.spec.containers[0].image}{.spec.initContainers[0].image}{"\n"}{end}`)
	if err, want := json.Unmarshal([]byte(out), &status), strings.Count(images, "/proxy:"); err != nil || status.Clusters[0].Proxies.Total != want || status.Clusters[0].Proxies.Reissued != want {
		t.Errorf("%s %v; want %d proxies with new certificates", out, err, want)
	}
}
