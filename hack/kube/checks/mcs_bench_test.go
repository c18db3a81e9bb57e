//go:build named

package checks

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"

	"isthmus.dev/isthmus/hack/kube/cgroup"
)

const (
	timedExports = 50
	// throughputRounds of throughputRound each are run for every pair of client and server.
	throughputRounds, throughputRound = 4, 3 * time.Second
	// quiet is how long a new leader's writes are counted, and how long memory has to settle.
	quiet = 15 * time.Second
	// oneHTTPPort is a Service for the pod db-0.
	oneHTTPPort = "selector: {pod: db-0}, ports: [{name: http, port: 80, targetPort: 8080}]"
)

// mcsBench adds manyServices imports to a lab when a sub-benchmark first needs them.
type mcsBench struct {
	*mcsLab
	importer, exporter mcsNamespace
	imported           time.Duration // how long the imports took; 0 until they exist
}

// BenchmarkMultiClusterServices measures imports and the edge proxy in two clusters of one node.
func BenchmarkMultiClusterServices(b *testing.B) {
	all := ownLab(b, "bench", "--clusters", "2", "--nodes", "1", "--overlap")
	federate(b, all[0], all[1], "*", "gateway.replicas=1", "gateway.replicas=1")
	l := &mcsBench{mcsLab: newMCSLab(b, all[0], all[1]), importer: mcsNamespace{all[0], "many"}, exporter: mcsNamespace{all[1], "many"}}
	b.Run("throughput", l.throughput)
	b.Run("export-to-import", l.exportToImport)
	b.Run("1000-imports", func(b *testing.B) { b.ReportMetric(l.importMany(b).Seconds(), "s-until-ready") })
	b.Run("edge-memory", l.edgeMemory)
	b.Run("new-leader", l.newLeader)
}

// throughput compares a client without a sidecar, which goes through the edge proxy, with a client that has one.
func (l *mcsBench) throughput(b *testing.B) {
	copyTraffic(b, l.clients()...)
	for _, server := range []struct{ kind, pod string }{{"meshed", "db-1"}, {"plain", "db-0"}} {
		name := "to-" + server.kind
		l.west.exportService(b, name, strings.Replace(oneHTTPPort, "db-0", server.pod, 1))
		l.east.imports(b, name)
		rate := func(c mcsClient, lasting time.Duration) float64 {
			out, err := c.sh(b, fmt.Sprintf("%s requests --for %v http://%s/", trafficProgram, lasting, l.east.host(name)))
			if err != nil {
				b.Fatal(err)
			}
			return parseNumber(b, out)
		}
		clients, rates := l.clients(), map[mcsClient]float64{}
		for _, c := range clients {
			c.reaches(b, httpTo(l.east.host(name), 80), 20, l.west, server.pod)
			rate(c, time.Second) // warms the proxies up
		}
		for range throughputRounds {
			for _, c := range clients {
				rates[c] += rate(c, throughputRound) / throughputRounds
			}
			slices.Reverse(clients)
		}
		b.ReportMetric(rates[l.plain], "req/s-edge-"+name)
		b.ReportMetric(rates[l.meshed], "req/s-sidecar-"+name)
		b.ReportMetric(100*rates[l.plain]/rates[l.meshed], "%-of-sidecar-"+name)
	}
}

func parseNumber(b *testing.B, text string) float64 {
	b.Helper()
	n, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	if err != nil {
		b.Fatal(err)
	}
	return n
}

// exportToImport measures from the request that creates a ServiceExport until the other cluster's ServiceImport is Ready.
func (l *mcsBench) exportToImport(b *testing.B) {
	for i := range timedExports {
		l.west.service(b, fmt.Sprint("timed-", i), oneHTTPPort)
	}
	eventually(b, "the Services have endpoints", func() error {
		return wants(l.west.run(b, "get", "endpointslices", "-o", "name"), nil, fmt.Sprintf("timed-%d-", timedExports-1))
	})
	var took []time.Duration
	for i := range timedExports {
		name, start := fmt.Sprint("timed-", i), time.Now()
		l.west.export(b, name, "", "")
		l.east.watchReady(b, serviceImports, "metadata.name="+name, 1)
		took = append(took, time.Since(start))
		time.Sleep(time.Until(start.Add(apart)))
	}
	b.ReportMetric(percentile(took, 50), "ms-p50")
	b.ReportMetric(percentile(took, 99), "ms-p99")
}

// watchReady returns as soon as count of the objects that a field selector selects have the condition Ready.
func (n mcsNamespace) watchReady(b *testing.B, resource schema.GroupVersionResource, selector string, count int) {
	b.Helper()
	ctx, cancel := context.WithTimeout(b.Context(), 2*patience)
	defer cancel()
	ready, lastOther := map[string]bool{}, "none"
	for { // the API server closes a watch that falls behind
		w, err := n.dynamic.Resource(resource).Namespace(n.ns).Watch(ctx, metav1.ListOptions{FieldSelector: selector, ResourceVersion: "0"})
		if err != nil {
			b.Fatalf("%d of %d %s in %s are Ready: %v\nthe last one seen that was not: %s", len(ready), count, resource.Resource, n.Name, err, lastOther)
		}
		for event := range w.ResultChan() {
			u, ok := event.Object.(*unstructured.Unstructured)
			if !ok {
				continue
			}
			if o, err := decodeMCS(u); err == nil && event.Type != watch.Deleted && notReady(o) != nil {
				ready[u.GetName()] = true
			} else {
				delete(ready, u.GetName())
				lastOther = u.GetName() + " " + asJSON(u.Object["status"])
			}
			if len(ready) == count {
				return // cancel ends the watch
			}
		}
	}
}

