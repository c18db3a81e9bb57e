package translate

import (
	"cmp"
	"fmt"
	"slices"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// A gateway's clients often see another scheme and port than the listener has, because a load balancer terminates TLS or a
// Service maps the port. Only x-forwarded-proto and Host show what they see. Envoy cannot compute a Location from those, so
// one redirect becomes several routes, each for one scheme and one form of the port.

var standardPorts = map[string]uint32{"http": 80, "https": 443}

// httpsRedirect is the route of a Gateway server with tls.httpsRedirect. It precedes the policies, so that a browser gets to
// HTTPS before it is asked to log in.
func httpsRedirect(server rule.Origin) Linked {
	return Linked{Match: &rule.Match{Route: anyPath}, Rule: &rule.HTTP{Origin: server, Name: "https-redirect", Route: routeWithoutPolicies, Reply: redirectToHTTPS}}
}

var (
	routeWithoutPolicies = rule.Encode(&routev3.Route{TypedPerFilterConfig: withoutPolicies()})
	redirectToHTTPS      = encodeRedirect(&routev3.RedirectAction{SchemeRewriteSpecifier: &routev3.RedirectAction_SchemeRedirect{SchemeRedirect: "https"}})
)

func encodeRedirect(a *routev3.RedirectAction) rule.Fragment {
	return rule.Encode(&routev3.Route{Action: &routev3.Route_Redirect{Redirect: a}})
}

// findHTTPSPorts notes in each plaintext site on which port the gateway serves its host with TLS: 443, or else the lowest.
func findHTTPSPorts(ways []*Way) {
	ports := map[mesh.Host]uint32{}
	for _, w := range ways {
		if !w.Encrypted() {
			continue
		}
		for _, name := range w.serverNames() {
			if known := ports[name]; known == 0 || w.ExposedPort() == 443 || known != 443 && w.ExposedPort() < known {
				ports[name] = w.ExposedPort()
			}
		}
	}
	for _, w := range ways {
		if !w.Encrypted() && !w.Whole {
			for i := range w.Sites {
				w.Sites[i].httpsPort, _ = mostSpecific(ports, w.Sites[i].Host)
			}
		}
	}
}

// splitRedirects replaces each redirect of a site by its cases.
func splitRedirects(w *Way, s *Site, routes []Linked) []Linked {
	out := make([]Linked, 0, len(routes))
	for _, r := range routes {
		reply := &routev3.Route{}
		if mustDecode(r.Rule.Reply, reply); reply.GetRedirect() == nil {
			out = append(out, r)
			continue
		}
		// A client uses the listener's scheme, unless a trusted proxy reports the other.
		usual, other := "http", "https"
		if w.TLS != nil {
			usual, other = other, usual
		}
		reported := headerMatches("x-forwarded-proto", equalFold(other))
		for _, scheme := range []struct {
			name string
			when *routev3.HeaderMatcher
		}{{usual, inverted(reported)}, {other, reported}} {
			c := redirectCase{route: r, action: reply.GetRedirect(), scheme: scheme.name}
			for _, port := range c.ports(w.ExposedPort(), s.httpsPort) {
				out = c.appendRoute(out, port.number, append(port.when, scheme.when))
			}
		}
	}
	return out
}

// redirectCase is a redirect for the clients of one scheme.
type redirectCase struct {
	route  Linked
	action *routev3.RedirectAction
	scheme string
}

func (c redirectCase) targetScheme() string { return cmp.Or(c.action.GetSchemeRedirect(), c.scheme) }

// locationPort is the port in the Location for requests that meet some conditions. With 0, Envoy keeps the port of the
// redirect's authority or, without one, of the request.
type locationPort struct {
	number uint32
	when   []*routev3.HeaderMatcher
}

func portIf(number uint32, when ...*routev3.HeaderMatcher) locationPort {
	return locationPort{number, when}
}

// ports returns the ports that the Location can have. Their conditions exclude each other.
func (c redirectCase) ports(listener, httpsPort uint32) []locationPort {
	target, port, newHost := c.targetScheme(), c.action.PortRedirect, c.action.HostRedirect != ""
	standard := standardPorts[target]
	if port == 80 && c.action.GetSchemeRedirect() == "" { // package config writes the default port of an unknown scheme as 80
		port = standard
	}
	// Envoy drops a scheme's default port from Host when the scheme changes.
	noPort := headerMatches(":authority", regex(`(\[.*\]|[^:]*)`))
	defaultPort := headerMatches(":authority", regex(fmt.Sprintf(`(\[.*\]|[^:]*)(:%d)?`, standardPorts[c.scheme])))
	switch fromRequest := c.route.Rule.ReplyPort != 0; {
	case fromRequest && newHost && listener != standard:
		return []locationPort{portIf(0, defaultPort), portIf(listener, inverted(defaultPort))}
	case fromRequest, newHost && port == standard, port == 0 && (newHost || target == c.scheme):
		return []locationPort{portIf(0)}
	case port == standard:
		return []locationPort{portIf(0, noPort), portIf(port, inverted(noPort))}
	case port != 0:
		return []locationPort{portIf(port)}
	case target == "https" && httpsPort != 0 && httpsPort != standard && listener != standardPorts[c.scheme]:
		// A client that names the listener's own port sees no port mapping.
		direct := headerMatches(":authority", hasPort(listener))
		return []locationPort{portIf(0, defaultPort), portIf(httpsPort, direct), portIf(standard, inverted(defaultPort), inverted(direct))}
	}
	// The request's port serves the old scheme, so it cannot stay.
	return []locationPort{portIf(0, defaultPort), portIf(standard, inverted(defaultPort))}
}

// appendRoute appends the route for one port. Unless the rule may loop, it does not match requests that it would redirect
// to themselves.
func (c redirectCase) appendRoute(routes []Linked, port uint32, when []*routev3.HeaderMatcher) []Linked {
	if host := c.action.HostRedirect; c.targetScheme() == c.scheme && c.action.PathRewriteSpecifier == nil && !c.route.Rule.MayLoop {
		switch {
		case host == "" && port == 0:
			return routes
		case host == "":
			when = append(when, inverted(headerMatches(":authority", hasPort(port))))
		case port == 0:
			when = append(when, inverted(headerMatches(":authority", equalFold(host))))
		default:
			when = append(when, inverted(headerMatches(":authority", equalFold(fmt.Sprintf("%s:%d", host, port)))))
		}
	}
	action := proto.CloneOf(c.action)
	action.PortRedirect, action.SchemeRewriteSpecifier = port, &routev3.RedirectAction_SchemeRedirect{SchemeRedirect: c.targetScheme()}
	r, match := *c.route.Rule, *c.route.Match
	r.Reply, r.ReplyPort = encodeRedirect(action), 0
	match.Route, match.Always = slices.Concat(match.Route, rule.Encode(&routev3.RouteMatch{Headers: when})), false
	return append(routes, Linked{Rule: &r, Match: &match})
}

func headerMatches(name string, value *matcherv3.StringMatcher) *routev3.HeaderMatcher {
	return &routev3.HeaderMatcher{Name: name, HeaderMatchSpecifier: &routev3.HeaderMatcher_StringMatch{StringMatch: value}}
}

func inverted(m *routev3.HeaderMatcher) *routev3.HeaderMatcher {
	return &routev3.HeaderMatcher{Name: m.Name, HeaderMatchSpecifier: m.HeaderMatchSpecifier, InvertMatch: true}
}

func equalFold(text string) *matcherv3.StringMatcher {
	return &matcherv3.StringMatcher{IgnoreCase: true, MatchPattern: &matcherv3.StringMatcher_Exact{Exact: text}}
}

func hasPort(port uint32) *matcherv3.StringMatcher {
	return &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Suffix{Suffix: fmt.Sprint(":", port)}}
}
