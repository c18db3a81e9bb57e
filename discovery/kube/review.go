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
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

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

// Review asks the API server whose a token is. One that is not for Isthmus, or that was made without a pod, is ErrToken.
func (c *Client) Review(ctx context.Context, token string) (Pod, error) {
	ask := &authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: token, Audiences: []string{mesh.TokenAudience}}}
	var answer authenticationv1.TokenReview
	if err := c.server.API(authenticationv1.SchemeGroupVersion).Post().Resource("tokenreviews").VersionedParams(&metav1.CreateOptions{}, metav1.ParameterCodec).Body(ask).Do(ctx).Into(&answer); err != nil {
		return Pod{}, fmt.Errorf("send a TokenReview to the API server: %w", err)
	}
	if !answer.Status.Authenticated {
		return Pod{}, fmt.Errorf("%w: %s", ErrToken, answer.Status.Error)
	}
	// An authenticator that knows no audiences accepts tokens for the API server too, and the review then names none.
	if !slices.Contains(answer.Status.Audiences, mesh.TokenAudience) {
		return Pod{}, fmt.Errorf("%w: the API server did not confirm the audience %s", ErrToken, mesh.TokenAudience)
	}
	rest, isAccount := strings.CutPrefix(answer.Status.User.Username, "system:serviceaccount:")
	namespace, account, both := strings.Cut(rest, ":")
	extra := func(key string) string {
		if v := answer.Status.User.Extra[key]; len(v) == 1 {
			return v[0]
		}
		return ""
	}
	p := Pod{Namespace: namespace, Name: extra(podName), UID: extra(podUID), Account: account}
	if !isAccount || !both || p.Name == "" || p.UID == "" {
		return Pod{}, fmt.Errorf("%w: it belongs to %s and is not bound to a pod", ErrToken, answer.Status.User.Username)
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
