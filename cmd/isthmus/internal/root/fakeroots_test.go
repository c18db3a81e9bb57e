package root_test

import (
	"context"

	"isthmus.dev/isthmus/internal/rpc/rootadmin"
)

// fakeRoots has an old root CA with a local key, and a new one in Vault with a corporate certificate.
type fakeRoots struct {
	rootadmin.UnimplementedRootCertificationServer
}

func (fakeRoots) DescribeRetiredRoot(_ context.Context,
	r *rootadmin.DescribeRetiredRootRequest) (*rootadmin.DescribeRetiredRootResponse, error) {
	if r.GetRootId() == "0a0a0a0a0a0a0a0a" {
		return &rootadmin.DescribeRetiredRootResponse{}, nil
	}
	return &rootadmin.DescribeRetiredRootResponse{
		KeyLocation:  "vault:transit/root:3",
		Certificates: []*rootadmin.IssuedCertificate{{Issuer: "CN=corporate", Serial: "0a:bc", NotAfterUnix: 1700000000}},
	}, nil
}

func (fakeRoots) RetryRootRequest(context.Context, *rootadmin.RetryRootRequestRequest) (*rootadmin.RetryRootRequestResponse, error) {
	return &rootadmin.RetryRootRequestResponse{Issuer: "Vault PKI pki", Repeated: true}, nil
}
