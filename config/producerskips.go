package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
)

const selectsClients = "an exported route cannot select other clusters' clients by namespace, label or subnet"

// skip reports, once, a part of a route that importers omit. The exporter shows the same message to the route's author.
func (p *producer) skip(at rule.Origin, what, why string) {
	message := fmt.Sprintf("importing clusters skip %s: %s", what, why)
	same := func(f mesh.Finding) bool {
		return f.Path == at.Path && f.Message == message && f.Object == at.Object.String()
	}
	if !slices.ContainsFunc(p.r.findings[p.r.since:], same) {
		place{r: p.r, object: at.Object.String()}.level(mesh.LevelWarning, mesh.CodeProducer, "", at.Path, "%s", message)(
			"create the route in this cluster, or ask the operators of cluster %s to change it", p.cluster)
	}
}

// restrictRoutes removes from compiled routes, of any API, what an exporter may not decide. It reports whether an HTTP match is gone.
func (p *producer) restrictRoutes(t *rule.Traffic) (gap bool) {
	home := !slices.ContainsFunc(t.Hosts, func(h mesh.Host) bool { return rule.Covers(h, p.service.LocalHost()) })
	p.dropMirrors(t)
	p.r.begin(p.file())
	for _, to := range t.Delegates {
		p.skip(rule.Origin{Object: t.Object, Path: "spec.http"}, "the route that delegates to "+to.String(), "a delegate is not exported")
		gap = true
	}
	var kept []rule.HTTP
	for _, r := range t.HTTP {
		written := len(r.Matches)
		if r.Reply == nil && !p.restrictTargets(&r.Targets, home) || !p.restrictMatches(&r) || !p.restrictActions(&r) {
			gap = true
			continue
		}
		kept, gap = append(kept, r), gap || len(r.Matches) < written
	}
	connections := func(all []rule.TCP) (kept []rule.TCP) {
		for _, r := range all {
			if r.From != nil || len(r.To) > 0 {
				p.skip(r.Origin, "this match", selectsClients)
			} else if p.restrictTargets(&r.Targets, home) {
				kept = append(kept, r)
			}
		}
		return kept
	}
	t.HTTP, t.TLS, t.TCP, t.Delegates, t.Sources = kept, connections(t.TLS), connections(t.TCP), nil, rule.Sources{}
	return gap
}

// closeGap sends the requests that no remaining route matches to the service, so that a skipped match causes no 404.
func (p *producer) closeGap(t *rule.Traffic) {
	idempotent, other := resilience.Policies(nil)
	t.HTTP = append(t.HTTP, rule.HTTP{
		Origin: t.Origin, Name: traffic.NoRule, Matches: []rule.Match{{Route: anyPath, Always: true}},
		Idempotent: action(0, idempotent), Other: action(0, other),
		Targets: []rule.Target{{Origin: t.Origin, Host: p.service.ClusterSetHost()}},
	})
}

// restrictTargets gives the share of each forbidden destination to the service, and reports whether an allowed one gets traffic.
// home is set if the route was written only for the clusterset name: a local name then means the exporter's own pods.
func (p *producer) restrictTargets(targets *[]rule.Target, home bool) bool {
	forbidden := func(t rule.Target) string {
		switch to, set, ok := mesh.ParseHost(t.Host); {
		case t.Refused != "": // its share fails in every cluster
		case !ok || to.Namespace != p.service.Namespace:
			return fmt.Sprintf("an exporting cluster may route only to services in namespace %s, not to %.253q", p.service.Namespace, t.Host)
		case home && !set:
			return "the destination keeps requests in the exporting cluster"
		}
		return ""
	}
	all := slices.Clone(*targets) // the matches of one rule share them
	usable := slices.ContainsFunc(all, func(t rule.Target) bool { return forbidden(t) == "" && (t.Weight > 0 || len(all) == 1) })
	for i, t := range all {
		if why := forbidden(t); why != "" && usable {
			p.skip(t.Origin, "this destination, and send its share to the endpoints of "+p.service.Name, why)
			all[i] = rule.Target{Origin: t.Origin, Host: p.service.ClusterSetHost(), Weight: t.Weight}
		} else if why != "" {
			p.skip(t.Origin, "the route to this destination", why)
		}
	}
	*targets = all
	return usable
}

// restrictMatches reports whether a match remains.
func (p *producer) restrictMatches(r *rule.HTTP) bool {
	var measured rule.Origin // an attached route repeats its match for each parent
	var excess string
	r.Matches = slices.DeleteFunc(slices.Clone(r.Matches), func(m rule.Match) bool {
		instructions := 0
		if m.From != nil {
			excess = selectsClients
		} else if m.Origin != measured {
			instructions, excess = measurePatterns(m.Route, &routev3.RouteMatch{})
		}
		measured = m.Origin
		if excess != "" {
			p.skip(m.Origin, "this match", excess)
			return true
		}
		p.patterns += instructions
		return false
	})
	return len(r.Matches) > 0
}

