package config

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

//go:embed testdata/istio-root.pem
var istioRoot string

func TestTrustIstioRejectsWhatIsNoRoot(t *testing.T) {
	key := strings.ReplaceAll(istioRoot, "CERTIFICATE", "PRIVATE KEY")
	for _, c := range []struct {
		why   string
		value map[string][]string
		want  string // in the findings; empty if there are none
	}{
		{"a root", map[string][]string{"cluster.local": {istioRoot}}, ""},
		{"saved on Windows, twice", map[string][]string{"cluster.local": {strings.ReplaceAll(istioRoot, "\n", "\r\n"), istioRoot}}, ""},
		{"no root", map[string][]string{"cluster.local": {}}, "0 root certificates"},
		{"a file name", map[string][]string{"cluster.local": {"root-cert.pem"}}, "no PEM certificate"},
		{"a folded scalar", map[string][]string{"cluster.local": {strings.ReplaceAll(istioRoot, "\n", " ")}}, "line breaks"},
		{"a key beside the root", map[string][]string{"cluster.local": {istioRoot + key}}, "PRIVATE KEY"},
		{"a constraint for subdomains", map[string][]string{".internal": {istioRoot}}, "not a trust domain"},
		{"a SPIFFE ID", map[string][]string{"spiffe://cluster.local": {istioRoot}}, "not a trust domain"},
		{"two domains", map[string][]string{"a.test": {istioRoot}, "b.test": {istioRoot}}, "only one"},
	} {
		encoded, _ := json.Marshal(c.value)
		got, findings := storedSettings("", `"trustIstio": `+string(encoded))
		trusted := got != nil && got.Istio != nil && len(got.Istio.Roots) == 1
		if text := fmt.Sprint(findings); trusted != (c.want == "") || HasError(findings) == trusted || !strings.Contains(text, c.want) {
			t.Errorf("%s: trusted %v with findings %s; want %q", c.why, trusted, text, c.want)
		}
	}
}

func TestIstioGatewaysNeedHostAndPort(t *testing.T) {
	for entry, valid := range map[string]bool{
		`"west": ["192.0.2.1:15443", "[2001:db8::1]:443", "lb.example.com:15443"]`: true,

		`"west": []`: false, `"West!": ["192.0.2.1:1"]`: false, `"west": ["192.0.2.1"]`: false, `"west": ["lb.example.com:0"]`: false,
		`"west": ["127.0.0.1:1"]`: false, `"west": ["192.0.2.300:1"]`: false, `"west": ["tls://lb.example.com:1"]`: false,
	} {
		_, findings := storedSettings("", fmt.Sprintf(`"trustIstio": {"cluster.local": [%q]}, "istioGateways": {%s}`, istioRoot, entry))
		if HasError(findings) == valid {
			t.Errorf("%s: got %s, want it valid: %t", entry, render(findings), valid)
		}
	}
}
