package translate

import (
	"cmp"
	"slices"
	"time"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	statsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/stats/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/xds/xdsname"
)

// What Envoy counts of calls, by its access logger that writes statistics. Names and tags are those of package mesh/traffic, which
// reads them again. A tag is formatted for each request and costs each listener 0.4 kB of Envoy's memory (docs/design/telemetry.md#in-envoy): there are few.

// Most statistics of a scope. What peers or applications vary beyond that is not counted, until others have not moved for a while. One of
// requests takes 5 kB (measured).
const (
	mostRequests = 2000
	mostCounters = 8000
	// mostPassed is for gateways, which have a cluster for each slot: four counters of 4,000 at a time.
	mostPassed = 16_000
)

// side is one end of a call, which counts it for what was asked there.
type side struct {
	scope string
	tags  []*statsv3.Config_Tag
	// routed are tags of requests alone.
	routed []*statsv3.Config_Tag
	most   uint32 // counters of the scope; 0: mostCounters
	// slow is the age in milliseconds from which a request has an entry, unless the agent sets another; 0: traffic.LongConnection.
	slow uint32
}

// atCaller counts what a proxy calls. Who answers is what its control plane says of the endpoint (see lbEndpoint), and its certificate.
func atCaller(asked string) side {
	return side{traffic.SourceScope, []*statsv3.Config_Tag{
		tag(traffic.TagService, asked), tag(traffic.TagPeer, "%UPSTREAM_METADATA("+metadataFilter+":"+peerFact+")%"),
		tag(traffic.TagPrincipal, "%UPSTREAM_PEER_URI_SAN%"),
	}, []*statsv3.Config_Tag{tag(traffic.TagRoute, "%ROUTE_NAME%")}, 0, 0}
}

// by is a side where it is known beforehand who answers.
func (s side) by(peer string) side {
	s.tags = slices.Clone(s.tags)
	s.tags[1] = tag(traffic.TagPeer, peer)
	return s
}

// atServer counts what sidecars ask of the application; they say who calls (see introduce.go), and for what.
func atServer(asked string) side {
	return side{traffic.DestinationScope, []*statsv3.Config_Tag{
		tag(traffic.TagService, asked), tag(traffic.TagPeer, "%FILTER_STATE("+saidKey+":PLAIN)%"), tag(traffic.TagPrincipal, "%DOWNSTREAM_PEER_URI_SAN%"),
	}, nil, 0, 0}
}

// unsaid is for connections, in which they cannot say it.
func (s side) unsaid() side {
	return side{scope: s.scope, tags: []*statsv3.Config_Tag{s.tags[0], s.tags[2]}}
}

// unnamed is for callers without a certificate.
func (s side) unnamed() side { return side{scope: s.scope, tags: s.tags[:1]} }

// passed counts the connections through an east-west gateway. Who asks is a stranger there, so only what is served has a name: that of the cluster,
// which is the server's; all else is one.
var passed = side{scope: traffic.GatewayScope, most: mostPassed, tags: []*statsv3.Config_Tag{tag(traffic.TagService, askedFor(mesh.TCP, "%UPSTREAM_CLUSTER%"))}}.connections()

// requests counts those that have ended, and can tell of each.
func (s side) requests(grpc bool) []*accesslogv3.AccessLog {
	tags, protocol := s.and(tag(traffic.TagCode, "%RESPONSE_CODE%"), tag(traffic.TagFlags, "%RESPONSE_FLAGS%")), mesh.HTTP
	tags = append(tags, s.routed...)
	if grpc {
		protocol = mesh.GRPC
		tags = append(tags, tag(traffic.TagGRPC, "%GRPC_STATUS_NUMBER%"))
	}
	return []*accesslogv3.AccessLog{s.optionalLog(traffic.Requests, &statsv3.Config{Histograms: []*statsv3.Config_Histogram{{
		Stat: &statsv3.Config_Stat{Name: string(traffic.Requests), Tags: oneTag(tags)}, Unit: statsv3.Config_Histogram_Milliseconds, ValueFormat: "%DURATION%",
	}}}), s.entries(protocol)}
}

// attempts counts what a router sends on, retries too.
func (s side) attempts() *accesslogv3.AccessLog {
	log := s.optionalLog(traffic.Attempts, &statsv3.Config{Counters: []*statsv3.Config_Counter{one(traffic.Attempts, oneTag(s.tags[:2]))}})
	log.Filter = both(loggedAt(dataaccesslogv3.AccessLogType_UpstreamEnd), log.Filter)
	return log
}

