package bench

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"
)

// This file has the baseline for the cost of a request: three Envoys with the least configuration that gives mTLS and HTTP/2
// through an SNI pass-through gateway. Every setting that is not written here has Envoy's default.

const (
	clientIdentity = "spiffe://east.demo.isthmus.internal/ns/shop/sa/caller"
	serverIdentity = "spiffe://north.demo.isthmus.internal/ns/shop/sa/reviews"
	// slotSNI is the SNI name of the first slot of reviews.
	slotSNI = "s0.outbound_.8080_._.reviews" + domain
)

// object is a JSON object of Envoy's configuration.
type object = map[string]any

func parseObject(b *testing.B, format string, args ...any) object {
	b.Helper()
	var o object
	if err := yaml.Unmarshal(fmt.Appendf(nil, format, args...), &o); err != nil {
		b.Fatal(err)
	}
	return o
}

// chainPorts are the loopback ports of one chain of proxies.
type chainPorts struct{ client, gateway, server, app int }

func loopback(port int) object {
	return object{"socket_address": object{"address": "127.0.0.1", "port_value": port}}
}

func assignment(cluster string, port int) object {
	return object{"cluster_name": cluster, "endpoints": []any{object{"lb_endpoints": []any{object{"endpoint": object{"address": loopback(port)}}}}}}
}

func staticCluster(name string, port int) object {
	return object{"name": name, "load_assignment": assignment(name, port)}
}

// staticHTTP returns a listener that sends every request to one cluster.
func staticHTTP(b *testing.B, port int, cluster string, transportSocket object) object {
	chain := parseObject(b, `
filters:
- name: http
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
    stat_prefix: http
    route_config: {virtual_hosts: [{name: all, domains: ["*"], routes: [{match: {prefix: /}, route: {cluster: %s}}]}]}
    http_filters: [{name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}]`, cluster)
	if transportSocket != nil {
		chain["transport_socket"] = transportSocket
	}
	return object{"address": loopback(port), "filter_chains": []any{chain}}
}

func staticTLS(b *testing.B, context, field, peer string) object {
	return parseObject(b, `
name: tls
typed_config:
  "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.%s
  %s
  common_tls_context:
    alpn_protocols: [h2]
    tls_params: {tls_minimum_protocol_version: TLSv1_3, tls_maximum_protocol_version: TLSv1_3}
    tls_certificate_sds_secret_configs: [{name: default}]
    combined_validation_context:
      validation_context_sds_secret_config: {name: ROOTCA}
      default_validation_context: {match_typed_subject_alt_names: [{san_type: URI, matcher: {exact: "%s"}}]}`, context, field, peer)
}

// staticGateway returns a listener and a cluster that pass one SNI name through.
func staticGateway(b *testing.B, ports chainPorts) (listener, cluster object) {
	name := strconv.Itoa(ports.server)
	listener = parseObject(b, `
listener_filters: [{name: sni, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.listener.tls_inspector.v3.TlsInspector}}]
filter_chains:
- filter_chain_match: {server_names: [%s]}
  filters:
  - name: tcp
    typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy, stat_prefix: tcp, cluster: "%s"}`, slotSNI, name)
	listener["address"] = loopback(ports.gateway)
	return listener, staticCluster(name, ports.server)
}

// staticSidecars returns the bootstraps of the baseline's client and server proxies.
func staticSidecars(b *testing.B, certs staticCerts, ports chainPorts) (client, server object) {
	upstream := staticCluster("server", ports.gateway)
	upstream["transport_socket"] = staticTLS(b, "UpstreamTlsContext", "sni: "+slotSNI, serverIdentity)
	upstream["typed_extension_protocol_options"] = parseObject(b, `
envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
  "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
  explicit_http_config: {http2_protocol_options: {}}`)
	inbound := staticHTTP(b, ports.server, "app", staticTLS(b, "DownstreamTlsContext", "require_client_certificate: true", clientIdentity))
	return staticBootstrap(certs.client, []any{staticHTTP(b, ports.client, "server", nil)}, []any{upstream}),
		staticBootstrap(certs.server, []any{inbound}, []any{staticCluster("app", ports.app)})
}

