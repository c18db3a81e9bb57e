package explain

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"regexp/syntax"
	"slices"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule"
)

// Limits of the search for a request: in all, and of the clients for one match.
const (
	maxSamples       = 256
	maxSampleClients = 4
)

// Sample returns a request that one route of an object handles, and its explanation. route is a field of the spec, such as
// "http[1]". The client, host, port and path of given are kept where they are set.
func Sample(m Mesh, object mesh.ObjectName, route string, given Call) (Call, *Answer, error) {
	s := sampler{m, object, "spec." + route}
	tried, why := 0, "no sidecar or gateway of this cluster uses it"
	for call := range s.calls {
		call.From, call.Host = cmp.Or(given.From, call.From), cmp.Or(given.Host, call.Host)
		call.Port, call.Path = cmp.Or(given.Port, call.Port), cmp.Or(given.Path, call.Path)
		call.Namespace, call.Enters, call.RoutingOnly = object.Namespace, true, true
		a, err := Explain(m, call)
		switch {
		case err == nil && slices.ContainsFunc(a.Steps, func(step Step) bool { return step.Step == Rule && s.is(step.Origin) }):
			return call, a, nil
		case hint.CodeOf(err) == CodeNoWorkload || hint.CodeOf(err) == CodeGrammar:
			return call, nil, err
		case tried > 0:
		case err != nil:
			why = err.Error()
		default:
			why = missed(a)
		}
		tried++
		if tried == maxSamples {
			break
		}
	}
	err := hint.Code(fmt.Errorf("found no request that %s of %s handles: %s", route, object, why), CodeNoObject)
	return given, nil, hint.Wrap(err, "choose one with --from and --to, or check with 'isthmus analyze' whether the route has any effect")
}

// missed says what became of a request instead.
func missed(a *Answer) string {
	step := a.Steps[len(a.Steps)-1]
	if i := slices.IndexFunc(a.Steps, func(s Step) bool { return s.Step == Rule }); i >= 0 {
		step = a.Steps[i]
	}
	if step.Step == Rule && step.Origin.Object != "" {
		return subject(step.Origin, "") + " takes precedence"
	}
	return step.Reason
}

// sampler proposes requests for one route.
type sampler struct {
	Mesh
	object mesh.ObjectName
	path   string
}

func (s sampler) is(o Origin) bool {
	return o.Object == s.object.String() && strings.HasPrefix(o.Path, s.path)
}

// condition is one match of a route for requests or connections.
type condition struct {
	rule.Match
	serverName string
}

// conditions returns those of the route among some rules.
func (s sampler) conditions(t *rule.Traffic) (out []condition) {
	for i := range t.HTTP {
		for _, m := range t.HTTP[i].Matches {
			if s.is(originOf(t.HTTP[i].Origin)) {
				out = append(out, condition{Match: m})
			}
		}
	}
	for _, r := range slices.Concat(t.TLS, t.TCP) {
		if s.is(originOf(r.Origin)) {
			out = append(out, condition{rule.Match{Port: r.Port, From: r.From}, strings.Join(r.Names[:min(1, len(r.Names))], "")})
		}
	}
	return out
}

// exampleOf returns a name that a wildcard covers, or the name itself.
func exampleOf(name string) string {
	if name == "*" {
		return "any.example.com"
	}
	return strings.Replace(name, "*", "any", 1)
}

// calls yields requests of sidecars, and then of gateways.
func (s sampler) calls(yield func(Call) bool) {
	try := func(from *mesh.Workload, host mesh.Host, port uint32, c condition) bool {
		return !slices.ContainsFunc(requestsFor(c.Match), func(call Call) bool {
			call.From, call.Host, call.Port, call.ServerName = from.Name.String(), exampleOf(string(host)), port, exampleOf(c.serverName)
			return !yield(call)
		})
	}
	for _, host := range slices.Sorted(s.Snapshot.Rules.Keys()) {
		for _, written := range s.Snapshot.Rules.At(host).Traffic {
			for _, c := range s.conditions(written.Rule) {
				for from, port := range s.inMesh(host, c.From) {
					if cmp.Or(c.Port, port) == port && !try(from, host, port, c) {
						return
					}
				}
			}
		}
	}
	for _, name := range slices.SortedFunc(s.Snapshot.Gateways.Keys(), mesh.WorkloadName.Compare) {
		gateway := s.Snapshot.Gateways.At(name)
		for _, front := range build.FrontsOf(s.Snapshot, gateway) {
			for _, gated := range front.Routes {
				for _, c := range s.conditions(&gated.Traffic) {
					for host, port := range exposed(front, gated, c.serverName) {
						if !try(gateway, host, port, c) {
							return
						}
					}
				}
			}
		}
	}
}

