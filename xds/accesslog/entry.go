package accesslog

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	"google.golang.org/protobuf/types/known/durationpb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// This file reads what Envoy says of a single call when it has ended: the entries of its access log for gRPC, as
// controlplane/translate/entry.go asks for them. Access logs are written from them, and `isthmus tap` shows them.
//
// It is pure. Callers choose most of what is in an entry: every text is bounded, and has nothing that a terminal or a log would obey.

// Entry is one call at one of its two ends: a request, or a connection of TCP. What Envoy does not know is empty. It has all that Istio's
// default format for access logs needs (https://istio.io/latest/docs/tasks/observability/logs/access-log/#default-access-log-format).
type Entry struct {
	// Series is by what the call is counted: both parties, the service, how it ended.
	traffic.Series
	Start    time.Time
	Duration time.Duration
	Method   string
	// Path is as the client sent it, with its query.
	Path      string
	Authority string
	// Version is that of HTTP, as "HTTP/2"; empty for TCP.
	Version string
	// Details say why the answer is what it is, Termination why a connection ended, Failure why the server could not be reached.
	Details, Termination, Failure string
	// Received and Sent are bytes of bodies, or of connections, as the caller sent and got them.
	Received, Sent uint64
	// Served is how long the server took for the head of its answer; 0: there was none.
	Served                             time.Duration
	ForwardedFor, UserAgent, RequestID string
	// TraceID has 32 hexadecimal digits.
	TraceID string
	// Upstream is the address of the server, UpstreamLocal that from which it was connected to; Local is where the caller connected to,
	// Remote the caller's.
	Upstream, UpstreamLocal, Local, Remote string
	// Cluster is Envoy's name for where the call was led, Route that of the rule's route, ServerName what a TLS client asked for.
	Cluster, Route, ServerName string
}

// Most bytes of the texts of an entry.
const (
	MaxPath = 2048
	MaxText = 512
)

// HTTP reads an entry about a request. Name is that of the log, self whose Envoy it is.
func HTTP(self traffic.Party, name string, e *accesslogv3.HTTPAccessLogEntry) (*Entry, error) {
	request, response := e.GetRequest(), e.GetResponse()
	out, err := common(self, name+"."+string(traffic.Requests), e.GetCommonProperties())
	if err != nil {
		return nil, err
	}
	if out.Protocol == mesh.TCP {
		return nil, errors.New("HTTP request logged for a TCP service")
	}
	out.Version = versions[e.GetProtocolVersion()]
	out.Code = uint16(min(response.GetResponseCode().GetValue(), 999))
	if m := request.GetRequestMethod(); m != corev3.RequestMethod_METHOD_UNSPECIFIED {
		out.Method = m.String()
	}
	out.Path = Clean(request.GetOriginalPath(), MaxPath)
	if out.Path == "" {
		out.Path = Clean(request.GetPath(), MaxPath)
	}
	out.Authority, out.ForwardedFor = Clean(request.GetAuthority(), MaxText), Clean(request.GetForwardedFor(), MaxText)
	out.UserAgent, out.RequestID = Clean(request.GetUserAgent(), MaxText), Clean(request.GetRequestId(), MaxText)
	out.Details = Clean(response.GetResponseCodeDetails(), MaxText)
	out.Received, out.Sent = request.GetRequestBodyBytes(), response.GetResponseBodyBytes()
	if p := e.GetCommonProperties(); p.GetTimeToFirstUpstreamRxByte() != nil {
		out.Served = max(0, span(p.GetTimeToFirstUpstreamRxByte())-span(p.GetTimeToLastRxByte()))
	}
	return out, nil
}

// TCP reads an entry about a connection.
func TCP(self traffic.Party, name string, e *accesslogv3.TCPAccessLogEntry) (*Entry, error) {
	out, err := common(self, name+"."+string(traffic.Closed), e.GetCommonProperties())
	if err != nil {
		return nil, err
	}
	out.Protocol, out.GRPC, out.TraceID = mesh.TCP, "", ""
	out.Received, out.Sent = e.GetConnectionProperties().GetReceivedBytes(), e.GetConnectionProperties().GetSentBytes()
	return out, nil
}