func staticBootstrap(secrets, listeners, clusters []any) object {
	return object{"static_resources": object{"secrets": secrets, "listeners": listeners, "clusters": clusters}}
}

// staticCerts are Envoy secrets under the names that the control plane uses.
type staticCerts struct{ client, server []any }

func newStaticCerts(b *testing.B) staticCerts {
	b.Helper()
	must := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	inline := func(kind string, der []byte) object {
		return object{"inline_string": string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must(err)
	secrets := func(own, peer []byte) []any {
		trusted := object{"trusted_ca": inline("CERTIFICATE", peer)}
		return []any{
			object{"name": "default", "tls_certificate": object{"certificate_chain": inline("CERTIFICATE", own), "private_key": inline("PRIVATE KEY", private)}},
			object{"name": "ROOTCA", "validation_context": trusted}, object{"name": "ANCHOR", "validation_context": trusted},
		}
	}
	selfSigned := func(identity string) []byte {
		uri, err := url.Parse(identity)
		must(err)
		c := &x509.Certificate{SerialNumber: big.NewInt(1), URIs: []*url.URL{uri}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
		c.Subject.CommonName = uri.Host
		der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
		must(err)
		return der
	}
	client, server := selfSigned(clientIdentity), selfSigned(serverIdentity)
	return staticCerts{secrets(client, server), secrets(server, client)}
}

// envoyCommand writes a bootstrap to a file, and returns the command that runs it with one worker.
func envoyCommand(b *testing.B, bootstrap object) []string {
	b.Helper()
	text, err := json.Marshal(bootstrap)
	if err != nil {
		b.Fatal(err)
	}
	path := filepath.Join(b.TempDir(), "envoy.json")
	write(b, path, text)
	return []string{envoyPath(b), "--config-path", path, "--concurrency", "1", "--disable-hot-restart", "--log-level", "critical"}
}

// reviewsCommand runs the application as north's reviews-v1-1 runs it.
func reviewsCommand(b *testing.B, port int) []string {
	return []string{
		program(b, "isthmus-shop"), "--service", "reviews", "--instance", "reviews-v1-1", "--version", "v1", "--cluster", "north", "--zone", "eu-c",
		"--port", "http:" + strconv.Itoa(port) + ":http",
	}
}

// cpuTime returns how long the threads of some processes have run, in microseconds. Unlike /proc/PID/stat, schedstat is not
// rounded to clock ticks. See https://docs.kernel.org/scheduler/sched-stats.html.
func cpuTime(b *testing.B, pids ...int) float64 {
	b.Helper()
	var total float64
	for _, pid := range pids {
		threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
		if err != nil {
			b.Fatal(err)
		}
		for _, t := range threads {
			first, _, _ := strings.Cut(line(fmt.Sprintf("/proc/%d/task/%s/schedstat", pid, t.Name())), " ")
			ns, _ := strconv.ParseFloat(first, 64) // 0 for a thread that has just exited
			total += ns / 1000
		}
	}
	if total == 0 {
		b.Fatalf("the kernel reports no CPU time for processes %v", pids)
	}
	return total
}

// reportQuartiles reports the median of each figure, and the quartiles of the named ones. With many short rounds, the minimum
// and maximum show only what else ran on the machine.
func (f figures) reportQuartiles(b *testing.B, before float64, spread ...string) {
	b.Helper()
	medians := figures{}
	for name, values := range f {
		slices.Sort(values)
		medians.add(name, median(values))
		if slices.Contains(spread, name) {
			medians.add(name+"/q1", values[len(values)/4])
			medians.add(name+"/q3", values[len(values)-1-len(values)/4])
		}
	}
	medians.report(b, before)
}

func write(b *testing.B, path string, text []byte) {
	b.Helper()
	if err := os.WriteFile(path, text, 0o600); err != nil {
		b.Fatal(err)
	}
}
