package cli_test

import (
	"context"
	"crypto/x509"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
)

// IssueCredential listens for everybody but for somebody called early.
func (f *fake) IssueCredential(_ context.Context, r *adminpb.IssueCredentialRequest) (*adminpb.IssueCredentialResponse, error) {
	if _, err := x509.ParsePKIXPublicKey(r.GetPublicKey()); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	response := &adminpb.IssueCredentialResponse{
		Credential:  &adminpb.Credential{Name: r.GetName(), Serial: "4a", CreatedUnix: 1766222400, EndsUnix: 1766222400 + r.GetTtlSeconds()},
		Certificate: []byte("certificate\n"), Authority: []byte("authority\n"), Address: "east.example.com:9443", ServerName: "observe.isthmus",
	}
	if r.GetName() == "early" {
		response.Address = ""
	}
	return response, nil
}

func (f *fake) ListCredentials(context.Context, *adminpb.ListCredentialsRequest) (*adminpb.ListCredentialsResponse, error) {
	return &adminpb.ListCredentialsResponse{Credentials: []*adminpb.Credential{{Name: "grafana", Serial: "4a", CreatedUnix: 1766222400, EndsUnix: 1768814400}}}, nil
}

func (f *fake) RevokeCredential(_ context.Context, r *adminpb.RevokeCredentialRequest) (*adminpb.RevokeCredentialResponse, error) {
	if r.GetName() != "grafana" {
		return nil, status.Errorf(codes.NotFound, "there is no credential %q", r.GetName())
	}
	return &adminpb.RevokeCredentialResponse{Revoked: 1}, nil
}
