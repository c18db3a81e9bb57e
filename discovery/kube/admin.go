package kube

import (
	"context"
	"fmt"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"isthmus.dev/isthmus/mesh"
)

// The admin permission is the RBAC permission to request a token of a ServiceAccount that itself may do nothing. The
// user's own credentials never reach the control plane, and client certificates work as well as bearer tokens.
const (
	adminAccount  = "isthmus-admin"
	adminAudience = "admin.isthmus.dev"
	// tokenSeconds is the shortest lifetime that the API server grants.
	tokenSeconds = 600
	// credentialID is the key of a token's unique ID. The API server's audit log records to whom it issued that ID.
	credentialID = "authentication.kubernetes.io/credential-id"
)

// AdminIdentity returns the client's user name and an admin token. Each is empty if the API server does not provide it;
// the control plane decides whether a request needs them.
func (c *Client) AdminIdentity(ctx context.Context) (user, token string) {
	var self authenticationv1.SelfSubjectReview
	if c.server.API(authenticationv1.SchemeGroupVersion).Post().Resource("selfsubjectreviews").Body(&authenticationv1.SelfSubjectReview{}).Do(ctx).Into(&self) == nil {
		user = self.Status.UserInfo.Username
	}
	token, _ = c.requestToken(ctx, mesh.SystemNamespace, adminAccount, adminAudience)
	return user, token
}

// requestToken uses the dynamic client, because a TokenRequest belongs to another API group than its ServiceAccount.
func (c *Client) requestToken(ctx context.Context, namespace, account, audience string) (string, error) {
	request := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": authenticationv1.SchemeGroupVersion.String(), "kind": "TokenRequest",
		"metadata": map[string]any{"name": account},
		"spec":     map[string]any{"audiences": []any{audience}, "expirationSeconds": int64(tokenSeconds)},
	}}
	accounts := c.server.Dynamic.Resource(corev1.SchemeGroupVersion.WithResource("serviceaccounts")).Namespace(namespace)
	issued, err := accounts.Create(ctx, request, metav1.CreateOptions{}, "token")
	if err != nil {
		return "", err
	}
	token, _, err := unstructured.NestedString(issued.Object, "status", "token")
	return token, err
}

// ReviewAdmin verifies a token from [Client.AdminIdentity] and returns its credential ID.
func (c *Client) ReviewAdmin(ctx context.Context, token string) (string, error) {
	user, err := c.reviewToken(ctx, token, adminAudience)
	if err != nil {
		return "", err
	}
	account := "system:serviceaccount:" + mesh.SystemNamespace + ":" + adminAccount
	if user.Username != account {
		return "", fmt.Errorf("the admin token belongs to %s, not to %s", user.Username, account)
	}
	if ids := user.Extra[credentialID]; len(ids) == 1 {
		return ids[0], nil
	}
	return account, nil // older API servers give tokens no ID
}
