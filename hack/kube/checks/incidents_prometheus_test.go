package checks

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

// alertPatience exceeds the longest window of an alert together with its "for".
const alertPatience = 10 * time.Minute

// prometheusConfig finds the control plane by the chart's Service. The sidecars' addresses never change in the test.
const prometheusConfig = `
global: {scrape_interval: 15s, evaluation_interval: 15s}
rule_files: [/opt/alerts.yaml]
scrape_configs:
- job_name: controlplane
  dns_sd_configs: [{names: [isthmus-metrics.isthmus-system.svc.cluster.local], type: A, port: 15014, refresh_interval: 10s}]
- job_name: sidecars
  metrics_path: /stats/prometheus
  static_configs: [{targets: [%s]}]
`

const prometheusPod = `
apiVersion: v1
kind: Pod
metadata: {name: prometheus, namespace: NS}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: prometheus
    image: isthmus.local/prometheus:1
    command: [/opt/prometheus, --config.file=/opt/config.yaml, --storage.tsdb.path=/tmp/data]
`

// prometheus is a real one with the shipped alerts, which scrapes one cluster.
type prometheus struct {
	*cluster
	ns string
}

// startPrometheus returns once it scrapes the control plane and every sidecar in the namespace shop.
func startPrometheus(t *testing.T, c *cluster) prometheus {
	output(t, exec.Command(inRepository(t, "hack/prometheus.sh")))
	sidecars := c.kubectl(t, "-n", "shop", "get", "pods", "-o", `jsonpath={range .items[*]}"{.status.podIP}:15020",{end}`)
	image := makeImage(t, "tools")
	image.Name = "isthmus.local/prometheus:1"
	if err := errors.Join(
		image.Files.AddFile("opt/prometheus", inRepository(t, ".tools/prometheus"), 0o755),
		image.Files.AddFile("opt/alerts.yaml", inRepository(t, "deploy/alerts/isthmus.yaml"), 0o644),
		image.Files.AddText("opt/config.yaml", fmt.Appendf(nil, prometheusConfig, sidecars), 0o644),
	); err != nil {
		t.Fatal(err)
	}
	c.loadImage(t, image)
	p := prometheus{c, c.namespace(t)}
	c.apply(t, p.ns, prometheusPod)
	eventually(t, "Prometheus scrapes every target", func() error {
		leaders, err := p.query(t, "isthmus_build_info", "instance")
		agents, err2 := p.query(t, "isthmus_agent_connected == 1", "instance")
		scraped := len(leaders) == 1 && len(agents) == strings.Count(sidecars, ",")
		return errors.Join(err, err2, unless(scraped, "it has the control planes %v and the sidecars %v", leaders, agents))
	})
	return p
}

// query returns one label of each series.
func (p prometheus) query(t *testing.T, expression, label string) (values []string, err error) {
	var response struct {
		Data struct {
			Result []struct{ Metric map[string]string }
		}
	}
	out, err := p.exec(t, spdyStreams, p.ns, "prometheus", "",
		"curl", "-sSf", "--data-urlencode", "query="+expression, "127.0.0.1:9090/api/v1/query")
	if err == nil {
		err = json.Unmarshal([]byte(out), &response)
	}
	for _, series := range response.Data.Result {
		values = append(values, series.Metric[label])
	}
	return values, err
}

// expect waits until some alerts fire. No alert whose name has one of the wrong prefixes may fire at that time.
func (p prometheus) expect(t *testing.T, want []string, wrong ...string) {
	t.Helper()
	for begin := time.Now(); ; time.Sleep(5 * time.Second) {
		firing, err := p.query(t, `ALERTS{alertstate="firing"}`, "alertname")
		if err != nil || slices.ContainsFunc(want, func(name string) bool { return !slices.Contains(firing, name) }) {
			if time.Since(begin) > alertPatience {
				t.Fatalf("the alerts %v fire (%v), want %v", firing, err, want)
			}
			continue
		}
		t.Logf("figure: after %.0f s, the alerts %v fire", time.Since(begin).Seconds(), firing)
		for _, prefix := range wrong {
			if slices.ContainsFunc(firing, func(name string) bool { return strings.HasPrefix(name, prefix) }) {
				t.Errorf("%s must not fire", prefix)
			}
		}
		return
	}
}
