//go:build long

package e2e

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/controlplane/telemetry/otlp"
	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// collectorYAML has receivers of both protocols at an address, and files that have each message as it came, behind its length.
const collectorYAML = `receivers:
  otlp:
    protocols:
      grpc: {endpoint: "%[2]s:4317"%[3]s}
      http: {endpoint: "%[2]s:4318"%[3]s}
exporters:
  file/traces: {path: "%[1]s/traces", format: proto, append: true, flush_interval: 100ms}
  file/logs: {path: "%[1]s/logs", format: proto, append: true, flush_interval: 100ms}
service:
  telemetry: {metrics: {level: none}}
  pipelines:
    traces: {receivers: [otlp], exporters: [file/traces]}
    logs: {receivers: [otlp], exporters: [file/logs]}
`

// newCollected writes what a collector at an address needs. It has a certificate of its own if it is to speak TLS.
func newCollected(t *testing.T, address string, secured bool) collected {
	t.Helper()
	c := collected{t.TempDir()}
	security := ""
	if secured {
		security = fmt.Sprintf(", tls: {cert_file: \"%[1]s/cert.pem\", key_file: \"%[1]s/key.pem\"}", c.dir)
		c.certify(t, address)
	}
	if err := os.WriteFile(filepath.Join(c.dir, "config.yaml"), fmt.Appendf(nil, collectorYAML, c.dir, address, security), 0o600); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c collected) ca() string { return filepath.Join(c.dir, "cert.pem") }

// argv starts it.
func (c collected) argv(t *testing.T) []string {
	t.Helper()
	program, err := filepath.Abs("../../.tools/collector")
	if err == nil {
		_, err = os.Stat(program)
	}
	if err != nil {
		t.Fatalf("the collector is missing (%v): run make collector", err)
	}
	return []string{program, filepath.Join(c.dir, "config.yaml")}
}

// messages are those of a file, without one that is still being written.
func (c collected) messages(t *testing.T, file string, each func([]byte) error) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(c.dir, file))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	for len(data) >= 4 && len(data)-4 >= int(binary.BigEndian.Uint32(data)) {
		end := 4 + int(binary.BigEndian.Uint32(data))
		if err := each(data[4:end]); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		data = data[end:]
	}
}

// told is a span or a log record, with the texts of its attributes and of those of its resource.
type told struct {
	Trace, ID, Parent string
	Name              string // of a span, or what a log says
	Kind              string
	Said              map[string]string
}

func texts(resource *resourcepb.Resource, own []*commonpb.KeyValue) map[string]string {
	out := map[string]string{}
	for _, a := range append(resource.GetAttributes(), own...) {
		out[a.Key] = a.Value.GetStringValue()
	}
	return out
}

func (c collected) spans(t *testing.T) (out []told) {
	t.Helper()
	c.messages(t, "traces", func(data []byte) error {
		var all tracepb.TracesData
		err := proto.Unmarshal(data, &all)
		for _, r := range all.ResourceSpans {
			for _, scope := range r.ScopeSpans {
				for _, s := range scope.Spans {
					out = append(out, told{hex.EncodeToString(s.TraceId), hex.EncodeToString(s.SpanId), hex.EncodeToString(s.ParentSpanId), s.Name, s.Kind.String(), texts(r.Resource, s.Attributes)})
				}
			}
		}
		return err
	})
	return out
}

func (c collected) logs(t *testing.T) (out []told) {
	t.Helper()
	c.messages(t, "logs", func(data []byte) error {
		var all logspb.LogsData
		err := proto.Unmarshal(data, &all)
		for _, r := range all.ResourceLogs {
			for _, scope := range r.ScopeLogs {
				for _, l := range scope.LogRecords {
					out = append(out, told{Trace: hex.EncodeToString(l.TraceId), Name: l.Body.GetStringValue(), Kind: scope.Scope.GetName(), Said: texts(r.Resource, l.Attributes)})
				}
			}
		}
		return err
	})
	return out
}

