package config

import (
	"fmt"
	"slices"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// replyFields are those by which the caller's sidecar answers by itself.
var replyFields = []field{
	{path: "spec.http.redirect.uri", producer: allow, note: "Replaces the whole path.", test: "translate TestHTTPFields"},
	{path: "spec.http.redirect.prefixRewrite", producer: allow, note: "Replaces the matched prefix.", test: "translate TestHTTPFields"},
	{path: "spec.http.redirect.authority", producer: allow, standard: "the requested host", test: "translate TestHTTPFields"},
	{path: "spec.http.redirect.port", producer: allow, standard: "the port of the host", note: "Replaces a port in `authority`. See [redirects](http.md#redirects) for the ports that gateways choose.", test: "translate TestHTTPFields"},
	{path: "spec.http.redirect.derivePort", producer: allow, test: "translate TestHTTPFields"},
	{path: "spec.http.redirect.scheme", producer: allow, values: []string{"http", "https"}, standard: "unchanged", test: "translate TestHTTPFields"},
	{path: "spec.http.redirect.redirectCode", producer: allow, values: []string{"301", "302", "303", "307", "308"}, standard: "301", test: "translate TestHTTPFields"},
	{path: "spec.http.directResponse.status", producer: allow, note: "200 to 599.", test: "translate TestHTTPFields"},
	{path: "spec.http.directResponse.body.string", producer: allow, standard: "none", note: "The content type is `text/plain`, unless `headers.response` sets another.", test: "translate TestHTTPFields"},
	{path: "spec.http.directResponse.body.bytes", producer: allow, standard: "none", note: "Base64-encoded.", test: "translate TestHTTPFields"},
}

// reply is what the sidecar answers by itself, into out; ok is false where the rule sends requests on.
func (m *maker) reply(r *istio.HTTPRoute, at func(...any) []any, out *rule.HTTP) (ok bool) {
	answer, field := &routev3.Route{}, "redirect"
	switch {
	case r.Redirect != nil:
		answer.Action = &routev3.Route_Redirect{Redirect: m.redirect(r.Redirect, r.Match, at("redirect"))}
		if d, ok := r.Redirect.RedirectPort.(*istio.HTTPRedirect_DerivePort); ok && d.DerivePort == istio.HTTPRedirect_FROM_REQUEST_PORT {
			out.ReplyPort = standardPort(r.Redirect)
		}
	case r.DirectResponse != nil:
		field = "directResponse"
		answer.Action = &routev3.Route_DirectResponse{DirectResponse: m.directResponse(r.DirectResponse, at(field))}
	default:
		return false
	}
	out.Reply = rule.Encode(answer)
	contradicts := map[string]bool{"route": len(r.Route) > 0, "fault": r.Fault != nil, "rewrite": r.Rewrite != nil, "directResponse": r.DirectResponse != nil && field == "redirect"}
	for _, other := range []string{"route", "fault", "rewrite", "directResponse"} {
		if contradicts[other] {
			m.invalid(at(other), "%s cannot be combined with %s", other, field)("a route either forwards, redirects or responds directly: remove one of the fields")
		}
	}
	idle := map[string]bool{"timeout": r.Timeout != nil, "retries": r.Retries != nil, "mirror": r.Mirror != nil, "mirrors": len(r.Mirrors) > 0}
	for _, other := range []string{"timeout", "retries", "mirror", "mirrors"} {
		if idle[other] {
			m.info(mesh.CodeNoEffect, at(other), "%s has no effect with %s, because the request is not forwarded", other, field)("remove it")
		}
	}
	if r.CorsPolicy != nil {
		m.info(mesh.CodeNoEffect, at("corsPolicy"), "corsPolicy has no effect with %s, as in Istio: Envoy applies it only to routes that forward", field)(
			"set the access-control-* headers in headers.response")
	}
	return true
}

// standardPort is the one that a URL of the redirect means without naming it.
func standardPort(r *istio.HTTPRedirect) uint32 {
	if r.Scheme == "https" {
		return 443
	}
	return 80
}

var redirectCodes = map[uint32]routev3.RedirectAction_RedirectResponseCode{
	0: routev3.RedirectAction_MOVED_PERMANENTLY, 301: routev3.RedirectAction_MOVED_PERMANENTLY, 302: routev3.RedirectAction_FOUND,
	303: routev3.RedirectAction_SEE_OTHER, 307: routev3.RedirectAction_TEMPORARY_REDIRECT, 308: routev3.RedirectAction_PERMANENT_REDIRECT,
}

func (m *maker) redirect(r *istio.HTTPRedirect, matches []*istio.HTTPMatchRequest, at []any) *routev3.RedirectAction {
	steps := func(s ...any) []any { return append(slices.Clone(at), s...) }
	out := &routev3.RedirectAction{ResponseCode: redirectCodes[r.RedirectCode], PortRedirect: r.GetPort()}
	if r.Uri == "" && r.PrefixRewrite == "" && r.Authority == "" && r.RedirectPort == nil && r.Scheme == "" {
		m.invalid(at, "the redirect changes nothing")("set uri, prefixRewrite, authority, scheme or port")
	}
	if r.Uri != "" {
		out.PathRewriteSpecifier = &routev3.RedirectAction_PathRedirect{PathRedirect: m.newPath(r.Uri, steps("uri"))}
	}
	if r.PrefixRewrite != "" {
		if r.Uri != "" {
			m.invalid(steps("prefixRewrite"), "uri cannot be combined with prefixRewrite")("remove one of them")
		}
		for i, match := range matches {
			if uri := match.GetUri(); uri != nil && uri.GetPrefix() == "" {
				m.invalid(steps("prefixRewrite"), "prefixRewrite needs a prefix match, and match[%d] is not one", i)("match uri by prefix, or use uri instead of prefixRewrite")
			}
		}
		out.PathRewriteSpecifier = &routev3.RedirectAction_PrefixRewrite{PrefixRewrite: m.newPath(r.PrefixRewrite, steps("prefixRewrite"))}
	}
	// Envoy keeps the port in the request's Host unless the redirect names another.
	if d, ok := r.RedirectPort.(*istio.HTTPRedirect_DerivePort); ok && d.DerivePort == istio.HTTPRedirect_FROM_PROTOCOL_DEFAULT {
		out.PortRedirect = standardPort(r)
	}
	if r.Authority != "" {
		out.HostRedirect = m.authority(r.Authority, steps("authority"))
		if colon := strings.LastIndexByte(out.HostRedirect, ':'); r.RedirectPort != nil && colon > strings.LastIndexByte(out.HostRedirect, ']') {
			out.HostRedirect = out.HostRedirect[:colon] // Envoy would append a second port
		}
		if out.PortRedirect == standardPort(r) {
			out.PortRedirect = 0
		}
	}
	if r.Scheme != "" {
		out.SchemeRewriteSpecifier = &routev3.RedirectAction_SchemeRedirect{SchemeRedirect: r.Scheme}
	}
	if _, set := r.RedirectPort.(*istio.HTTPRedirect_Port); set && (r.GetPort() < 1 || r.GetPort() > 65535) {
		m.invalid(steps("port"), "port %d is not in 1..65535", r.GetPort())
	}
	return out
}

// newPath checks the path that a request or a client is given.
func (m *maker) newPath(path string, at []any) string {
	if len(path) > maxPattern || !strings.HasPrefix(path, "/") || strings.ContainsFunc(path, func(c rune) bool { return c <= ' ' || c >= 0x7f || c == '#' }) {
		m.invalid(at, "%s is not a valid path", fmt.Sprintf("%.100q", path))("a path must start with / and have at most %d ASCII characters; percent-encode the rest (%%20)", maxPattern)
		return "/"
	}
	return path
}

func (m *maker) directResponse(r *istio.HTTPDirectResponse, at []any) *routev3.DirectResponseAction {
	if r.Status < 200 || r.Status > 599 {
		m.invalid(append(slices.Clone(at), "status"), "status %d is not in 200..599", r.Status)
	}
	if n := max(len(r.Body.GetString_()), len(r.Body.GetBytes())); n > rule.MaxBody {
		m.invalid(append(slices.Clone(at), "body"), "the body is %d bytes, the limit is %d", n, rule.MaxBody)("serve larger bodies from a service")
	}
	out := &routev3.DirectResponseAction{Status: r.Status}
	switch body := r.Body.GetSpecifier().(type) {
	case *istio.HTTPBody_String_:
		out.Body = &corev3.DataSource{Specifier: &corev3.DataSource_InlineString{InlineString: body.String_}}
	case *istio.HTTPBody_Bytes:
		out.Body = &corev3.DataSource{Specifier: &corev3.DataSource_InlineBytes{InlineBytes: body.Bytes}}
	}
	return out
}
