package proxies

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/quota"
	"isthmus.dev/isthmus/trust/identity"
)

func TestMachineBeyondItsShareOfCertificatesOnlyRenews(t *testing.T) {
	of := func(uid, instance string, later int64) identity.Issued {
		e := issued(instance, ends+later)
		e.UID = uid
		return e
	}
	const stored = machineShare/renewalRoom + 10
	dir, text := t.TempDir(), []byte{}
	for i := range uint64(stored) {
		text = append(text, lineOf(Leaf{Number: i, Issued: of("machine-a", fmt.Sprint("w-", i), 0)}).text()...)
	}
	if err := os.WriteFile(filepath.Join(dir, ledgerFile), text, 0o600); err != nil {
		t.Fatal(err)
	}
	l, _ := openedLedger(t, dir)
	if err := l.Keep(t.Context(), of("machine-a", "new", 0)); hint.CodeOf(err) != quota.Code || l.NearLimit() == nil {
		t.Errorf("a new proxy: got %v and the warning %v, want both", err, l.NearLimit())
	}
	for _, e := range []identity.Issued{
		of("machine-a", "w-0", 1), of("machine-a", "w-0", 2), of("machine-b", "neighbour", 0), of("", "pod", 0),
	} {
		if err := l.Keep(t.Context(), e); err != nil {
			t.Errorf("%s: %v", e.Serial, err)
		}
	}
	if n := len(l.Leaves()); n != stored+3 || !l.Has(of("machine-a", "w-0", 1)) {
		t.Errorf("got %d certificates, want %d, with the last two of the proxy that renewed", n, stored+3)
	}
}

func TestNamespacesLeaveCertificatesForGateways(t *testing.T) {
	var l leaves
	now := time.Now()
	for _, c := range []struct {
		namespace    string
		wanted, gets int
	}{{"a", 20000, 12288}, {"b", 20000, 12288}, {"c", 20000, 4096}, {mesh.SystemNamespace, 100, 100}} {
		got := 0
		for ; got < c.wanted; got++ {
			e := issued(fmt.Sprint("w-", got), ends)
			e.Namespace = c.namespace
			var err error
			if l, err = l.admit(Leaf{Issued: e}, now); err != nil {
				break
			}
		}
		if got != c.gets {
			t.Errorf("namespace %s got certificates for %d proxies, want %d", c.namespace, got, c.gets)
		}
	}
	l = l.without(func(id mesh.ProxyID) bool { return id.Namespace == "a" }).prune(now.Add(2 * time.Hour))
	if l.usage.total != 0 || l.usage.byParty.Len() != 0 {
		t.Errorf("an empty ledger has a usage of %d by %d parties", l.usage.total, l.usage.byParty.Len())
	}
}
