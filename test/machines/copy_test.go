//go:build long

package machines

import (
	"strings"
	"testing"
)

// TestCopiesAndMoves starts a copy of a serving machine, renumbers the original, and enrolls both again.
func TestCopiesAndMoves(t *testing.T) {
	n := NewNetwork(t)
	cp := n.Up(t, "cp", "10.9.0.10")
	web, clone := n.Up(t, "web", "10.9.0.11", "--enable", "nginx"), n.Up(t, "clone", "10.9.0.12", "--enable", "nginx")
	for _, m := range []*Machine{cp, web, clone} {
		m.Install(t)
		m.Run(t, "echo "+m.Name+" >/var/www/html/page")
	}
	cp.Run(t, `systemctl enable --now isthmus-controlplane
		isthmus cluster init plant --federation mesh.example.com --gateway 10.9.0.10:15443
		isthmus machine token create -n shop | isthmus machine enroll --token -
		isthmus workload add --name client --user nobody`)
	enroll := func(m *Machine, tokenFlags, flags string) {
		t.Helper()
		token := cp.Run(t, "isthmus machine token create -n shop --service-account web "+tokenFlags)
		m.Run(t, "isthmus machine enroll --token "+strings.TrimSpace(token)+" "+flags)
	}
	const (
		add  = "isthmus workload add --user www-data --service web --port http:80 --name "
		call = "setpriv --reuid nobody " + fetchWeb
	)
	onlyOriginal := func() {
		t.Helper()
		cp.Await(t, call+" | grep -x web")
		cp.Run(t, "for i in $(seq 20); do "+call+" | grep -x web; done")
	}
	enroll(web, "", "")
	web.Run(t, add+"web-1")
	onlyOriginal()
	web.Await(t, "isthmus check && isthmus workload list | grep 'web-1 .* ready' && isthmus machine list | grep 10.9.0.11")

	t.Log("the copy starts while the control plane and the original are down")
	disk := web.Run(t, "tar -C / -cz etc/isthmus/sidecars var/lib/isthmus-machine var/lib/isthmus-sidecar | base64")
	if result := clone.Pipe(disk, "base64 -d | tar -C / -xz"); result.Code != 0 {
		t.Fatal(result)
	}
	web.Run(t, "systemctl stop isthmus-sidecar@web-1")
	cp.Run(t, "systemctl stop isthmus-controlplane")
	clone.Run(t, "systemctl start --no-block isthmus-sidecar@web-1")
	clone.Await(t, "journalctl -u isthmus-sidecar@web-1 | grep 'probably a copy of machine web'")
	cp.Run(t, "systemctl start isthmus-controlplane")
	cp.Await(t, "isthmus check | grep 'warn machine-copies: a copy at 10.9.0.12 of machine web (10.9.0.11)'")
	cp.Run(t, "isthmus events | grep CopyRejected")
	web.Run(t, "systemctl start isthmus-sidecar@web-1")
	onlyOriginal()
	clone.Run(t, "! isthmus check >report; grep 'is a copy of machine web' report; isthmus workload remove web-1; isthmus machine leave")
	onlyOriginal()

	t.Log("the original gets a new address")
	web.Run(t, "sed -i s/10.9.0.11/10.9.0.31/ /etc/systemd/network/eth0.network; networkctl reload")
	cp.Await(t, "isthmus machine list | grep '^web .*10.9.0.31'")
	onlyOriginal()

	t.Log("a revoked machine enrolls again, and keeps its sidecar")
	cp.Run(t, "isthmus machine revoke web")
	enroll(web, "", "--replace")
	cp.Await(t, "isthmus machine list | grep '^web .* web-1$'")
	onlyOriginal()

	t.Log("only the disconnected machine of an autoscaling group expires")
	enroll(web, "--max-machines 5 --expire-after 1m", "--replace")
	enroll(clone, "--max-machines 5 --expire-after 1m", "")
	clone.Run(t, add+"web-2")
	cp.Await(t, call+" | grep -x clone")
	clone.Run(t, "systemctl stop isthmus-sidecar@web-2")
	cp.Run(t, "timeout 300 sh -c 'until isthmus events | grep \"Expired.*clone\"; do sleep 1; done'")
	cp.Run(t, `test -z "$(isthmus get workloadentry -n shop | grep web-2)"`)
	onlyOriginal()
}
