//go:build integration

package authority

import (
	"slices"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/openssltest"
	"isthmus.dev/isthmus/trust/rotation"
)

func TestImportWarnsOfWhatTheProfileLacks(t *testing.T) {
	c, root := newCertified(t), openssltest.NewRoot(t, "root/DC=example", openssltest.ECDSA)
	own := []string{"basicConstraints=critical,CA:true", "keyUsage=critical,keyCertSign", "subjectKeyIdentifier=hash"}
	for _, row := range []struct {
		by         *openssltest.CA
		args       string
		extensions []string
		want       string
	}{
		{root, "", nil, ""},
		{root, "-copy_extensions none", own, `under "DC=example,CN=root,O=Example" for DNS names, IP addresses, email addresses, ` +
			"URIs outside the federation, uses other than TLS;"},
		{root, "", []string{"extendedKeyUsage=serverAuth,clientAuth,codeSigning"}, "for uses other than TLS;"},
		{root, "", []string{"nameConstraints=critical,permitted;URI:.fed.test"}, "for DNS names, IP addresses, email addresses;"},
		{root.NewIntermediate("dns", openssltest.ECDSA, "nameConstraints=permitted;DNS:example.com"), "", nil, "Java rejects"},
		{root, "", []string{"basicConstraints=critical,CA:true,pathlen:1"}, "a rotation waits for offline clusters"},
	} {
		done, err := c.take(row.by.Chain, row.by.Sign(c.csr(), row.args, row.extensions...))
		must(t, err)
		if got := strings.Join(done.Warnings, "\n"); !strings.Contains(got, row.want) || (got == "") != (row.want == "") {
			t.Errorf("%q %q: warnings %q, want %q", row.args, row.extensions, got, row.want)
		}
	}
}

func TestRotationWithoutRoomForTheBridgeWaitsForOfflineMembers(t *testing.T) {
	root := openssltest.NewRoot(t, "root", openssltest.ECDSA)
	policy := root.NewIntermediate("policy", openssltest.ECDSA)
	for by, want := range map[*openssltest.CA]bool{policy: false, policy.NewIntermediate("issuing", openssltest.ECDSA): true} {
		c := newCertified(t)
		c.certify(by)
		c.rotate(rotation.Rotation{})
		c.certify(by)
		waiting := c.Gate(time.Now().Add(time.Hour)).Waiting
		if slices.ContainsFunc(waiting, func(w rotation.Waiting) bool { return w.Cluster == "west" }) != want {
			t.Errorf("the rotation waits for %+v; want west among them: %v", waiting, want)
		}
		c.advance()
		must(t, c.verify(root.Certificate))
	}
}
