//go:build integration

package suspect

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// tlsServer is the configuration of an Envoy that, like a sidecar, accepts only TLS 1.3 with a client certificate.
const tlsServer = `
admin: {address: {socket_address: {address: 127.0.0.1, port_value: 0}}}
static_resources:
  listeners:
  - name: inbound
    stat_prefix: inbound
    address: {socket_address: {address: 127.0.0.1, port_value: 0}}
    filter_chains:
    - filters: [{name: echo, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.network.echo.v3.Echo}}]
      transport_socket:
        name: tls
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
          require_client_certificate: true
          common_tls_context:
            tls_params: {tls_minimum_protocol_version: TLSv1_3}
            tls_certificates: [{certificate_chain: {inline_string: %[1]q}, private_key: {inline_string: %[2]q}}]
            validation_context: {trusted_ca: {inline_string: %[1]q}}
`

// Operators alert on Envoy's TLS errors, so a probe must not count as one.
func TestProbeIsAnsweredWithoutATLSError(t *testing.T) {
	admin := startTLSServer(t)
	address := netip.MustParseAddrPort(admin("/listeners", `inbound::(\S+)`))
	if !(probe{addresses: []netip.AddrPort{address}, serverName: "web", timeout: time.Minute, peer: peer{slot: "s0"}}).run(t.Context(), false).answered {
		t.Fatal("the probe got no reply")
	}
	admin("/stats", `listener.inbound.downstream_cx_destroy: (1)`)
	if counted := admin("/stats", `listener.inbound.ssl.connection_error: (\d+)`); counted != "0" {
		t.Errorf("Envoy counts %s ssl.connection_error, want 0", counted)
	}
}

// startTLSServer returns a function that waits until an admin page matches a pattern, and returns the pattern's group.
func startTLSServer(t *testing.T) func(page, pattern string) string {
	sample := httptest.NewTLSServer(nil)
	sample.Close()
	key, err := x509.MarshalPKCS8PrivateKey(sample.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	config := fmt.Sprintf(tlsServer, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: sample.Certificate().Raw}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
	addressFile := filepath.Join(t.TempDir(), "admin")
	envoy := exec.CommandContext(t.Context(), cmp.Or(os.Getenv("ISTHMUS_ENVOY"), "../../../.tools/envoy"),
		"--disable-hot-restart", "--concurrency", "1", "-l", "error", "--admin-address-path", addressFile, "--config-yaml", config)
	envoy.Stderr = t.Output()
	if err := envoy.Start(); err != nil {
		t.Fatalf("%v: run make build, or set ISTHMUS_ENVOY", err)
	}
	t.Cleanup(func() { _ = envoy.Wait() }) // the test's context kills it
	return func(page, pattern string) string {
		t.Helper()
		var body []byte
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); <-time.After(20 * time.Millisecond) {
			address, _ := os.ReadFile(addressFile) // absent while Envoy starts
			if len(address) == 0 {
				continue
			}
			if response, err := http.Get("http://" + strings.TrimSpace(string(address)) + page); err == nil {
				body, _ = io.ReadAll(response.Body)
				response.Body.Close()
			}
			if match := regexp.MustCompile(pattern).FindSubmatch(body); match != nil {
				return string(match[1])
			}
		}
		t.Fatalf("%s does not match %s: %s", page, pattern, body)
		return ""
	}
}
