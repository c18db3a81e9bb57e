package kube

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// PutTLSSecret stores a credential in a Secret of type kubernetes.io/tls, and reports whether it replaced the content of one.
func (c *Client) PutTLSSecret(ctx context.Context, credential *mesh.Credential) (replaced bool, err error) {
	name := credential.Name
	secret, err := c.tlsSecret(ctx, name)
	request := c.server.Core().Put().Name(name.Name)
	switch replaced = err == nil; {
	case apierrors.IsNotFound(err):
		request, secret = c.server.Core().Post(), &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name.Name}, Type: corev1.SecretTypeTLS}
	case err != nil:
		return false, c.explainSecret(err, name)
	}
	secret.Data = map[string][]byte{corev1.TLSCertKey: credential.Chain, corev1.TLSPrivateKeyKey: credential.Key}
	if len(credential.CA) > 0 {
		secret.Data["ca.crt"] = credential.CA
	}
	err = request.Namespace(name.Namespace).Resource("secrets").Param("fieldManager", writer).Body(secret).Do(ctx).Error()
	return replaced, c.explainSecret(err, name)
}

// DeleteTLSSecret deletes a Secret of type kubernetes.io/tls.
func (c *Client) DeleteTLSSecret(ctx context.Context, name mesh.CredentialName) error {
	secret, err := c.tlsSecret(ctx, name)
	if err == nil {
		only := &metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &secret.UID}}
		err = c.server.Core().Delete().Namespace(name.Namespace).Resource("secrets").Name(name.Name).Body(only).Do(ctx).Error()
	}
	return c.explainSecret(err, name)
}

// tlsSecret reads a Secret. It fails for any other type, which protects the Secrets with the control plane's state.
func (c *Client) tlsSecret(ctx context.Context, name mesh.CredentialName) (*corev1.Secret, error) {
	secret := &corev1.Secret{}
	if err := c.server.Core().Get().Namespace(name.Namespace).Resource("secrets").Name(name.Name).Do(ctx).Into(secret); err != nil {
		return nil, err
	}
	if secret.Type != corev1.SecretTypeTLS {
		err := fmt.Errorf("secret %s has type %s, not %s", name, secret.Type, corev1.SecretTypeTLS)
		return nil, hint.Wrap(hint.Code(err, "invalid"), "choose another name, or change this Secret with kubectl")
	}
	return secret, nil
}

func (c *Client) explainSecret(err error, name mesh.CredentialName) error {
	switch {
	case err == nil || hint.Of(err) != "":
		return err
	case apierrors.IsNotFound(err):
		return hint.Wrapf(hint.Code(fmt.Errorf("secret %s: %w", name, err), "not_found"), "check the name and the namespace with kubectl -n %s get secrets", name.Namespace)
	case apierrors.IsForbidden(err):
		return hint.Wrapf(hint.Code(fmt.Errorf("secret %s: %w", name, err), "not_allowed"), "you need RBAC permission to read and modify Secrets in namespace %s", name.Namespace)
	}
	return c.server.Explain(err, "write secret "+name.String())
}
