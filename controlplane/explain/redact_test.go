package explain

import (
	"strings"
	"testing"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
)

func TestMismatchShowsNoCredential(t *testing.T) {
	exact := &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Exact{Exact: "hunter2"}}
	for name, shown := range map[string]bool{"api-key": false, "user": true} {
		parameter, _ := matchParameter(&routev3.QueryParameterMatcher{
			Name: name, QueryParameterMatchSpecifier: &routev3.QueryParameterMatcher_StringMatch{StringMatch: exact},
		}, request{})
		header, _ := matchHeader(&routev3.HeaderMatcher{
			Name: name, TreatMissingHeaderAsEmpty: true, HeaderMatchSpecifier: &routev3.HeaderMatcher_StringMatch{StringMatch: exact},
		}, request{})
		guessed, _ := matchHeader(&routev3.HeaderMatcher{
			Name: name, HeaderMatchSpecifier: &routev3.HeaderMatcher_StringMatch{StringMatch: exact},
		}, request{headers: map[string][]string{name: {"guess"}}})
		for _, why := range []string{parameter, header, guessed} {
			if strings.Contains(why, "hunter2") != shown {
				t.Errorf("%s: %s", name, why)
			}
		}
	}
}
