package xdsproxy

import (
	"os"
	"path/filepath"
	"testing"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
)

// TestSystemRoots: servers outside are verified by what the pod's system trusts; a pod that trusts nobody does not trust everybody.
func TestSystemRoots(t *testing.T) {
	said := filepath.Join(t.TempDir(), "mine.pem")
	files := systemFiles
	t.Cleanup(func() { systemFiles = files })
	systemFiles = []string{"/there/is/none", "/nor/here"}
	t.Setenv("SSL_CERT_FILE", said)
	for _, c := range []struct{ why, want string }{{"no file", said}, {"the one that is named", said}} {
		r, err := systemRoots()
		secret := &tlsv3.Secret{}
		if err != nil || r.Body.UnmarshalTo(secret) != nil || secret.GetValidationContext().GetTrustedCa().GetFilename() != c.want {
			t.Errorf("%s: %v (%v), want %s", c.why, secret, err, c.want)
		}
		if err := os.WriteFile(said, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("SSL_CERT_FILE", "")
	systemFiles = []string{"/there/is/none", said}
	if r, err := systemRoots(); err != nil || r.Name != systemSecret {
		t.Errorf("%v (%v)", r, err)
	} else if secret := (&tlsv3.Secret{}); r.Body.UnmarshalTo(secret) != nil || secret.GetValidationContext().GetTrustedCa().GetFilename() != said {
		t.Errorf("%v, want the first that is there", secret)
	}
}
