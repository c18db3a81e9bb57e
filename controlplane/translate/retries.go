package translate

import (
	"math"
	"slices"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/types/known/structpb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
)

// A route's retry policy is compiled without its destinations. This file adds the limits that depend on them.
// See docs/reference/failover.md#retries.

// dnsRetries is the default for a DNS name, whose number of addresses only Envoy knows. It is Istio's default.
const dnsRetries = 2

// repeatOnce is the budget filter's context for a route without retries of its own.
var repeatOnce = rule.Encode(resilience.BudgetContext(&resilience.Retries{Attempts: 1, On: "reset"}))

// cutRetry gives [resilience.CutHeader] a value that only routes with their own retries act on, if the request was already a retry.
func cutRetry() *hcmv3.ResponseMapper {
	m := marked(both(flagged("UC"), retryUpTo(math.MaxInt32-1)), resilience.CutHeader)
	m.HeadersToAdd[0].Header.Value = "retry"
	return m
}

// retryUpTo matches the attempts of a request from the second to last.
func retryUpTo(last int64) *accesslogv3.AccessLogFilter {
	retry := &accesslogv3.HeaderFilter{Header: &routev3.HeaderMatcher{
		Name:                 envoyHeaders + "attempt-count",
		HeaderMatchSpecifier: &routev3.HeaderMatcher_RangeMatch{RangeMatch: &typev3.Int64Range{Start: 2, End: last + 1}},
	}}
	return &accesslogv3.AccessLogFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_HeaderFilter{HeaderFilter: retry}}
}

// budgetContext returns the context of the budget filter for safe or for other methods, or nil if the route needs no filter.
// A default route needs it only for servers without a sidecar, which cannot mark a retry.
func (r *Linked) budgetContext(safe bool) rule.Fragment {
	if safe && r.retriesByDefault() && slices.ContainsFunc(r.Targets, lacksSidecar) && r.externalRetries() != 1 {
		return repeatOnce
	}
	return r.Rule.Answers
}

// externalRetries returns the retries of a route that leads only to external endpoints: what its rule asks for, or enough to try
// each endpoint. It returns 0 if the compiled number applies.
func (r *Linked) externalRetries() uint32 {
	inMesh := func(to Resolved) bool { return to.Host == nil || !to.Host.Plain() }
	if r.Rule.Idempotent == nil || slices.ContainsFunc(r.Targets, inMesh) {
		return 0
	}
	context, compiled := &structpb.Struct{}, &routev3.RouteAction{}
	mustDecode(r.Rule.Answers, context)
	mustDecode(r.Rule.Other, compiled)
	retries := max(1, uint32(context.GetFields()["attempts"].GetNumberValue()))
	for _, to := range r.Targets {
		all := to.Host.Outside.Endpoints
		if slices.ContainsFunc(all, func(e mesh.Endpoint) bool { return e.Zone != all[0].Zone }) {
			return 0 // it takes several attempts to leave a priority
		}
		retries = max(retries, uint32(len(all)-1))
		if r.Rule.Answers == nil && to.Host.Outside.Resolution == mesh.ByName {
			retries = max(retries, dnsRetries)
		}
	}
	return min(retries, compiled.GetRetryPolicy().GetNumRetries().GetValue())
}

// writeRetries adapts the retry policy in the action for safe or for other methods.
func (r *Linked) writeRetries(l *linker, safe bool) {
	if n := r.externalRetries(); n > 0 {
		l.fragment(rule.Encode(&routev3.RouteAction{RetryPolicy: &routev3.RetryPolicy{NumRetries: u32(n)}}))
	}
	if safe && r.retriesByDefault() {
		writeRetryTarget(l, r.Targets)
	}
}

func (r *Linked) retriesByDefault() bool { return r.Rule.Answers == nil && r.Rule.Idempotent != nil }
