package resource_test

import (
	"fmt"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"isthmus.dev/isthmus/config/istio"
)

// BenchmarkMigrate reports how much more CPU time 20,000 objects take than 2,000, from YAML to the printed plan.
func BenchmarkMigrate(b *testing.B) {
	cpu := func() time.Duration {
		var usage syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
			b.Fatal(err)
		}
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	cost := func(objects int, inCluster bool) time.Duration {
		c := beforeInstallation(b)
		var text strings.Builder
		for i := range objects / 4 {
			namespace, name := fmt.Sprintf("n%d", i/10), fmt.Sprintf("s%d", i)
			fmt.Fprintf(&text, "---\n{apiVersion: v1, kind: Service, metadata: {name: %s, namespace: %s}, "+
				"spec: {selector: {app: %[1]s}, ports: [{name: http, port: 80}]}}\n", name, namespace)
			route := "{hosts: [" + name + "], http: [{route: [{destination: {host: " + name + "}}]}]}"
			text.WriteString(istioObject("networking", "VirtualService", namespace, name, route))
			text.WriteString(istioObject("networking", "DestinationRule", namespace, name, "{host: "+name+"}"))
			text.WriteString(istioObject("security", "AuthorizationPolicy", namespace, name, "{selector: {matchLabels: {app: "+name+"}}}"))
			c.pods = append(c.pods, istio.Pod{Namespace: namespace, Name: name, Role: istio.IstioSidecar})
		}
		files := ""
		if c.objects = text.String(); !inCluster {
			files, c = c.objects+configMap("istio-system", "istio", strictIstio+"}"), nil
		}
		rounds := 20_000 / objects
		runtime.GC()
		start := cpu()
		for range rounds {
			if out, code := c.run(b, files, "migrate"); code != 0 || strings.Count(out, " ready ") < objects/40 {
				b.Fatalf("exit %d: %.2000s", code, out)
			}
		}
		return (cpu() - start) / time.Duration(rounds)
	}
	for b.Loop() {
		for name, inCluster := range map[string]bool{"files": false, "cluster": true} {
			few, many := cost(2_000, inCluster), cost(20_000, inCluster)
			b.ReportMetric(many.Seconds(), name+"-cpu-s")
			b.ReportMetric(float64(many)/float64(few), name+"-x-for-10x")
		}
	}
}
