package config

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	ratelimitconfigv3 "github.com/envoyproxy/go-control-plane/envoy/config/ratelimit/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ratelimit/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/api/crdpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// The shared rate limit server always allows a billion hits per unit. Under a limit of n, each request counts as a billion divided by
// n. A generated configuration would need several clusters to agree on one file. Sending the limit in the descriptor would let
// clients exhaust the server's memory. The local limit applies only when the server does not respond, or it would deny requests that
// the server allows.

// Bounds of how long a request waits for the server that counts.
const (
	counterTimeout        = 50 * time.Millisecond
	longestCounterTimeout = time.Second
)

var silences = map[crdpb.OnFailure]rule.Silence{crdpb.OnFailure_local: rule.CountAlone, crdpb.OnFailure_allow: rule.LetAll, crdpb.OnFailure_deny: rule.LetNone}

// counting is what the limits of one object ask a server; nil: each sidecar counts for itself.
type counting struct {
	to     *rule.Counter
	filter *ratelimitv3.RateLimit
}

// counting reads which server counts, and how it is asked.
func (m *maker) counting(s *crdpb.Shared) *counting {
	if s == nil {
		return nil
	}
	at := []any{"spec", "shared", "server"}
	c := &counting{to: &rule.Counter{Origin: m.origin(at...), Silence: silences[s.OnFailure]}}
	host, port, err := net.SplitHostPort(s.Server)
	number, numberErr := strconv.ParseUint(port, 10, 16)
	if err != nil || numberErr != nil || number == 0 || !isHostName(host) {
		m.invalid(at, "%q is not a fully qualified service name with a port", s.Server)("for example ratelimit.shop.%s:8081", mesh.ClusterSetDomain)
	}
	c.to.Server = rule.Target{Origin: c.to.Origin, Host: mesh.Host(host), Port: uint32(number)}
	timeout := cmp.Or(s.Timeout, durationpb.New(counterTimeout))
	if t := timeout.AsDuration(); t < time.Millisecond || t > longestCounterTimeout {
		m.invalid([]any{"spec", "shared", "timeout"}, "%s is not between 1ms and %s", t, longestCounterTimeout)("requests wait this long when the server is unresponsive; remove timeout to use the default, %s", counterTimeout)
	}
	c.filter = &ratelimitv3.RateLimit{
		Domain: crdpb.LimitDomain, Timeout: timeout, MetadataNamespace: "isthmus.counted " + m.item.Namespace + "/" + m.item.Name,
		FailureModeDeny: c.to.Silence == rule.LetNone, StatusOnError: &typev3.HttpStatus{Code: typev3.StatusCode_TooManyRequests},
		RateLimitedAsResourceExhausted: true, EnableRetryAfterHeader: true,
		RateLimitService: &ratelimitconfigv3.RateLimitServiceConfig{TransportApiVersion: corev3.ApiVersion_V3, GrpcService: &corev3.GrpcService{
			TargetSpecifier: &corev3.GrpcService_EnvoyGrpc_{EnvoyGrpc: &corev3.GrpcService_EnvoyGrpc{Authority: host}},
		}},
	}
	return c
}

// add has the server count one limit, under what actions say.
//
// The server has one configuration for everybody (crdpb.LimitServerConfig): a request weighs so much that as many of them as may pass are the
// most that it lets through.
func (c *counting) add(l *crdpb.Limit, actions []*routev3.RateLimit_Action) {
	actions = slices.Clone(actions)
	for i := len(l.GetPer()); i < maxKeysPer; i++ {
		actions = append(actions, byValue(perKey(i), nothing))
	}
	c.filter.RateLimits = append(c.filter.RateLimits, &routev3.RateLimit{
		Actions:    append(actions, byValue("unit", l.GetUnit().String())),
		HitsAddend: &routev3.RateLimit_HitsAddend{Number: wrapperspb.UInt64(crdpb.LimitCapacity / uint64(l.GetRequests()))},
	})
}

func byValue(key, value string) *routev3.RateLimit_Action {
	return &routev3.RateLimit_Action{ActionSpecifier: &routev3.RateLimit_Action_GenericKey_{GenericKey: &routev3.RateLimit_Action_GenericKey{DescriptorKey: key, DescriptorValue: value}}}
}

// silent finds requests about which the server has said nothing, silence names them.
func (c *counting) silent() *routev3.RateLimit_Action {
	return byMetadata("counted", c.filter.MetadataNamespace, "domain")
}

func (c *counting) silence() *commonv3.RateLimitDescriptor_Entry {
	return &commonv3.RateLimitDescriptor_Entry{Key: "counted", Value: nothing}
}

// done gives the server with all that it is asked.
func (c *counting) done() *rule.Counter {
	if c == nil {
		return nil
	}
	c.to.Asks = rule.Encode(c.filter)
	return c.to
}
