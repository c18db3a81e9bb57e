package selfmetrics

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/limits"
	"isthmus.dev/isthmus/test/kit/golden"
	"isthmus.dev/isthmus/trust/crosscert"
	"isthmus.dev/isthmus/trust/rotation"
	"isthmus.dev/isthmus/xds"
)

// busy is a control plane of which everything is known.
func busy() *Facts {
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
	ports := []mesh.Port{{Name: "http", Number: 8080, TargetPort: 8080, Protocol: mesh.HTTP}}
	reviews, payroll, outside := mesh.ServiceName{Namespace: "shop", Name: "reviews"}, mesh.ServiceName{Namespace: "shop", Name: "payroll"}, mesh.ServiceName{Name: "example.com"}
	s := &world.Snapshot{}
	s.Services = s.Services.With(map[mesh.ServiceName]*mesh.Service{
		reviews: {Name: reviews, Ports: ports}, payroll: {Name: payroll, Ports: ports}, outside: {Name: outside, Ports: ports, Outside: &mesh.Outside{}},
	})
	s.Backends = s.Backends.With(map[mesh.ServiceName]*mesh.Backends{reviews: {Instances: []*mesh.Workload{{Ready: true}, {Ready: true}, {}}}})
	return &Facts{
		Now: at(200), Pulses: map[mesh.ClusterName]*observe.Pulse{
			"north": {At: at(100), Services: &observe.PulseServices{Well: 9}}, // stale
			"west": {
				At: at(190), Services: &observe.PulseServices{Well: 12, Failing: 2, Unanswered: 1}, Proxies: &observe.PulseProxies{Synced: 30, Behind: 1},
				Calls: &observe.PulseCalls{Number: 1000, Failed: 10, P99: 250 * time.Millisecond}, Findings: &observe.PulseFindings{Errors: 1, Warnings: 3},
				CertificateEnds: at(900), IntermediateEnds: at(4000), RootEnds: at(5000),
			},
		},
		Build: version.Info{Version: "v1.2.3", Commit: "abc"}, Snapshot: s,
		Findings: []mesh.Finding{{Level: mesh.LevelWarning}, {Level: mesh.LevelWarning}},
		Proxies: []Proxy{
			{Kind: mesh.Sidecar, Synced: true, CertificateEnds: at(900)}, {Kind: mesh.Sidecar, CertificateEnds: at(700)}, {Kind: mesh.EastWest, Synced: true},
		},
		Members: []Member{
			{Name: "north"},
			{
				Name: "west", Up: true, Heard: at(100), CatalogueHeard: at(101), RoundTrip: 80 * time.Millisecond, Ahead: -2 * time.Second,
				Told: at(99), Rest: 4, Dropped: 1,
			},
		},
		Document: &document.Sealed{Document: &document.Document{
			Version: document.Version{Seq: 12}, CrossRequired: true, Roots: []document.Root{{
				Certificate: &x509.Certificate{NotAfter: at(5000)}, ID: mesh.RootID{0xab}, State: documentpb.Root_ACTIVE,
				CrossChain: &crosscert.Chain{{NotBefore: at(0), NotAfter: at(4000)}}, CrossSource: "issuer",
			}},
			Rotation: &rotation.Rotation{Phase: rotation.Soak, Started: at(50)},
		}},
		Followed: rotation.Proxies{Total: 10, Drained: 5, Nacked: 1, Away: 1}, IntermediateEnds: at(4000), RotationDue: at(4500), RecoveryUnsaved: true, Series: 30, Bytes: 4096,
		IntermediateIssued: at(400),
		Limits: []limits.Reading{
			limits.EtcdServerCertificate.Until("a", at(0), at(6000)), limits.EtcdServerCertificate.Until("b", at(0), at(100)),
			limits.Members.Count("", 950), limits.Links.Count("", 4), {Limit: limits.RootKeyStore},
		},
	}
}

func gather(t *testing.T, f *Facts, x *XDS) []*dto.MetricFamily {
	t.Helper()
	all, err := New(func() mesh.ClusterName { return "east" }, func() *Facts { return f }, x).Gather()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// page is what Prometheus reads, without comments.
func page(t *testing.T, families []*dto.MetricFamily) string {
	t.Helper()
	var out bytes.Buffer
	for _, m := range families {
		if _, err := expfmt.MetricFamilyToText(&out, m); err != nil {
			t.Fatal(err)
		}
	}
	var lines []string
	for line := range strings.Lines(out.String()) {
		if !strings.HasPrefix(line, "#") {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "")
}

func TestPage(t *testing.T) {
	x := NewXDS()
	x.Pushed(xds.ClusterType)
	x.Pushed(xds.ClusterType)
	x.Refused("a type that a client has made up")
	x.Converged(30 * time.Millisecond)
	golden.Compare(t, "testdata/busy.prom", []byte(page(t, gather(t, busy(), x))))
}

// TestAlone: what is not known is not told. A cluster alone has no peers, roots or certificates, nor a rotation.
func TestAlone(t *testing.T) {
	var got []string
	for _, m := range gather(t, &Facts{Snapshot: &world.Snapshot{}}, NewXDS()) {
		if name := m.GetName(); !strings.HasPrefix(name, "isthmus_xds") && !strings.HasPrefix(name, "pilot") {
			got = append(got, name)
		}
	}
	want := []string{"isthmus_build_info", "isthmus_findings", "isthmus_otlp_lost_total", "isthmus_otlp_sent_total", "isthmus_telemetry_bytes", "isthmus_telemetry_lost_total",
		"isthmus_telemetry_series", "isthmus_trace_bytes", "isthmus_traces", "istio_build"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// TestNames: names are as Prometheus wants them, but for those that Istio has given.
func TestNames(t *testing.T) {
	ours := slices.DeleteFunc(gather(t, busy(), NewXDS()), func(m *dto.MetricFamily) bool { return !strings.HasPrefix(m.GetName(), "isthmus_") })
	problems, err := promlint.NewWithMetricFamilies(ours).Lint()
	if err != nil || len(problems) > 0 {
		t.Errorf("%v %v", problems, err)
	}
}

// TestReference: the page about them has each.
func TestReference(t *testing.T) {
	all := gather(t, busy(), NewXDS())
	for _, f := range families {
		if !slices.ContainsFunc(all, func(m *dto.MetricFamily) bool { return m.GetName() == f.name }) {
			t.Errorf("%s has no sample in the test's facts, so that the page would not have it", f.name)
		}
	}
	var out strings.Builder
	out.WriteString("| Metric | Type | Labels | Description |\n|---|---|---|---|\n")
	for _, m := range all {
		var labels []string
		for _, l := range m.Metric[0].Label {
			if l.GetName() != "cluster" {
				labels = append(labels, "`"+l.GetName()+"`")
			}
		}
		fmt.Fprintf(&out, "| `%s` | %s | %s | %s |\n", m.GetName(), strings.ToLower(m.GetType().String()), strings.Join(labels, ", "), m.GetHelp())
	}
	const (
		path  = "../../../docs/reference/metrics.md"
		begin = "<!-- Generated from the metrics' help texts: go test ./controlplane/telemetry/selfmetrics -update -->\n"
		end   = "<!-- End of generated table -->\n"
	)
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(page), begin)
	_, after, found := strings.Cut(rest, end)
	if !found {
		t.Fatalf("%s lacks the markers %q and %q", path, begin, end)
	}
	golden.Compare(t, path, []byte(before+begin+out.String()+end+after))
}
