package explain

import (
	"fmt"
	"net/netip"
	"slices"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	configrbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	chainv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/filter_chain/v3"
	httprbacv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/rbac/v3"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
)

// ruling is what a server's sidecar says to a call.
type ruling struct {
	allowed bool
	reason  string
	policy  string // of the RBAC filter; empty: none decided
	origin  Origin // of the rule that decided, if one of this cluster's objects did
	asks    string // servers that decide besides
	filters string // of EnvoyFilters, which are not evaluated
	// verified says that the call has brought a token that is taken, and kept that it goes on to who is called.
	verified, kept bool
}

// says is the reason, with what is left open.
func (r ruling) says() string {
	if r.allowed && r.asks != "" {
		r.reason += ", subject to external authorization by " + r.asks
	}
	if r.filters != "" {
		r.reason += "; filters of an EnvoyFilter may change this answer: " + r.filters
	}
	return r.reason
}

// authorize says whether a cluster's servers let the call in. Those of this cluster are asked one by one.
func (q *question) authorize(cluster mesh.ClusterName, some []picked, protected bool) (bool, error) {
	if cluster != q.Snapshot.Identity.Self {
		q.step(Authorization, Origin{}, nil, fmt.Sprintf("decided by cluster %s's sidecars", cluster), q.consumers(cluster))
		return true, nil
	}
	var rulings []ruling
	for _, p := range some {
		r := ruling{allowed: true, reason: "the endpoint is not a workload of this cluster, so its policies are unknown"}
		if p.server.workload != nil {
			var err error
			if r, err = q.ask(p, protected); err != nil {
				return false, fmt.Errorf("inbound configuration of %s: %w", p.server.workload.Name, err)
			}
		}
		if !slices.Contains(rulings, r) {
			rulings = append(rulings, r)
		}
	}
	any := false
	for _, r := range rulings {
		decision := "refused"
		if r.allowed {
			any, decision = true, "allowed"
		}
		q.step(Authorization, r.origin, nil, decision, r.reason)
	}
	return any, nil
}

// consumers says what the exporter's catalogue lets this cluster expect.
func (q *question) consumers(cluster mesh.ClusterName) string {
	self := q.Snapshot.Identity.Self
	name, _, _ := mesh.ParseHost(q.out.Host)
	var service *mesh.ExportedService
	if catalogue := q.Snapshot.Remote.At(cluster); catalogue != nil {
		service = catalogue.Services[name]
	}
	switch {
	case service == nil:
		return fmt.Sprintf("cluster %s does not currently export %s", cluster, name)
	case len(service.To) == 0:
		return fmt.Sprintf("the server's cluster exports %s to every member", name)
	case slices.Contains(service.To, self):
		return fmt.Sprintf("%s is among the clusters that %s is exported to", self, name)
	}
	return fmt.Sprintf("%s is not among the clusters that %s is exported to", self, name)
}

// addressLike returns a workload's address in the IP family of its peer's, if it has one.
func addressLike(w *mesh.Workload, peer netip.Addr) netip.Addr {
	if peer.IsValid() && w.SecondAddress.BitLen() == peer.BitLen() {
		return w.SecondAddress
	}
	return w.Address
}

// ask evaluates the inbound side of the workload behind an endpoint.
func (q *question) ask(p picked, protected bool) (ruling, error) {
	tls, err := upstreamTLS(p)
	if err != nil {
		return ruling{}, err
	}
	c := caller{
		server: p.server.address, address: addressLike(q.caller, p.server.address.Addr()),
		request: newRequest(q.call, q.authority()), http: p.target.http, claims: q.call.Claims, dryRun: q.call.dryRun,
	}
	if d := q.door; d != nil {
		if c.behind, c.client = true, d.caller; d.claims != nil && !d.kept {
			c.claims = nil // the gateway has taken the token out
		}
	}
	if protected {
		c.identity, c.sni = q.identity, tls.GetSni()
	}
	return enter(q.Mesh, p.server.workload, c)
}