// tagOrder starts with the tags that a client cannot choose. A separator in an SNI or a route's name therefore shifts no other value.
var tagOrder = []string{
	traffic.TagCode, traffic.TagFlags, traffic.TagGRPC, traffic.TagPrincipal, traffic.TagPeer, traffic.TagService, traffic.TagRoute,
}

// oneTag makes Envoy count each HTTP request under one tag instead of six, because it formats, copies and encodes each.
func oneTag(tags []*statsv3.Config_Tag) []*statsv3.Config_Tag {
	byOrder := func(a, b *statsv3.Config_Tag) int {
		return slices.Index(tagOrder, a.Name) - slices.Index(tagOrder, b.Name)
	}
	var names, formats []string
	for _, t := range slices.SortedStableFunc(slices.Values(tags), byOrder) {
		names, formats = append(names, t.Name), append(formats, t.ValueFormat)
	}
	return []*statsv3.Config_Tag{tag(xdsname.JoinTags(names, formats))}
}

// optionalLog records requests or attempts when they end, unless the agent has turned the measure off.
func (s side) optionalLog(m traffic.Measure, config *statsv3.Config) *accesslogv3.AccessLog {
	enabled := func(at traffic.Reporter) *accesslogv3.AccessLogFilter {
		return &accesslogv3.AccessLogFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_RuntimeFilter{RuntimeFilter: &accesslogv3.RuntimeFilter{
			RuntimeKey: traffic.RecordKey(at, m), PercentSampled: &typev3.FractionalPercent{Numerator: 100},
			UseIndependentRandomness: true, // cheaper than parsing the request ID
		}}}
	}
	log := s.log(config, dataaccesslogv3.AccessLogType_DownstreamEnd)
	if s.scope == traffic.SourceScope {
		log.Filter = enabled(traffic.Source) // reportStreams and attempts add the moment
	} else {
		log.Filter = both(log.Filter, enabled(traffic.Destination))
	}
	return log
}

// connections counts connections when they reach a server and when they close, and the bytes of short ones. The agent counts
// the bytes of long ones from their entries, see traffic.LongConnection.
func (s side) connections() []*accesslogv3.AccessLog {
	ended := s.and(tag(traffic.TagFlags, "%RESPONSE_FLAGS%"))
	bytes := func(m traffic.Measure, format string) *statsv3.Config_Counter {
		return &statsv3.Config_Counter{Stat: &statsv3.Config_Stat{Name: string(m), Tags: ended}, ValueFormat: format}
	}
	short := s.log(&statsv3.Config{Counters: []*statsv3.Config_Counter{
		bytes(traffic.Sent, "%BYTES_SENT%"), bytes(traffic.Received, "%BYTES_RECEIVED%"),
	}}, dataaccesslogv3.AccessLogType_TcpConnectionEnd)
	short.Filter = both(short.Filter, aged(accesslogv3.ComparisonFilter_LE, traffic.ShortKey))
	return []*accesslogv3.AccessLog{
		s.log(&statsv3.Config{Counters: []*statsv3.Config_Counter{one(traffic.Opened, s.tags)}}, dataaccesslogv3.AccessLogType_TcpUpstreamConnected),
		s.log(&statsv3.Config{Counters: []*statsv3.Config_Counter{one(traffic.Closed, ended)}}, dataaccesslogv3.AccessLogType_TcpConnectionEnd),
		short, s.entries(mesh.TCP, customTag(xdsname.CloseTag, "%DOWNSTREAM_LOCAL_CLOSE_REASON%")),
	}
}

// blockedConnections counts closes by the original destination. An application can vary that freely, so these counters have
// their own limit.
func (s side) blockedConnections() []*accesslogv3.AccessLog {
	tags := s.and(tag(traffic.TagFlags, "%RESPONSE_FLAGS%"), tag(traffic.TagAddress, "%DOWNSTREAM_LOCAL_ADDRESS%"))
	config := &statsv3.Config{Counters: []*statsv3.Config_Counter{one(traffic.Closed, tags)}}
	log := s.log(config, dataaccesslogv3.AccessLogType_TcpConnectionEnd)
	config.StatsScope.SharingName, config.StatsScope.MaxCounters = s.scope+".blocked", u32(mostDenials)
	log.ConfigType = &accesslogv3.AccessLog_TypedConfig{TypedConfig: pack(config)}
	return []*accesslogv3.AccessLog{log, s.entries(mesh.TCP, customTag(xdsname.CloseTag, "%DOWNSTREAM_LOCAL_CLOSE_REASON%"))}
}

// chainLogs are the access logs of a TCP chain that is named after its content.
type chainLogs struct {
	served []*accesslogv3.AccessLog
	// hashed take their place for the name. They lack xdsname.CloseTag, because a new name would close the chain's connections.
	hashed []*accesslogv3.AccessLog
}

