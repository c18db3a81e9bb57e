package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"isthmus.dev/isthmus/mesh"
)

// Pod is whose a token is.
type Pod struct{ Namespace, Name, UID, Account string }

// ErrToken is of a token that speaks for no pod here.
var ErrToken = errors.New("the service account token was rejected")

// Keys of what the API server says of a token beside its account
// (https://kubernetes.io/docs/reference/access-authn-authz/service-accounts-admin/#additional-metadata-in-pod-bound-tokens).
const (
	podName = "authentication.kubernetes.io/pod-name"
	podUID  = "authentication.kubernetes.io/pod-uid"
)

// reviewToken asks the API server whose a token is. One that is invalid or for another audience is ErrToken.
func (c *Client) reviewToken(ctx context.Context, token, audience string) (none authenticationv1.UserInfo, _ error) {
	request := &authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: token, Audiences: []string{audience}}}
	var review authenticationv1.TokenReview
	err := c.server.API(authenticationv1.SchemeGroupVersion).Post().Resource("tokenreviews").Body(request).Do(ctx).Into(&review)
	switch {
	case err != nil:
		return none, fmt.Errorf("send a TokenReview to the API server: %w", err)
	case !review.Status.Authenticated:
		return none, fmt.Errorf("%w: %s", ErrToken, review.Status.Error)
	case !slices.Contains(review.Status.Audiences, audience):
		// An authenticator that knows no audiences accepts tokens for the API server too, and the review then names none.
		return none, fmt.Errorf("%w: the API server did not confirm the audience %s", ErrToken, audience)
	}
	return review.Status.User, nil
}

// accountOf returns the ServiceAccount that a user is, or empty names.
func accountOf(user authenticationv1.UserInfo) (namespace, account string) {
	rest, isAccount := strings.CutPrefix(user.Username, "system:serviceaccount:")
	if namespace, account, both := strings.Cut(rest, ":"); isAccount && both {
		return namespace, account
	}
	return "", ""
}

// Review asks the API server whose a token is. One that is not for Isthmus, or that was made without a pod, is ErrToken.
func (c *Client) Review(ctx context.Context, token string) (Pod, error) {
	user, err := c.reviewToken(ctx, token, mesh.TokenAudience)
	if err != nil {
		return Pod{}, err
	}
	extra := func(key string) string {
		if v := user.Extra[key]; len(v) == 1 {
			return v[0]
		}
		return ""
	}
	namespace, account := accountOf(user)
	p := Pod{Namespace: namespace, Name: extra(podName), UID: extra(podUID), Account: account}
	if account == "" || p.Name == "" || p.UID == "" {
		return Pod{}, fmt.Errorf("%w: it belongs to %s and is not bound to a pod", ErrToken, user.Username)
	}
	return p, nil
}

// RenewsByToken reports whether a pod's proxy has the variable [mesh.RenewsByToken]. A pod that does not exist is ErrNoPod.
func (c *Client) RenewsByToken(ctx context.Context, pod Pod) (bool, error) {
	var p corev1.Pod
	err := c.server.Core().Get().Namespace(pod.Namespace).Resource("pods").Name(pod.Name).Do(ctx).Into(&p)
	if apierrors.IsNotFound(err) || err == nil && string(p.UID) != pod.UID {
		return false, ErrNoPod
	} else if err != nil {
		return false, c.server.Explain(err, "get pod "+pod.Namespace+"/"+pod.Name)
	}
	return slices.ContainsFunc(slices.Concat(p.Spec.InitContainers, p.Spec.Containers), func(c corev1.Container) bool {
		return slices.ContainsFunc(c.Env, func(v corev1.EnvVar) bool { return v.Name == mesh.RenewsByToken })
	}), nil
}
