package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"go.yaml.in/yaml/v3"
	security "istio.io/api/security/v1beta1"

	"isthmus.dev/isthmus/rule"
)

const (
	mappingNode  = yaml.MappingNode
	sequenceNode = yaml.SequenceNode
)

// attributes are those that a condition may name by key, each with what reads its values.
func (p *policy) attributes() map[string]condition {
	return map[string]condition{
		"source.principal":      {caller: principalCaller},
		"source.namespace":      {caller: namespaceCaller},
		"source.trustDomain":    {caller: domainCaller},
		"source.serviceAccount": {caller: func(v string) (rule.Identity, string) { return accountCaller(v, p.item.Namespace) }},
		"source.ip": {ip: "source", who: func(v string, _ bool) (*rbacv3.Principal, string) {
			network, problem := networkOf(v)
			return sourceIn(network), problem
		}},
		"remote.ip": {ip: "remote", who: func(v string, _ bool) (*rbacv3.Principal, string) {
			network, problem := networkOf(v)
			return &rbacv3.Principal{Identifier: &rbacv3.Principal_RemoteIp{RemoteIp: network}}, problem
		}},
		"destination.ip": {ip: "destination", what: func(v string, _ bool) (*rbacv3.Permission, string) {
			network, problem := networkOf(v)
			return &rbacv3.Permission{Rule: &rbacv3.Permission_DestinationIp{DestinationIp: network}}, problem
		}},
		"destination.port": {what: func(v string, _ bool) (*rbacv3.Permission, string) {
			n, problem := portOf(v)
			return &rbacv3.Permission{Rule: &rbacv3.Permission_DestinationPort{DestinationPort: n}}, problem
		}},
		"connection.sni": {what: func(v string, wide bool) (*rbacv3.Permission, string) {
			p.sni = true
			name := wildText(v)
			if wide && v != "*" {
				name = patternText(anyHost(v))
			}
			return &rbacv3.Permission{Rule: &rbacv3.Permission_RequestedServerName{RequestedServerName: name}}, ""
		}},
	}
}

func (p *policy) when(c *security.Condition, at []any) []piece {
	below := func(field string) []any { return append(slices.Clone(at), field) }
	known, ok := p.attributes()[c.GetKey()]
	if name, header := headerKey(c.GetKey()); header {
		p.paths = p.paths || name == ":path"
		respelled := len(rule.OtherSpellings(name)) > 0 || slices.Contains([]string{":path", ":authority", "host"}, name)
		known, ok = condition{http: true, respelled: respelled, who: func(v string, wide bool) (*rbacv3.Principal, string) {
			if wide && rule.HasManySpellings(name) && !slices.Contains(p.unspelled, name) {
				p.unspelled = append(p.unspelled, name)
			}
			return headerIs(name, v, wide), ""
		}}, true
	}
	if !ok {
		known, ok = tokenCondition(c.GetKey())
	}
	switch {
	case ok && len(c.GetValues())+len(c.GetNotValues()) == 0:
		p.invalid(at, "the condition has neither values nor notValues")("set values or notValues for %s", c.GetKey())
	case ok:
		return p.values(known, c.GetValues(), c.GetNotValues(), below("values"), below("notValues"))
	case strings.HasPrefix(c.GetKey(), "experimental.envoy.filters."):
		p.unsupported(below("key"), "%s matches Envoy filter metadata, which is not supported", c.GetKey())("match a request header instead")
	default:
		p.invalid(below("key"), "unknown condition key %q", c.GetKey())("supported keys: request.headers[NAME], request.auth.principal, request.auth.audiences, request.auth.presenter, request.auth.claims[NAME], %s", strings.Join(slices.Sorted(maps.Keys(p.attributes())), ", "))
	}
	return nil
}

func (p *policy) source(s *security.Source, at []any) []piece {
	if s == nil {
		p.invalid(at, "the entry has no source")(`set source, or remove the "from" list to match any source`)
		return nil
	}
	if len(s.ServiceAccounts)+len(s.NotServiceAccounts) > 0 && len(s.Principals)+len(s.NotPrincipals)+len(s.Namespaces)+len(s.NotNamespaces) > 0 {
		p.invalid(at, "one source cannot combine serviceAccounts with principals or namespaces")("list the service accounts as principals, or in a separate source")
	}
	known := p.attributes()
	var out []piece
	for _, f := range []struct {
		key, field  string
		values, not []string
	}{
		{"source.principal", "principals", s.Principals, s.NotPrincipals},
		{"source.namespace", "namespaces", s.Namespaces, s.NotNamespaces},
		{"source.serviceAccount", "serviceAccounts", s.ServiceAccounts, s.NotServiceAccounts},
		{"source.trustDomain", "trustDomains", s.TrustDomains, s.NotTrustDomains},
		{"source.ip", "ipBlocks", s.IpBlocks, s.NotIpBlocks},
		{"remote.ip", "remoteIpBlocks", s.RemoteIpBlocks, s.NotRemoteIpBlocks},
	} {
		out = append(out, p.both(known[f.key], f.field, f.values, f.not, at)...)
	}
	return append(out, p.both(condition{http: true, token: true, who: requestPrincipal}, "requestPrincipals", s.RequestPrincipals, s.NotRequestPrincipals, at)...)
}

func (p *policy) operation(o *security.Operation, at []any) []piece {
	if o == nil {
		p.invalid(at, "the entry has no operation")(`set operation, or remove the "to" list to match any operation`)
		return nil
	}
	method := func(v string, wide bool) (*rbacv3.Permission, string) {
		return permission(fieldMatch(":method", v, wide)), ""
	}
	authority := func(v string, wide bool) (*rbacv3.Permission, string) { return permission(hostMatch(v, wide)), "" }
	url := func(v string, wide bool) (*rbacv3.Permission, string) {
		p.paths = true
		m, problem := pathMatch(v, wide)
		return &rbacv3.Permission{Rule: &rbacv3.Permission_UrlPath{UrlPath: &matcherv3.PathMatcher{Rule: &matcherv3.PathMatcher_Path{Path: m}}}}, problem
	}
	return slices.Concat(
		p.both(condition{http: true, respelled: true, what: authority}, "hosts", o.Hosts, o.NotHosts, at),
		p.both(condition{http: true, what: method}, "methods", o.Methods, o.NotMethods, at),
		p.both(condition{http: true, respelled: true, what: url}, "paths", o.Paths, o.NotPaths, at),
		p.both(p.attributes()["destination.port"], "ports", o.Ports, o.NotPorts, at))
}

// both reads a field and the one that excludes, whose name says so.
func (p *policy) both(c condition, field string, values, not []string, at []any) []piece {
	excluded := fmt.Sprintf("not%s%s", strings.ToUpper(field[:1]), field[1:])
	return p.values(c, values, not, append(slices.Clone(at), field), append(slices.Clone(at), excluded))
}