// Closed reports whether an entry is about a connection that has closed. Envoy also reports open ones, see [traffic.LongConnection].
func Closed(e *accesslogv3.TCPAccessLogEntry) bool {
	kind := e.GetCommonProperties().GetAccessLogType()
	return kind != accesslogv3.AccessLogType_TcpPeriodic && kind != accesslogv3.AccessLogType_TcpUpstreamConnected
}

var versions = map[accesslogv3.HTTPAccessLogEntry_HTTPVersion]string{
	accesslogv3.HTTPAccessLogEntry_HTTP10: "HTTP/1.0", accesslogv3.HTTPAccessLogEntry_HTTP11: "HTTP/1.1",
	accesslogv3.HTTPAccessLogEntry_HTTP2: "HTTP/2", accesslogv3.HTTPAccessLogEntry_HTTP3: "HTTP/3",
}

// common reads what requests and connections share; statistic is the name under which they are counted.
func common(self traffic.Party, statistic string, p *accesslogv3.AccessLogCommon) (*Entry, error) {
	said := p.GetCustomTags()[traffic.EntryTag]
	values := strings.SplitN(said, "\n", len(traffic.EntryTags))
	if len(values) < len(traffic.EntryTags) {
		return nil, fmt.Errorf("the tag %s is %.80q, expected %d lines", traffic.EntryTag, said, len(traffic.EntryTags))
	}
	tags := make(map[string]string, len(values))
	for i, name := range traffic.EntryTags {
		tags[name] = values[i]
	}
	series, _, err := traffic.Read(self, statistic, tags)
	if err != nil {
		return nil, err
	}
	out := &Entry{
		Series: series, Duration: span(p.GetDuration()), TraceID: trace(tags[traffic.TagTrace]),
		Termination: Clean(p.GetConnectionTerminationDetails(), MaxText), Failure: Clean(p.GetUpstreamTransportFailureReason(), MaxText),
		Upstream: address(p.GetUpstreamRemoteAddress()), UpstreamLocal: address(p.GetUpstreamLocalAddress()),
		Local: address(p.GetDownstreamLocalAddress()), Remote: address(p.GetDownstreamRemoteAddress()),
		Cluster: Clean(p.GetUpstreamCluster(), MaxText), Route: Clean(p.GetRouteName(), MaxText), ServerName: Clean(p.GetTlsProperties().GetTlsSniHostname(), MaxText),
	}
	if start := p.GetStartTime(); start.IsValid() {
		out.Start = start.AsTime()
	}
	return out, nil
}

// span is a duration that is there and not negative.
func span(d *durationpb.Duration) time.Duration { return max(0, d.AsDuration()) }

func trace(id string) string {
	if len(id) != 32 || strings.Trim(id, "0123456789abcdef") != "" || strings.Trim(id, "0") == "" {
		return ""
	}
	return id
}

// address is one as Envoy writes it.
func address(a *corev3.Address) string {
	switch {
	case a.GetSocketAddress() != nil:
		ip, err := netip.ParseAddr(a.GetSocketAddress().GetAddress())
		if err != nil || ip.Zone() != "" {
			return ""
		}
		return netip.AddrPortFrom(ip, uint16(a.GetSocketAddress().GetPortValue())).String()
	case a.GetPipe() != nil:
		return Clean(a.GetPipe().GetPath(), MaxText)
	case a.GetEnvoyInternalAddress() != nil:
		internal := a.GetEnvoyInternalAddress()
		return Clean("envoy://"+internal.GetServerListenerName()+"/"+internal.GetEndpointId(), MaxText)
	}
	return ""
}

// Clean is a text that may be shown: what cannot be printed becomes a question mark, and what is beyond most bytes is cut off.
func Clean(text string, most int) string {
	if len(text) > most {
		text = text[:most]
		for len(text) > 0 { // not in the midst of a letter
			if r, size := utf8.DecodeLastRuneInString(text); r != utf8.RuneError || size != 1 || most-len(text) >= utf8.UTFMax-1 {
				break
			}
			text = text[:len(text)-1]
		}
	}
	return strings.Map(func(r rune) rune {
		if r == utf8.RuneError || !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, text)
}