// TestCollectorTakes: what a control plane sends, a real collector takes by each of the four ways, with nothing missing and nothing changed.
func TestCollectorTakes(t *testing.T) {
	t.Parallel()
	self := traffic.Party{Cluster: "east", Namespace: "shop", Workload: "web-v1", App: "web", Version: "v1"}
	span := traffic.Span{
		Trace: traffic.TraceID{15: 1}, ID: traffic.SpanID{7: 2}, Parent: traffic.SpanID{7: 1}, Start: time.Unix(1, 0), Took: time.Second, Method: "GET", Path: "/é",
		Series: traffic.Series{Source: self, Protocol: mesh.HTTP, Service: "reviews.shop.svc.cluster.local", Code: 503},
	}
	log, err := proto.Marshal(&logspb.LogsData{ResourceLogs: []*logspb.ResourceLogs{{ScopeLogs: []*logspb.ScopeLogs{{
		Scope: &commonpb.InstrumentationScope{Name: "calls"}, LogRecords: []*logspb.LogRecord{{TraceId: span.Trace[:], Body: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: "GET /é 503"}}}},
	}}}}})
	if err != nil {
		t.Fatal(err)
	}
	resource := map[string]string{"service.name": "web.shop", "service.version": "v1", "k8s.cluster.name": "east", "k8s.namespace.name": "shop", "isthmus.workload": "web-v1"}
	said := texts(&resourcepb.Resource{}, nil)
	for _, a := range span.Attributes() {
		said[a.Name] = a.Value
	}
	for name, value := range resource {
		said[name] = value
	}
	for i, way := range []struct {
		scheme, port string
		secured      bool
	}{{"grpc", "4317", false}, {"grpc", "4317", true}, {"http", "4318", false}, {"https", "4318", true}} {
		t.Run(fmt.Sprintf("%s, TLS %v", way.scheme, way.secured), func(t *testing.T) {
			// An address of this process and this way alone: its ports are free.
			address := fmt.Sprintf("127.%d.%d.%d", 64*i+os.Getpid()>>16&63, os.Getpid()>>8&255, os.Getpid()&255)
			c := newCollected(t, address, way.secured)
			start(t, c)
			config := otlp.Config{Endpoint: way.scheme + "://" + net.JoinHostPort(address, way.port), Insecure: !way.secured}
			if way.secured {
				config.CA = c.ca()
			}
			sender, err := otlp.New(config, slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			go func() { _ = sender.Run(t.Context()) }() // its error is always nil
			sender.Spans(self, []traffic.Span{span, span})
			if err := sender.Logs(self, log); err != nil {
				t.Fatal(err)
			}
			one := told{span.Trace.String(), span.ID.String(), span.Parent.String(), span.Name(), "SPAN_KIND_CLIENT", said}
			want := [][]told{{one, one}, {{Trace: span.Trace.String(), Name: "GET /é 503", Kind: "calls", Said: resource}}}
			eventually(t, 60*time.Second, func() string {
				if diff := cmp.Diff(want, [][]told{c.spans(t), c.logs(t)}); diff != "" {
					return fmt.Sprintf("%+v (-want +got):\n%s", sender.Status(), diff)
				}
				return ""
			})
			if status := sender.Status(); status.Sent != 3 || status.Lost != 0 {
				t.Errorf("it took all three, and the sender says %+v", status)
			}
		})
	}
}

// start runs it on this machine until the test ends.
func start(t *testing.T, c collected) {
	t.Helper()
	argv := c.argv(t)
	cmd := exec.Command(argv[0], argv[1:]...)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil || t.Failed() {
			t.Errorf("the collector ended: %v\n%s", err, tail(out.String(), 20))
		}
	})
}

