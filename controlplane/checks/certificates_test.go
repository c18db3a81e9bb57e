package checks

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/identity"
)

func TestCheckSecrets(t *testing.T) {
	now := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	var state world.Folded
	for _, test := range []struct {
		name   string
		life   time.Duration
		status health.Status
	}{{"long", endsSoon, "ok"}, {"soon", endsSoon - time.Second, "warn"}} {
		id := mesh.CredentialName{Namespace: "ns", Name: test.name}
		state = state.Apply(mesh.SetCredential{Name: id, Credential: &mesh.Credential{Name: id, NotAfter: now.Add(test.life)}})
		if got := Secrets(state.Snapshot().Credentials, now); got.Status != test.status || strings.Contains(got.Message, "ns/long") {
			t.Errorf("with %s: %v", test.name, got)
		}
	}
}

// TestCheckLedger: what is wrong with the ledger reaches the operator, with what to do.
func TestCheckLedger(t *testing.T) {
	dir := t.TempDir()
	open := func() (*proxies.Ledger, func(string) error) {
		t.Helper()
		ledger, err := proxies.OpenLedger(dir, slog.New(slog.DiscardHandler), nil)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error)
		go func() { ended <- ledger.Run(ctx) }()
		t.Cleanup(func() {
			cancel()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		})
		return ledger, func(instance string) error {
			return ledger.Keep(t.Context(), identity.Issued{
				Serial: instance, NotAfter: time.Now().Add(time.Hour),
				Record: identity.Record{ProxyID: mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: instance}, Account: "a"},
			})
		}
	}
	expect := func(w *proxies.Ledger, status health.Status, parts ...string) {
		t.Helper()
		check := Ledger(w)
		if check.ID != "ledger" || check.Status != status || (check.Hint == "") != (status == "ok") {
			t.Errorf("%v, want %s", check, status)
		}
		for _, part := range parts {
			if !strings.Contains(check.Message+" "+check.Hint, part) {
				t.Errorf("%v does not say %q", check, part)
			}
		}
	}
	w, keep := open()
	expect(w, "ok", "0 issued workload certificates")
	if err := errors.Join(keep("a"), keep("b")); err != nil {
		t.Fatal(err)
	}
	expect(w, "ok", "2 issued workload certificates")
	path := filepath.Join(dir, "leaves")
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	text[len(text)/2] ^= 1
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	w, keep = open()
	expect(w, "warn", path+".damaged-1", "until")
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	// The file that is open can still be appended to; when it is written anew there is nowhere to write it.
	for i := 0; keep("c") == nil; i++ {
		if i > 10000 {
			t.Fatal("a ledger without a folder is never missed")
		}
	}
	expect(w, "fail", "no certificate is issued", "the permissions of")
}
