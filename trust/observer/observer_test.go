package observer

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/store"
)

type clock struct{ time.Time }

func (c *clock) now() time.Time { return c.Time }

func open(t *testing.T, at string, c *clock) *Book {
	t.Helper()
	dir, err := store.Open(at)
	if err != nil {
		t.Fatal(err)
	}
	b, err := Open(dir, c.now)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func issue(t *testing.T, b *Book, name string, life time.Duration) *x509.Certificate {
	t.Helper()
	key, err := ca.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	c, err := b.Issue(name, key.Public(), life)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestAdmit: who is let in, and what everybody else is told. All of it is the same after a restart.
func TestAdmit(t *testing.T) {
	at, c := filepath.Join(t.TempDir(), "observers"), &clock{time.Now()}
	b := open(t, at, c)
	other := open(t, filepath.Join(t.TempDir(), "other"), c)
	long, short, revoked := issue(t, b, "grafana", DefaultLife), issue(t, b, "grafana", time.Hour), issue(t, b, "kiali", DefaultLife)
	var ended []string
	b.OnRevoked(func(serial string) { ended = append(ended, serial) })
	if n, err := b.Revoke("kiali"); n != 1 || err != nil || len(ended) != 1 || ended[0] != revoked.SerialNumber.Text(16) {
		t.Fatalf("revoked %d, %v, and ended %q", n, err, ended)
	}
	server, err := b.Server(func() []string { return nil })(nil)
	if err != nil {
		t.Fatal(err)
	}
	c.Time = c.Add(2 * time.Hour)
	for _, book := range []*Book{b, open(t, at, c)} {
		for _, test := range []struct {
			why   string
			shown []*x509.Certificate
			want  string // in the error; "": let in
		}{
			{"who has one", []*x509.Certificate{long}, ""},
			{"nobody", nil, "no client certificate"},
			{"whose time is over", []*x509.Certificate{short}, "expired at"},
			{"who is revoked", []*x509.Certificate{revoked}, "revoked"},
			{"a workload of the mesh", []*x509.Certificate{workload(t)}, "not an observer credential"},
			{"an observer of another cluster", []*x509.Certificate{issue(t, other, "grafana", DefaultLife)}, "not an observer credential"},
			{"the server itself", []*x509.Certificate{server.Leaf}, "not an observer credential"},
			{"who sends a good one along with his own", []*x509.Certificate{workload(t), long}, "not an observer credential"},
		} {
			who, err := book.Admit(test.shown)
			if test.want == "" && (err != nil || who.Name != "grafana") {
				t.Errorf("%s: %+v, %v", test.why, who, err)
			} else if test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want) || hint.Of(err) == "") {
				t.Errorf("%s: %v, want %q and what to do", test.why, err, test.want)
			}
		}
		if all := book.List(); len(all) != 1 || all[0].Serial != long.SerialNumber.Text(16) {
			t.Errorf("%+v are listed, want the one that counts", all)
		}
	}
}

// workload is a certificate as the mesh has them.
func workload(t *testing.T) *x509.Certificate {
	t.Helper()
	key, err := ca.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	now, td := time.Now(), mesh.TrustDomain("east.mesh.example.com")
	root, err := ca.NewRoot("mesh.example.com", key, now)
	if err != nil {
		t.Fatal(err)
	}
	intermediate, err := root.NewIntermediate(td, key.Public(), now)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := (&ca.Issuer{Certificate: intermediate, Signer: key}).NewLeaf(ca.Leaf{ID: mesh.WorkloadID(td, "shop", "web"), Key: key.Public(), Usage: ca.UsageBoth, Life: ca.WorkloadLeafLife}, now)
	if err != nil {
		t.Fatal(err)
	}
	return leaf
}

func TestIssueRefuses(t *testing.T) {
	b := open(t, filepath.Join(t.TempDir(), "observers"), &clock{time.Now()})
	key, err := ca.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		why, name string
		life      time.Duration
	}{
		{"no name", "", DefaultLife}, {"one that is a path", "../grafana", DefaultLife}, {"one that is too long", strings.Repeat("a", 64), DefaultLife}, {"a command's", "list", DefaultLife},
		{"no time", "grafana", 0}, {"for ever", "grafana", 10 * MaxLife}, {"over before it begins", "grafana", -time.Hour},
	} {
		if _, err := b.Issue(test.name, key.Public(), test.life); hint.CodeOf(err) != "usage" {
			t.Errorf("%s: %v", test.why, err)
		}
	}
	if len(b.List()) > 0 {
		t.Errorf("in the book are %+v", b.List())
	}
}

// TestServer: the server's certificate is for its names, and another one before it ends.
func TestServer(t *testing.T) {
	c := &clock{time.Now()}
	b := open(t, filepath.Join(t.TempDir(), "observers"), c)
	get := b.Server(func() []string { return []string{"192.0.2.1", "mesh.example.com", "fe80::1%eth0"} })
	first, err := get(nil)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(b.Authority())
	for name, good := range map[string]bool{"192.0.2.1": true, "mesh.example.com": true, "fe80::1": true, ServerName: true, "192.0.2.2": false, "example.com": false} {
		if _, err := first.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: name}); (err == nil) != good {
			t.Errorf("asked for as %s: %v", name, err)
		}
	}
	c.Time = c.Add(serverLife / 3)
	if again, err := get(nil); err != nil || again != first {
		t.Errorf("another one after a third of its life, %v", err)
	}
	c.Time = c.Add(serverLife / 3)
	if again, err := get(nil); err != nil || again == first {
		t.Errorf("the same one after two thirds of its life, %v", err)
	}
}

// TestDisk: what is on disk is for the control plane's user alone, and a damaged book is not taken for an empty one.
func TestDisk(t *testing.T) {
	at, c := filepath.Join(t.TempDir(), "observers"), &clock{time.Now()}
	issue(t, open(t, at, c), "grafana", DefaultLife)
	entries, err := os.ReadDir(at)
	if err != nil || len(entries) != 3 {
		t.Fatalf("%v, %v", entries, err)
	}
	for _, e := range entries {
		if info, err := e.Info(); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s has mode %v, %v", e.Name(), info.Mode(), err)
		}
	}
	if err := os.WriteFile(filepath.Join(at, bookFile), []byte("[{"), 0o600); err != nil {
		t.Fatal(err)
	}
	dir, err := store.Open(at)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Open(dir, c.now); err == nil || !strings.Contains(hint.Of(err), "remove the file") {
		t.Errorf("a damaged book: %v", err)
	}
}
