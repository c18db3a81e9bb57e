package translate

import (
	"strings"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"isthmus.dev/isthmus/rule/resilience"
)

// filterCalls makes the requests that a filter sends itself fail over like those of an application. They pass no route.
type filterCalls struct {
	policy *corev3.RetryPolicy
	// headers name the retriable response headers, for which policy has no field. Envoy removes them from the request.
	headers []*corev3.HeaderValue
}

// An authorization check may be repeated. A rate limit server would count a repeated request twice.
var repeatableCalls, countedCalls = func() (filterCalls, filterCalls) {
	safe, other := resilience.Policies(&resilience.Retries{Attempts: resilience.TriesInPriority, On: "connect-failure"})
	return filterCallsLike(safe), filterCallsLike(other)
}()

const (
	// filterCallPause leaves time to fail over within the 50 ms for which a request waits for a rate limit server.
	filterCallPause = time.Millisecond
	// noPauseLimit must be out of reach, because Envoy also uses the longest pause as the timeout of each attempt.
	noPauseLimit = 24 * time.Hour
	// filterCallRetries pass three priorities. The pauses keep doubling, so more would delay the fallback when all servers are down.
	filterCallRetries = 3 * resilience.TriesInPriority
)

func filterCallsLike(p *routev3.RetryPolicy) filterCalls {
	policy := &corev3.RetryPolicy{
		RetryOn: p.RetryOn, NumRetries: u32(filterCallRetries), HostSelectionRetryMaxAttempts: p.HostSelectionRetryMaxAttempts,
		RetryBackOff: &corev3.BackoffStrategy{BaseInterval: duration(filterCallPause), MaxInterval: duration(noPauseLimit)},
		RetryPriority: &corev3.RetryPolicy_RetryPriority{
			Name:       p.RetryPriority.Name,
			ConfigType: &corev3.RetryPolicy_RetryPriority_TypedConfig{TypedConfig: p.RetryPriority.GetTypedConfig()},
		},
	}
	for _, predicate := range p.RetryHostPredicate {
		policy.RetryHostPredicate = append(policy.RetryHostPredicate, &corev3.RetryPolicy_RetryHostPredicate{
			Name: predicate.Name, ConfigType: &corev3.RetryPolicy_RetryHostPredicate_TypedConfig{TypedConfig: predicate.GetTypedConfig()},
		})
	}
	var names []string
	for _, h := range p.RetriableHeaders {
		names = append(names, h.Name)
	}
	return filterCalls{policy, []*corev3.HeaderValue{{Key: "x-envoy-retriable-header-names", Value: strings.Join(names, ",")}}}
}

// grpc returns the settings for a gRPC server behind an Envoy cluster.
func (c filterCalls) grpc(cluster string) *corev3.GrpcService {
	return &corev3.GrpcService{
		TargetSpecifier: &corev3.GrpcService_EnvoyGrpc_{EnvoyGrpc: &corev3.GrpcService_EnvoyGrpc{ClusterName: cluster}},
		RetryPolicy:     c.policy, InitialMetadata: c.headers,
	}
}
