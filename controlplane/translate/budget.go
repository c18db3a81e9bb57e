package translate

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"

	matcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	compositev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/composite/v3"
	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_mutation/v3"
	luav3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/lua/v3"
	codecv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/upstream_codec/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	inputv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
)

// Every listener that routes requests has the retry budget's filters, disabled, and routes that need them enable them.
// Envoy keeps several copies of a listener's script, so listeners have only a loader. The script is in the virtual hosts that use it.

// budgetLoader defines one of the script's two hooks, and runs the script once per worker thread. Envoy keeps calling the
// loader's function after the script has redefined its name.
const budgetLoader = `local f
function %[1]s(h)
if not f then loadstring(h:virtualHost():metadata():get("script"))() f = %[1]s end
f(h)
end`

// sentFilter passes a value to the script that Lua cannot read: see [resilience.Budget]. Routes enable it by this name for the
// listeners of earlier releases, which share their routes with the listener that replaces them.
const sentFilter, sentHeader = "isthmus.sent", ownHeaders + "sent"

var (
	budgetScript = resilience.Budget().GetDefaultSourceCode().GetInlineString()
	// luaLayout matches indentation, blank lines and lines with only a comment, which no virtual host needs.
	luaLayout  = regexp.MustCompile(`(?m)^ *(--.*\n|\n)?`)
	budgetHost = rule.Encode(&routev3.VirtualHost{
		Metadata:                    metadata(resilience.BudgetName, map[string]string{"script": luaLayout.ReplaceAllString(budgetScript, "")}),
		IncludeIsTimeoutRetryHeader: true, IncludeRequestAttemptCount: true,
	})
	// budgetFilters are a router's upstream filters, which see every attempt of a request. Every response counts towards the
	// budget, so its hook always runs.
	budgetFilters = []*hcmv3.HttpFilter{
		budgetFilter(onRetries()), budgetFilter(budgetHook("envoy_on_response")),
		upstreamCodec,
	}
	upstreamCodec = httpFilter("envoy.filters.http.upstream_codec", &codecv3.UpstreamCodec{})
)

// budgetFilter gives both filters one name, so that a route's context enables and reaches both.
func budgetFilter(config proto.Message) *hcmv3.HttpFilter {
	f := httpFilter(resilience.BudgetName, config)
	f.Disabled = true
	return f
}

func budgetHook(name string) *luav3.Lua {
	sum := sha256.Sum256([]byte(name + budgetScript))
	return &luav3.Lua{
		DefaultSourceCode: &corev3.DataSource{Specifier: &corev3.DataSource_InlineString{InlineString: fmt.Sprintf(budgetLoader, name)}},
		SharedVmId:        fmt.Sprintf("%x", sum[:6]), // a release with another script needs another VM
		ClearRouteCache:   no(),
	}
}

// onRetries creates the filters of the request hook for every attempt but the first, which has no limit to check.
func onRetries() *compositev3.Composite {
	sent := &mutationv3.HeaderMutation{Mutations: &mutationv3.Mutations{RequestMutations: setHeader(sentHeader, "%UPSTREAM_HEADER_BYTES_SENT%")}}
	run := &compositev3.ExecuteFilterAction{FilterChain: &compositev3.FilterChainConfiguration{TypedConfig: []*corev3.TypedExtensionConfig{
		{Name: sentFilter, TypedConfig: pack(sent)}, {Name: resilience.BudgetName, TypedConfig: pack(budgetHook("envoy_on_request"))},
	}}}
	attempt := &inputv3.HttpRequestHeaderMatchInput{HeaderName: envoyHeaders + "attempt-count"}
	first := inputMatches(attempt, &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Exact{Exact: "1"}})
	retry := &predicate{MatchType: &matcherv3.Matcher_MatcherList_Predicate_NotMatcher{NotMatcher: first}}
	action := &choice{OnMatch: &matcherv3.Matcher_OnMatch_Action{Action: extension("retry", run)}}
	return &compositev3.Composite{Matcher: firstOf(nil, when(retry, action))}
}

// writeBudgetScript appends the script to a virtual host if one of its routes uses it.
func writeBudgetScript(l *linker, routes []Linked) {
	if slices.ContainsFunc(routes, func(r Linked) bool { return r.budgetContext(true) != nil }) {
		l.fragment(budgetHost)
	}
}
