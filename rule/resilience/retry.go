package resilience

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	previoushostsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/retry/host/previous_hosts/v3"
	previousprioritiesv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/retry/priority/previous_priorities/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
)

// UnreachedHeader marks an answer that a server sidecar made because it could not reach its application, or did not admit
// the caller: the request was not seen by the application, so that any method may be retried. Sidecars strip it from what
// applications send.
const UnreachedHeader = "x-isthmus-unreached"

// CutHeader marks one that it made because the application went away under the request: one of a method that may be
// repeated is repeated elsewhere. Its value is "1" only for a first attempt, and the default policy retries no other.
const CutHeader = "x-isthmus-cut"

// Conditions of the default retry policy. What an application answers is its own affair: its 503 is not retried unless a
// rule asks. A request that may have reached the application is repeated only if its method is safe (RFC 9110 §9.2.1):
// PUT and DELETE may be repeated by their meaning, but what they answer the second time is another thing.
const (
	unsentRetryOn = "connect-failure,refused-stream,reset-before-request,retriable-headers"
	safeRetryOn   = unsentRetryOn + ",reset"
	// askedRetryOn is added where a rule asks for retries without saying when: the rest of the API's default (Istio,
	// HTTPRetry.retryOn).
	askedRetryOn = "unavailable,cancelled"
	// IdempotentMethods are those repeated though they may have reached the application, as a regular expression.
	IdempotentMethods = "GET|HEAD|OPTIONS|TRACE"
	// TriesInPriority is the fewest attempts that a request makes before it leaves a priority; see [Retries.triesInPriority].
	// Envoy chooses the next priority only at multiples of that number, and a request gets "no healthy upstream" if the
	// chosen priority is ejected in between. LocalFailures is therefore a multiple.
	TriesInPriority = 2
	// defaultTries lets a request pass three dead endpoints without leaving their priority.
	defaultTries = LocalFailures
	// Own zone, own cluster, nearest cluster, next cluster: a request survives that all of the first three are dead.
	defaultAttempts = 3 * defaultTries
	// Pauses between tries: what failed is another endpoint than what is tried next.
	retryPause     = 5 * time.Millisecond
	longRetryPause = 50 * time.Millisecond
	// longDefaultPause keeps the time short for which a request is bound to a chosen priority.
	longDefaultPause = 10 * time.Millisecond
	// reselections is how often Envoy picks again to find an endpoint that the request has not tried. LEAST_REQUEST favours
	// dead endpoints, which have no active requests, so it needs many. With the first pick they make a prime number, so that
	// round robin still advances when all endpoints have been tried.
	reselections = 100
)

// conditions are Envoy's (x-envoy-retry-on and x-envoy-retry-grpc-on).
var conditions = []string{
	"5xx", "gateway-error", "reset", "reset-before-request", "connect-failure", "envoy-ratelimited", "retriable-4xx",
	"refused-stream", "retriable-status-codes", "retriable-headers", "http3-post-connect-failure",
	"cancelled", "deadline-exceeded", "internal", "resource-exhausted", "unavailable",
}

// Conditions are the words that a list of conditions may have, beside status codes.
func Conditions() []string { return slices.Clone(conditions) }

// Retries is what a rule says of them. On is a comma-separated list of conditions and status codes; empty means those of
// the API's default. The conditions of the default policy always apply too.
type Retries struct {
	Attempts uint32 // how often a request that reached an application may be repeated; 0: no retries at all
	PerTry   time.Duration
	On       string
	// Pause is the base of pauses that are random and grow, to ten times as much; 0: one that suits a retry elsewhere.
	Pause time.Duration
	// Stay keeps retries in the priority of the first try: in its zone while that has endpoints.
	Stay bool
	// Again lets a retry go to an endpoint that was tried.
	Again bool
}

// conditions are those of r, one by one.
func (r *Retries) conditions() []string {
	all := strings.Split(cmp.Or(r.On, askedRetryOn), ",")
	for i := range all {
		all[i] = strings.TrimSpace(all[i])
	}
	return all
}

