package translate

import (
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"isthmus.dev/isthmus/rule"
)

// Policies with the annotation istio.io/dry-run are shadow rules of the filter that would enforce them. Envoy records
// their result in statistics and request metadata under these prefixes, which are Istio's.
const (
	dryRunDenyPrefix  = "istio_dry_run_deny_"
	dryRunAllowPrefix = "istio_dry_run_allow_"
)

const networkRBACFilter = "envoy.filters.network.rbac"

// dryRunOf returns the policies of a dry-run effect; AUDIT has none.
func dryRunOf(g rule.Guard, effect rule.Effect) []*rule.Access {
	if effect == "" {
		return nil
	}
	return g.Of(effect)
}

// dryRunLogs write a line to the sidecar's log for each request or connection that a dry-run policy would deny.
func dryRunLogs(what string) []*accesslogv3.AccessLog {
	filter := rbacFilter
	if what == connectionLine {
		filter = networkRBACFilter
	}
	var out []*accesslogv3.AccessLog
	log := func(prefix, why string) {
		denied := &matcherv3.ValueMatcher{MatchPattern: &matcherv3.ValueMatcher_StringMatch{
			StringMatch: &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Exact{Exact: "denied"}},
		}}
		out = append(out, policyLog("isthmus."+prefix+"log", "dry-run: would deny ("+why+")", what, filter, prefix+"shadow_engine_result", denied))
	}
	log(dryRunDenyPrefix, "%DYNAMIC_METADATA("+filter+":"+dryRunDenyPrefix+"shadow_effective_policy_id)%")
	log(dryRunAllowPrefix, "no dry-run ALLOW rule matches")
	return out
}
