package explain

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	corsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/cors/v3"
	faultv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/fault/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"isthmus.dev/isthmus/rule/resilience"
)

// actionOf gives what a route does with a request: targets whose shares sum to 1. Decision says what else it does.
func actionOf(r *routev3.Route, asked request) (out []target, decision string, err error) {
	if decision, err = preflight(r, asked); decision != "" || err != nil {
		return []target{{share: 1, problem: decision}}, decision, err
	}
	switch a := r.GetAction().(type) {
	case *routev3.Route_Route:
		path, err := rewritten(r, asked)
		if err != nil {
			return nil, "", err
		}
		said := []string{path, altered(r), copies(a.Route)}
		decision = strings.Join(slices.DeleteFunc(said, func(s string) bool { return s == "" }), ", ")
		switch c := a.Route.GetClusterSpecifier().(type) {
		case *routev3.RouteAction_Cluster:
			return []target{{cluster: c.Cluster, share: 1, http: true}}, decision, nil
		case *routev3.RouteAction_WeightedClusters:
			total := 0.0
			for _, w := range c.WeightedClusters.GetClusters() {
				total += float64(w.GetWeight().GetValue())
			}
			for _, w := range c.WeightedClusters.GetClusters() {
				if w.GetName() == "" {
					return nil, "", unknown("a weighted cluster", w)
				}
				if weight := float64(w.GetWeight().GetValue()); weight > 0 {
					out = append(out, target{cluster: w.GetName(), share: weight / total, http: true})
				}
			}
			return out, decision, nil
		}
	case *routev3.Route_DirectResponse:
		decision = fmt.Sprintf("the proxy responds directly with %d", a.DirectResponse.GetStatus())
		return []target{{share: 1, problem: decision}}, decision, nil
	case *routev3.Route_Redirect:
		to, err := location(r, asked)
		decision = fmt.Sprintf("the proxy redirects with %d to %s", redirectCode[a.Redirect.GetResponseCode()], to)
		return []target{{share: 1, problem: decision}}, decision, err
	}
	return nil, "", unknown("the action of route "+r.GetName(), r.GetAction())
}

var redirectCode = map[routev3.RedirectAction_RedirectResponseCode]int{
	routev3.RedirectAction_MOVED_PERMANENTLY: 301, routev3.RedirectAction_FOUND: 302, routev3.RedirectAction_SEE_OTHER: 303,
	routev3.RedirectAction_TEMPORARY_REDIRECT: 307, routev3.RedirectAction_PERMANENT_REDIRECT: 308,
}

// location is the URL that a redirect names.
func location(r *routev3.Route, asked request) (string, error) {
	to := r.GetRedirect()
	if to.GetHttpsRedirect() || to.GetStripQuery() {
		return "", unknown("a redirect", to)
	}
	was, _ := asked.header(":scheme")
	scheme := cmp.Or(to.GetSchemeRedirect(), was)
	host := to.GetHostRedirect()
	if host == "" {
		host, _ = asked.header(":authority")
		// The port goes where another is named, and with the scheme whose own it is.
		if colon := strings.LastIndexByte(host, ':'); colon > strings.LastIndexByte(host, ']') &&
			(to.GetPortRedirect() != 0 || scheme != was && host[colon:] == map[string]string{"http": ":80", "https": ":443"}[was]) {
			host = host[:colon]
		}
	}
	if port := to.GetPortRedirect(); port != 0 {
		host = fmt.Sprintf("%s:%d", host, port)
	}
	path := asked.path
	if to.GetPathRedirect() != "" {
		path = to.GetPathRedirect()
	} else if to.GetPrefixRewrite() != "" {
		path = withPrefix(r.GetMatch(), path, to.GetPrefixRewrite())
	}
	path, err := substituted(to.GetRegexRewrite(), path)
	if err != nil {
		return "", err
	}
	if asked.query != "" && !strings.Contains(path, "?") {
		path += "?" + asked.query
	}
	return scheme + "://" + host + path, nil
}

// withPrefix gives a path with another text in place of the prefix that matched, or of all of it where no prefix did.
func withPrefix(m *routev3.RouteMatch, path, to string) string {
	if p, ok := m.GetPathSpecifier().(*routev3.RouteMatch_Prefix); ok {
		return to + path[min(len(p.Prefix), len(path)):]
	}
	return to
}

// rewritten says what the service is asked for in place of what the caller asks.
func rewritten(r *routev3.Route, asked request) (string, error) {
	a, path := r.GetRoute(), asked.path
	if a.GetPrefixRewrite() != "" {
		path = withPrefix(r.GetMatch(), path, a.GetPrefixRewrite())
	}
	path, err := substituted(a.GetRegexRewrite(), path)
	if err != nil {
		return "", err
	}
	var out []string
	if path != asked.path {
		out = append(out, "the path is rewritten to "+path)
	}
	if host := a.GetHostRewriteLiteral(); host != "" {
		out = append(out, "the host is rewritten to "+host)
	}
	return strings.Join(out, ", "), nil
}

// substituted applies a rewrite, which may be nil, to a path.
func substituted(re *matcherv3.RegexMatchAndSubstitute, path string) (string, error) {
	if re == nil {
		return path, nil
	}
	compiled, err := regexp.Compile(re.GetPattern().GetRegex())
	if err != nil {
		return "", fmt.Errorf("regular expression %q: %w", re.GetPattern().GetRegex(), err)
	}
	return compiled.ReplaceAllString(path, substitution.Replace(re.GetSubstitution())), nil
}

