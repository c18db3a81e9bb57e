package deploy

import (
	"slices"
	"testing"

	"isthmus.dev/isthmus/internal/crosscert"
	"isthmus.dev/isthmus/internal/crosscert/openssltest"
	"isthmus.dev/isthmus/internal/rpc/rootadmin"
	"isthmus.dev/isthmus/test/meshtest"
)

// certifyRoot has a corporate CA certify the root CA, so that the control plane reports the metrics of that certificate.
func certifyRoot(t *testing.T, authority *meshtest.Cluster) {
	t.Helper()
	roots, corporate := rootadmin.NewRootCertificationClient(authority.Admin()), openssltest.NewRoot(t, "corporate", openssltest.ECDSA)
	request, err := roots.CreateRootCSR(t.Context(), &rootadmin.CreateRootCSRRequest{})
	if err != nil {
		t.Fatal(err)
	}
	certs, err := crosscert.Read(slices.Concat(corporate.Sign(request.GetCsr(), ""), corporate.Chain))
	if err == nil {
		_, err = roots.ImportRootChain(t.Context(), &rootadmin.ImportRootChainRequest{Certificates: crosscert.DER(certs)})
	}
	if err != nil {
		t.Fatal(err)
	}
}
