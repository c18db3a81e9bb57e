//go:build named

package checks

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"isthmus.dev/isthmus/hack/kube/cgroup"
)

// BenchmarkMesh measures what Isthmus costs a cluster that has nothing else: what is written while nothing happens, how much later a pod is
// ready that has a sidecar, and the memory of the control plane for each endpoint.
func BenchmarkMesh(b *testing.B) {
	const name = "bench"
	c := ownLab(b, name, "--clusters", "1")[0]
	for range b.N {
		before := c.writes(b)
		args := append([]string{"--kubeconfig", c.Kubeconfig, "install", "--cluster", "east", "--federation", "mesh.example.com", "--recovery-file", b.TempDir() + "/r"}, images...)
		start := time.Now()
		if out, err := exec.CommandContext(b.Context(), os.Getenv("ISTHMUS"), args...).CombinedOutput(); err != nil {
			b.Fatalf("install: %v\n%s", err, out)
		}
		c.green(b)
		report := func(figure float64, unit string) {
			b.Logf("%.3g %s", figure, unit) // seen also if what comes later fails
			b.ReportMetric(figure, unit)
		}
		report(time.Since(start).Seconds(), "s-install")
		report((c.writes(b)-before)/idle.Seconds(), "writes/s-idle")
		report(c.later(b).Seconds(), "s-later-median")
		report(c.endpointBytes(b, name), "B/endpoint")
		report(c.succeeded(b).Seconds(), "s-succeeded")
		report(c.told(b, "many").Seconds(), "s-told-of-5000")
	}
}

// writes are the requests that changed something while the time idle went by.
func (c *cluster) writes(b *testing.B) float64 {
	b.Helper()
	before := c.written(b, "")
	time.Sleep(idle)
	return c.written(b, "") - before
}

// written counts the requests so far that changed something, of those whose labels have a text.
func (c *cluster) written(b *testing.B, label string) (sum float64) {
	text, err := c.typed.Discovery().RESTClient().Get().AbsPath("/metrics").DoRaw(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "apiserver_request_total{") || !strings.Contains(line, `code="20`) || !strings.Contains(line, label) {
			continue
		}
		for _, verb := range []string{"POST", "PUT", "PATCH", "APPLY", "DELETE"} {
			if strings.Contains(line, `verb="`+verb+`"`) {
				n, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
				if err != nil {
					b.Fatal(err)
				}
				sum += n
			}
		}
	}
	return sum
}

// later is how much later a pod is ready with a sidecar: the median of pairs.
func (c *cluster) later(b *testing.B) time.Duration {
	b.Helper()
	const namespace = "pairs"
	if _, err := c.typed.CoreV1().Namespaces().Create(b.Context(), &core.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace, Labels: map[string]string{"isthmus.dev/inject": "enabled"}}}, metav1.CreateOptions{}); err != nil {
		b.Fatal(err)
	}
	ready := func(name, inject string) time.Duration {
		now := int64(0)
		p := &core.Pod{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"isthmus.dev/inject": inject}},
			Spec: core.PodSpec{Containers: []core.Container{{Name: "tools", Image: "isthmus.local/tools:1", Command: []string{"sleep", "infinity"}}}, TerminationGracePeriodSeconds: &now}}
		start := time.Now()
		_, err := c.typed.CoreV1().Pods(namespace).Create(b.Context(), p, metav1.CreateOptions{})
		for err == nil {
			var got *core.Pod
			if got, err = c.typed.CoreV1().Pods(namespace).Get(b.Context(), name, metav1.GetOptions{}); err == nil && podReady(got) == nil {
				took := time.Since(start)
				if err := c.typed.CoreV1().Pods(namespace).Delete(b.Context(), name, metav1.DeleteOptions{GracePeriodSeconds: &now}); err != nil {
					b.Fatal(err)
				}
				return took
			}
			if time.Since(start) > patience {
				err = errors.New("the pod is not ready in time")
			}
			time.Sleep(10 * time.Millisecond)
		}
		b.Fatal(err)
		return 0
	}
	ready("first", "enabled") // the node has looked at the image then
	var all []time.Duration
	for i := range pairs {
		without := ready(fmt.Sprintf("without-%d", i), "disabled")
		all = append(all, ready(fmt.Sprintf("with-%d", i), "enabled")-without)
	}
	slices.Sort(all)
	return all[len(all)/2]
}

