package config

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Bounds of what a rule does with header fields: Envoy refuses a longer value, and with it the whole configuration.
const (
	maxHeaderChanges = 64 // of one kind
	maxHeaderValue   = 8 << 10
)

// headerFields are those by which a rule changes header fields, of every request or of those that one destination gets.
var headerFields = beneath([]string{"spec.http.headers", "spec.http.route.headers"}, []field{
	{path: "request.set", producer: ifAgreed, note: "`host` and `:authority` rewrite the host. Values can use `%REQ(name)%` and other Envoy command operators. Hop-by-hop headers and `x-envoy-…` request headers are ignored with a warning.", test: "translate TestHTTPFields"},
	{path: "request.add", producer: ifAgreed, test: "translate TestHTTPFields"},
	{path: "request.remove", producer: ifAgreed, test: "translate TestHTTPFields"},
	{path: "response.set", producer: allow, test: "translate TestHTTPFields"},
	{path: "response.add", producer: allow, test: "translate TestHTTPFields"},
	{path: "response.remove", producer: allow, test: "translate TestHTTPFields"},
})

// operators are what a value may have between percent signs: those whose value is the request's, the answer's or the
// connection's. Others tell of the sidecar itself (its environment, files), have nothing to say there, or are unknown, for
// which Envoy refuses the whole configuration
// (https://www.envoyproxy.io/docs/envoy/v1.40.0/configuration/observability/access_log/usage#command-operators).
var (
	plainOperators = []string{
		"BYTES_RECEIVED", "BYTES_SENT", "CONNECTION_ID", "DOWNSTREAM_DIRECT_REMOTE_ADDRESS", "DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT",
		"DOWNSTREAM_LOCAL_ADDRESS", "DOWNSTREAM_LOCAL_ADDRESS_WITHOUT_PORT", "DOWNSTREAM_LOCAL_PORT", "DOWNSTREAM_REMOTE_ADDRESS",
		"DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT", "DOWNSTREAM_REMOTE_PORT", "DURATION", "HOSTNAME", "PROTOCOL", "REQUEST_DURATION", "RESPONSE_CODE",
		"RESPONSE_CODE_DETAILS", "RESPONSE_DURATION", "RESPONSE_FLAGS", "ROUTE_NAME", "START_TIME", "STREAM_ID", "TRACE_ID", "UPSTREAM_CLUSTER",
		"UPSTREAM_HOST", "UPSTREAM_REMOTE_ADDRESS", "UPSTREAM_REMOTE_ADDRESS_WITHOUT_PORT", "UPSTREAM_REMOTE_PORT", "UPSTREAM_REQUEST_ATTEMPT_COUNT",
		"DOWNSTREAM_LOCAL_SUBJECT", "DOWNSTREAM_LOCAL_URI_SAN", "DOWNSTREAM_PEER_CERT", "DOWNSTREAM_PEER_CERT_V_END", "DOWNSTREAM_PEER_CERT_V_START",
		"DOWNSTREAM_PEER_DNS_SAN", "DOWNSTREAM_PEER_FINGERPRINT_1", "DOWNSTREAM_PEER_FINGERPRINT_256", "DOWNSTREAM_PEER_ISSUER", "DOWNSTREAM_PEER_SERIAL",
		"DOWNSTREAM_PEER_SUBJECT", "DOWNSTREAM_PEER_URI_SAN", "DOWNSTREAM_TLS_CIPHER", "DOWNSTREAM_TLS_VERSION", "REQUESTED_SERVER_NAME",
	}
	operators = regexp.MustCompile(`%(%|(` + strings.Join(plainOperators, "|") + `)%|` +
		`(REQ|RESP)\(:?[-_a-zA-Z0-9]{1,256}(\?:?[-_a-zA-Z0-9]{1,256})?\)(:[0-9]{1,4})?%|START_TIME\([-%a-zA-Z0-9 :.,+/]{1,64}\)%)`)
	// legacyOperator finds what Envoy rewrites before it parses a value, even after an escaped percent sign.
	legacyOperator = regexp.MustCompile(`%(PER_REQUEST_STATE|(UPSTREAM|DYNAMIC)_METADATA)\(.*\)%`)
	// timeNewline finds strftime's %n, with any flags. Envoy rejects it even after another percent sign.
	timeNewline = regexp.MustCompile(`^%START_TIME\(.*%[-0-9]*[EO]?n`)
)