// Policies returns a route's retry policy for safe methods and the one for all others. r is nil if the route sets no
// retries. Both results are nil if it turns them off.
//
// A rule's conditions and attempts are added to the default ones, so that a rule never weakens failover. Envoy has a single
// counter for both. A route must therefore also pass [BudgetContext] to the filter [Budget], which enforces r.Attempts for
// requests that reached an application.
func Policies(r *Retries) (idempotent, other *routev3.RetryPolicy) {
	cut := present(CutHeader)
	switch {
	case r == nil:
		cut.HeaderMatchSpecifier = &routev3.HeaderMatcher_StringMatch{
			StringMatch: &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Exact{Exact: "1"}},
		}
		unasked := &Retries{Attempts: defaultAttempts}
		idempotent, other = unasked.policy(safeRetryOn, defaultAttempts), unasked.policy(unsentRetryOn, defaultAttempts)
		idempotent.RetryBackOff.MaxInterval, other.RetryBackOff.MaxInterval = duration(longDefaultPause), duration(longDefaultPause)
	case r.Attempts == 0:
		return nil, nil
	default:
		on, retries := cmp.Or(r.On, askedRetryOn), r.Attempts+r.failoverAttempts()
		idempotent, other = r.policy(safeRetryOn+","+on, retries), r.policy(unsentRetryOn+","+on, retries)
	}
	idempotent.RetriableHeaders = append(idempotent.RetriableHeaders, cut)
	return idempotent, other
}

// failoverAttempts is the number of retries that a request gets in addition to those of its rule. Envoy pauses before each
// of them too. With a long backoff they only suffice to pass three priorities, or a dead service would take minutes to fail.
func (r *Retries) failoverAttempts() uint32 {
	if r.Pause > longRetryPause {
		return 3 * uint32(r.triesInPriority())
	}
	return defaultAttempts
}

func present(header string) *routev3.HeaderMatcher {
	return &routev3.HeaderMatcher{Name: header, HeaderMatchSpecifier: &routev3.HeaderMatcher_PresentMatch{PresentMatch: true}}
}

var previousHosts = pack(&previoushostsv3.PreviousHostsPredicate{})

// triesInPriority returns how many attempts a request makes before it moves to the next priority. Envoy cannot move on only
// when all endpoints have been tried, so this is as many as the retries allow without reaching fewer priorities. Even a
// single retry must be able to leave an application that hangs or resets.
func (r *Retries) triesInPriority() int32 {
	switch {
	case r.Attempts >= defaultAttempts:
		return defaultTries
	case r.Attempts == 1, r.Attempts == 3:
		return int32(r.Attempts)
	}
	return TriesInPriority
}

// policy makes a policy of comma-separated conditions; a number among them is a status code.
func (r *Retries) policy(on string, retries uint32) *routev3.RetryPolicy {
	p := &routev3.RetryPolicy{
		NumRetries:       u32(retries),
		RetryBackOff:     &routev3.RetryPolicy_RetryBackOff{BaseInterval: duration(retryPause), MaxInterval: duration(longRetryPause)},
		RetriableHeaders: []*routev3.HeaderMatcher{present(UnreachedHeader)},
	}
	if r.Pause > 0 {
		p.RetryBackOff = &routev3.RetryPolicy_RetryBackOff{BaseInterval: duration(r.Pause)}
	}
	if !r.Again {
		p.HostSelectionRetryMaxAttempts = reselections
		p.RetryHostPredicate = []*routev3.RetryPolicy_RetryHostPredicate{{
			Name:       "envoy.retry_host_predicates.previous_hosts",
			ConfigType: &routev3.RetryPolicy_RetryHostPredicate_TypedConfig{TypedConfig: previousHosts},
		}}
	}
	if !r.Stay {
		previousPriorities := pack(&previousprioritiesv3.PreviousPrioritiesConfig{UpdateFrequency: r.triesInPriority()})
		p.RetryPriority = &routev3.RetryPolicy_RetryPriority{
			Name:       "envoy.retry_priorities.previous_priorities",
			ConfigType: &routev3.RetryPolicy_RetryPriority_TypedConfig{TypedConfig: previousPriorities},
		}
	}
	if r.PerTry > 0 {
		p.PerTryTimeout = duration(r.PerTry)
	}
	var words []string
	codes := false
	for _, c := range strings.Split(on, ",") {
		c = strings.TrimSpace(c)
		if code, err := strconv.ParseUint(c, 10, 32); err == nil {
			p.RetriableStatusCodes = append(p.RetriableStatusCodes, uint32(code))
		} else if c == "retriable-status-codes" {
			codes = true
		} else if c != "" && c != ratelimited && !slices.Contains(words, c) { // [Budget] stands in for ratelimited
			words = append(words, c)
		}
	}
	if codes && len(p.RetriableStatusCodes) == 0 {
		p.RetriableStatusCodes = []uint32{503}
	}
	if len(p.RetriableStatusCodes) > 0 {
		words = append(words, "retriable-status-codes")
	}
	p.RetryOn = strings.Join(words, ",")
	return p
}
