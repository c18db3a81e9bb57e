package kube

import (
	"errors"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestReviewRequiresTheAudience(t *testing.T) {
	for _, c := range []struct {
		why       string
		audiences []string
		accepted  bool
	}{
		{"ours", []string{mesh.TokenAudience}, true},
		{"ours among others", []string{"other", mesh.TokenAudience}, true},
		{"an authenticator that ignores audiences", nil, false},
		{"the API server's", []string{"https://kubernetes.default.svc"}, false},
	} {
		client, err := Open(serve(t, map[string]any{"/apis/authentication.k8s.io/v1/tokenreviews": object{
			"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview",
			"status": object{"authenticated": true, "audiences": c.audiences, "user": object{
				"username": "system:serviceaccount:shop:web", "extra": object{podName: []string{"web-0"}, podUID: []string{"u1"}},
			}},
		}}))
		if err != nil {
			t.Fatal(err)
		}
		pod, err := client.Review(t.Context(), "token")
		if accepted := err == nil && pod == (Pod{Namespace: "shop", Name: "web-0", UID: "u1", Account: "web"}); accepted != c.accepted || !accepted && !errors.Is(err, ErrToken) {
			t.Errorf("%s: %+v, %v, want accepted: %v", c.why, pod, err, c.accepted)
		}
	}
}
