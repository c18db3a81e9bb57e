//go:build long || !tier

package e2e

import (
	"encoding/base64"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/internal/crosscert"
	"isthmus.dev/isthmus/internal/crosscert/openssltest"
)

// presents waits until the control plane of a cluster reaches a sidecar, and that has a certificate with a common name.
func (d corporateDemo) presents(t *testing.T, cluster, commonName string) {
	t.Helper()
	eventually(t, 3*time.Minute, func() string {
		r := d.try(t, cluster, "", "proxy", "config", "secret", "storefront-1.shop", "-o", "json")
		found := inlineChain.FindStringSubmatch(r.stdout)
		if found == nil {
			return fmt.Sprintf("%s: no certificate: %s", cluster, r.stderr)
		}
		text, err := base64.StdEncoding.DecodeString(found[1])
		if err != nil {
			return err.Error()
		}
		chain, err := crosscert.Read(text)
		if err != nil {
			return err.Error()
		}
		if chain[0].Subject.CommonName != commonName {
			return fmt.Sprintf("%s: the subject is %s, want the common name %q", cluster, chain[0].Subject, commonName)
		}
		return ""
	})
}

// TestUpgradeConstrainsCorporateCA upgrades a federation of 0.4.0 under a three-tier corporate CA, and replaces its
// unconstrained certificate as isthmus check advises. The member north and the proxies of east stay old meanwhile.
// Then the control plane of west is rolled back below its new proxies. No request may fail.
func TestUpgradeConstrainsCorporateCA(t *testing.T) {
	root := openssltest.NewRoot(t, "root", openssltest.ECDSA)
	issuing := root.NewIntermediate("policy", openssltest.ECDSA).NewIntermediate("issuing", openssltest.RSA)
	sign := func(csr []byte) []byte { return slices.Concat(issuing.Chain, issuing.Sign(csr, "")) }
	released := buildRelease(t, "733aa107")
	programs := oldDemo{bin: t.TempDir(), dir: filepath.Join(t.TempDir(), "demo")}
	d := corporateDemo{&demo{dir: programs.dir}, programs}
	programs.install(t, bin(""), "isthmus", "isthmus-shop")
	programs.install(t, released, "isthmus-controlplane", "isthmus-proxy")
	t.Cleanup(func() { d.down(t) })
	decode(t, "demo up", programs.isthmus(t, "demo", "up", "--detach", "-o", "json"), &d.doc)
	d.certify(t, sign)
	d.verifies(t, root.Certificate)

	programs.install(t, bin(""), "isthmus-controlplane", "isthmus-proxy")
	programs.restartUnderLoad(t, "west")
	d.presents(t, "west", "isthmus proxy")
	restart := func(cluster, from string) {
		t.Helper()
		programs.install(t, from, "isthmus-controlplane")
		d.fault(t, "kill", cluster+"/controlplane")
		d.fault(t, "restore", cluster+"/controlplane")
	}
	d.spread(t)
	defer d.load(t)()
	restart("east", bin(""))
	d.shows(t, "east", `warn +corporate-ca: .* for DNS names`, "check")
	d.shows(t, "east", `(?s)west +ready.*north +ready`, "trust", "status")

	d.isthmus(t, "east", "trust", "rotate", "--soak", "1s", "--pause-after", "soak")
	d.certify(t, sign)
	d.shows(t, "east", `phase soak, paused`, "trust", "status")
	d.verifies(t, root.Certificate)
	t.Log("to the new profile:", d.trust(t, "done", "resume"))
	for _, c := range d.doc.Clusters {
		d.shows(t, c.Name, `ok +corporate-ca`, "check")
	}
	d.verifies(t, root.Certificate)
	d.presents(t, "east", "storefront-1")
	d.presents(t, "west", "isthmus proxy")

	restart("west", released)
	d.presents(t, "west", "storefront-1")
	restart("west", bin(""))
	restart("north", bin(""))
	d.presents(t, "north", "storefront-1")
	d.shows(t, "north", `ok +corporate-ca`, "check")
}
