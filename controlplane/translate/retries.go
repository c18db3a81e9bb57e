package translate

import (
	"math"
	"slices"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/types/known/structpb"

	"isthmus.dev/isthmus/controlplane/internal/podslot"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
)

// A route's retry policy is compiled without its destinations. This file adds the limits that depend on them.
// See docs/design/routing.md#retries.

// dnsRetries is the default for a DNS name, whose number of addresses only Envoy knows. It is Istio's default.
const dnsRetries = 2

// repeatOnce is the budget filter's context for a route without retries of its own.
var repeatOnce = rule.Encode(resilience.BudgetContext(&resilience.Retries{Attempts: 1, On: "reset"}))

// cutRetry gives [resilience.CutHeader] a value that only routes with their own retries act on, if the request was already a retry.
func cutRetry() *hcmv3.ResponseMapper {
	retry := &accesslogv3.HeaderFilter{Header: &routev3.HeaderMatcher{
		Name:                 envoyHeaders + "attempt-count",
		HeaderMatchSpecifier: &routev3.HeaderMatcher_RangeMatch{RangeMatch: &typev3.Int64Range{Start: 2, End: math.MaxInt32}},
	}}
	filter := &accesslogv3.AccessLogFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_HeaderFilter{HeaderFilter: retry}}
	m := marked(both(flagged("UC"), filter), resilience.CutHeader)
	m.HeadersToAdd[0].Header.Value = "retry"
	return m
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

// nearestIsAlone reports whether the nearest clusters have a single endpoint, and the next ones can take its requests.
// Package build links a host again when a result of [podslot.Ready] changes.
func (h *Host) nearestIsAlone(p mesh.Port, rules rule.Effective) bool {
	if len(h.Exporters) < 2 || !p.CarriesHTTP() {
		return false
	}
	r, limits := h.ranking(rules, p.ForRequests(), ""), h.boundaries(rules)
	all := slices.DeleteFunc(h.exporters(), func(e *Exporter) bool {
		return e.Lost || e.Drained || e.outside(limits) || !slices.Contains(e.Ports, p.Number) || podslot.Ready(e.Backends, e.Remote) == 0
	})
	if len(all) < 2 || r.lb != nil && len(r.lb.Distribute) > 0 {
		return false
	}
	byRank := func(a, b *Exporter) int { return r.distanceOf(a, "", "").compare(r.distanceOf(b, "", "")) }
	slices.SortFunc(all, byRank)
	mayDeny := func(e *Exporter) bool { return e.policies != nil && byRank(e, all[1]) == 0 }
	return podslot.Ready(all[0].Backends, all[0].Remote) == 1 && byRank(all[0], all[1]) < 0 && !slices.ContainsFunc(all, mayDeny)
}

// leaveAtOnce makes each retry use the next priority. The only repetition would otherwise go to the endpoint that just failed.
var leaveAtOnce = func() rule.Fragment {
	once, _ := resilience.Policies(&resilience.Retries{Attempts: 1})
	return rule.Encode(&routev3.RouteAction{RetryPolicy: &routev3.RetryPolicy{RetryPriority: once.RetryPriority}})
}()

// writeRetries adapts the retry policy in the action for safe or for other methods.
func (r *Linked) writeRetries(l *linker, safe bool) {
	if n := r.externalRetries(); n > 0 {
		l.fragment(rule.Encode(&routev3.RouteAction{RetryPolicy: &routev3.RetryPolicy{NumRetries: u32(n)}}))
	}
	if safe && r.retriesByDefault() && !slices.ContainsFunc(r.Targets, func(to Resolved) bool { return !to.alone }) {
		l.fragment(leaveAtOnce)
	}
}

func (r *Linked) retriesByDefault() bool { return r.Rule.Answers == nil && r.Rule.Idempotent != nil }
