package telemetry

import (
	"strconv"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds/accesslog"
)

// format is a text with operators, as xds/accesslog reads it.
type format []piece

type piece struct {
	text string
	// values of which the first counts that there is; none: text stands there.
	values []func(*accesslog.Entry) any
	most   int
}

func newFormat(text string) (format, error) {
	parsed, err := accesslog.ParseFormat(text)
	if err != nil {
		return nil, err
	}
	var out format
	for _, p := range parsed {
		one := piece{text: p.Text, most: p.Most}
		for _, o := range p.Operators {
			one.values = append(one.values, operators[o])
		}
		out = append(out, one)
	}
	return out, nil
}

// of is the value for a call: a string, an int64, or nil for none.
func (p *piece) of(e *accesslog.Entry) any {
	for _, value := range p.values {
		switch v := value(e).(type) {
		case nil:
		case string:
			if p.most > 0 && len(v) > p.most {
				v = v[:p.most]
			}
			return v
		default:
			return v
		}
	}
	return nil
}

// append appends the text for a call. What there is not is "-", or nothing at all if it is to be terse.
func (f format) append(out []byte, e *accesslog.Entry, terse bool) []byte {
	for i := range f {
		if len(f[i].values) == 0 {
			out = append(out, f[i].text...)
			continue
		}
		switch v := f[i].of(e).(type) {
		case string:
			out = append(out, v...)
		case int64:
			out = strconv.AppendInt(out, v, 10)
		default:
			if !terse {
				out = append(out, '-')
			}
		}
	}
	return out
}

// value is that of a field: of one operator alone its own, nil if there is none; else a text.
func (f format) value(e *accesslog.Entry, terse bool) any {
	if len(f) == 1 && len(f[0].values) > 0 {
		return f[0].of(e)
	}
	return string(f.append(nil, e, terse))
}

// startFormat is that of Envoy's %START_TIME%.
const startFormat = "2006-01-02T15:04:05.000Z"

func text(of func(*accesslog.Entry) string) func(*accesslog.Entry) any {
	return func(e *accesslog.Entry) any {
		if s := of(e); s != "" {
			return s
		}
		return nil
	}
}

func number(of func(*accesslog.Entry) int64) func(*accesslog.Entry) any {
	return func(e *accesslog.Entry) any { return of(e) }
}

// operators are all of accesslog.Operators.
var operators = map[string]func(*accesslog.Entry) any{
	"ACCESS_LOG_TYPE": text(func(e *accesslog.Entry) string {
		if e.Protocol == mesh.TCP {
			return "TcpConnectionEnd"
		}
		return "DownstreamEnd"
	}),
	"BYTES_RECEIVED":                 number(func(e *accesslog.Entry) int64 { return int64(e.Received) }),
	"BYTES_SENT":                     number(func(e *accesslog.Entry) int64 { return int64(e.Sent) }),
	"CONNECTION_TERMINATION_DETAILS": text(func(e *accesslog.Entry) string { return e.Termination }),
	"DOWNSTREAM_LOCAL_ADDRESS":       text(func(e *accesslog.Entry) string { return e.Local }),
	"DOWNSTREAM_PEER_URI_SAN":        text(peer),
	"DOWNSTREAM_REMOTE_ADDRESS":      text(func(e *accesslog.Entry) string { return e.Remote }),
	"DURATION":                       number(func(e *accesslog.Entry) int64 { return e.Duration.Milliseconds() }),
	"GRPC_STATUS_NUMBER":             text(func(e *accesslog.Entry) string { return e.GRPC }),
	"PROTOCOL":                       text(func(e *accesslog.Entry) string { return e.Version }),
	"REQ(:AUTHORITY)":                text(func(e *accesslog.Entry) string { return e.Authority }),
	"REQ(:METHOD)":                   text(func(e *accesslog.Entry) string { return e.Method }),
	"REQ(:PATH)":                     text(func(e *accesslog.Entry) string { return e.Path }),
	"REQ(USER-AGENT)":                text(func(e *accesslog.Entry) string { return e.UserAgent }),
	"REQ(X-ENVOY-ORIGINAL-PATH)":     text(func(e *accesslog.Entry) string { return e.Path }),
	"REQ(X-FORWARDED-FOR)":           text(func(e *accesslog.Entry) string { return e.ForwardedFor }),
	"REQ(X-REQUEST-ID)":              text(func(e *accesslog.Entry) string { return e.RequestID }),
	"REQUESTED_SERVER_NAME":          text(func(e *accesslog.Entry) string { return e.ServerName }),
	"RESP(X-ENVOY-UPSTREAM-SERVICE-TIME)": text(func(e *accesslog.Entry) string { // a header field, so a text
		if e.Served == 0 {
			return ""
		}
		return strconv.FormatInt(e.Served.Milliseconds(), 10)
	}),
	"RESPONSE_CODE":         number(func(e *accesslog.Entry) int64 { return int64(e.Code) }),
	"RESPONSE_CODE_DETAILS": text(func(e *accesslog.Entry) string { return e.Details }),
	"RESPONSE_FLAGS": func(e *accesslog.Entry) any {
		if e.Flags == "" {
			return "-"
		}
		return e.Flags
	},
	"ROUTE_NAME":                        text(func(e *accesslog.Entry) string { return e.Route }),
	"START_TIME":                        text(func(e *accesslog.Entry) string { return e.Start.UTC().Format(startFormat) }),
	"TRACE_ID":                          text(func(e *accesslog.Entry) string { return e.TraceID }),
	"UPSTREAM_CLUSTER":                  text(func(e *accesslog.Entry) string { return e.Cluster }),
	"UPSTREAM_CLUSTER_RAW":              text(func(e *accesslog.Entry) string { return e.Cluster }),
	"UPSTREAM_HOST":                     text(func(e *accesslog.Entry) string { return e.Upstream }),
	"UPSTREAM_LOCAL_ADDRESS":            text(func(e *accesslog.Entry) string { return e.UpstreamLocal }),
	"UPSTREAM_TRANSPORT_FAILURE_REASON": text(func(e *accesslog.Entry) string { return e.Failure }),
}
