package translate

import (
	"crypto/sha256"
	"fmt"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	luav3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/lua/v3"
	codecv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/upstream_codec/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"

	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
)

// Every listener that routes requests has the retry budget's filter, disabled, and routes that retry responses enable it.
// Envoy keeps several copies of a listener's script, so listeners have only a loader. The script is in the virtual hosts that use it.

// budgetLoader runs the script once per worker thread. The script redefines envoy_on_response.
const budgetLoader = `local run
function envoy_on_response(h)
if not run then loadstring(h:virtualHost():metadata():get("script"))() run = envoy_on_response end
run(h)
end`

var (
	budgetScript = resilience.Budget().GetDefaultSourceCode().GetInlineString()
	budgetHost   = rule.Encode(&routev3.VirtualHost{Metadata: metadata(resilience.BudgetName, map[string]string{"script": budgetScript})})
	// budgetFilters are a router's upstream filters, which see every attempt of a request.
	budgetFilters = []*hcmv3.HttpFilter{budgetFilter(), httpFilter("envoy.filters.http.upstream_codec", &codecv3.UpstreamCodec{})}
)

func budgetFilter() *hcmv3.HttpFilter {
	sum := sha256.Sum256([]byte(budgetScript))
	f := httpFilter(resilience.BudgetName, &luav3.Lua{
		DefaultSourceCode: &corev3.DataSource{Specifier: &corev3.DataSource_InlineString{InlineString: budgetLoader}},
		SharedVmId:        fmt.Sprintf("%x", sum[:6]), // a release with another script needs another VM
	})
	f.Disabled = true
	return f
}

// writeBudgetScript appends the script to a virtual host if one of its routes retries responses.
func writeBudgetScript(l *linker, routes []Linked) {
	if slices.ContainsFunc(routes, func(r Linked) bool { return r.Rule.Answers != nil }) {
		l.fragment(budgetHost)
	}
}
