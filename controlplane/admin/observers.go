package admin

import (
	"context"
	"crypto/x509"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/telemetry/observability"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/observer"
	"isthmus.dev/isthmus/trust/store"
)

// observerServer gives and takes back their credentials.
type observerServer struct {
	adminrpc.UnimplementedObserversServer
	observers *observability.Observers
}

// IssueCredential certifies a key.
func (s *observerServer) IssueCredential(ctx context.Context, r *adminpb.IssueCredentialRequest) (*adminpb.IssueCredentialResponse, error) {
	pub, err := x509.ParsePKIXPublicKey(r.GetPublicKey())
	if err != nil {
		return nil, hint.Code(status.Errorf(codes.InvalidArgument, "invalid public key for credential %.80q: %v", r.GetName(), err), "usage")
	}
	book, err := s.observers.Book()
	if err != nil {
		return nil, err
	}
	life := observer.DefaultLife
	if seconds := r.GetTtlSeconds(); seconds != 0 {
		life = time.Duration(min(max(seconds, 0), int64(2*observer.MaxLife/time.Second))) * time.Second // a bound that is refused, without an overflow
	}
	certificate, err := issue(ctx, book, observer.Request{Name: r.GetName(), Key: pub, Life: life})
	if err != nil {
		return nil, err
	}
	return &adminpb.IssueCredentialResponse{
		Credential:  &adminpb.Credential{Name: r.GetName(), Serial: certificate.SerialNumber.Text(16), CreatedUnix: time.Now().Unix(), EndsUnix: certificate.NotAfter.Unix()},
		Certificate: store.CertificatesPEM([]*x509.Certificate{certificate}), Authority: store.CertificatesPEM([]*x509.Certificate{book.Authority()}),
		Address: s.observers.Address, ServerName: observer.ServerName,
	}, nil
}

// ListCredentials shows those that count.
func (s *observerServer) ListCredentials(context.Context, *adminpb.ListCredentialsRequest) (*adminpb.ListCredentialsResponse, error) {
	book, err := s.observers.Book()
	if err != nil {
		return nil, err
	}
	out := &adminpb.ListCredentialsResponse{}
	for _, c := range book.List() {
		out.Credentials = append(out.Credentials, &adminpb.Credential{Name: c.Name, Serial: c.Serial, CreatedUnix: c.Created.Unix(), EndsUnix: c.Ends.Unix()})
	}
	return out, nil
}

// RevokeCredential ends all of a name, and what they have open.
func (s *observerServer) RevokeCredential(_ context.Context, r *adminpb.RevokeCredentialRequest) (*adminpb.RevokeCredentialResponse, error) {
	book, err := s.observers.Book()
	if err != nil {
		return nil, err
	}
	n, err := book.Revoke(r.GetName())
	if err == nil && n == 0 {
		err = hint.Wrap(hint.Code(fmt.Errorf("credential %.80q not found", r.GetName()), "not_found"), "list the credentials with isthmus observe credential list")
	}
	return &adminpb.RevokeCredentialResponse{Revoked: uint32(n)}, err
}
