//go:build long

package e2e

import (
	"crypto/x509"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/store"
)

// absence plays a long absence of east, the authority, by backdating intermediate CAs.
type absence struct {
	*testing.T
	dir string // the demo's
}

func (a absence) must(err error) {
	a.Helper()
	if err != nil {
		a.Fatal(err)
	}
}

func (a absence) files(cluster string) *store.Dir {
	files, err := store.Open(filepath.Join(a.dir, cluster, "trust"))
	a.must(err)
	return files
}

func (a absence) intermediate(cluster string) *x509.Certificate {
	certs, err := a.files(cluster).ReadCertificates("intermediate.pem")
	a.must(err)
	return certs[0]
}

// expireIn replaces the intermediate CA of a stopped control plane by one that has so long left.
func (a absence) expireIn(cluster string, left time.Duration) {
	key, err := a.files("east").ReadKey("root.key")
	a.must(err)
	issued, old := time.Now().Add(left-ca.IntermediateLife), a.intermediate(cluster)
	root, err := ca.NewRoot("same.name.test", key, issued) // a root's name follows from its key
	a.must(err)
	cert, err := root.NewIntermediate(mesh.TrustDomain(old.PermittedURIDomains[0]), old.PublicKey, issued)
	a.must(err)
	a.must(a.files(cluster).WriteCertificates("intermediate.pem", []*x509.Certificate{cert}))
}

// forgetIdentity makes a stopped proxy request a new certificate at its next start.
func (a absence) forgetIdentity(cluster, instance string) {
	a.must(filepath.WalkDir(filepath.Join(a.dir, cluster), func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.Name() == "identity.json" && strings.Contains(path, instance) {
			return os.Remove(path)
		}
		return nil // running processes remove files
	}))
}

func TestLongAbsenceOfTheAuthority(t *testing.T) {
	d := up(t, "--clusters", "2")
	a := absence{t, d.dir}
	reviews := func(want func(failed, requests int) bool) func() string {
		return func() string {
			c := d.call(t, "west", "reviews"+domain, "--count", "20", "--timeout", "2s")
			if !want(c.Failed, c.Requests) {
				return c.String()
			}
			return ""
		}
	}
	works, broken := reviews(func(failed, _ int) bool { return failed == 0 }), reviews(func(failed, all int) bool { return failed == all })
	backdateWest := func(left time.Duration) {
		d.fault(t, "kill", "east/controlplane")
		d.fault(t, "kill", "west/controlplane")
		a.expireIn("west", left)
		d.fault(t, "restore", "west/controlplane")
	}

	// An overdue renewal fails no request.
	backdateWest(ca.IntermediateLife / 2)
	eventually(t, time.Minute, works)
	d.fault(t, "restore", "east/controlplane")
	for after, deadline := 0, time.Now().Add(2*time.Minute); after < 10; {
		if failure := works(); failure != "" || time.Now().After(deadline) {
			t.Fatalf("around the renewal (%d rounds after it): %s", after, failure)
		}
		if time.Since(a.intermediate("west").NotBefore) < time.Hour {
			after++
		}
	}

	// Both intermediate CAs expire, and with west's the certificate of its running client.
	backdateWest(45 * time.Second)
	a.expireIn("east", -24*time.Hour)
	d.fault(t, "kill", "west/caller-us-a/sidecar")
	a.forgetIdentity("west", "caller-us-a")
	d.fault(t, "restore", "west/caller-us-a/sidecar")
	time.Sleep(time.Until(a.intermediate("west").NotAfter))
	eventually(t, time.Minute, broken)
	d.fault(t, "restore", "east/controlplane")
	eventually(t, 3*time.Minute, works)
	for _, cluster := range []string{"east", "west"} {
		d.isthmus(t, cluster, "trust", "verify")
	}
}
