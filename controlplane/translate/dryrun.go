package translate

import (
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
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

// dryRunLogs log and count each request or connection that a dry-run policy would deny. One that both an ALLOW and a DENY policy
// would deny counts once.
func dryRunLogs(what string, calls side) []*accesslogv3.AccessLog {
	filter := rbacFilter
	if what == connectionLine {
		filter = networkRBACFilter
	}
	log := func(prefix, why string) *accesslogv3.AccessLog {
		denied := &matcherv3.ValueMatcher{MatchPattern: &matcherv3.ValueMatcher_StringMatch{
			StringMatch: &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Exact{Exact: "denied"}},
		}}
		return policyLog("isthmus."+prefix+"log", "dry-run: would deny ("+why+")", what, filter, prefix+"shadow_engine_result", denied)
	}
	denyRule := "%DYNAMIC_METADATA(" + filter + ":" + dryRunDenyPrefix + "shadow_effective_policy_id)%"
	deny, allow := log(dryRunDenyPrefix, denyRule), log(dryRunAllowPrefix, "no dry-run ALLOW rule matches")
	either := &accesslogv3.AccessLogFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_OrFilter{
		OrFilter: &accesslogv3.OrFilter{Filters: []*accesslogv3.AccessLogFilter{deny.Filter, allow.Filter}},
	}}
	tags := calls.and(tag(denial.TagDryRun, denyRule))
	if what == requestLine {
		tags = append(tags, tag(traffic.TagGRPC, "%GRPC_STATUS_NUMBER%"))
	}
	return []*accesslogv3.AccessLog{deny, allow, denialLog(calls.scope, either, tags)}
}
