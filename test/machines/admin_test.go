//go:build long

package machines

import (
	"strings"
	"testing"
)

// TestRemoteBackupAndRestore administers a control plane from another machine, and restores it there after its data is lost.
func TestRemoteBackupAndRestore(t *testing.T) {
	n := NewNetwork(t)
	cp, web := n.Up(t, "cp", "10.9.0.10"), n.Up(t, "web", "10.9.0.11", "--enable", "nginx")
	cp.Install(t)
	web.Install(t)
	cp.Run(t, `echo 'ISTHMUS_OPTIONS="--listen :15012 --admin-listen :15016"' >>/etc/isthmus/controlplane.conf
		systemctl enable --now isthmus-controlplane isthmus-gateway`)
	save := func(m *Machine, file, text string) {
		if result := m.Pipe(text, "umask 077; cat >"+file); result.Code != 0 {
			t.Fatal(result)
		}
	}
	save(web, "alice.json", cp.Run(t, "isthmus admin credential create alice --address 10.9.0.10:15016 --out -"))
	const alice = "isthmus --credential alice.json "
	web.Run(t, alice+"cluster init plant --federation mesh.example.com --gateway 10.9.0.10:15443\n"+
		alice+"machine token create -n shop --service-account web | isthmus machine enroll --token -\n"+
		"isthmus workload add --name web-1 --user www-data --service web --port http:80")
	expect(t, web, alice+"trust audit --own -o json | jq -r '.items[] | select(.action == \"machine_token_created\") | .detail.user'", "credential:alice")

	save(web, "bearer", strings.Repeat("0123456789", 4))
	web.Run(t, "systemd-run --unit dashboard --same-dir "+alice+"dashboard --port 8800 --api-token-file bearer")
	web.Await(t, `curl -sSf -H "Authorization: Bearer $(cat bearer)" http://127.0.0.1:8800/api/isthmus/v1/services | grep '"web"'`)

	web.Run(t, "umask 077; head -c 24 /dev/urandom | base64 >passphrase\n"+alice+"cluster backup --out plant.backup --passphrase-file passphrase")
	save(cp, "passphrase", web.Run(t, "cat passphrase"))
	save(cp, "backup.base64", web.Run(t, "base64 plant.backup"))
	cp.Run(t, `base64 -d backup.base64 >plant.backup
		systemctl stop isthmus-controlplane
		mv /var/lib/isthmus /var/lib/isthmus.old
		install -d -m 0700 -o isthmus -g isthmus /var/lib/isthmus
		isthmus cluster restore --from plant.backup --passphrase-file passphrase --yes
		systemctl start isthmus-controlplane`)
	cp.Await(t, "isthmus machine list -o json | jq -e '.items[0].workloads[0].connected'")
	web.Await(t, "isthmus workload run --name client --user nobody -- curl -sS http://web.shop.svc.cluster.local/ | grep 'Welcome to nginx'")
	if result := web.Try(alice + "cluster status"); result.Code != 77 || !strings.Contains(result.Stderr, "revoked") {
		t.Errorf("a credential from before the restore: got %s, want exit code 77", result)
	}
}
