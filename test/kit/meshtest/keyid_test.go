//go:build integration

package meshtest_test

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"testing"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/trust/crosscert"
)

func TestNewFederationRequestsTheChosenKeyIdentifier(t *testing.T) {
	t.Parallel()
	for option, want := range map[string]string{"": crosscert.SHA1, "sha256": crosscert.SHA256} {
		east := meshtest.Start(t, meshtest.Alone("east")).Cluster("east")
		east.Reconfigure(func(c *controlplane.Config) { c.RootKey.KeyID = option })
		east.Found()
		response, err := adminrpc.NewRootCertificationClient(east.Admin()).CreateRootCSR(t.Context(), &adminrpc.CreateRootCSRRequest{})
		if err != nil {
			t.Fatal(err)
		}
		block, _ := pem.Decode(response.GetCsr())
		csr, err := x509.ParseCertificateRequest(block.Bytes)
		if err != nil {
			t.Fatal(err)
		}
		id, err := crosscert.KeyID(&x509.Certificate{RawSubjectPublicKeyInfo: csr.RawSubjectPublicKeyInfo}, want)
		if err != nil {
			t.Fatal(err)
		}
		if response.GetKeyId() != crosscert.FormatKeyID(id) || !bytes.Contains(csr.Raw, id) {
			t.Errorf("--root-key-id=%q: the request has the identifier %s, want the %s hash %X", option, response.GetKeyId(), want, id)
		}
	}
}