// enter evaluates the inbound listener of a workload for a caller.
func enter(m Mesh, w *mesh.Workload, c caller) (ruling, error) {
	if w.Bare {
		return ruling{allowed: true, reason: "the server has no sidecar, so no policy applies"}, nil
	}
	state, own := m.Plan.Inbound(w.Name, m.Servers[w.Name])
	if m.Servers != nil {
		m.Servers[w.Name] = own
	}
	l, ok, err := resource[*listenerv3.Listener](state, xds.ListenerType, mesh.InboundListener)
	if err != nil {
		return ruling{}, err
	}
	conn := connection{to: c.server, tls: c.identity != "", sni: c.sni}
	if c.http {
		conn.protocols = []string{"h2"}
	}
	chain, err := matched(l, conn)
	if err != nil {
		return ruling{}, err
	}
	if !ok || len(chain.GetFilters()) == 0 {
		return ruling{reason: fmt.Sprintf("the sidecar of %s does not accept connections on port %d", w.Name.Name, c.server.Port())}, nil
	}
	if _, fromSidecar := mesh.HostOfSNI(c.sni); fromSidecar && c.identity != "" && chain.GetTransportSocket() == nil {
		return ruling{reason: fmt.Sprintf("the sidecar of %s does not terminate mTLS for this service on port %d, so the handshake fails", w.Name.Name, c.server.Port())}, nil
	}
	if r, err := handshake(state, chain, c); err != nil || !r.allowed {
		return r, err
	}
	r, err := filters(state, chain, c)
	if err == nil && r.allowed {
		r, err = inspected(state, chain, c, r)
	}
	if c.conditions != nil && r.asks != "" {
		*c.conditions = append(*c.conditions, Condition{Rule: "external authorization by " + r.asks, Denies: true, Matches: r.asks})
	}
	r.origin, r.reason = decisive(m, w, c, r), r.says()
	return r, err
}

// inspected follows a call to the internal listener that detects its protocol. If the chain leads to none, so is the result.
func inspected(state xds.State, chain *listenerv3.FilterChain, c caller, so ruling) (ruling, error) {
	f, err := flowOf(chain)
	if err != nil || f.tcp == nil {
		return so, err
	}
	l, ok, err := resource[*listenerv3.Listener](state, xds.ListenerType, f.tcp.GetCluster())
	if err != nil || !ok {
		return so, err
	}
	conn := connection{to: c.server, identity: c.identity}
	if c.http {
		conn.protocols = []string{"http/1.1"}
	}
	if chain, err = matched(l, conn); err != nil || len(chain.GetFilters()) == 0 || !c.http && chain.GetName() == "http" {
		return ruling{reason: fmt.Sprintf("the policies allow this client only HTTP requests on port %d, which declares no protocol", c.server.Port())}, err
	}
	return filters(state, chain, c)
}

// handshake says whether the chain takes the caller's certificate.
func handshake(state xds.State, chain *listenerv3.FilterChain, c caller) (ruling, error) {
	tls, err := downstreamTLS(chain.GetTransportSocket())
	if err != nil || tls == nil {
		return ruling{allowed: true}, err
	}
	if c.identity == "" {
		return ruling{reason: "the server requires mTLS, but the connection is plaintext"}, nil
	}
	all, err := matchers(tls.GetCommonTlsContext(), state)
	if err != nil {
		return ruling{}, err
	}
	for _, m := range all {
		if m.GetMatcher().GetCustom() != nil {
			return ruling{allowed: true}, nil // it says of an identity what the rules of the chain do, which say why
		}
		if ok, err := matchString(m.GetMatcher(), c.identity); err != nil || ok {
			return ruling{allowed: ok}, err
		}
	}
	return ruling{allowed: len(all) == 0, reason: "the handshake fails: " + c.identity + " is not an identity that may connect"}, nil
}

// decisive says where the rule is written by which a call was judged. Where none lets it in, the first object counts that lets
// anybody in.
func decisive(m Mesh, w *mesh.Workload, c caller, r ruling) Origin {
	guard := build.Guard(m.Snapshot, w)
	for _, a := range guard.Said {
		for i := range a.Rules {
			if r.policy != "" && translate.RuleName(a.Rules[i].Origin) == r.policy {
				return originOf(a.Rules[i].Origin)
			}
		}
	}
	admit := guard.Of(rule.Admit)
	if c.dryRun {
		admit = guard.Of(rule.DryRunAdmit)
	}
	if r.policy == "" && !r.allowed && len(admit) > 0 {
		return originOf(admit[0].Origin)
	}
	return Origin{}
}

