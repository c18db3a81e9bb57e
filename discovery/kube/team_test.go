package kube

import (
	"encoding/base64"
	"errors"
	"fmt"
	"testing"
)

func TestReviewTeam(t *testing.T) {
	const viewer = "system:serviceaccount:shop:isthmus-viewer"
	for _, tt := range []struct {
		reason, audience, user, extra string
		lifetime                      int
		valid                         bool
	}{
		{"the viewer's account", teamAudience, viewer, "x", 600, true},
		{"the default account", teamAudience, "system:serviceaccount:shop:default", "x", 600, true},
		{"a token that would outlast a revocation", teamAudience, viewer, "x", 601, false},
		{"a token for the API server", "https://kubernetes.default.svc", viewer, "x", 600, false},
		{"a token that a pod has mounted", teamAudience, "system:serviceaccount:shop:default", podName, 600, false},
		{"a workload's account", teamAudience, "system:serviceaccount:shop:web", "x", 600, false},
		{"a user with a similar name", teamAudience, "shop:default", "x", 600, false},
	} {
		status := fmt.Sprintf(`{"authenticated":true,"audiences":[%q],"user":{"username":%q,"extra":{%q:["a"]}}}`, tt.audience, tt.user, tt.extra)
		c := authenticationAPI(t, map[string][2]string{"/apis/authentication.k8s.io/v1/tokenreviews": {"TokenReview", status}})
		claims := base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"iat":1000,"exp":%d}`, 1000+tt.lifetime))
		namespace, expires, err := c.ReviewTeam(t.Context(), "h."+claims+".s")
		if tt.valid && (err != nil || namespace != "shop" || expires.Unix() != 1600) || !tt.valid && !errors.Is(err, ErrToken) {
			t.Errorf("%s: %q until %v, %v; valid: want %t", tt.reason, namespace, expires, err, tt.valid)
		}
	}
}
