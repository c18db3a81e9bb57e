package config

import (
	"encoding/json"
	"fmt"
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	extauthzv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ext_authz/v3"
	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_mutation/v3"
	headersv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_to_metadata/v3"
	jwtv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/jwt_authn/v3"
	localv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/local_ratelimit/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/rule"
)

// readable shows a compiled rule, its fragments decoded.
func readable(o *rule.Object) map[string]any {
	out := map[string]any{"object": o.Name.String()}
	if t := o.Traffic; t != nil {
		out["hosts"] = t.Hosts
		var http, tcp []any
		for i := range t.HTTP {
			r := &t.HTTP[i]
			one := map[string]any{"at": r.Path, "name": r.Name, "targets": targets(r.Targets), "action": decoded(r.Other, &routev3.RouteAction{})}
			if r.Idempotent != nil {
				one["idempotent"] = decoded(r.Idempotent, &routev3.RouteAction{})
			}
			var matches []any
			for j := range r.Matches {
				m := &r.Matches[j]
				match := map[string]any{"at": m.Path, "route": decoded(m.Route, &routev3.RouteMatch{})}
				if m.Port != 0 {
					match["port"] = m.Port
				}
				if m.Always {
					match["always"] = true
				}
				matches = append(matches, match)
			}
			one["matches"] = matches
			http = append(http, one)
		}
		for _, r := range slices.Concat(t.TLS, t.TCP) {
			one := map[string]any{"at": r.Path, "port": r.Port, "targets": targets(r.Targets)}
			if r.Names != nil || r.To != nil || r.From != nil {
				one["for"] = fmt.Sprint(r.Names, r.To, r.From)
			}
			tcp = append(tcp, one)
		}
		out["http"], out["tcp"] = http, tcp
	}
	if a := o.Access; a != nil {
		out["access"] = access(a)
	}
	if all := o.Mesh; all != nil {
		out["mesh"] = settingsOf(all)
	}
	if t := o.Telemetry; t != nil {
		said := *t
		said.Logging = slices.Clone(said.Logging)
		for i, l := range said.Logging {
			if l.Only != nil {
				only := *l.Only
				only.Program = nil
				said.Logging[i].Only = &only
			}
		}
		out["telemetry"] = plain(said)
	}
	if s := o.Scope; s != nil {
		out["scope"] = map[string]any{"labels": s.Labels, "shown": fmt.Sprint(s.Shown), "hidden": fmt.Sprint(s.Hidden), "everything": s.Everything, "closed": s.Closed}
	}
	if p := o.Policy; p != nil {
		out["host"], out["settings"] = p.Host, readableSettings(p.Settings)
		var subsets []any
		for i := range p.Subsets {
			s := &p.Subsets[i]
			subsets = append(subsets, map[string]any{"at": s.Path, "name": s.Name, "labels": s.Labels, "settings": readableSettings(s.Settings)})
		}
		out["subsets"] = subsets
	}
	return out
}

// plain is a value without what is empty, and without its origins.
func plain(v any) any {
	text, err := json.Marshal(v)
	var out any
	if err != nil || json.Unmarshal(text, &out) != nil {
		panic(err)
	}
	return shorn(out)
}

func shorn(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for _, name := range []string{"Object", "Path", "File", "Line"} {
			delete(v, name)
		}
		for name, value := range v {
			if v[name] = shorn(value); v[name] == nil || v[name] == "" {
				delete(v, name)
			}
		}
	case []any:
		for i := range v {
			v[i] = shorn(v[i])
		}
	}
	return v
}

func access(a *rule.Access) map[string]any {
	out := map[string]any{"at": a.Path}
	if len(a.Labels) > 0 {
		out["labels"] = a.Labels
	}
	if a.TLS != nil {
		out["tls"] = fmt.Sprintf("%q %v", a.TLS.Mode, a.TLS.Ports)
	}
	if len(a.Issuers) > 0 {
		var issuers []any
		for _, i := range a.Issuers {
			issuers = append(issuers, map[string]any{"at": i.Path, "provider": decoded(i.Provider, &jwtv3.JwtProvider{}), "keys": i.KeysAt})
		}
		out["issuers"] = issuers
	}
	if len(a.Limits) > 0 {
		var limits []any
		for _, l := range a.Limits {
			limits = append(limits, map[string]any{"at": l.Path, "reads": decoded(l.Reads, &headersv3.Config{}), "counts": decoded(l.Counts, &localv3.LocalRateLimit{}), "claims": decoded(l.Claims, &mutationv3.HeaderMutation{})})
		}
		out["limits"] = limits
	}
	if a.Provider != "" {
		out["provider"] = a.Provider
	}
	if a.Effect == "" {
		return out
	}
	meant := func(m *rule.Meant) any {
		if m == nil {
			return "none"
		}
		var sources []any
		for i := range m.Peers {
			sources = append(sources, map[string]any{"callers": fmt.Sprintf("%+v", m.Peers[i].Callers), "rest": decoded(m.Peers[i].Rest, &rbacv3.Principal_Set{})})
		}
		return map[string]any{"what": decoded(m.What, &rbacv3.Policy{}), "sources": sources}
	}
	rules := []any{}
	for i := range a.Rules {
		r := map[string]any{"at": a.Rules[i].Path, "http": meant(a.Rules[i].HTTP)}
		if a.Rules[i].TCP != a.Rules[i].HTTP {
			r["tcp"], r["unknowable"] = meant(a.Rules[i].TCP), a.Rules[i].Unknowable.Path
		}
		rules = append(rules, r)
	}
	out["effect"], out["rules"] = a.Effect, rules
	return out
}

func settingsOf(m *rule.Mesh) map[string]any {
	out := map[string]any{"root": m.Root, "closed": m.Closed}
	for name, a := range m.Authorizers {
		one := map[string]any{"server": targets([]rule.Target{a.Server}), "grpc": a.GRPC, "http": decoded(a.HTTP, &extauthzv3.ExtAuthz{})}
		out["authorizer "+name] = one
	}
	for name, s := range m.Sinks {
		out["sink "+name] = plain(s)
	}
	if m.Logged != nil {
		out["logged"] = plain(m.Logged)
	}
	if m.Standard != nil || m.Tracers != nil {
		out["standard"], out["tracers"] = m.Standard, m.Tracers
	}
	return out
}

func targets(all []rule.Target) []string {
	var out []string
	for i := range all {
		t := &all[i]
		out = append(out, fmt.Sprintf("%s subset=%q port=%d weight=%d at %s", t.Host, t.Subset, t.Port, t.Weight, t.Path))
	}
	return out
}

func readableSettings(s rule.Settings) map[string]any {
	out := map[string]any{}
	for name, part := range map[string]*rule.Part{"pool": s.Pool, "ejection": s.Ejection, "balance": s.Balance} {
		if part != nil {
			out[name] = map[string]any{"at": part.Path, "http": decoded(part.HTTP, &clusterv3.Cluster{}), "tcp": decoded(part.TCP, &clusterv3.Cluster{})}
		}
	}
	if s.Locality != nil {
		out["locality"] = map[string]any{"at": s.Locality.Path, "disabled": s.Locality.Disabled, "failover": s.Locality.Failover}
	}
	return out
}

// decoded is a fragment as JSON, so that its spelling is the encoder's of this test alone.
func decoded(f rule.Fragment, into proto.Message) any {
	if err := proto.Unmarshal(f, into); err != nil {
		panic(err)
	}
	raw, err := protojson.Marshal(into)
	var out any
	if err == nil {
		err = json.Unmarshal(raw, &out)
	}
	if err != nil {
		panic(err)
	}
	return out
}
