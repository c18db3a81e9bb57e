package bootstrap

import (
	"slices"
	"time"

	xdscorev3 "github.com/cncf/xds/go/xds/core/v3"
	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	metricsv3 "github.com/envoyproxy/go-control-plane/envoy/config/metrics/v3"
	inputv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/common_inputs/stats/v3"
	sinkv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/stat_sinks/open_telemetry/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
)

const (
	// FlushEvery is how often the agent has Envoy tell what it has counted: it does so when it is asked for any statistics, and never
	// by itself. So the last calls before its end are not lost.
	FlushEvery = 2 * time.Second
	// flushDefault is how much time Envoy takes to pass from one such question to the next.
	flushDefault = 5 * time.Second
	// forgetAfter is how long it remembers what does not move: once to twice as long. The agent has the sums.
	forgetAfter = 5 * time.Minute
	// flushedAtOnce bounds a message: a statistic has some 600 bytes.
	flushedAtOnce = 1000
)

// sink tells the agent what was counted of calls since the last time (see package mesh/traffic), and nothing else: what has not moved is
// left out.
func sink(kind mesh.ProxyKind) *metricsv3.StatsSink {
	scopes := []string{traffic.SourceScope, traffic.DestinationScope}
	if kind == mesh.EastWest {
		scopes = []string{traffic.GatewayScope}
	}
	counted := map[string]*xdsmatcherv3.Matcher_OnMatch{}
	for _, scope := range scopes {
		for _, m := range append(slices.Clone(traffic.Measures), denial.Measure) {
			name := scope + "." + string(m)
			counted[name] = does(&sinkv3.SinkConfig_ConversionAction{MetricName: name})
		}
	}
	return &metricsv3.StatsSink{
		Name: "envoy.stat_sinks.open_telemetry",
		ConfigType: &metricsv3.StatsSink_TypedConfig{TypedConfig: pack(&sinkv3.SinkConfig{
			ProtocolSpecifier: &sinkv3.SinkConfig_GrpcService{GrpcService: &corev3.GrpcService{TargetSpecifier: &corev3.GrpcService_EnvoyGrpc_{
				EnvoyGrpc: &corev3.GrpcService_EnvoyGrpc{ClusterName: mesh.AgentCluster},
			}}},
			ReportCountersAsDeltas: true, ReportHistogramsAsDeltas: true, MaxDataPointsPerRequest: flushedAtOnce,
			CustomMetricConversions: &xdsmatcherv3.Matcher{
				MatcherType: &xdsmatcherv3.Matcher_MatcherTree_{MatcherTree: &xdsmatcherv3.Matcher_MatcherTree{
					Input:    typed("name", &inputv3.StatFullNameMatchInput{}),
					TreeType: &xdsmatcherv3.Matcher_MatcherTree_PrefixMatchMap{PrefixMatchMap: &xdsmatcherv3.Matcher_MatcherTree_MatchMap{Map: counted}},
				}},
				OnNoMatch: does(&sinkv3.SinkConfig_DropAction{}),
			},
		})},
	}
}

func does(action proto.Message) *xdsmatcherv3.Matcher_OnMatch {
	return &xdsmatcherv3.Matcher_OnMatch{OnMatch: &xdsmatcherv3.Matcher_OnMatch_Action{Action: typed("action", action)}}
}

func typed(name string, m proto.Message) *xdscorev3.TypedExtensionConfig {
	return &xdscorev3.TypedExtensionConfig{Name: name, TypedConfig: pack(m)}
}
