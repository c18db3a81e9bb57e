package mesh

import (
	"strings"
	"testing"
)

func TestIndexFollowsChangesOfMembers(t *testing.T) {
	var index MemberIndex
	for _, members := range []string{"a b c", "a b c d", "a c d", "d", "", "c b a"} {
		trust := &Trust{}
		for name := range strings.FieldsSeq(members) {
			trust.Members = append(trust.Members, Member{Name: ClusterName(name)})
		}
		for _, name := range []ClusterName{"b", "d", "a", "c", "x"} {
			want, member := trust.Member(name)
			if got, ok := index.Member(trust, name); got != want || ok != member {
				t.Errorf("%s among %q: got %v, %v; want %v, %v", name, members, got, ok, want, member)
			}
		}
	}
}
