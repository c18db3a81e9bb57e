package install_test

import (
	"strings"
	"testing"
)

// The CLI cannot reach the control plane of an IPv6 cluster, so the check must not need one.
func TestCheckFailsInAnIPv6Cluster(t *testing.T) {
	for address, fails := range map[string]bool{"10.96.0.1": false, "fd00::1": true} {
		p := &platform{objects: map[string]string{"Service/kubernetes": "spec: {clusterIP: '" + address + "'}"}}
		out, _, _ := p.in(t, "check", "--context", "east", "--timeout", "1s")
		if strings.Contains(out, "fail ip-family") != fails {
			t.Errorf("%s: want a failure of ip-family: %v, got:\n%s", address, fails, out)
		}
	}
}