// substitution writes a text of RE2 as package regexp has it.
var substitution = strings.NewReplacer(`$`, `$$`, `\\`, `\`, `\0`, `${0}`, `\1`, `${1}`, `\2`, `${2}`, `\3`, `${3}`, `\4`, `${4}`,
	`\5`, `${5}`, `\6`, `${6}`, `\7`, `${7}`, `\8`, `${8}`, `\9`, `${9}`)

// altered names the header fields that a route changes, for all destinations or for one.
func altered(r *routev3.Route) string {
	type changes interface {
		GetRequestHeadersToAdd() []*corev3.HeaderValueOption
		GetRequestHeadersToRemove() []string
		GetResponseHeadersToAdd() []*corev3.HeaderValueOption
		GetResponseHeadersToRemove() []string
	}
	all := []changes{r}
	for _, w := range r.GetRoute().GetWeightedClusters().GetClusters() {
		all = append(all, w)
	}
	var requests, answers []string
	for _, c := range all {
		for _, h := range c.GetRequestHeadersToAdd() {
			if name := h.GetHeader().GetKey(); !strings.HasPrefix(name, "x-envoy-") { // those belong to a rewrite; no rule can set them
				requests = append(requests, name)
			}
		}
		for _, h := range c.GetResponseHeadersToAdd() {
			answers = append(answers, h.GetHeader().GetKey())
		}
		requests, answers = append(requests, c.GetRequestHeadersToRemove()...), append(answers, c.GetResponseHeadersToRemove()...)
	}
	var out []string
	for _, of := range []struct {
		what  string
		names []string
	}{{"request", requests}, {"response", answers}} {
		// Every route that retries answers takes this one away: it is no rule's doing.
		names := slices.DeleteFunc(of.names, func(name string) bool { return name == resilience.RefusedHeader })
		slices.Sort(names)
		if names = slices.Compact(names); len(names) > 0 {
			out = append(out, of.what+" headers are modified: "+strings.Join(names, " "))
		}
	}
	return strings.Join(out, ", ")
}

// corsFilter is the filter that tells browsers what they may.
const corsFilter = "envoy.filters.http.cors"

// preflight says what the sidecar answers to a browser's question before a request; empty: it is none, or the service's to answer.
func preflight(r *routev3.Route, asked request) (string, error) {
	a := r.GetTypedPerFilterConfig()[corsFilter]
	method, _ := asked.header(":method")
	origin, _ := asked.header("origin")
	wanted, _ := asked.header("access-control-request-method")
	if a == nil || method != "OPTIONS" || origin == "" || wanted == "" {
		return "", nil
	}
	policy, err := decode[*corsv3.CorsPolicy](a)
	if err != nil {
		return "", err
	}
	for _, m := range policy.GetAllowOriginStringMatch() {
		if ok, err := matchString(m, origin); ok || err != nil || m.GetExact() == "*" {
			return "the proxy responds to the CORS preflight: origin " + origin + " is allowed", err
		}
	}
	if policy.GetForwardNotMatchingPreflights().GetValue() {
		return "", nil
	}
	return "the proxy responds to the CORS preflight: origin " + origin + " is not allowed", nil
}

// copies says where copies of the requests go; nobody waits for what answers them.
func copies(a *routev3.RouteAction) string {
	var out []string
	for _, m := range a.GetRequestMirrorPolicies() {
		to := mirrorTarget(m)
		out = append(out, fmt.Sprintf("%s of requests are mirrored to %s", percent(fractionOf(m.GetRuntimeFraction().GetDefaultValue())), target{cluster: to}))
	}
	return strings.Join(out, ", ")
}

// mirrorTarget returns the Envoy cluster that gets a mirror's copies.
func mirrorTarget(m *routev3.RouteAction_RequestMirrorPolicy) string {
	to := m.GetCluster()
	for _, header := range m.GetRequestHeadersMutations() { // the last one tells the mirror queue the destination
		to = header.GetAppend().GetHeader().GetValue()
	}
	return to
}

// faultFilter is the filter that fails requests on purpose.
const faultFilter = "envoy.filters.http.fault"

// faultOf gives the part of the requests of a route that is aborted, and says what else a fault does with them.
func faultOf(r *routev3.Route) (aborted float64, decision string, err error) {
	a := r.GetTypedPerFilterConfig()[faultFilter]
	if a == nil {
		return 0, "", nil
	}
	f, err := decode[*faultv3.HTTPFault](a)
	if err != nil {
		return 0, "", err
	}
	var out []string
	if d := f.GetDelay(); d != nil {
		out = append(out, fmt.Sprintf("%s are delayed by %s", percent(fractionOf(d.GetPercentage())), d.GetFixedDelay().AsDuration()))
	}
	if a := f.GetAbort(); a != nil {
		aborted = fractionOf(a.GetPercentage())
		what := fmt.Sprintf("HTTP %d", a.GetHttpStatus())
		if _, grpc := a.GetErrorType().(*faultv3.FaultAbort_GrpcStatus); grpc {
			what = fmt.Sprintf("gRPC status %d", a.GetGrpcStatus())
		}
		out = append(out, fmt.Sprintf("%s are aborted with %s", percent(aborted), what))
	}
	return aborted, strings.Join(out, ", "), nil
}
