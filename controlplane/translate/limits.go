package translate

import (
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	ratelimitconfigv3 "github.com/envoyproxy/go-control-plane/envoy/config/ratelimit/v3"
	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_mutation/v3"
	headersv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_to_metadata/v3"
	localv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/local_ratelimit/v3"
	sharedv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ratelimit/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds/xdsname"
)

// limitFilter bounds the requests that policies have let in.
const limitFilter = "isthmus.limit"

// remembered is how many callers a limit tells apart at a time: of more the one that was not heard of for longest begins anew.
const remembered = 10_000

// limited is what all limits of a sidecar have in common. Requests that none of them means are not counted: their bucket is the
// largest there is.
var limited = rule.Encode(&localv3.LocalRateLimit{
	StatPrefix:                      "limits",
	TokenBucket:                     &typev3.TokenBucket{MaxTokens: 1<<32 - 1, TokensPerFill: wrapperspb.UInt32(1<<32 - 1), FillInterval: durationpb.New(1e9)},
	AlwaysConsumeDefaultTokenBucket: wrapperspb.Bool(false),
	FilterEnabled:                   always100(), FilterEnforced: always100(),
	MaxDynamicDescriptors: wrapperspb.UInt32(remembered), RateLimitedAsResourceExhausted: true,
})

// told has a sidecar say in its answers how much is left: of what it counts itself, not of what it counts in the place of a server.
var told = rule.Encode(&localv3.LocalRateLimit{EnableXRatelimitHeaders: ratelimitv3.XRateLimitHeadersRFCVersion_DRAFT_VERSION_03})

func always100() *corev3.RuntimeFractionalPercent {
	return &corev3.RuntimeFractionalPercent{DefaultValue: &typev3.FractionalPercent{Numerator: 100}}
}

// limits are the filters that count requests to a workload behind these services. Some read what tells callers apart, the others count:
// first the sidecar by itself, then the servers for everybody, then the sidecar in the place of those that do not answer.
func limits(g rule.Guard, services []*mesh.Service) []*corev3.TypedExtensionConfig {
	var claims, reads, own, instead rule.Fragment
	var servers []*corev3.TypedExtensionConfig
	counts := counter(g, services)
	for _, a := range g.Said {
		if a.Shared != nil && counts {
			continue // it would ask itself about being asked
		}
		for _, l := range a.Limits {
			claims, reads = append(claims, l.Claims...), append(reads, l.Reads...)
			if a.Shared == nil {
				own = append(own, l.Counts...)
			} else {
				instead = append(instead, l.Counts...) // none where that is not wanted
			}
		}
		if a.Shared != nil {
			servers = append(servers, askedToCount(a.Shared))
		}
	}
	var out []*corev3.TypedExtensionConfig
	add := func(name string, as proto.Message, parts ...rule.Fragment) {
		if len(parts[0]) > 0 {
			out = append(out, &corev3.TypedExtensionConfig{Name: name, TypedConfig: encoded(as, slices.Concat(parts...))})
		}
	}
	add("envoy.filters.http.header_mutation", &mutationv3.HeaderMutation{}, claims)
	add("envoy.filters.http.header_to_metadata", &headersv3.Config{}, reads)
	add(xdsname.LocalLimit, &localv3.LocalRateLimit{}, own, limited, told)
	out = append(out, servers...)
	add("isthmus.instead", &localv3.LocalRateLimit{}, instead, limited)
	return out
}

// counter tells whether a workload is behind a server that counts for one of its limits.
func counter(g rule.Guard, services []*mesh.Service) bool {
	return slices.ContainsFunc(g.Said, func(a *rule.Access) bool {
		return a.Shared != nil && slices.ContainsFunc(services, func(s *mesh.Service) bool {
			host := a.Shared.Server.Host
			return host == s.Name.LocalHost() || host == s.Name.ClusterSetHost()
		})
	})
}

// askedToCount completes the filter that asks a server: where it is.
func askedToCount(c *rule.Counter) *corev3.TypedExtensionConfig {
	server := countedCalls.grpc(ClusterName(c.Server.Port, "", c.Server.Host))
	where := rule.Encode(&sharedv3.RateLimit{RateLimitService: &ratelimitconfigv3.RateLimitServiceConfig{GrpcService: server}})
	return &corev3.TypedExtensionConfig{Name: c.Object.String(), TypedConfig: encoded(&sharedv3.RateLimit{}, slices.Concat(c.Asks, where))}
}
