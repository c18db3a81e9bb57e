package kubernetes

import "testing"

func TestJoinTokenGrantsNoNamespacesByDefault(t *testing.T) {
	if got := (&cluster{}).Settings().DefaultNamespaces; len(got) > 0 {
		t.Errorf("a join token without --namespaces grants %q", got)
	}
}
