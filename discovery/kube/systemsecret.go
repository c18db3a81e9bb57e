package kube

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"isthmus.dev/isthmus/mesh"
)

// ErrNoSecret means that a Secret or one of its keys is missing.
var ErrNoSecret = errors.New("not found")

// SystemSecret returns one key of a Secret in the system namespace.
func (c *Client) SystemSecret(ctx context.Context, name, key string) ([]byte, error) {
	var secret corev1.Secret
	err := c.server.Core().Get().Namespace(mesh.SystemNamespace).Resource("secrets").Name(name).Do(ctx).Into(&secret)
	switch {
	case apierrors.IsNotFound(err):
		return nil, fmt.Errorf("read Secret %s/%s: %w", mesh.SystemNamespace, name, ErrNoSecret)
	case err != nil:
		return nil, c.server.Explain(err, "read Secret "+mesh.SystemNamespace+"/"+name)
	case len(secret.Data[key]) == 0:
		return nil, fmt.Errorf("read key %s of Secret %s/%s: %w", key, mesh.SystemNamespace, name, ErrNoSecret)
	}
	return secret.Data[key], nil
}

// StateFile returns a file of the stored state, or nil if there is none at the relative path. The read is consistent and changes
// nothing, so a follower may call it.
func (c *Client) StateFile(ctx context.Context, path string) ([]byte, error) {
	get := func(name string) (*corev1.Secret, error) {
		ctx, cancel := context.WithTimeout(ctx, stateTimeout)
		defer cancel()
		var secret corev1.Secret
		if err := c.server.Core().Get().Namespace(mesh.SystemNamespace).Resource("secrets").Name(name).Do(ctx).Into(&secret); apierrors.IsNotFound(err) {
			return nil, nil
		} else if err != nil {
			return nil, c.server.Explain(err, "read "+path)
		}
		return &secret, nil
	}
	for failed := ""; ; {
		first, err := get(secretName(path))
		if first == nil {
			return nil, err
		}
		parts := map[string]*corev1.Secret{}
		for _, name := range headOf(&first.ObjectMeta).following() {
			if parts[name], err = get(name); err != nil {
				return nil, err
			}
		}
		data, err := fileOf(first, parts)
		if err == nil {
			return data, nil
		} else if first.ResourceVersion == failed {
			return nil, damaged(first, err)
		}
		failed = first.ResourceVersion // the leader may have replaced the file, and deleted its parts, since the head was read
	}
}
