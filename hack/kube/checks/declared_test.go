//go:build install

package checks

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// earlyApplication is deployed before its cluster has joined.
const earlyApplication = `
apiVersion: v1
kind: Namespace
metadata: {name: NS, labels: {isthmus.dev/inject: enabled}}
---
apiVersion: v1
kind: Pod
metadata: {name: early, namespace: NS}
spec:
  terminationGracePeriodSeconds: 5
  containers: [{name: echo, image: "isthmus.local/echo:1"}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: once, namespace: NS}
spec:
  template:
    spec:
      restartPolicy: Never
      containers: [{name: tools, image: "isthmus.local/tools:1", command: [sleep, "2"]}]
`

func TestDeclaredJoin(t *testing.T) {
	const ns = "declared"
	east, west := clusters[0], clusters[1]
	west.installDeclared(t, "federation.joinTokenSecret=join,federation.region=us,controlPlane.replicas=1")
	// The unwritable path leaves the recovery file unsaved, as Helm does.
	east.installDeclared(t, "federation.name=mesh.example.com,federation.cluster=east", "--recovery-file", "missing/recovery.age")
	t.Cleanup(func() { west.kubectl(t, "delete", "namespace", ns, "--ignore-not-found", "--wait=false") })

	t.Run("gateways are ready before the join", func(t *testing.T) {
		west.kubectl(t, "-n", system, "rollout", "status", "deployment/isthmus-gateway", "--timeout", patience.String())
		west.awaitCheck(t, "federation", "warn", "waiting for the join token")
		west.awaitCheck(t, "proxies", "ok", "")
	})
	t.Run("a late token replaces a revoked one", func(t *testing.T) {
		west.apply(t, ns, earlyApplication)
		east.awaitCheck(t, "federation", "ok", "east in mesh.example.com")
		revoked := east.isthmus(t, "", "cluster", "token", "create", "west")
		east.isthmus(t, "", "cluster", "token", "revoke", "west")
		west.putJoinToken(t, revoked)
		west.awaitCheck(t, "federation", "warn", "the authority rejected the join token")
		west.putJoinToken(t, east.isthmus(t, "", "cluster", "token", "create", "west"))
		west.awaitCheck(t, "federation", "ok", "west in mesh.example.com")
		west.awaitCheck(t, "federation-values", "ok", "")
		if pod := west.ready(t, ns, "early"); len(pod.Spec.InitContainers) == 0 {
			t.Error("the pod that was created before the join has no sidecar")
		}
	})
	t.Run("the first backup shows the passphrase", func(t *testing.T) { firstBackup(t, east) })
	t.Run("no false alarms", func(t *testing.T) { noFalseAlarms(t, west, ns) })
	t.Run("leaving is not undone", func(t *testing.T) {
		west.isthmus(t, "", "cluster", "leave", "--yes")
		west.kubectl(t, "-n", system, "delete", "pod", "-l", controlPlanes)
		west.awaitCheck(t, "federation", "warn", "cluster west left federation mesh.example.com")
	})
	t.Run("API server gaps change no leader", func(t *testing.T) { leaderSurvivesGaps(t, east) })
}

func (c *cluster) putJoinToken(t *testing.T, token string) {
	t.Helper()
	c.apply(t, system, "{apiVersion: v1, kind: Secret, metadata: {name: join, namespace: NS}, stringData: {token: TOKEN}}", "TOKEN", quote(t, token))
}

func firstBackup(t *testing.T, c *cluster) {
	c.awaitCheck(t, "recovery-file", "warn", "has not been saved")
	file := filepath.Join(t.TempDir(), "recovery.age")
	var backup struct{ Passphrase string }
	if err := json.Unmarshal([]byte(c.isthmus(t, "", "trust", "authority", "backup", "--out", file, "-o", "json")), &backup); err != nil || backup.Passphrase == "" {
		t.Fatalf("the backup has no passphrase: %v", err)
	}
	if _, err := os.Stat(file); err != nil {
		t.Error(err)
	}
	c.awaitCheck(t, "recovery-file", "", "")
	if strings.Contains(c.kubectl(t, "-n", system, "logs", "-l", controlPlanes, "--tail=-1"), backup.Passphrase) {
		t.Error("the passphrase is in the log")
	}
}

func noFalseAlarms(t *testing.T, c *cluster, ns string) {
	c.kubectl(t, "-n", ns, "wait", "job/once", "--for=condition=Complete", "--timeout", patience.String())
	c.kubectl(t, "-n", ns, "delete", "pod", "early")
	c.kubectl(t, "-n", system, "rollout", "restart", "deployment/isthmus-gateway")
	var events string
	eventually(t, "three proxies have disconnected", func() error {
		if events = c.isthmus(t, "", "events"); strings.Count(events, "Disconnected") < 3 {
			return errors.New(events)
		}
		return nil
	})
	for line := range strings.Lines(events) {
		if strings.Contains(line, "Warning") && strings.Contains(line, "Disconnected") {
			t.Errorf("a false alarm: %s", line)
		}
	}
	c.awaitCheck(t, "proxies", "ok", "")
	eventually(t, "Isthmus' own Services are healthy", func() error {
		if out := c.isthmus(t, "", "service", "list", "-n", system); strings.Contains(out, " 0/") || !strings.Contains(out, "isthmus-gateway") {
			return errors.New(out)
		}
		return nil
	})
}

func leaderSurvivesGaps(t *testing.T, c *cluster) {
	c.kubectl(t, "get", "flowschema", "isthmus-leader-election")
	c.kubectl(t, "-n", system, "rollout", "status", "deployment/isthmus-controlplane", "--timeout", patience.String())
	// term returns the holder and the number of transitions, once the Lease has been renewed.
	term := func() (term string) {
		since := time.Now()
		eventually(t, "the Lease is renewed", func() error {
			lease, err := c.typed.CoordinationV1().Leases(system).Get(t.Context(), "isthmus-controlplane", metav1.GetOptions{})
			if err != nil || lease.Spec.RenewTime.Time.Before(since) || *lease.Spec.HolderIdentity == "" {
				return errors.Join(errors.New("not yet"), err)
			}
			term = fmt.Sprint(*lease.Spec.HolderIdentity, " ", *lease.Spec.LeaseTransitions)
			return nil
		})
		return term
	}
	first := term()
	for gap := range 10 {
		c.fault(t, "apiserver-stop")
		time.Sleep([]time.Duration{6 * time.Second, 17 * time.Second}[gap%2]) // every other gap outlasts the Lease
		c.fault(t, "apiserver-start")
		if got := term(); got != first {
			t.Fatalf("after gap %d the holder and the transitions are %s, want %s", gap, got, first)
		}
	}
	holder, _, _ := strings.Cut(first, " ")
	if restarts := c.ready(t, system, holder).Status.ContainerStatuses[0].RestartCount; restarts > 0 {
		t.Errorf("the leader restarted %d times", restarts)
	}
}
