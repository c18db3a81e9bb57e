package metrics

import (
	"fmt"
	"testing"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh/traffic"
)

func TestReadNamesClientAndCause(t *testing.T) {
	names := &workloadpb.Telemetry{
		Denying: map[string]string{
			"authorization": "shop/allow", "handshake": "shop/allow,shop/deny", "rate-limit": "shop/limit", "dry-run": "shop/trial",
		},
		Ports: map[uint32]*workloadpb.TelemetryPort{
			80: {Service: "web.shop.svc.cluster.local", Protocol: "http", PeerAuthentication: "shop/strict"},
		},
	}
	type tags = map[string]string
	const rbac, failed = "rbac_access_denied_matched_policy", "TLS_error:|1:SSL_routines:OPENSSL_internal:"
	for _, tt := range []struct {
		why  string
		tags tags
		want string // the client's cluster, the reason and the policy; empty: no denial
	}{
		{"a DENY rule", tags{"details": rbac + "[shop/deny:spec.rules[0]]"}, "east authorization shop/deny"},
		{"no ALLOW rule", tags{"details": rbac + "[none]", "export": "allowed"}, "east authorization shop/allow"},
		{"a dry-run DENY rule", tags{"dry_run": "shop/try:spec.rules[0]"}, "east authorization shop/try"},
		{"no dry-run ALLOW rule", tags{"dry_run": "-"}, "east authorization shop/trial"},
		{"a dry run without the tag that earlier agents ignore", tags{}, ""},
		{"the export", tags{"details": rbac + "[none]", "export": "-"}, "east not-exported "},
		{"a shared rate limit", tags{"details": "request_rate_limited"}, "east rate-limit shop/limit"},
		{"an external authorizer", tags{"details": "ext_authz_denied"}, "east ext-authz "},
		{"the application's own 403", tags{"details": "via_upstream"}, ""},
		{"a route's direct response", tags{"details": "direct_response"}, ""},
		{"an identity in the handshake", tags{"port": "80", "tls": failed + "CERTIFICATE_VERIFY_FAILED:verify_cert_failed:_SAN_matcher,"},
			"east authorization shop/allow,shop/deny"},
		{"an untrusted certificate", tags{"port": "80", "tls": failed + "CERTIFICATE_VERIFY_FAILED:X509_verify_cert"}, " handshake "},
		{"plaintext", tags{"port": "80", "tls": failed + "HTTP_REQUEST", "principal": "-"}, " plaintext shop/strict"},
		{"plaintext on a port that detects", tags{"port": "80", "tls": "-", "close": "no_filters", "chain": "closed", "principal": "-"},
			" plaintext shop/strict"},
		{"a port without a Service", tags{"port": "81", "tls": "-", "close": "no_filters", "chain": "closed"}, ""},
		{"an internal listener closes", tags{"port": "80", "tls": "-", "close": "no_filters"}, "east authorization shop/allow,shop/deny"},
		{"a reset", tags{"port": "80", "tls": "TLS_error:|33554536:system_library:OPENSSL_internal:Connection_reset_by_peer"}, ""},
	} {
		if tt.tags["principal"] == "" {
			tt.tags["principal"] = "spiffe://east.example.com/ns/shop/sa/client"
		}
		tt.tags["service"] = "http/web.shop.svc.cluster.local"
		got := ""
		if s, ok := read(traffic.Party{Cluster: "west"}, names, traffic.DestinationScope+".denied", tt.tags); ok {
			got = fmt.Sprintf("%s %s %s", s.Source.Cluster, s.Denial.Reason, s.Denial.Policy)
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.why, got, tt.want)
		}
	}
}
