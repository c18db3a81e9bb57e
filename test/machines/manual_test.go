//go:build long

package machines

import (
	"os"
	"path/filepath"
	"testing"

	"isthmus.dev/isthmus/test/kit/manual"
)

// TestManual runs the manual's page on a workstation that has only the package's file and SSH access to three machines.
func TestManual(t *testing.T) {
	n := NewNetwork(t)
	db := n.Up(t, "db", "10.9.0.12", "--enable", "ssh,postgresql")
	db.Run(t, `cd /etc/postgresql/*/main
		echo "listen_addresses = '*'" >>postgresql.conf
		echo 'host shop shop all trust' >>pg_hba.conf
		systemctl restart 'postgresql@*'
		sudo -u postgres psql -c 'create user shop' -c 'create database shop'`)
	runPage(t, n, "docs/tasks/machines.md", "GATEWAY=10.9.0.10:15443",
		db, n.Up(t, "cp", "10.9.0.10", "--enable", "ssh"), n.Up(t, "web", "10.9.0.11", "--enable", "ssh,nginx", "--resolved"))
}

// TestManualReplicas turns a control plane into three replicas on Debian's etcd, restores them, and returns to one process.
func TestManualReplicas(t *testing.T) {
	n := NewNetwork(t)
	runPage(t, n, "docs/operations/replicas-machines.md", "CP1=10.9.0.10 CP2=10.9.0.20 CP3=10.9.0.30",
		n.Up(t, "cp1", "10.9.0.10", "--enable", "ssh"), n.Up(t, "cp2", "10.9.0.20", "--enable", "ssh"), n.Up(t, "cp3", "10.9.0.30", "--enable", "ssh"),
		n.Up(t, "web", "10.9.0.11", "--enable", "ssh,nginx", "--resolved"))
}

// runPage runs a page on a new workstation that has SSH access to the machines. environment is a shell's list of assignments.
func runPage(t *testing.T, n *Network, path, environment string, machines ...*Machine) {
	page, err := manual.Read(filepath.Join(n.repository, path))
	if err != nil {
		t.Fatal(err)
	}
	workstation, hosts := n.Up(t, "workstation", "10.9.0.2"), "true"
	for _, m := range machines {
		hosts += "; echo " + m.Address + " " + m.Name + " >>/etc/hosts"
	}
	key := workstation.Run(t, hosts+`
		ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519
		printf 'User admin\nStrictHostKeyChecking accept-new\nLogLevel error\n' >~/.ssh/config
		cat ~/.ssh/id_ed25519.pub`)
	for _, m := range machines {
		m.Run(t, hosts+`
			useradd --create-home --shell /bin/bash --password '*' admin
			echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
			install -d -o admin ~admin/.ssh
			echo '`+key+`' >~admin/.ssh/authorized_keys`)
	}

	script := filepath.Join(t.TempDir(), "page.sh")
	if err := os.WriteFile(script, []byte(page.Script), 0o600); err != nil {
		t.Fatal(err)
	}
	workstation.Copy(t, script, "/root/page.sh")
	workstation.Copy(t, filepath.Join(n.repository, "bin/isthmus.deb"), "/root/isthmus_1_linux_amd64.deb")
	// A unit, because the page as a whole may take longer than one command may.
	workstation.Run(t, "systemd-run --unit page --uid root --same-dir sh -c '"+environment+" bash page.sh >page.log 2>&1; echo $? >page.status'")
	for shown := ""; workstation.Try("test -s page.status").Code != 0; {
		shown = workstation.Await(t, "test -s page.status || test $(grep -c '^--- ' page.log) != '"+shown+"'; grep -c '^--- ' page.log")
	}
	if t.Log(workstation.Run(t, "cat page.log")); workstation.Run(t, "cat page.status") != "0" {
		t.Error("the page failed")
	}
}