func (s side) chainLogs() chainLogs {
	logs := chainLogs{served: s.connections(), hashed: s.connections()}
	logs.hashed[len(logs.hashed)-1] = s.entries(mesh.TCP)
	return logs
}

// aged compares a connection's age with a key of Envoy's runtime, which defaults to traffic.Never.
func aged(op accesslogv3.ComparisonFilter_Op, key string) *accesslogv3.AccessLogFilter {
	return lasted(op, key, traffic.Never)
}

// and are the tags with some more.
func (s side) and(more ...*statsv3.Config_Tag) []*statsv3.Config_Tag {
	return append(s.tags[:len(s.tags):len(s.tags)], more...)
}

// log is an access logger that counts at one moment. All loggers of a scope share it, and its bounds.
func (s side) log(config *statsv3.Config, at dataaccesslogv3.AccessLogType) *accesslogv3.AccessLog {
	config.StatsScope = &typev3.Scope{
		Prefix: s.scope, SharingName: s.scope, MaxHistograms: u32(mostRequests), MaxCounters: u32(cmp.Or(s.most, mostCounters)), EnableEviction: true,
	}
	return &accesslogv3.AccessLog{
		Name: "isthmus.count",
		Filter: &accesslogv3.AccessLogFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_LogTypeFilter{
			LogTypeFilter: &accesslogv3.LogTypeFilter{Types: []dataaccesslogv3.AccessLogType{at}},
		}},
		ConfigType: &accesslogv3.AccessLog_TypedConfig{TypedConfig: pack(config)},
	}
}

func tag(name, format string) *statsv3.Config_Tag {
	return &statsv3.Config_Tag{Name: name, ValueFormat: format}
}

func one(m traffic.Measure, tags []*statsv3.Config_Tag) *statsv3.Config_Counter {
	return &statsv3.Config_Counter{Stat: &statsv3.Config_Stat{Name: string(m), Tags: tags}, ValueFixed: wrapperspb.UInt64(1)}
}

// What callers ask for, where it is no constant.
const (
	// ofChain: the chains of virtual addresses are named after host and port, so that all of their listeners count alike.
	ofChain = "%FILTER_CHAIN_NAME%"
	// ofRule: from outside, people ask for something else than where a rule has them led.
	ofRule = "%CLUSTER_METADATA(" + metadataFilter + ":host)%"
	// ofRoute is both: what was asked for, and where a route led. See traffic.TagService.
	ofRoute = ofChain + ">" + ofRule
	// ofHandshake: sidecars name the host in it.
	ofHandshake = "%REQUESTED_SERVER_NAME%"
)

func askedFor(p mesh.Protocol, h mesh.Host) string {
	return traffic.Asked{Protocol: p, Service: h}.String()
}

// calls are the access loggers and the tracer of a chain by which something is called.
type calls struct {
	requests, connections []*accesslogv3.AccessLog
	attempts              *accesslogv3.AccessLog
	traced                *hcmv3.HttpConnectionManager_Tracing
}

func callsFor(p mesh.Protocol, h mesh.Host, grpc bool) calls {
	s := atCaller(askedFor(p, h))
	return calls{s.requests(grpc), s.connections(), s.attempts(), s.traced()}
}

// Calls of sidecars to hosts, and what gateways call: made once for all.
var (
	hostCalls = map[mesh.Protocol]calls{
		mesh.HTTP: callsFor(mesh.HTTP, ofRoute, false), mesh.GRPC: callsFor(mesh.GRPC, ofRoute, true), mesh.TCP: callsFor(mesh.TCP, ofChain, false),
	}
	// routedConnections are for chains that lead to another host. The others omit the backend, so that no upgrade replaces them.
	routedConnections  = atCaller(askedFor(mesh.TCP, ofRoute)).chainLogs()
	ownConnections     = atCaller(askedFor(mesh.TCP, ofChain)).chainLogs()
	gatewayConnections = atCaller(askedFor(mesh.TCP, ofRule)).chainLogs()

	gatewayCalls = callsFor(mesh.HTTP, ofRule, true)
)

// countEvery is how often Envoy reports the bytes of an open connection, where reportTCP does not ask for more.
const countEvery = 20 * time.Second

// counting has a proxy log what counts connections.
func counting(p *tcpproxyv3.TcpProxy, logs []*accesslogv3.AccessLog) {
	if p.AccessLog = append(p.AccessLog, logs...); p.AccessLogOptions == nil {
		p.AccessLogOptions = &tcpproxyv3.TcpProxy_TcpAccessLogOptions{AccessLogFlushInterval: duration(countEvery)}
	}
	p.AccessLogOptions.FlushAccessLogOnConnected = true
}
