package cli_test

import (
	"context"

	"isthmus.dev/isthmus/api/adminpb"
)

// CreateSecret takes everything; one of the name old is there already.
func (f *fake) CreateSecret(_ context.Context, r *adminpb.CreateSecretRequest) (*adminpb.Secret, error) {
	namespace := r.GetNamespace()
	if namespace == "" {
		namespace = "isthmus-system"
	}
	return &adminpb.Secret{Namespace: namespace, Name: r.GetName(), Hosts: []string{"a.com"}, NotAfterUnix: 1800000000, Authorities: len(r.GetAuthorities()) > 0, Fingerprint: "0a", Replaced: r.GetName() == "old"}, nil
}

// ListSecrets has two.
func (f *fake) ListSecrets(context.Context, *adminpb.ListSecretsRequest) (*adminpb.ListSecretsResponse, error) {
	return &adminpb.ListSecretsResponse{Secrets: []*adminpb.Secret{
		{Namespace: "isthmus-system", Name: "a", Hosts: []string{"a.com", "b.com"}, NotAfterUnix: 1800000000, Authorities: true, Fingerprint: "0a"},
		{Namespace: "shop", Name: "b", NotAfterUnix: 1800000000, Fingerprint: "0b"},
	}}, nil
}

// DeleteSecret has nothing to say.
func (f *fake) DeleteSecret(context.Context, *adminpb.DeleteSecretRequest) (*adminpb.DeleteSecretResponse, error) {
	return &adminpb.DeleteSecretResponse{}, nil
}