// ofConnections are fields that no request between sidecars may have (RFC 9113 §8.2.2): every one would be answered 502.
var ofConnections = []string{"connection", "content-length", "keep-alive", "proxy-connection", "te", "transfer-encoding", "upgrade"}

// alter gives what a rule does with header fields, as a Route has it, and the host that its requests are for; empty: the one they
// came with.
func (m *maker) alter(h *istio.Headers, at []any) (out *routev3.Route, host string) {
	out = &routev3.Route{}
	if h == nil {
		return out, ""
	}
	steps := func(s ...any) []any { return append(slices.Clone(at), s...) }
	request, response := h.GetRequest(), h.GetResponse()
	for _, c := range []struct {
		into   *[]*corev3.HeaderValueOption
		values map[string]string
		at     []any
		action corev3.HeaderValueOption_HeaderAppendAction
	}{
		{&out.RequestHeadersToAdd, request.GetSet(), steps("request", "set"), corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD},
		{&out.RequestHeadersToAdd, request.GetAdd(), steps("request", "add"), corev3.HeaderValueOption_APPEND_IF_EXISTS_OR_ADD},
		{&out.ResponseHeadersToAdd, response.GetSet(), steps("response", "set"), corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD},
		{&out.ResponseHeadersToAdd, response.GetAdd(), steps("response", "add"), corev3.HeaderValueOption_APPEND_IF_EXISTS_OR_ADD},
	} {
		if len(c.values) > maxHeaderChanges {
			m.invalid(c.at, "%d headers exceed the limit of %d", len(c.values), maxHeaderChanges)
			continue
		}
		toRequest := c.into == &out.RequestHeadersToAdd
		for _, name := range slices.Sorted(maps.Keys(c.values)) {
			value, here := c.values[name], append(slices.Clone(c.at), name)
			if lower := strings.ToLower(name); toRequest && (lower == "host" || lower == ":authority") {
				if host != "" {
					m.invalid(here, "the host is set twice")("set it once")
				}
				host = m.authority(value, here)
				continue
			}
			if m.managed(name, toRequest, here) || !m.settable(name, toRequest, here) || !m.headerValue(value, here) ||
				m.producer.skipsHeader(m, name, value, toRequest, here) {
				continue
			}
			*c.into = append(*c.into, &corev3.HeaderValueOption{
				Header: &corev3.HeaderValue{Key: strings.ToLower(name), Value: value}, AppendAction: c.action, KeepEmptyValue: value == "",
			})
		}
	}
	out.RequestHeadersToRemove = m.removed(request.GetRemove(), true, steps("request", "remove"))
	out.ResponseHeadersToRemove = m.removed(response.GetRemove(), false, steps("response", "remove"))
	return out, host
}

// managed reports, with a warning, whether a header is one that only the proxies set. Istio accepts routes that set
// them, and Flagger's examples do, so the rest of the route stays in force.
func (m *maker) managed(name string, toRequest bool, at []any) bool {
	switch lower := strings.ToLower(name); {
	case slices.Contains(ofConnections, lower):
		m.warning(mesh.CodeNoEffect, at, "%s is not set: it is a hop-by-hop or framing header, which the proxies manage", lower)("remove it; WebSocket upgrades need no configuration")
	case toRequest && strings.HasPrefix(lower, "x-envoy-"):
		m.warning(mesh.CodeNoEffect, at, "%s is not set: it controls Envoy, and sidecars do not accept it in requests", lower)("set timeout, retries, fault or statPrefix in the route instead")
	default:
		return false
	}
	return true
}

// settable tells whether a rule may give a header field a value.
func (m *maker) settable(name string, toRequest bool, at []any) bool {
	switch lower := strings.ToLower(name); {
	case !m.changeable(lower, at):
		return false
	case slices.Contains(ofConnections, lower):
		m.invalid(at, "%s is a hop-by-hop or framing header, which the proxies manage", lower)("remove it")
		return false
	case toRequest && strings.HasPrefix(lower, "x-envoy-"):
		m.invalid(at, "%s controls Envoy, and sidecars do not accept it in requests", lower)("set timeout, retries, fault or statPrefix in the route instead")
		return false
	}
	return true
}