// collect runs it on a cluster's node, where the control plane is, until the function it returns is called.
func (d *demo) collect(t *testing.T, cluster string, c collected) (running *control.Running, end func()) {
	t.Helper()
	out, err := os.Create(filepath.Join(c.dir, "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	ctx, cancel := context.WithCancel(t.Context())
	p, err := d.control(t).Start(ctx, control.Exec{ExecRequest: control.ExecRequest{Cluster: cluster, Argv: c.argv(t)}, Files: []*os.File{null, out, out}})
	if err != nil {
		t.Fatal(err)
	}
	return p, func() {
		cancel() // kills it
		_, _ = p.Wait()
	}
}

// collectorTelemetry has a log of errors, tags of spans, and one metric less.
const collectorTelemetry = `apiVersion: isthmus.dev/v1alpha1
kind: MeshSettings
metadata: {name: default, namespace: isthmus-system}
spec:
  extensionProviders:
  - {name: books, envoyOtelAls: {logName: books, logFormat: {labels: {path: "%REQ(:PATH)%", code: "%RESPONSE_CODE%"}}}}
---
apiVersion: telemetry.istio.io/v1
kind: Telemetry
metadata: {name: books, namespace: shop}
spec:
  tracing:
  - randomSamplingPercentage: 100
    customTags: {team: {literal: {value: books}}, zone: {environment: {name: NO_SUCH_VARIABLE, defaultValue: none}}}
  metrics:
  - overrides:
    - {match: {metric: REQUEST_DURATION, mode: CLIENT}, disabled: true}
    - {match: {mode: CLIENT}, tagOverrides: {response_flags: {operation: REMOVE}}}
  accessLogging:
  - match: {mode: CLIENT}
    providers: [{name: books}]
    filter: {expression: 'response.code >= 400 && request.path.startsWith("/books")'}
`

// TestCollector: what a Telemetry asks for comes to a real collector, to the call. Then that is dead, stands still, and is somebody else: calls take as
// long as before, and check says what is missing.
func TestCollector(t *testing.T) {
	t.Parallel()
	const local = "127.0.0.1"
	c, other := newCollected(t, local, true), newCollected(t, local, true)
	d := up(t, "--clusters", "2", "--otlp-endpoint", "https://"+local+":4318", "--otlp-ca", c.ca())
	_, end := d.collect(t, "east", c)
	d.apply(t, "east", collectorTelemetry)
	const host = "ratings.shop.svc.cluster.local/books"
	eventually(t, 60*time.Second, func() string { // sidecars have heard of it
		d.call(t, "east", host+"/first?status=404")
		for _, l := range c.logs(t) {
			if l.Said["path"] != "" {
				return ""
			}
		}
		return "no log of a call has come"
	})

	good, bad := d.call(t, "east", host+"/good", "--count", "30"), d.call(t, "east", host+"/bad?status=404", "--count", "7")
	if good.ByCode["200"] != 30 || bad.ByCode["404"] != 7 {
		t.Fatalf("%v, %v", good, bad)
	}
	eventually(t, 60*time.Second, func() string {
		spans, traces := map[string]int{}, map[string]bool{}
		for _, s := range c.spans(t) {
			if path := s.Said["url.path"]; strings.HasPrefix(path, "/books") {
				if s.Said["team"] != "books" || s.Said["zone"] != "none" {
					t.Fatalf("a span without the tags that Telemetry gives it: %v", s)
				}
				spans[s.Kind+" "+path]++
				traces[s.Trace] = true
			}
		}
		logs := map[string]int{}
		for _, l := range c.logs(t) {
			path, _, _ := strings.Cut(l.Said["path"], "?")
			if logs[path]++; l.Kind != "books" || !traces[l.Trace] || l.Said["service.name"] != "caller.shop" {
				return fmt.Sprintf("a log of nobody's call: %v", l)
			}
		}
		delete(logs, "/books/first")
		got := []int{spans["SPAN_KIND_CLIENT /books/good"], spans["SPAN_KIND_SERVER /books/good"], spans["SPAN_KIND_CLIENT /books/bad"], spans["SPAN_KIND_SERVER /books/bad"], logs["/books/bad"], len(logs)}
		if diff := cmp.Diff([]int{30, 30, 7, 7, 7, 1}, got); diff != "" {
			return fmt.Sprintf("the collector has spans %v and logs %v (-want +got):\n%s", spans, logs, diff)
		}
		return ""
	})
	t.Run("metrics", func(t *testing.T) { lessCounted(t, d) })

	healthy := d.call(t, "east", host, "--count", "300", "--rps", "100")
	same := func(why, status string) {
		t.Helper()
		var got calls
		eventually(t, 90*time.Second, func() string {
			got = d.call(t, "east", host, "--count", "300", "--rps", "100")
			if now, said := d.checked(t, "east", "collector"); now != status {
				return fmt.Sprintf("%s: check says %q: %s", why, now, said)
			}
			return ""
		})
		// A request that waited for the collector would take a second, and 300 in a row would miss the command's deadline.
		if got.Failed+d.call(t, "east", host, "--count", "300").Failed > 0 {
			t.Errorf("%s: %v", why, got)
		}
		t.Logf("figure: %s: half of the calls take %.1f ms, before it %.1f ms", why, got.P50Ms, healthy.P50Ms)
	}
	end()
	same("the collector is dead", "warn")
	_, end = d.collect(t, "east", other)
	same("it has a certificate of somebody else's", "warn")
	if spans := other.spans(t); len(spans) > 0 {
		t.Errorf("%d spans went to a stranger", len(spans))
	}
	end()
	running, end := d.collect(t, "east", c)
	defer end()
	same("it is back", "ok")
	if err := running.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	same("it stands still", "warn")
	if err := running.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	same("it goes on", "ok")
	t.Run("a full disk", func(t *testing.T) { fullDisk(t, d) })
	t.Run("viewers that are killed", func(t *testing.T) { killedViewers(t, d) })
}

// lessCounted: what a Telemetry leaves out of metrics is missing on a sidecar's page, and nothing else.
func lessCounted(t *testing.T, d *demo) {
	instance := instanceIn(t, d, "east", "ratings")
	page := func(pod string) string {
		return d.inPod(t, "east", pod, os.DevNull, filepath.Join(t.TempDir(), "page"), "python3", "-c", "import urllib.request; print(urllib.request.urlopen('http://127.0.0.1:15020/metrics', timeout=10).read().decode())")
	}
	// has tells whether a page has a metric of one side, and whether with the label.
	has := func(page, metric, side string) (there, flags bool) {
		for line := range strings.Lines(page) {
			if strings.HasPrefix(line, metric) && strings.Contains(line, `reporter="`+side+`"`) && strings.Contains(line, `destination_service_name="ratings"`) {
				there, flags = true, flags || strings.Contains(line, "response_flags=")
			}
		}
		return there, flags
	}
	caller, server := page("caller-eu-a"), page(instance)
	for _, c := range []struct {
		page, metric, side string
		there, flags       bool
	}{
		{caller, "istio_requests_total", "source", true, false}, {caller, "istio_request_duration_milliseconds", "source", false, false},
		{server, "istio_requests_total", "destination", true, true}, {server, "istio_request_duration_milliseconds", "destination", true, true},
	} {
		if there, flags := has(c.page, c.metric, c.side); there != c.there || flags != c.flags {
			t.Errorf("%s of the %s: there %v, with flags %v; want %v, %v", c.metric, c.side, there, flags, c.there, c.flags)
		}
	}
}

// fullDisk: who logs where there is no room makes no call wait, and check says whose log misses how much.
func fullDisk(t *testing.T, d *demo) {
	d.apply(t, "east", `apiVersion: isthmus.dev/v1alpha1
kind: MeshSettings
metadata: {name: default, namespace: isthmus-system}
spec:
  extensionProviders:
  - {name: books, envoyOtelAls: {logName: books}}
  - {name: full, envoyFileAccessLog: {path: /dev/full}}
---
apiVersion: telemetry.istio.io/v1
kind: Telemetry
metadata: {name: full, namespace: shop}
spec:
  selector: {matchLabels: {app: ratings}}
  accessLogging: [{providers: [{name: full}]}]
`)
	defer d.isthmus(t, "east", "delete", "Telemetry", "full", "-n", "shop")
	eventually(t, 60*time.Second, func() string {
		if got := d.call(t, "east", "ratings.shop.svc.cluster.local", "--count", "20"); got.Failed > 0 {
			t.Errorf("the disk of its log is full: %v", got)
		}
		status, message := d.checked(t, "east", "access-logs")
		if status != "warn" || !strings.Contains(message, "shop/ratings") || !strings.Contains(message, "no space left on device") {
			return status + ": " + message
		}
		return ""
	})
}

// killedViewers: nobody looks any more when a viewer is killed, or the control plane that serves him, or when that stands still: loggers sleep again.
func killedViewers(t *testing.T, d *demo) {
	// The share of calls that the sidecar of a caller has Envoy tell of.
	told := func(want string) {
		t.Helper()
		eventually(t, 60*time.Second, func() string {
			page, err := envoyPage(d.cluster(t, "east"), "caller-eu-a", "/runtime")
			if err != nil {
				return err.Error()
			}
			var doc struct {
				Entries map[string]struct {
					Final string `json:"final_value"`
				}
			}
			decode(t, "runtime", string(page), &doc)
			if got := doc.Entries[traffic.WakeAt[traffic.Source].Share].Final; got != want {
				return fmt.Sprintf("Envoy tells of %q calls of 10,000, want %q", got, want)
			}
			return ""
		})
	}
	d.isthmus(t, "east", "delete", "Telemetry", "books", "-n", "shop") // it wants to hear of calls, too
	told("")
	for _, c := range []struct {
		why       string
		end, mend func(viewer *exec.Cmd)
	}{
		{"a killed viewer", func(v *exec.Cmd) { _ = v.Process.Kill() }, func(*exec.Cmd) {}},
		{"a killed control plane", func(*exec.Cmd) { d.fault(t, "kill", "east/controlplane") }, func(*exec.Cmd) { d.fault(t, "restore", "east/controlplane") }},
		{"a control plane that stands still", func(*exec.Cmd) { d.fault(t, "freeze", "east/controlplane") }, func(*exec.Cmd) { d.fault(t, "restore", "east/controlplane") }},
	} {
		viewer := exec.Command(bin("isthmus"), "--dir", d.dir, "--cluster", "east", "tap")
		if err := viewer.Start(); err != nil {
			t.Fatal(err)
		}
		told("10000")
		c.end(viewer)
		began := time.Now()
		told("")
		t.Logf("figure: %s: loggers sleep after %.1f s", c.why, time.Since(began).Seconds())
		_ = viewer.Process.Kill() // before the control plane is back
		_ = viewer.Wait()
		c.mend(viewer)
	}
}