// filters runs the call through the RBAC filters of a chain, in order; the first that refuses ends it.
func filters(state xds.State, chain *listenerv3.FilterChain, c caller) (ruling, error) {
	out := ruling{allowed: true, reason: "no policy restricts this workload's clients"}
	if c.dryRun {
		out.reason = "no dry-run policy denies " + c.name()
	}
	for _, f := range chain.GetFilters() {
		m, err := f.GetTypedConfig().UnmarshalNew()
		if err != nil {
			return ruling{}, err
		}
		switch m := m.(type) {
		case *rbacv3.RBAC:
			if m.GetMatcher() != nil {
				return ruling{}, unknown("an RBAC matcher", m)
			}
			out, err = judge(c.rulesOf(m), c, out)
		case *hcmv3.HttpConnectionManager:
			out, err = httpFilters(state, m, c, out)
		}
		if err != nil || !out.allowed {
			return out, err
		}
	}
	return out, nil
}

func httpFilters(state xds.State, m *hcmv3.HttpConnectionManager, c caller, out ruling) (ruling, error) {
	config, err := routesOf(state, m)
	if err != nil {
		return ruling{}, err
	}
	c.request = c.request.normalized(m)
	authority, _ := c.request.header(":authority")
	host := virtualHost(config, authority)
	found, _, err := firstMatch(withoutShortcuts(host), c.request)
	if err != nil || len(found) == 0 {
		return ruling{reason: "the server's sidecar has no route for the request"}, err
	}
	brought := c.claims
	c.claims = nil
	for _, f := range m.GetHttpFilters() {
		if a := overrides(f.GetName(), found[0].route.GetTypedPerFilterConfig(), host.GetTypedPerFilterConfig(), config.GetTypedPerFilterConfig()); a.MessageIs(&chainv3.FilterChainConfigPerRoute{}) {
			if out, err = chained(a, brought, &c, out); err != nil || !out.allowed {
				return out, err
			}
			continue
		}
		rules := &httprbacv3.RBAC{}
		if !f.GetTypedConfig().MessageIs(rules) {
			continue
		}
		if rules, err = decode[*httprbacv3.RBAC](f.GetTypedConfig()); err != nil {
			return ruling{}, err
		}
		if f.GetDisabled() {
			rules = nil // unless the route asks for it
		}
		if rules, err = routeRBAC(f.GetName(), rules, found[0].route, host, config); err != nil {
			return ruling{}, err
		}
		if rules.GetMatcher() != nil {
			return ruling{}, unknown("an RBAC matcher", rules)
		}
		if out, err = judge(c.rulesOf(rules), c, out); err != nil || !out.allowed {
			return out, err
		}
	}
	return out, nil
}

// withoutShortcuts omits the routes that skip the check of the client's cluster. They match only clients that the check allows,
// and the check gives a reason.
func withoutShortcuts(host *routev3.VirtualHost) *routev3.VirtualHost {
	shortcut := func(r *routev3.Route) bool { return r.GetMatch().GetFilterState() != nil }
	return &routev3.VirtualHost{Matcher: host.GetMatcher(), Routes: slices.DeleteFunc(slices.Clone(host.GetRoutes()), shortcut)}
}

// routeRBAC is what is in force of a filter for a route: the most specific that is set.
func routeRBAC(filter string, own *httprbacv3.RBAC, route *routev3.Route, host *routev3.VirtualHost, config *routev3.RouteConfiguration) (*httprbacv3.RBAC, error) {
	a := overrides(filter, route.GetTypedPerFilterConfig(), host.GetTypedPerFilterConfig(), config.GetTypedPerFilterConfig())
	if a == nil {
		return own, nil
	}
	per, err := decode[*httprbacv3.RBACPerRoute](a)
	return per.GetRbac(), err
}

// caller is who calls, as RBAC sees a call.
type caller struct {
	identity string         // empty: the connection is clear text
	server   netip.AddrPort // where it arrives
	address  netip.Addr     // from where; invalid: not known
	sni      string
	request  request
	http     bool
	// behind says that the request comes, or came, by an ingress gateway, and client from where by what is known there.
	behind bool
	client netip.Addr
	// claims are those of the token that it brings along; once the server's sidecar has looked, of one that it has verified.
	claims map[string]any
	// dryRun has the dry-run policies judge, in place of the enforced ones.
	dryRun bool
	// conditions is set if the caller stands for all of its requests, and collects the rules that match only some.
	conditions *[]Condition
}

// rbacFilter is the configuration of an HTTP or network RBAC filter.
type rbacFilter interface {
	GetRules() *configrbacv3.RBAC
	GetShadowRules() *configrbacv3.RBAC
}

func (c caller) rulesOf(f rbacFilter) *configrbacv3.RBAC {
	if c.dryRun {
		return f.GetShadowRules()
	}
	return f.GetRules()
}
