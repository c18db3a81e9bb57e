package translate_test

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestDryRunPoliciesLogAndDenyNothing(t *testing.T) {
	parallel(t)
	dryRun := func(name, spec string) string {
		return strings.Replace(security("AuthorizationPolicy", "shop", name, spec), "metadata: {", `metadata: {annotations: {istio.io/dry-run: "true"}, `, 1)
	}
	l, at := guarded(t, security("PeerAuthentication", "shop", "both", "{mtls: {mode: PERMISSIVE}}")+
		dryRun("deny", "{action: DENY, rules: [{to: [{operation: {paths: [/admin]}}]}]}")+
		dryRun("allow", "{rules: [{to: [{operation: {paths: [/admin, /public]}}]}]}")+
		security("AuthorizationPolicy", "shop", "enforced", fmt.Sprintf("{action: DENY, rules: [{to: [{operation: {paths: [/secret], ports: ['%d']}}]}]}", httpPort)))
	for path, want := range map[string]string{"/public": "200", "/admin": "200", "/other": "200", "/secret": "403"} {
		if got := l.plain(at(httpPort) + path); got != want {
			t.Errorf("%s: status %s, want %s", path, got, want)
		}
	}
	raw := dial(t, at(tcpPort))
	fmt.Fprintln(raw, "ping") // Envoy evaluates TCP rules at the client's first byte
	raw.hears(t, "hello from west-0")
	raw.Close()

	logged := func(reason, call string) bool {
		for line := range strings.Lines(l.said("west-0")) {
			if strings.Contains(line, "dry-run: would deny ("+reason) && strings.Contains(line, call) {
				return true
			}
		}
		return false
	}
	poll, deadline := time.Tick(20*time.Millisecond), time.After(time.Minute)
	for !logged("shop/deny:spec.rules[0])", "/admin") || !logged("no dry-run ALLOW", "/other") || !logged("shop/deny", fmt.Sprint("port ", tcpPort)) {
		select {
		case <-poll:
		case <-deadline:
			t.Fatalf("a dry-run result is missing from the log:\n%s", l.said("west-0"))
		}
	}
	if logged("", "/public") {
		t.Errorf("an allowed request is logged:\n%s", l.said("west-0"))
	}
	if n := l.proxies["west-0"].stat(t, "istio_dry_run_deny_.shadow_denied"); n == 0 {
		t.Error("Envoy counts no dry-run denial")
	}
}
