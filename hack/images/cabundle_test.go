package images

import (
	"bytes"
	"crypto/x509"
	"testing"
)

func TestCABundleHoldsPublicRoots(t *testing.T) {
	files := NewTree()
	if err := files.AddCABundle(t.TempDir()); err != nil {
		t.Fatal(err)
	}
	bundle := files.entries[caBundle].data
	if n := bytes.Count(bundle, []byte("BEGIN CERTIFICATE")); n < 100 || !x509.NewCertPool().AppendCertsFromPEM(bundle) {
		t.Errorf("%s holds %d certificates, want Mozilla's roots in PEM", caBundle, n)
	}
}
