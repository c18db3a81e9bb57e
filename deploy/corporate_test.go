//go:build integration

package deploy

import (
	"slices"
	"testing"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/test/kit/openssltest"
	"isthmus.dev/isthmus/trust/crosscert"
)

// certifyRoot has a corporate CA certify the root CA, so that the control plane reports the metrics of that certificate.
func certifyRoot(t *testing.T, authority *meshtest.Cluster) {
	t.Helper()
	roots, corporate := adminrpc.NewRootCertificationClient(authority.Admin()), openssltest.NewRoot(t, "corporate", openssltest.ECDSA)
	request, err := roots.CreateRootCSR(t.Context(), &adminrpc.CreateRootCSRRequest{})
	if err != nil {
		t.Fatal(err)
	}
	certs, err := crosscert.Read(slices.Concat(corporate.Sign(request.GetCsr(), ""), corporate.Chain))
	if err == nil {
		_, err = roots.ImportRootChain(t.Context(), &adminrpc.ImportRootChainRequest{Certificates: crosscert.DER(certs)})
	}
	if err != nil {
		t.Fatal(err)
	}
}