// changeable tells whether a field may be changed at all.
func (m *maker) changeable(lower string, at []any) bool {
	switch {
	case lower == "host" || !headerName(lower):
		m.invalid(at, "header %q is invalid or cannot be changed here", lower)(
			"header names use letters, digits and '-'; set the host with request.set or rewrite.authority, and the path with rewrite.uri")
		return false
	case strings.HasPrefix(lower, "x-isthmus-"):
		m.invalid(at, "header %s is reserved for use between sidecars", lower)("use another name")
		return false
	}
	return true
}

func (m *maker) removed(names []string, toRequest bool, at []any) []string {
	if len(names) > maxHeaderChanges {
		m.invalid(at, "%d headers exceed the limit of %d", len(names), maxHeaderChanges)
		return nil
	}
	var out []string
	for i, name := range names {
		lower, here := strings.ToLower(name), append(slices.Clone(at), i)
		if m.changeable(lower, here) && !m.producer.skipsHeader(m, name, "", toRequest, here) {
			out = append(out, lower)
		}
	}
	return out
}

// headerValue checks a value, in which Envoy replaces what is between percent signs.
func (m *maker) headerValue(value string, at []any) bool {
	if len(value) > maxHeaderValue || !printable(strings.ReplaceAll(value, "\t", " ")) {
		m.invalid(at, "a header value must have at most %d bytes and no control characters", maxHeaderValue)
		return false
	}
	if rest := operators.ReplaceAllString(value, ""); strings.Contains(rest, "%") || legacyOperator.MatchString(value) {
		m.invalid(at, "%q has a percent sign that does not start a supported command operator; others can expose the proxy's environment, or make Envoy reject all routes", value)(
			"use %%%% for a literal percent sign; supported operators include %%REQ(name)%%, %%RESP(name)%%, %%START_TIME%%, %s", "%"+strings.Join(plainOperators[:3], "%, %")+"%")
		return false
	}
	if slices.ContainsFunc(operators.FindAllString(value, -1), timeNewline.MatchString) {
		m.invalid(at, "%q has %%n in a time format, which is a line break", value)("use %%9f for nanoseconds")
		return false
	}
	return true
}

// authority checks what requests are to be for, or redirected to: a host, with or without a port.
func (m *maker) authority(value string, at []any) string {
	if value == "" || len(value) > 261 || strings.Trim(value, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.:[]") != "" {
		m.invalid(at, "%q is not a valid HOST or HOST:PORT", value)("for example reviews.example or reviews.example:8080")
		return ""
	}
	return value
}

// share is what is done with the requests of one destination among several.
func share(r *routev3.Route, host string) rule.Fragment {
	out := &routev3.WeightedCluster_ClusterWeight{
		RequestHeadersToAdd: r.RequestHeadersToAdd, RequestHeadersToRemove: r.RequestHeadersToRemove,
		ResponseHeadersToAdd: r.ResponseHeadersToAdd, ResponseHeadersToRemove: r.ResponseHeadersToRemove,
	}
	if host != "" {
		out.HostRewriteSpecifier = &routev3.WeightedCluster_ClusterWeight_HostRewriteLiteral{HostRewriteLiteral: host}
	}
	if encoded := rule.Encode(out); len(encoded) > 0 {
		return encoded
	}
	return nil
}

// together are the changes of a rule, then those of its only destination.
func together(rule, destination *routev3.Route) *routev3.Route {
	return &routev3.Route{
		RequestHeadersToAdd:     slices.Concat(rule.RequestHeadersToAdd, destination.RequestHeadersToAdd),
		RequestHeadersToRemove:  slices.Concat(rule.RequestHeadersToRemove, destination.RequestHeadersToRemove),
		ResponseHeadersToAdd:    slices.Concat(rule.ResponseHeadersToAdd, destination.ResponseHeadersToAdd),
		ResponseHeadersToRemove: slices.Concat(rule.ResponseHeadersToRemove, destination.ResponseHeadersToRemove),
	}
}
