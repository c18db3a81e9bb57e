package machines

import (
	"os"
	"path/filepath"
	"testing"

	"isthmus.dev/isthmus/internal/manual"
)

// TestManual runs the manual's page on a workstation that has only the package's file and SSH access to three machines.
func TestManual(t *testing.T) {
	n := NewNetwork(t)
	page, err := manual.Read(filepath.Join(n.repository, "docs/tasks/machines.md"))
	if err != nil {
		t.Fatal(err)
	}
	workstation := n.Up(t, "workstation", "10.9.0.2")
	const hosts = `printf '10.9.0.10 cp\n10.9.0.11 web\n10.9.0.12 db\n' >>/etc/hosts`
	key := workstation.Run(t, hosts+`
		ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519
		printf 'User admin\nStrictHostKeyChecking accept-new\nLogLevel error\n' >~/.ssh/config
		cat ~/.ssh/id_ed25519.pub`)
	db := n.Up(t, "db", "10.9.0.12", "--enable", "ssh,postgresql")
	for _, m := range []*Machine{n.Up(t, "cp", "10.9.0.10", "--enable", "ssh"), n.Up(t, "web", "10.9.0.11", "--enable", "ssh,nginx", "--resolved"), db} {
		m.Run(t, hosts+`
			useradd --create-home --shell /bin/bash --password '*' admin
			echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
			install -d -o admin ~admin/.ssh
			echo '`+key+`' >~admin/.ssh/authorized_keys`)
	}
	db.Run(t, `cd /etc/postgresql/*/main
		echo "listen_addresses = '*'" >>postgresql.conf
		echo 'host shop shop all trust' >>pg_hba.conf
		systemctl restart 'postgresql@*'
		sudo -u postgres psql -c 'create user shop' -c 'create database shop'`)

	script := filepath.Join(t.TempDir(), "page.sh")
	if err := os.WriteFile(script, []byte(page.Script), 0o600); err != nil {
		t.Fatal(err)
	}
	workstation.Copy(t, script, "/root/page.sh")
	workstation.Copy(t, filepath.Join(n.repository, "bin/isthmus.deb"), "/root/isthmus_1_linux_amd64.deb")
	// A unit, because the page as a whole may take longer than one command may.
	workstation.Run(t, "systemd-run --unit page --uid root --same-dir --setenv GATEWAY=10.9.0.10:15443 sh -c 'bash page.sh >page.log 2>&1; echo $? >page.status'")
	for shown := ""; workstation.Try("test -s page.status").Code != 0; {
		shown = workstation.Await(t, "test -s page.status || test $(grep -c '^--- ' page.log) != '"+shown+"'; grep -c '^--- ' page.log")
	}
	if t.Log(workstation.Run(t, "cat page.log")); workstation.Run(t, "cat page.status") != "0" {
		t.Error("the page failed")
	}
}
