package deploy

import (
	_ "embed"
	"fmt"
	"net/url"
	"path"
	"strconv"
	"strings"
)

// Job and Own are the labels job of what a Prometheus reads here: of calls, which it takes off again, and of a control plane itself.
const (
	Job = "isthmus"
	Own = "isthmus-controlplane"
)

//go:embed alerts/isthmus.yaml
var alerts string

// File is one that another program reads.
type File struct {
	Name string // below the program's folder for such files
	Text string // YAML, or JSON, which is YAML
}

// Source is where a control plane answers: isthmus observe serve, or what stands before it.
type Source struct {
	URL     *url.URL
	Cluster string // whose; empty: one that is in no federation
	// KubeconfigCluster is that cluster's name in the kubeconfig; empty: unknown.
	KubeconfigCluster string
}

// Tool is a program that is told about a mesh.
type Tool struct {
	Name, Title string
	// Folder is where it has its files if nothing else is said.
	Folder string
	// Files are what it is given; folder is where they will be.
	Files func(s Source, folder string) ([]File, error)
}

// Tools are all there are.
var Tools = []Tool{
	{"grafana", "Grafana", "/etc/grafana/provisioning", grafana},
	{"kiali", "Kiali", "", kiali},
	{"prometheus", "Prometheus", "/etc/prometheus", prometheus},
}

// grafana are data sources and dashboards: https://grafana.com/docs/grafana/latest/administration/provisioning/.
func grafana(s Source, folder string) ([]File, error) {
	files := []File{
		{"datasources/isthmus.yaml", fmt.Sprintf(`apiVersion: 1
datasources:
- name: Isthmus
  uid: isthmus
  type: prometheus
  access: proxy
  url: %[1]q
  jsonData:
    httpMethod: POST
    timeInterval: 10s
- name: Isthmus traces
  uid: isthmus-traces
  type: jaeger
  access: proxy
  url: %[1]q
`, s.URL)},
		{"dashboards/isthmus.yaml", fmt.Sprintf(`apiVersion: 1
providers:
- name: Isthmus
  folder: Isthmus
  type: file
  options:
    path: %q
`, path.Join(folder, "dashboards/isthmus"))},
	}
	for i := range Dashboards {
		text, err := Dashboards[i].JSON()
		if err != nil {
			return nil, fmt.Errorf("write the dashboard %s: %w", Dashboards[i].Name, err)
		}
		files = append(files, File{"dashboards/isthmus/" + Dashboards[i].Name + ".json", string(text)})
	}
	return files, nil
}

// kiali is the part of its configuration about others: https://kiali.io/docs/configuration/kialis.kiali.io/. There is no istiod to ask.
// Kiali therefore needs the cluster's name, by which it matches metrics and traces with its workloads. Its version check
// expects Jaeger's web page, and control planes up to 0.3.0 lack the /-/healthy that it waits for by default.
// "kiali run" replaces the name with the kubeconfig's, unless that has an override. Kiali's own metrics would take port 9090.
// The header selects the view in which both ends of a call have the same labels.
func kiali(s Source, _ string) ([]File, error) {
	cluster := ""
	if s.Cluster != "" {
		cluster = fmt.Sprintf("kubernetes_config:\n  cluster_name: %q\n", s.Cluster)
		if s.KubeconfigCluster != "" {
			cluster += fmt.Sprintf("deployment:\n  cluster_name_overrides:\n    %q: %q\n", s.KubeconfigCluster, s.Cluster)
		}
	}
	return []File{{"kiali.yaml", fmt.Sprintf(`external_services:
  istio:
    istio_api_enabled: false
  prometheus:
    url: %[1]q
    health_check_url: %[2]q
    custom_headers:
      X-Isthmus-View: edges
  tracing:
    enabled: true
    provider: jaeger
    internal_url: %[1]q
    use_grpc: false
    disable_version_check: true
server:
  observability:
    metrics:
      port: 20002
%[3]s`, s.URL, s.URL.JoinPath("api/v1/status/buildinfo"), cluster)}}, nil
}

// prometheus reads what this cluster has counted of calls, and its control plane's own page. Both come to have the labels that they
// have here, so that the same questions have the same answers.
func prometheus(s Source, _ string) ([]File, error) {
	only, instance := "", ""
	if s.Cluster != "" {
		only, instance = fmt.Sprintf(",cluster=%q", s.Cluster), fmt.Sprintf("\n    labels: {instance: %q}", s.Cluster)
	}
	base := strings.TrimSuffix(s.URL.Path, "/")
	return []File{
		{"prometheus.yml", fmt.Sprintf(`global:
  scrape_interval: 10s
  evaluation_interval: 30s
rule_files: [isthmus.rules.yml]
scrape_configs:
# Traffic metrics from this cluster's proxies. Metrics imported from other clusters are excluded; scrape each cluster separately.
- job_name: %[1]s
  scheme: %[2]s
  metrics_path: %[3]q
  honor_labels: true
  params:
    match[]: [%[4]s]
  static_configs:
  - targets: [%[5]q]
  metric_relabel_configs:
  - {action: labeldrop, regex: job|instance}
# Control plane metrics: federation members, proxies, certificates.
- job_name: %[6]s
  scheme: %[2]s
  metrics_path: %[8]q
  static_configs:
  - targets: [%[5]q]%[7]s
`, Job, s.URL.Scheme, base+"/federate", quote(`{__name__=~"istio_.+|isthmus_.+",job=""`+only+`}`), s.URL.Host, Own, instance, base+"/metrics")},
		{"isthmus.rules.yml", alerts},
	}, nil
}

// quote is text as YAML has it in single quotes.
func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// ParseSource reads the address of a control plane's API.
func ParseSource(address, cluster string) (Source, error) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.RawQuery != "" || u.Fragment != "" || u.User != nil {
		return Source{}, fmt.Errorf("%s is not a valid base URL, such as http://127.0.0.1:9090", strconv.Quote(address))
	}
	if u.Port() == "" {
		u.Host += map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	}
	return Source{URL: u, Cluster: cluster}, nil
}
