package translate

import (
	"crypto/sha256"
	"fmt"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_mutation/v3"
	luav3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/lua/v3"
	codecv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/upstream_codec/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"

	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
)

// Every listener that routes requests has the retry budget's filters, disabled, and routes that need them enable them.
// Envoy keeps several copies of a listener's script, so listeners have only a loader. The script is in the virtual hosts that use it.

// budgetLoader runs the script once per worker thread. Envoy keeps calling the loader's functions after the script has
// redefined their names.
const budgetLoader = `local q, r
function envoy_on_request(h)
if not q then loadstring(h:virtualHost():metadata():get("script"))() q, r = envoy_on_request, envoy_on_response end
q(h)
end
function envoy_on_response(h) r(h) end`

// sentFilter passes a value to the script that Lua cannot read: see [resilience.Budget].
const sentFilter, sentHeader = "isthmus.sent", ownHeaders + "sent"

var (
	budgetScript = resilience.Budget().GetDefaultSourceCode().GetInlineString()
	budgetHost   = rule.Encode(&routev3.VirtualHost{
		Metadata: metadata(resilience.BudgetName, map[string]string{"script": budgetScript}), IncludeIsTimeoutRetryHeader: true,
	})
	// budgetFilters are a router's upstream filters, which see every attempt of a request.
	budgetFilters = []*hcmv3.HttpFilter{bytesSentFilter(), budgetFilter(), httpFilter("envoy.filters.http.upstream_codec", &codecv3.UpstreamCodec{})}
)

func bytesSentFilter() *hcmv3.HttpFilter {
	f := httpFilter(sentFilter, &mutationv3.HeaderMutation{
		Mutations: &mutationv3.Mutations{RequestMutations: setHeader(sentHeader, "%UPSTREAM_HEADER_BYTES_SENT%")},
	})
	f.Disabled = true
	return f
}

func budgetFilter() *hcmv3.HttpFilter {
	sum := sha256.Sum256([]byte(budgetScript))
	f := httpFilter(resilience.BudgetName, &luav3.Lua{
		DefaultSourceCode: &corev3.DataSource{Specifier: &corev3.DataSource_InlineString{InlineString: budgetLoader}},
		SharedVmId:        fmt.Sprintf("%x", sum[:6]), // a release with another script needs another VM
		ClearRouteCache:   no(),
	})
	f.Disabled = true
	return f
}

// writeBudgetScript appends the script to a virtual host if one of its routes uses it.
func writeBudgetScript(l *linker, routes []Linked) {
	if slices.ContainsFunc(routes, func(r Linked) bool { return r.budgetContext(true) != nil }) {
		l.fragment(budgetHost)
	}
}
