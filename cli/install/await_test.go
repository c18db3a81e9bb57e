package install_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/mesh/health"
)

func TestInstallReportsWhatItWaitsFor(t *testing.T) {
	type polls = [][]installation.Pending
	refused := installation.Pending{Part: installation.Workload, Object: "DaemonSet kube-system/isthmus-cni", Reason: "exceeded quota", Hint: "raise it"}
	balancer := installation.Pending{Part: installation.GatewayBalancer, Object: "Service isthmus-system/isthmus-gateway", Reason: "no address"}
	overdue := balancer
	overdue.Overdue = true
	const founding = "install --cluster east --federation mesh.example.com -o json"
	for _, c := range []struct {
		reason, command string
		platform        platform
		code            int
		pruned          bool
		says, omits     string
	}{
		{"a stuck workload recovers", "install", platform{pending: polls{{refused}, {refused}, nil}}, 0, true, "waiting for DaemonSet kube-system/isthmus-cni: exceeded quota\n  fix: raise it\n", "still"},
		{"it never does", "install", platform{pending: polls{{refused}}}, exit.Timeout, false, "isthmus-cni is not ready: exceeded quota\nisthmus: hint: raise it", ""},
		{"a slow load balancer", "install", platform{pending: append(slices.Repeat(polls{{balancer}}, 60), nil)}, 0, true, "s for Service isthmus-system/isthmus-gateway", "warning"},
		{"no load balancer", "install", platform{pending: polls{{balancer}}}, 0, true, "warning: Service isthmus-system/isthmus-gateway: no address", ""},
		{"an upgrade without a load balancer does not wait", "install", platform{pending: polls{{overdue}}}, 0, true, "--gateway-type nodeport", "waiting"},
		{"founding needs the address", founding, platform{pending: polls{{balancer}}}, exit.Failed, false, `"code":"no_gateway_address"`, ""},
		{"a stuck pod explains a missing address", founding, platform{pending: polls{{balancer, refused}}}, exit.Timeout, false, `"hint":"raise it"`, ""},
		{"an optional CRD is rejected", "install", platform{rejections: []error{errors.New("policy")}}, 0, true, "rejected 1 optional CRD: policy", ""},
		{"the webhook is unreachable", "install", platform{injection: []health.Check{{Status: health.Fail, Message: "cannot call", Hint: "open the port"}}}, 0, true, "warning: cannot call\n  open the port", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			_, errs, code := c.platform.in(t, strings.Fields(c.command)...)
			if code != c.code || c.platform.pruned != c.pruned || !strings.Contains(errs, c.says) || c.omits != "" && strings.Contains(errs, c.omits) || strings.Count(errs, "fix: raise it") > 1 {
				t.Errorf("%s: exit %d, pruned %v; want %d, %v, %q and not %q in:\n%s", c.reason, code, c.platform.pruned, c.code, c.pruned, c.says, c.omits, errs)
			}
		})
	}
}
