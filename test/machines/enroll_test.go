//go:build long

package machines

import (
	"fmt"
	"strings"
	"testing"
)

// TestEnrollment gives `machine enroll` bad input, and then runs an east-west gateway on a machine of its own.
func TestEnrollment(t *testing.T) {
	n := NewNetwork(t)
	cp, node := n.Up(t, "cp", "10.9.0.10"), n.Up(t, "node", "10.9.0.11")
	cp.Install(t)
	node.Install(t)
	cp.Run(t, `echo 'ISTHMUS_OPTIONS="--listen :15012 --federation-listen 10.9.0.10:15013"' >>/etc/isthmus/controlplane.conf`)

	t.Run("the control plane's port is in use", func(t *testing.T) {
		cp.Run(t, "systemd-run --unit other socat TCP-LISTEN:15012,reuseaddr,fork /dev/null")
		cp.Await(t, "ss -Hltn sport = :15012 | grep .")
		if result := cp.Try("systemctl start isthmus-controlplane"); result.Code == 0 {
			t.Errorf("the unit started: %s", result)
		}
		cp.Await(t, "journalctl -u isthmus-controlplane | grep 'listen on :15012.*address already in use'")
		cp.Run(t, "systemctl stop other isthmus-controlplane")
	})
	cp.Run(t, "systemctl enable --now isthmus-controlplane; isthmus cluster init plant --federation mesh.example.com --gateway 10.9.0.99:15443")
	token := cp.Run(t, "isthmus machine token create --role gateway")
	rejected := func(t *testing.T, command, want string) {
		t.Helper()
		if result := node.Pipe(token, command); result.Code == 0 || !strings.Contains(result.Stderr, want) || !strings.Contains(result.Stderr, "hint: ") {
			t.Errorf("%s: got %s\nwant an error with %q and a hint", command, result, want)
		}
		if left := node.Run(t, "ls -A /var/lib/isthmus-machine 2>/dev/null || true") + cp.Run(t, "isthmus machine list -o name"); left != "" {
			t.Errorf("%s left %q", command, left)
		}
	}
	const enroll = "isthmus machine enroll --token -"
	t.Run("another role", func(t *testing.T) {
		rejected(t, enroll+" --role sidecar", "the token is for role gateway, not sidecar")
	})
	t.Run("without root", func(t *testing.T) { rejected(t, "sudo -u www-data "+enroll, "permission denied") })
	t.Run("the gateway's port is in use", func(t *testing.T) {
		node.Run(t, "systemd-run --unit other socat TCP-LISTEN:15443,reuseaddr,fork /dev/null")
		node.Await(t, "ss -Hltn sport = :15443 | grep .")
		rejected(t, enroll, "needs port 15443")
		node.Run(t, "systemctl stop other")
	})
	t.Run("a full disk", func(t *testing.T) {
		const fill = `mkdir -p /var/lib/isthmus-machine; mount -t tmpfs -o size=4k full /var/lib/isthmus-machine
			exec 3>/var/lib/isthmus-machine/filler; rm /var/lib/isthmus-machine/filler; head -c 4096 /dev/zero >&3; `
		rejected(t, fill+enroll, "no space left")
		node.Run(t, "umount /var/lib/isthmus-machine")
	})
	t.Run("killed at any point", func(t *testing.T) { killedEnrollments(t, cp, node) })

	if result := node.Pipe(token, enroll); result.Code != 0 {
		t.Fatalf("the token should still be unused: %s", result)
	}
	t.Run("another cluster joins through the gateway", func(t *testing.T) {
		const reachable = "isthmus check | grep 'ok  *gateway: other clusters are connected'"
		other := n.Up(t, "other", "10.9.0.20")
		other.Install(t)
		other.Run(t, "systemctl enable --now isthmus-controlplane isthmus-gateway")
		cp.Await(t, "isthmus check | grep 'warn gateway: .*10.9.0.99:15443'")
		cp.Run(t, "isthmus cluster set-gateway 10.9.0.11:15443")
		cp.Await(t, "isthmus check | grep 'ok  *gateway'")
		if result := other.Pipe(cp.Run(t, "isthmus cluster token create other"), "isthmus cluster join --token - --gateway 10.9.0.20:15443"); result.Code != 0 {
			t.Fatal(result)
		}
		cp.Await(t, reachable)
		other.Await(t, reachable)
		other.Run(t, "ip address add 10.9.0.21/24 dev eth0; isthmus cluster set-gateway 10.9.0.21:15443")
		cp.Await(t, "isthmus cluster list | grep 'other .*10.9.0.21:15443'")
		cp.Reset(t)
		node.Reset(t)
		cp.Await(t, reachable)
	})
	t.Run("a revoked gateway does not return", func(t *testing.T) {
		cp.Run(t, "isthmus machine revoke node")
		node.Run(t, "systemctl restart isthmus-gateway || true")
		node.Await(t, "journalctl -u isthmus-gateway | grep 'is not enrolled, or was revoked'")
		cp.Await(t, "isthmus check | grep 'warn gateway'")
		node.Run(t, "isthmus machine leave; test ! -e /var/lib/isthmus-gateway; ! systemctl is-enabled isthmus-gateway")
	})
}

// killedEnrollments kills the command shortly after each file that it creates. Repeating it must always complete it.
func killedEnrollments(t *testing.T, cp, node *Machine) {
	for _, trigger := range []string{".killed.pending*", "killed.pending", "killed.json"} {
		for _, delay := range []string{"0", "0.002", "0.005", "0.01"} {
			token := cp.Run(t, "isthmus machine token create -n shop")
			node.Run(t, fmt.Sprintf(`enroll='isthmus machine enroll --name killed --token %s'
				$enroll & pid=$!
				while kill -0 $pid 2>/dev/null && test ! -e /var/lib/isthmus-machine/%s; do :; done
				sleep %s; kill -9 $pid || true; wait $pid || true
				$enroll
				test "$(ls -A /var/lib/isthmus-machine)" = killed.json`, token, trigger, delay))
			cp.Run(t, `test "$(isthmus machine list -o name)" = machine/killed`)
			node.Run(t, "isthmus machine leave")
			cp.Run(t, `test -z "$(isthmus machine list -o name)"`)
		}
	}
}
