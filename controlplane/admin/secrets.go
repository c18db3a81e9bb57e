package admin

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/credential"
)

// secretServer answers about them. What it says never has a key in it.
type secretServer struct {
	adminrpc.UnimplementedSecretsServer
	config Config
}

// credentialName fills in the namespace of the gateways.
func credentialName(namespace, name string) mesh.CredentialName {
	if namespace == "" {
		namespace = mesh.SystemNamespace
	}
	return mesh.CredentialName{Namespace: namespace, Name: name}
}

// CreateSecret keeps a certificate, in the place of that of its name if there is one.
func (s *secretServer) CreateSecret(ctx context.Context, r *adminpb.CreateSecretRequest) (*adminpb.Secret, error) {
	c, replaced, err := s.config.Secrets.Keep(ctx, credentialName(r.GetNamespace(), r.GetName()), credential.Files{Chain: r.GetCertificate(), Key: r.GetKey(), CA: r.GetAuthorities()})
	if err != nil {
		return nil, err
	}
	out := secretView(c)
	out.Replaced = replaced
	return out, nil
}

// ListSecrets shows all of them.
func (s *secretServer) ListSecrets(context.Context, *adminpb.ListSecretsRequest) (*adminpb.ListSecretsResponse, error) {
	out := &adminpb.ListSecretsResponse{}
	for _, c := range s.config.State.Snapshot().Certificates().All() {
		out.Secrets = append(out.Secrets, secretView(c))
	}
	slices.SortFunc(out.Secrets, func(a, b *adminpb.Secret) int {
		return cmp.Or(cmp.Compare(a.GetNamespace(), b.GetNamespace()), cmp.Compare(a.GetName(), b.GetName()))
	})
	return out, nil
}

func secretView(c *mesh.Credential) *adminpb.Secret {
	return &adminpb.Secret{
		Namespace: c.Name.Namespace, Name: c.Name.Name, Hosts: c.Hosts, NotAfterUnix: c.NotAfter.Unix(), Authorities: len(c.CA) > 0, Fingerprint: credential.Fingerprint(c),
	}
}

// DeleteSecret removes one.
func (s *secretServer) DeleteSecret(ctx context.Context, r *adminpb.DeleteSecretRequest) (*adminpb.DeleteSecretResponse, error) {
	name := credentialName(r.GetNamespace(), r.GetName())
	known, err := s.config.Secrets.Forget(ctx, name)
	switch {
	case err != nil:
		return nil, err
	case !known:
		return nil, hint.Wrap(hint.Code(status.Errorf(codes.NotFound, "secret %s not found", name), "not_found"), "list the secrets with isthmus secret list")
	}
	return &adminpb.DeleteSecretResponse{}, nil
}
