package cli_test

import (
	"context"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
)

// fakeRoots has an old root CA with a local key, and a new one in Vault with a corporate certificate.
type fakeRoots struct {
	adminrpc.UnimplementedRootCertificationServer
}

func (fakeRoots) DescribeRetiredRoot(_ context.Context,
	r *adminrpc.DescribeRetiredRootRequest) (*adminrpc.DescribeRetiredRootResponse, error) {
	if r.GetRootId() == "0a0a0a0a0a0a0a0a" {
		return &adminrpc.DescribeRetiredRootResponse{}, nil
	}
	return &adminrpc.DescribeRetiredRootResponse{
		KeyLocation:  "vault:transit/root:3",
		Certificates: []*adminrpc.IssuedCertificate{{Issuer: "CN=corporate", Serial: "0a:bc", NotAfterUnix: 1700000000}},
	}, nil
}

func (fakeRoots) RetryRootRequest(context.Context, *adminrpc.RetryRootRequestRequest) (*adminrpc.RetryRootRequestResponse, error) {
	return &adminrpc.RetryRootRequestResponse{Issuer: "Vault PKI pki", Repeated: true}, nil
}
