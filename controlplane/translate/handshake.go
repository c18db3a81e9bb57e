package translate

import (
	"net/netip"
	"strings"

	xdscorev3 "github.com/cncf/xds/go/xds/core/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	luav3 "github.com/envoyproxy/go-control-plane/envoy/extensions/string_matcher/lua/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/rule"
)

// Envoy asks the rules of a TCP port with the client's first byte. Where the server speaks first, a caller would hear it before
// it is refused. So whom the rules refuse whatever else is known of the connection is refused in the handshake: this is what
// they come to for an identity alone, as an expression of Lua. The rules are asked all the same.
//
// CEL's regular expressions are too small for that, and an internal listener would add a hop.

// Expressions that need no identity.
const (
	always = "true"
	never  = "false"
)

func not(x string) string {
	switch x {
	case always:
		return never
	case never:
		return always
	}
	return "not (" + x + ")"
}

func anyOf(all ...string) string { return joined(" or ", never, always, all) }
func allOf(all ...string) string { return joined(" and ", always, never, all) }

// joined leaves out what changes nothing; what decides is all that there is.
func joined(with, neutral, decides string, all []string) string {
	var out []string
	for _, x := range all {
		if x == decides {
			return decides
		}
		if x != neutral {
			out = append(out, x)
		}
	}
	switch len(out) {
	case 0:
		return neutral
	case 1:
		return out[0]
	}
	return "(" + strings.Join(out, with) + ")"
}

// place is where a connection arrives.
type place struct {
	// address and second are those of the workload. A rule for either applies; the RBAC filter then reads the connection's own.
	address, second netip.Addr
	port            uint32
}

// passes says whom the policies may let in at a TCP port. named writes that a caller is one of some.
func passes(g rule.Guard, at place, named func(*rule.Callers) string) string {
	meant := func(said []*rule.Access, unknown string) string {
		var all []string
		for _, a := range said {
			for i := range a.Rules {
				if m := a.Rules[i].TCP; m != nil {
					all = append(all, allOf(at.holds(m.What, unknown), from(m.Peers, unknown, named)))
				}
			}
		}
		return anyOf(all...)
	}
	admitted := always
	if len(g.Of(rule.Admit)) > 0 {
		admitted = meant(g.Of(rule.Admit), always)
	}
	return allOf(not(meant(refusing(g), never)), admitted)
}

// from tells whether one of the sources is meant; unknown stands for what is not said by the identity.
func from(sources []rule.Peer, unknown string, named func(*rule.Callers) string) string {
	var out []string
	for i := range sources {
		var all []string
		for j := range sources[i].Callers {
			c := &sources[i].Callers[j]
			x := named(c)
			if c.Not {
				x = not(x)
			}
			all = append(all, x)
		}
		for _, id := range decoded(sources[i].Rest, &rbacv3.Principal_Set{}).GetIds() {
			if !id.GetAny() {
				all = append(all, unknown)
			}
		}
		out = append(out, allOf(all...))
	}
	return anyOf(out...)
}

func decoded[M proto.Message](f rule.Fragment, into M) M {
	if err := proto.Unmarshal(f, into); err != nil {
		panic("a fragment cannot be decoded: " + err.Error()) // it was encoded by package config
	}
	return into
}

// holds tells whether a connection to the place is meant by one of a policy's permissions.
func (p place) holds(what rule.Fragment, unknown string) string {
	var out []string
	for _, permission := range decoded(what, &rbacv3.Policy{}).GetPermissions() {
		out = append(out, p.permitted(permission, unknown))
	}
	return anyOf(out...)
}

func (p place) permitted(x *rbacv3.Permission, unknown string) string {
	each := func(set *rbacv3.Permission_Set) []string {
		var out []string
		for _, r := range set.GetRules() {
			out = append(out, p.permitted(r, unknown))
		}
		return out
	}
	known := func(holds bool) string {
		if holds {
			return always
		}
		return never
	}
	switch r := x.GetRule().(type) {
	case *rbacv3.Permission_Any:
		return always
	case *rbacv3.Permission_AndRules:
		return allOf(each(r.AndRules)...)
	case *rbacv3.Permission_OrRules:
		return anyOf(each(r.OrRules)...)
	case *rbacv3.Permission_NotRule:
		return not(p.permitted(r.NotRule, not(unknown)))
	case *rbacv3.Permission_DestinationPort:
		return known(r.DestinationPort == p.port)
	case *rbacv3.Permission_DestinationIp:
		if !p.address.IsValid() {
			return unknown
		}
		network, err := netip.ParseAddr(r.DestinationIp.GetAddressPrefix())
		prefix := netip.PrefixFrom(network, int(r.DestinationIp.GetPrefixLen().GetValue()))
		return known(err == nil && (prefix.Contains(p.address) || prefix.Contains(p.second)))
	}
	return unknown
}

// admitted matches the identities that the lists of exports and the policies may let in at a TCP port.
func (v *view) admitted(c callers, g rule.Guard, at place) *matcherv3.StringMatcher {
	expression := passes(g, at, func(c *rule.Callers) string {
		if c.ExceptEdge {
			return allOf(likeOne(v.identities(c)), luaNoEdgeExcept(v.namedEdges(c)))
		}
		return likeOne(v.identities(c))
	})
	if c.noEdge {
		expression = allOf(expression, luaNoEdgeExcept(v.acceptedEdges(c)))
	}
	if expression == always {
		return regex(v.callerRegex(c))
	}
	code := "function envoy_match(id)\n" +
		"  id = id:match(\"^spiffe://([%w._/-]+)$\")\n" +
		"  return id ~= nil and " + allOf(likeOne(v.callerIdentities(c)), expression) + "\nend"
	return &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Custom{Custom: &xdscorev3.TypedExtensionConfig{
		Name:        "envoy.string_matcher.lua",
		TypedConfig: pack(&luav3.Lua{SourceCode: &corev3.DataSource{Specifier: &corev3.DataSource_InlineString{InlineString: code}}}),
	}}}
}

// likeOne says in Lua that an identity is like one of some.
func likeOne(identities []string) string {
	var out []string
	for _, id := range identities {
		out = append(out, `id:find("^`+patternOf(id, luaQuote, "[a-z0-9-]+")+`$") ~= nil`)
	}
	return anyOf(out...)
}

// luaQuote writes a text as a pattern of Lua. Nothing else in an identity means anything there, see config.
func luaQuote(s string) string { return strings.NewReplacer(".", "%.", "-", "%-").Replace(s) }
