package cluster_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/clitest"
	"isthmus.dev/isthmus/cli/cluster"
)

func TestServiceDrainSaysWhatCanBeDeleted(t *testing.T) {
	const drained, flow = "drained: true ", `drained: true flows {host: "echo.shop.svc.clusterset.local" from: "east" `
	for _, c := range []struct {
		why, status, want string
		code              int
		deletable         bool
	}{
		{"a global name", drained + "service {global: true}", "keep the Service and its isthmus.dev/global", 0, true},
		{"an unused short name", drained + "service {}", "the short name echo had no clients", 0, true},
		{"an idle client that is pinned", flow + `stays: "pinned"}`, "warning: echo.shop.svc.clusterset.local from east stays", 0, true},
		{"shared pods", drained + `service {shares_pods_with: "admin"}`, "keep its pods, which also serve admin", 0, false},
		{"a recent client of the short name", flow + `stays: "not-global" recent: true}`, "with isthmus.dev/global=true", 1, false},
		{"an importer of 0.8.0", flow + `stays: "old-release" per_second: 1}`, "runs 0.8.0", 1, false},
		{"a TCP session", drained + `sessions {key: "echo.shop.svc.cluster.local" value: 2}`, "2 open TCP sessions, which stay", 1, false},
		{"a silent importer", flow + `stays: "no-report" recent: true}`, "waiting for a report from east", 75, false},
		{"the last exporter", "service {last_exporter: true}", "was not drained: no other cluster", 1, false},
		{"the last exporter, declared", drained + "service {last_exporter: true}", "must stay in cluster west", 1, false},
		{"a policy gap", `service {lost_policies: "a gap"}`, "was not drained: a gap", 1, false},
		{"the annotation is not seen", "service {}", "waiting for the control plane", 75, false},
	} {
		t.Run(c.why, func(t *testing.T) {
			t.Parallel()
			status := &adminrpc.DrainStatusResponse{}
			if err := prototext.Unmarshal([]byte(`cluster: "west" measured: true `+c.status), status); err != nil {
				t.Fatal(err)
			}
			responses := map[string]any{"ServiceDrainStatus": status}
			if !strings.Contains(c.want, "was not drained") {
				responses["SetServiceDrained"] = &adminrpc.SetServiceDrainedResponse{}
			}
			out, errs, code := clitest.Run(t, cluster.ServiceDrainCommands,
				"drain", "echo", "-n", "shop", "--yes", "--timeout", "2s", "--admin", clitest.Serve(t, responses))
			if code != c.code || !strings.Contains(out+errs, c.want) {
				t.Errorf("exit %d, want %d and %q\n%s%s", code, c.code, c.want, out, errs)
			}
			if strings.Contains(out, "you can delete") != c.deletable || strings.Contains(out, "is drained") != (c.code == 0) {
				t.Errorf("the verdict is wrong:\n%s", out)
			}
		})
	}
}