// restrictActions omits the actions that exceed a limit, and reports whether the route can do without them.
func (p *producer) restrictActions(r *rule.HTTP) bool {
	exceeds := func(what string, part rule.Fragment, as proto.Message) bool {
		instructions, excess := measurePatterns(part, as)
		cost := allowance{bytes: len(part) * len(r.Matches), instructions: instructions * len(r.Matches)}
		if excess == "" && !p.actions.take(cost) {
			excess = fmt.Sprintf("a service's exported headers, bodies, policies and rewrites are limited to %d bytes and %d instructions, "+
				"counted once for each match", maxProducerActionBytes, maxProducerActionPrograms)
		}
		if excess != "" {
			p.skip(r.Origin, what, excess)
			return true
		}
		p.patterns += cost.instructions
		return false
	}
	if exceeds("this route", r.Reply, &routev3.Route{}) {
		return false
	}
	if exceeds("the header changes", r.Route, &routev3.Route{}) {
		r.Route = nil
	}
	for i := range r.Targets {
		if exceeds("a destination's header changes", r.Targets[i].Share, &routev3.WeightedCluster_ClusterWeight{}) {
			r.Targets[i].Share = nil
		}
	}
	names := map[rule.Place]string{rule.FaultPlace: "the fault", rule.CORSPlace: "the CORS policy"}
	r.Filters = slices.DeleteFunc(slices.Clone(r.Filters), func(f rule.Filter) bool {
		return exceeds(names[f.Place], f.Route, &routev3.Route{})
	})
	if rewrite, rest := rule.RequestChangeOfAction(r.Other); exceeds("the rewrite", rewrite, &routev3.RouteAction{}) {
		r.Other = rest
		_, r.Idempotent = rule.RequestChangeOfAction(r.Idempotent)
	}
	return true
}

// measurePatterns returns the instructions of a fragment's regular expressions, and the limit that a pattern exceeds, if any.
func measurePatterns(part rule.Fragment, as proto.Message) (instructions int, excess string) {
	text := func(s *matcherv3.StringMatcher) string {
		return s.GetExact() + s.GetPrefix() + s.GetSafeRegex().GetRegex()
	}
	visit := func(at protopath.Values) error {
		message, ok := at.Index(-1).Value.Interface().(protoreflect.Message)
		if !ok {
			return nil
		}
		pattern := ""
		switch m := message.Interface().(type) {
		case *routev3.RouteMatch:
			pattern = m.GetPath() + m.GetPrefix() + m.GetPathSeparatedPrefix()
		case *routev3.HeaderMatcher:
			pattern = m.Name + text(m.GetStringMatch())
		case *routev3.QueryParameterMatcher:
			pattern = m.Name + text(m.GetStringMatch())
		case *matcherv3.RegexMatchAndSubstitute:
			pattern = m.Substitution
		case *matcherv3.RegexMatcher:
			size := patternSize(m.Regex)
			if size > maxProducerProgram {
				return fmt.Errorf("a regular expression compiles to %d instructions; the limit for exported routes is %d",
					size, maxProducerProgram)
			}
			pattern, instructions = m.Regex, instructions+size
		}
		if len(pattern) > maxProducerMatch {
			return fmt.Errorf("a pattern is %d bytes; the limit for exported routes is %d", len(pattern), maxProducerMatch)
		}
		return nil
	}
	err := proto.Unmarshal(part, as)
	if err == nil && len(part) > 0 {
		err = protorange.Options{Stable: true}.Range(as.ProtoReflect(), visit, nil)
	}
	if err != nil {
		return 0, err.Error()
	}
	return instructions, ""
}

// identityHeader matches the request headers by which a server or a proxy identifies the client.
var identityHeader = regexp.MustCompile(`^((proxy-)?authorization|forwarded|x-forwarded-(client-cert|for)|x-real-ip|(x-envoy|isthmus)-.*)$`)

// skipsHeader reports whether an exported route may not change a header. The nil producer may change all.
func (p *producer) skipsHeader(m *maker, name, value string, toRequest bool, at []any) bool {
	switch {
	case p == nil:
		return false
	case toRequest && identityHeader.MatchString(strings.ReplaceAll(strings.ToLower(name), "_", "-")): // CGI servers read _ as -
		p.skip(m.origin(at...), "this header", "an exported route cannot change a header that identifies the client")
	case strings.Contains(strings.ReplaceAll(value, "%%", ""), "%"):
		p.skip(m.origin(at...), "this header", "exported values must be literal, and this one has an Envoy command operator")
	default:
		return false
	}
	return true
}