// inMesh yields the clients of a host that a match admits, with each of its ports. It takes one pod of each workload, and
// prefers the object's namespace.
func (s sampler) inMesh(host mesh.Host, admitted *rule.Source) iter.Seq2[*mesh.Workload, uint32] {
	clients := map[string]*mesh.Workload{}
	for name, w := range s.Snapshot.Workloads.All() {
		key := fmt.Sprint(name.Namespace != s.object.Namespace, name.Namespace, "/", traffic.Of("", w).Workload)
		admits := admitted.Has(rule.Caller{Namespace: name.Namespace, Labels: w.Labels})
		if admits && !w.Bare && !w.Ingress && !w.Edge && (clients[key] == nil || name.Name < clients[key].Name.Name) {
			clients[key] = w
		}
	}
	return func(yield func(*mesh.Workload, uint32) bool) {
		h := build.Host(s.Snapshot, host)
		if h == nil {
			return
		}
		for _, key := range slices.Sorted(maps.Keys(clients))[:min(len(clients), maxSampleClients)] {
			for _, p := range h.Ports {
				if !yield(clients[key], p.Number) {
					return
				}
			}
		}
	}
}

// exposed yields the hosts and ports at which a Gateway serves some routes.
func exposed(front *rule.Front, gated *rule.Gated, serverName string) iter.Seq2[mesh.Host, uint32] {
	hosts := gated.Hosts
	if serverName != "" {
		hosts = []mesh.Host{mesh.Host(serverName)}
	}
	return func(yield func(mesh.Host, uint32) bool) {
		for _, host := range hosts {
			for i := range front.Listen.Servers {
				server := &front.Listen.Servers[i]
				for _, pattern := range server.Hosts {
					if common, ok := rule.Meet(host, pattern.Host); ok && !yield(common, server.Port) {
						return
					}
				}
			}
		}
	}
}

// requestsFor returns requests that satisfy a match. They differ in what it leaves open, because an earlier route may take one.
func requestsFor(m rule.Match) (out []Call) {
	var match routev3.RouteMatch
	_ = proto.Unmarshal(m.Route, &match) // this program encoded it
	paths := []string{cmp.Or(match.GetPath(), match.GetPrefix(), match.GetPathSeparatedPrefix(), matching(match.GetSafeRegex()))}
	paths[0] = "/" + strings.TrimPrefix(paths[0], "/")
	if match.GetPath() == "" {
		paths = append(paths, strings.TrimSuffix(paths[0], "/")+"/example")
	}
	call, methods, query := Call{}, []string{"GET", "POST"}, ""
	for _, p := range match.GetQueryParameters() {
		query += "&" + p.GetName() + "=" + satisfying(p.GetStringMatch())
	}
	for _, h := range match.GetHeaders() {
		value := satisfying(h.GetStringMatch())
		switch _, presence := h.GetHeaderMatchSpecifier().(*routev3.HeaderMatcher_PresentMatch); {
		case h.GetInvertMatch() != (presence && !h.GetPresentMatch()): // it is best absent
		case h.GetName() == ":method":
			methods = []string{value}
		default:
			name := cmp.Or(map[string]string{":authority": "host", ":scheme": "x-forwarded-proto"}[h.GetName()], h.GetName())
			call.Headers = append(call.Headers, Header{name, value})
		}
	}
	for _, claim := range match.GetDynamicMetadata() {
		call.Claims = withClaim(call.Claims, claim)
	}
	if match.GetGrpc() != nil {
		call.Headers, methods = append(call.Headers, Header{"content-type", "application/grpc"}), []string{"POST"}
	}
	for _, call.Method = range methods {
		for _, path := range paths {
			call.Path = path + strings.Replace(query, "&", "?", 1)
			out = append(out, call)
		}
	}
	return out
}

// withClaim adds the claim that a match requires to those of a JWT.
func withClaim(claims map[string]any, m *matcherv3.MetadataMatcher) map[string]any {
	if m.GetInvert() || len(m.GetPath()) < 2 {
		return claims
	}
	if claims == nil {
		claims = map[string]any{}
	}
	at, path := claims, m.GetPath()[1:] // the first is the payload
	for _, segment := range path[:len(path)-1] {
		inner, ok := at[segment.GetKey()].(map[string]any)
		if !ok {
			inner = map[string]any{}
		}
		at[segment.GetKey()], at = inner, inner
	}
	at[path[len(path)-1].GetKey()] = satisfying(append(m.GetValue().GetOrMatch().GetValueMatchers(), nil)[0].GetStringMatch())
	return claims
}

// satisfying returns a text that a matcher accepts. A nil matcher accepts any.
func satisfying(m *matcherv3.StringMatcher) string {
	if m == nil {
		return "example"
	}
	return cmp.Or(m.GetExact(), m.GetPrefix(), m.GetSuffix(), m.GetContains(), matching(m.GetSafeRegex()))
}

// matching returns a short text that a regular expression matches.
func matching(m *matcherv3.RegexMatcher) string {
	re, err := syntax.Parse(m.GetRegex(), syntax.Perl)
	if err != nil {
		return ""
	}
	return shortest(re.Simplify())
}

func shortest(re *syntax.Regexp) (text string) {
	switch re.Op {
	case syntax.OpLiteral:
		return string(re.Rune)
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return "a"
	case syntax.OpCharClass:
		for _, r := range "a0A" + string(re.Rune) { // a negated class starts with control characters
			for bounds := range slices.Chunk(re.Rune, 2) {
				if bounds[0] <= r && r <= bounds[1] {
					return string(r)
				}
			}
		}
	case syntax.OpCapture, syntax.OpPlus, syntax.OpAlternate:
		return shortest(re.Sub[0])
	case syntax.OpConcat:
		for _, part := range re.Sub {
			text += shortest(part)
		}
	}
	return text
}
