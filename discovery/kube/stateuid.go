package kube

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"isthmus.dev/isthmus/mesh"
)

// SecretUID returns the UID of the Secret that stores a state file, or "" if there is none. Writing the file retains the UID,
// and restoring the Secret from a backup does not.
func (s *State) SecretUID(ctx context.Context, path string) (string, error) {
	c := s.client
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	var secret corev1.Secret
	err := c.server.Core().Get().Namespace(mesh.SystemNamespace).Resource("secrets").Name(secretName(path)).Do(ctx).Into(&secret)
	if err != nil && !apierrors.IsNotFound(err) {
		return "", c.server.Explain(err, "read "+path)
	}
	return string(secret.UID), nil
}
