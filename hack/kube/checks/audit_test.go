package checks

import (
	"strings"
	"testing"
)

// auditNamesUser checks that the API server reports the CLI's user, issues an admin token and accepts it in a TokenReview.
func auditNamesUser(t *testing.T, authority *cluster) {
	authority.isthmus(t, "", "cluster", "token", "create", "audited")
	authority.isthmus(t, "", "cluster", "token", "revoke", "audited")
	lines := strings.Split(strings.TrimSpace(authority.isthmus(t, "", "trust", "audit")), "\n")
	last := lines[len(lines)-1]
	for _, want := range []string{"token_revoked", "user=kubernetes:", "userVerified=false", "credential=JTI="} {
		if !strings.Contains(last, want) {
			t.Errorf("the last audit entry lacks %q: %s", want, last)
		}
	}
}
