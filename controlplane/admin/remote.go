package admin

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/observer"
	"isthmus.dev/isthmus/trust/store"
)

// Remote holds the credentials of administrators on other machines.
type Remote struct {
	// Book opens the credentials. It is not the book of the observers, so neither kind of certificate opens the other's port.
	Book func() (*observer.Book, error)
	// Address is HOST:PORT of the remote admin API; empty: it is not served.
	Address string
}

// remoteConn is a connection whose client has presented an admin credential.
type remoteConn interface {
	// Credential returns the credential, or why it is not valid any more.
	Credential() (observer.Credential, error)
	// Revoking keeps the connection open for the response if its own credential is revoked before done is called.
	Revoking() (done func())
}

// remotePeer is the client of a remoteConn.
type remotePeer struct{ remoteConn }

// AuthType implements credentials.AuthInfo.
func (remotePeer) AuthType() string { return "credential" }

func remoteFrom(ctx context.Context) (remotePeer, bool) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return remotePeer{}, false
	}
	remote, ok := p.AuthInfo.(remotePeer)
	return remote, ok
}

// admitRemote authorizes one request of a remote client, and returns the user for the audit log.
func (c *Config) admitRemote(p remotePeer, method string, request any) (audit.User, error) {
	credential, err := p.Credential()
	if err != nil {
		return audit.User{}, hint.Wrap(hint.Code(status.Error(codes.Unauthenticated, err.Error()), "not_allowed"), hint.Of(err))
	}
	user := userOf(credential)
	switch {
	case adminrpc.ReadOnly(method, request):
	case credential.ReadOnly:
		c.Logger.Warn("admin request denied", "method", method, "user", user.Name, "err", "the credential is read-only")
		denied := status.Errorf(codes.PermissionDenied, "credential %s is read-only, so it may not call %s", credential.Name, path.Base(method))
		return user, hint.Wrap(hint.Code(denied, "not_allowed"), "use a credential that was created without --read-only")
	default:
		c.Logger.Info("admin request", "method", method, "user", user.Name, "credential", user.Credential)
	}
	limitToken(request, credential)
	return user, nil
}

func userOf(c observer.Credential) audit.User {
	return audit.User{Name: "credential:" + c.Name, Verified: true, Credential: c.Serial}
}

// admitStream authorizes a stream and attaches its user. A remote client is authorized again with each message, because
// the request decides whether the call is read-only.
func (c *Config) admitStream(stream grpc.ServerStream, method string) (grpc.ServerStream, error) {
	p, remote := remoteFrom(stream.Context())
	if !remote {
		ctx, err := c.admit(stream.Context(), method, nil)
		return admittedStream{ServerStream: stream, context: func() context.Context { return ctx }, check: func(any) error { return nil }}, err
	}
	credential, _ := p.Credential() // check reports an invalid one
	ctx := audit.WithUser(stream.Context(), userOf(credential))
	return admittedStream{ServerStream: stream, context: func() context.Context { return ctx }, check: func(request any) error {
		_, err := c.admitRemote(p, method, request)
		return err
	}}, nil
}

// admittedStream relies on the generated handlers, which receive the request before they call the method.
type admittedStream struct {
	grpc.ServerStream
	context func() context.Context
	check   func(request any) error
}

// Context implements grpc.ServerStream.
func (s admittedStream) Context() context.Context { return s.context() }

// RecvMsg implements grpc.ServerStream.
func (s admittedStream) RecvMsg(request any) error {
	if err := s.ServerStream.RecvMsg(request); err != nil {
		return err
	}
	return s.check(request)
}

// credentialServer serves adminrpc.AdminCredentials.
type credentialServer struct {
	adminrpc.UnimplementedAdminCredentialsServer
	config Config
}

func (s *credentialServer) book() (*observer.Book, error) {
	if s.config.Remote == nil {
		return nil, hint.Wrap(hint.Code(errors.New("a control plane on Kubernetes has no admin credentials"), "not_supported"),
			"use --context, which authenticates with your kubeconfig")
	}
	return s.config.Remote.Book()
}