// endpointBytes is by how much the control plane grows for an endpoint.
func (c *cluster) endpointBytes(b *testing.B, lab string) float64 {
	b.Helper()
	const namespace = "many"
	ctx := b.Context()
	if _, err := c.typed.CoreV1().Namespaces().Create(ctx, &core.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}, metav1.CreateOptions{}); err != nil {
		b.Fatal(err)
	}
	before := controlPlaneBytes(b, lab)
	port, protocol, name := int32(8080), core.ProtocolTCP, "http"
	for i := range manyServices {
		service := fmt.Sprintf("s%d", i)
		slice := &discovery.EndpointSlice{ObjectMeta: metav1.ObjectMeta{Name: service, Labels: map[string]string{discovery.LabelServiceName: service}},
			AddressType: discovery.AddressTypeIPv4, Ports: []discovery.EndpointPort{{Name: &name, Port: &port, Protocol: &protocol}}}
		for e := range endpointsEach {
			slice.Endpoints = append(slice.Endpoints, discovery.Endpoint{Addresses: []string{fmt.Sprintf("10.%d.%d.%d", 100+i/250, i%250, e+1)}})
		}
		_, err := c.typed.CoreV1().Services(namespace).Create(ctx, &core.Service{ObjectMeta: metav1.ObjectMeta{Name: service}, Spec: core.ServiceSpec{Ports: []core.ServicePort{{Name: name, Port: 80}}}}, metav1.CreateOptions{})
		if err == nil {
			_, err = c.typed.DiscoveryV1().EndpointSlices(namespace).Create(ctx, slice, metav1.CreateOptions{})
		}
		if err != nil {
			b.Fatal(err)
		}
	}
	for deadline := time.Now().Add(patience); ; time.Sleep(time.Second) {
		out, err := exec.CommandContext(ctx, os.Getenv("ISTHMUS"), "--kubeconfig", c.Kubeconfig, "service", "list", "-n", namespace, "-o", "name").Output()
		if err == nil && strings.Count(string(out), "\n") == manyServices {
			break
		}
		if time.Now().After(deadline) {
			b.Fatalf("the control plane does not know all services: %v", err)
		}
	}
	time.Sleep(10 * time.Second) // what was needed on the way is given back
	return (controlPlaneBytes(b, lab) - before) / (manyServices * endpointsEach)
}

// succeeded is how long it takes until another replica leads after the leader is deleted, with all that the cluster has by then.
func (c *cluster) succeeded(b *testing.B) time.Duration {
	b.Helper()
	leader, start := c.leader(b).Name, time.Now()
	c.kubectl(b, "-n", system, "delete", "pod", leader, "--wait=false")
	c.servedByOther(b, leader)
	return time.Since(start)
}

// controlPlaneBytes is the resident memory of the replica that has the most: the one that leads.
func controlPlaneBytes(b *testing.B, lab string) (most float64) {
	b.Helper()
	tree, err := cgroup.Open("isthmus-kube-" + lab)
	if err != nil {
		b.Fatal(err)
	}
	pids, err := tree.Processes()
	if err != nil {
		b.Fatal(err)
	}
	for _, pid := range pids {
		command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // one that has ended is none
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if program, _, _ := strings.Cut(string(command), "\x00"); filepath.Base(program) != "isthmus-controlplane" {
			continue
		}
		for line := range strings.Lines(string(status)) {
			if f := strings.Fields(line); len(f) > 1 && f[0] == "VmRSS:" {
				kib, err := strconv.ParseFloat(f[1], 64)
				if err != nil {
					b.Fatal(err)
				}
				most = max(most, kib*1024)
			}
		}
	}
	if most == 0 {
		b.Fatal("no control plane runs")
	}
	return most
}
