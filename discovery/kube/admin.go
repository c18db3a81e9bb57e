package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"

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
	// adminTokenSeconds is the shortest lifetime that the API server grants.
	adminTokenSeconds = 600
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
	return user, c.adminToken(ctx)
}

// adminToken uses the dynamic client, because a TokenRequest belongs to another API group than its ServiceAccount.
func (c *Client) adminToken(ctx context.Context) string {
	request := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": authenticationv1.SchemeGroupVersion.String(), "kind": "TokenRequest",
		"metadata": map[string]any{"name": adminAccount},
		"spec":     map[string]any{"audiences": []any{adminAudience}, "expirationSeconds": int64(adminTokenSeconds)},
	}}
	accounts := c.server.Dynamic.Resource(corev1.SchemeGroupVersion.WithResource("serviceaccounts")).Namespace(mesh.SystemNamespace)
	issued, err := accounts.Create(ctx, request, metav1.CreateOptions{}, "token")
	if err != nil {
		return ""
	}
	token, _, _ := unstructured.NestedString(issued.Object, "status", "token")
	return token
}

// ReviewAdmin verifies a token from [Client.AdminIdentity] and returns its credential ID.
func (c *Client) ReviewAdmin(ctx context.Context, token string) (string, error) {
	request := &authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: token, Audiences: []string{adminAudience}}}
	var review authenticationv1.TokenReview
	if err := c.server.API(authenticationv1.SchemeGroupVersion).Post().Resource("tokenreviews").Body(request).Do(ctx).Into(&review); err != nil {
		return "", fmt.Errorf("the TokenReview of the admin token failed: %w", err)
	}
	account := "system:serviceaccount:" + mesh.SystemNamespace + ":" + adminAccount
	switch status := review.Status; {
	case !status.Authenticated:
		return "", fmt.Errorf("the API server rejects the admin token: %s", status.Error)
	case !slices.Contains(status.Audiences, adminAudience):
		return "", errors.New("the admin token is not for audience " + adminAudience)
	case status.User.Username != account:
		return "", fmt.Errorf("the admin token belongs to %s, not to %s", status.User.Username, account)
	}
	if ids := review.Status.User.Extra[credentialID]; len(ids) == 1 {
		return ids[0], nil
	}
	return account, nil // older API servers give tokens no ID
}
