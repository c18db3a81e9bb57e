package config

import (
	"slices"
	"strconv"
	"strings"

	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/rule/resilience"
)

const maxAttempts = 100

// retryFields are those of a VirtualService that say when a request is tried again.
var retryFields = []field{
	{path: "spec.http.retries.attempts", standard: "2", ours: "error responses are retried only if `retries` is set", producer: allow,
		note: "How often a request that reached an application may be repeated. Failover has 12 more retries for attempts that reached none; an external host gets only enough to try each endpoint. `0` turns off both. Importing clusters lower it to at most 5.", test: "translate testdata/rules.txtar"},
	{path: "spec.http.retries.perTryTimeout", standard: "timeout", producer: allow, note: "Importing clusters clamp it to 25 ms–1 min.", test: "translate testdata/rules.txtar"},
	{path: "spec.http.retries.retryOn", standard: "connect-failure,refused-stream,unavailable,cancelled",
		ours: "any list also covers requests that reached no application, and `reset` for GET, HEAD, OPTIONS and TRACE", producer: allow,
		note: "A built-in [retry budget](failover.md#retry-budget) limits retries of error responses.", test: "translate TestRetriesOfAnswers"},
	{path: "spec.http.retries.retryRemoteLocalities", standard: "false", ours: "true: a request moves to the next zone or cluster after two failed attempts (one with `attempts: 1`, three with `attempts: 3`, four with 12 or more)", producer: leave,
		note: "`false` keeps retries in the locality of the first attempt.", test: "rule/resilience TestWhereRetriesGo"},
	{path: "spec.http.retries.retryIgnorePreviousHosts", standard: "true", producer: allow, note: "`false` allows a retry on the endpoint that failed.", test: "rule/resilience TestWhereRetriesGo"},
	{path: "spec.http.retries.backoff", standard: "25ms", ours: "5ms", producer: allow, note: "Base of the exponential backoff with jitter; the maximum is ten times the base. It also delays failover, which gets fewer retries above 50 ms. Importing clusters clamp it to 5 ms–10 s.", test: "rule/resilience TestWhereRetriesGo"},
}

// retries are nil where the rule says nothing of them.
func (m *maker) retries(r *istio.HTTPRetry, at []any) *resilience.Retries {
	if r == nil {
		return nil
	}
	steps := func(s ...any) []any { return append(slices.Clone(at), s...) }
	out := &resilience.Retries{
		On: r.RetryOn, PerTry: m.duration(r.PerTryTimeout, steps("perTryTimeout")...), Pause: m.duration(r.Backoff, steps("backoff")...),
		Stay:  r.RetryRemoteLocalities != nil && !r.RetryRemoteLocalities.Value,
		Again: r.RetryIgnorePreviousHosts != nil && !r.RetryIgnorePreviousHosts.Value,
	}
	if r.Attempts < 0 || r.Attempts > maxAttempts {
		m.invalid(steps("attempts"), "attempts %d is not in 0..%d", r.Attempts, maxAttempts)("use fewer attempts: many retries multiply the load on a failing service")
		return out
	}
	out.Attempts = uint32(r.Attempts)
	if r.RetryOn == "" {
		return out
	}
	for _, c := range strings.Split(r.RetryOn, ",") {
		c = strings.TrimSpace(c)
		code, err := strconv.Atoi(c)
		if slices.Contains(resilience.Conditions(), c) || err == nil && code >= 100 && code <= 599 {
			continue
		}
		fix := m.invalid(steps("retryOn"), "unknown retry condition %q", c)
		if like := hint.Nearest(c, resilience.Conditions(), 1); len(like) > 0 {
			fix("did you mean %q?", like[0])
		} else {
			fix("use a status code, or one of: %s", strings.Join(resilience.Conditions(), ", "))
		}
	}
	return out
}