// importMany creates the importing namespace after all exports, and returns how long it then takes until all imports are Ready.
func (l *mcsBench) importMany(b *testing.B) time.Duration {
	if l.imported > 0 {
		return l.imported
	}
	const namespace = "apiVersion: v1\nkind: Namespace\nmetadata: {name: NS}\n" // it outlasts the sub-benchmark
	l.exporter.apply(b, l.exporter.ns, namespace)
	l.exporter.startServer(b, "db-0", "db", injectOff)
	l.exporter.started(b, "db-0")
	for i := range manyServices {
		l.exporter.apply(b, l.exporter.ns, fmt.Sprintf(`
apiVersion: v1
kind: Service
metadata: {name: s%[1]d, namespace: NS}
spec: {%[2]s}
---
apiVersion: %[3]s
kind: ServiceExport
metadata: {name: s%[1]d, namespace: NS}
`, i, oneHTTPPort, serviceExports.GroupVersion()))
	}
	l.exporter.watchReady(b, serviceExports, "", manyServices)
	l.exporter.watchReady(b, serviceImports, "", manyServices)
	eventually(b, "east knows an endpoint of every export", func() error {
		out, err := l.importer.tryIsthmus(b, "", "service", "list", "-n", l.importer.ns)
		if err != nil {
			return err
		}
		return equal("their number", strings.Count(out, "west 1/1"), fmt.Sprint(manyServices))
	})
	time.Sleep(quiet) // the exporter's own writes share the CPUs
	start := time.Now()
	l.importer.apply(b, l.importer.ns, namespace)
	l.importer.watchReady(b, serviceImports, "", manyServices)
	l.imported = time.Since(start)
	for _, i := range []int{0, manyServices - 1} {
		l.plain.reaches(b, httpTo(l.importer.host(fmt.Sprint("s", i)), 80), 10, l.exporter, "db-0")
	}
	return l.imported
}

// edgeMemory reports the larger edge pod of the importing and of the exporting cluster.
func (l *mcsBench) edgeMemory(b *testing.B) {
	l.importMany(b)
	time.Sleep(quiet)
	for role, n := range map[string]mcsNamespace{"importer": l.importer, "exporter": l.exporter} {
		var resident, working float64
		for _, pod := range n.components(b, "edge", 2) {
			r, w := n.proxyMemory(b, &pod)
			resident, working = max(resident, r), max(working, w)
		}
		b.ReportMetric(resident/1e6, "MB-rss-"+role)
		b.ReportMetric(working/1e6, "MB-working-set-"+role)
	}
}

// proxyMemory returns the sum of the agent's and Envoy's resident bytes, and their container's working set as the kubelet defines it.
func (c *cluster) proxyMemory(b *testing.B, pod *core.Pod) (resident, working float64) {
	read := func(file string) string {
		text, err := os.ReadFile(file)
		if err != nil {
			b.Fatal(err)
		}
		return "\n" + string(text)
	}
	field := func(file, name string) float64 {
		_, rest, found := strings.Cut(read(file), "\n"+name)
		if !found {
			b.Fatalf("no %s in %s:%s", name, file, read(file))
		}
		return parseNumber(b, strings.Fields(rest)[0])
	}
	pids := c.proxyProcesses(b, pod)
	for _, pid := range pids {
		resident += 1024 * field(fmt.Sprintf("/proc/%d/status", pid), "VmRSS:")
	}
	groups := strings.Fields(read(fmt.Sprintf("/proc/%d/cgroup", pids[0])))
	group := groups[slices.IndexFunc(groups, func(g string) bool { return strings.Contains(g, "pod"+string(pod.UID)) })]
	for _, m := range cgroup.ParseMounts(read("/proc/self/mountinfo")) {
		dir := filepath.Join(m.Path, group[strings.Index(group, "/isthmus-kube-"):])
		for usage, inactive := range map[string]string{"memory.usage_in_bytes": "total_inactive_file ", "memory.current": "inactive_file "} { // cgroup v1, v2
			if text, err := os.ReadFile(filepath.Join(dir, usage)); err == nil {
				return resident, parseNumber(b, string(text)) - field(filepath.Join(dir, "memory.stat"), inactive)
			}
		}
	}
	b.Fatalf("found no memory controller for %s", group)
	return 0, 0
}

// newLeader replaces each cluster's leader, which must find nothing to write.
func (l *mcsBench) newLeader(b *testing.B) {
	l.importMany(b)
	both := []mcsNamespace{l.importer, l.exporter}
	// Requests count even if they change nothing. EndpointSlices are compared instead, because the control plane's own ones change.
	state := func() (requests float64, versions []string) {
		for _, n := range both {
			for _, resource := range []string{"serviceimports", "serviceexports", "services"} {
				requests += n.written(b, `resource="`+resource+`"`)
			}
			list, err := n.endpointSlices(b, serviceNameLabel)
			if err != nil {
				b.Fatal(err)
			}
			for _, s := range list {
				versions = append(versions, n.Name+"/"+s.Name+"@"+s.ResourceVersion)
			}
		}
		return requests, versions
	}
	before, oldVersions := state()
	for _, n := range both {
		n.succeeded(b)
	}
	time.Sleep(quiet)
	after, versions := state()
	changed := slices.DeleteFunc(slices.Clone(versions), func(v string) bool { return slices.Contains(oldVersions, v) })
	writes := after - before + float64(len(changed)+max(len(oldVersions)-len(versions), 0))
	b.ReportMetric(writes, "writes")
	if writes > 0 {
		b.Errorf("the new leaders sent %.0f writes of Services, imports and exports, left %d of %d EndpointSlices, and wrote these: %.1000s",
			after-before, len(versions), len(oldVersions), strings.Join(changed, " "))
	}
}