// record appends to the audit log. After an error the action must not be taken.
func (c *Config) record(ctx context.Context, e audit.Entry) error {
	if c.Peers == nil {
		return nil
	}
	return c.Peers.Record(ctx, e)
}

func wireCredential(c observer.Credential) *adminpb.AdminCredential {
	return &adminpb.AdminCredential{Name: c.Name, Serial: c.Serial, CreatedUnix: c.Created.Unix(), ExpiresUnix: c.Ends.Unix(), ReadOnly: c.ReadOnly, CreatedBy: c.CreatedBy}
}

// CreateAdminCredential certifies a key.
func (s *credentialServer) CreateAdminCredential(ctx context.Context, r *adminpb.CreateAdminCredentialRequest) (*adminpb.CreateAdminCredentialResponse, error) {
	book, err := s.book()
	if err != nil {
		return nil, err
	}
	pub, err := x509.ParsePKIXPublicKey(r.GetPublicKey())
	if err != nil {
		return nil, hint.Code(status.Errorf(codes.InvalidArgument, "invalid public key for credential %.80q: %v", r.GetName(), err), "usage")
	}
	life := observer.DefaultLife
	if seconds := r.GetTtlSeconds(); seconds != 0 {
		life = time.Duration(min(max(seconds, 0), int64(100*observer.MaxLife/time.Second))) * time.Second // without an overflow
	}
	var created observer.Credential
	certificate, err := issue(ctx, book, observer.Request{
		Name: r.GetName(), Key: pub, Life: life, ReadOnly: r.GetReadOnly(), CreatedBy: audit.UserFrom(ctx).Name,
		Record: func(c observer.Credential) error {
			created = c
			detail := map[string]string{"serial": c.Serial, "expires": c.Ends.Format(time.RFC3339), "readOnly": strconv.FormatBool(c.ReadOnly)}
			return s.config.record(ctx, audit.Entry{Action: audit.CredentialCreated, Object: c.Name, Detail: detail})
		},
	})
	if err != nil {
		return nil, err
	}
	return &adminpb.CreateAdminCredentialResponse{
		Credential: wireCredential(created), Certificate: store.CertificatesPEM([]*x509.Certificate{certificate}), Ca: store.CertificatesPEM([]*x509.Certificate{book.Authority()}),
	}, nil
}

// ListAdminCredentials returns the valid credentials.
func (s *credentialServer) ListAdminCredentials(context.Context, *adminpb.ListAdminCredentialsRequest) (*adminpb.ListAdminCredentialsResponse, error) {
	book, err := s.book()
	if err != nil {
		return nil, err
	}
	out := &adminpb.ListAdminCredentialsResponse{Address: s.config.Remote.Address}
	for _, c := range book.List() {
		out.Credentials = append(out.Credentials, wireCredential(c))
	}
	return out, nil
}

// RevokeAdminCredential revokes all credentials of a name, or the one with a serial number.
func (s *credentialServer) RevokeAdminCredential(ctx context.Context, r *adminpb.RevokeAdminCredentialRequest) (*adminpb.RevokeAdminCredentialResponse, error) {
	book, err := s.book()
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(book.List(), func(c observer.Credential) bool { return c.Name == r.GetName() || c.Serial == r.GetName() }) {
		if err := s.config.revokeTokens(ctx, book); err != nil { // completes a revocation that was interrupted
			return nil, err
		}
		return nil, hint.Wrap(hint.Code(fmt.Errorf("admin credential %.80q not found", r.GetName()), "not_found"), "list the credentials with isthmus admin credential list")
	}
	if err := s.config.record(ctx, audit.Entry{Action: audit.CredentialRevoked, Object: r.GetName()}); err != nil {
		return nil, err
	}
	if p, ok := remoteFrom(ctx); ok {
		defer p.Revoking()()
	}
	n, err := s.config.revoke(book, r.GetName())
	return &adminpb.RevokeAdminCredentialResponse{Revoked: uint32(n)}, errors.Join(err, s.config.revokeTokens(ctx, book))
}
