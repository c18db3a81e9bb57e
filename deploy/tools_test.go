//go:build integration

package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/test/kit/promtest"
)

// What the programs are given has their form: nothing in it that they do not know.
func TestTools(t *testing.T) {
	source, err := ParseSource("https://metrics.example.com/isthmus/", "east")
	if err != nil {
		t.Fatal(err)
	}
	type grafanaSources struct {
		APIVersion  int `yaml:"apiVersion"`
		Datasources []struct {
			Name, UID, Type, Access, URL string
			JSONData                     struct {
				HTTPMethod   string `yaml:"httpMethod"`
				TimeInterval string `yaml:"timeInterval"`
			} `yaml:"jsonData"`
		}
	}
	type grafanaProviders struct {
		APIVersion int `yaml:"apiVersion"`
		Providers  []struct {
			Name, Folder, Type string
			Options            struct{ Path string }
		}
	}
	type kialiConfig struct {
		ExternalServices struct {
			Istio struct {
				IstioAPIEnabled bool `yaml:"istio_api_enabled"`
			}
			Prometheus struct {
				URL            string
				HealthCheckURL string            `yaml:"health_check_url"`
				Headers        map[string]string `yaml:"custom_headers"`
			}
			Tracing struct {
				Enabled        bool
				Provider       string
				InternalURL    string `yaml:"internal_url"`
				UseGRPC        bool   `yaml:"use_grpc"`
				NoVersionCheck bool   `yaml:"disable_version_check"`
			}
		} `yaml:"external_services"`
		Kubernetes struct {
			ClusterName string `yaml:"cluster_name"`
		} `yaml:"kubernetes_config"`
		Server struct {
			Observability struct{ Metrics struct{ Port int } }
		}
		Deployment struct {
			Overrides map[string]string `yaml:"cluster_name_overrides"`
		}
	}
	forms := map[string]any{"datasources/isthmus.yaml": &grafanaSources{}, "dashboards/isthmus.yaml": &grafanaProviders{}, "kiali.yaml": &kialiConfig{}}
	folder, read := t.TempDir(), 0
	source.KubeconfigCluster = "arn:aws:eks:eu-west-1:1:cluster/a"
	for _, tool := range Tools {
		files, err := tool.Files(source, folder)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			err := os.MkdirAll(filepath.Dir(filepath.Join(folder, f.Name)), 0o700)
			if err == nil {
				err = os.WriteFile(filepath.Join(folder, f.Name), []byte(f.Text), 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
			form := forms[f.Name]
			if form == nil {
				continue
			}
			read++
			decoder := yaml.NewDecoder(strings.NewReader(f.Text))
			decoder.KnownFields(true)
			if err := decoder.Decode(form); err != nil {
				t.Errorf("%s: %v\n%s", f.Name, err, f.Text)
			}
		}
	}
	if read != len(forms) {
		t.Errorf("%d of %d files were there", read, len(forms))
	}
	const address = "https://metrics.example.com:443/isthmus/"
	sources, providers, kiali := forms["datasources/isthmus.yaml"].(*grafanaSources), forms["dashboards/isthmus.yaml"].(*grafanaProviders), forms["kiali.yaml"].(*kialiConfig)
	if got := kiali.Deployment.Overrides; got[source.KubeconfigCluster] != source.Cluster {
		t.Errorf("Kiali's cluster name overrides are %v, want one for %s", got, source.Cluster)
	}
	got := []string{sources.Datasources[0].URL, sources.Datasources[1].URL, kiali.ExternalServices.Prometheus.URL, kiali.ExternalServices.Tracing.InternalURL}
	if diff := cmp.Diff([]string{address, address, address, address}, got); diff != "" {
		t.Error(diff)
	}
	if there, err := filepath.Glob(providers.Providers[0].Options.Path + "/*.json"); err != nil || len(there) != len(Dashboards) {
		t.Errorf("Grafana finds the dashboards %v, %v", there, err)
	}
	if out, err := exec.CommandContext(t.Context(), promtest.Tool(t, "promtool"), "check", "config", filepath.Join(folder, "prometheus.yml")).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
	if Own != telemetry.Job {
		t.Errorf("a Prometheus calls the control plane %s, and it calls itself %s", Own, telemetry.Job)
	}
	for _, wrong := range []string{"", "127.0.0.1:9090", "ftp://x", "http://", "http://user:password@x", "http://x?y=1"} {
		if s, err := ParseSource(wrong, ""); err == nil {
			t.Errorf("%q is taken as %v", wrong, s.URL)
		}
	}
}
