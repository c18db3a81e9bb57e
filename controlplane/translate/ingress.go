package translate

import (
	"reflect"
	"slices"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	grpcwebv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/grpc_web/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/envoyfilter"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// Each TLS server of an ingress gateway has one route configuration. With VHDS, each host's first request would wait. Scoped routes
// lack wildcards, and a filter chain per host would fail browsers that reuse connections.
//
// A server without its certificate is omitted, because Envoy would hold back the whole port for it.

// Ingress are the resources that every ingress gateway has, whatever it serves: what it calls services and other clusters by.
func Ingress(t *mesh.Trust) Resources {
	v, out := newView(t), Resources{}
	v.secrets(out)
	out.add(xds.ClusterType, BlackHole, emptyCluster(BlackHole))
	v.egress(out)
	addMirrorQueue(out)
	return out
}

// DrainedMark replaces an ingress gateway's [BlackHole] while the cluster is drained, which tells the agent so.
func DrainedMark() xds.Resource {
	c := emptyCluster(BlackHole)
	c.Metadata = &corev3.Metadata{FilterMetadata: map[string]*structpb.Struct{xdsname.DrainedKey: {}}}
	return resource(BlackHole, c)
}

// credentials begins the names of what gateways show: the chain with its key, and the authorities of clients.
const credentials = mesh.CredentialPrefix

func credentialSecret(name string) string { return credentials + name }
func authoritySecret(name string) string  { return credentials + name + "/ca" }

// IsCredential tells whether a secret is one that a gateway shows, and no part of the mesh's trust.
func IsCredential(secret string) bool { return strings.HasPrefix(secret, credentials) }

// Credentials are the secrets of the servers of some ways. A way that lacks one is left out: its listener would wait for it,
// with all the others on the port.
func Credentials(ways []*Way, find func(name string) *mesh.Credential) (served []*Way, secrets []xds.Resource) {
	made := map[string]bool{}
	add := func(s *tlsv3.Secret) {
		if !made[s.Name] {
			made[s.Name] = true
			secrets = append(secrets, resource(s.Name, s))
		}
	}
	for _, way := range ways {
		if way.TLS == nil {
			served = append(served, way)
			continue
		}
		if Lacking(way.TLS, find) != "" {
			continue
		}
		served = append(served, way)
		for _, name := range way.TLS.Credentials {
			add(certificateOf(credentialSecret(name), find(name)))
		}
		if name := way.TLS.CA; name != "" {
			add(authoritiesOf(authoritySecret(name), find(name)))
		}
	}
	return served, secrets
}

// certificateOf is the secret with a credential's certificate and its key.
func certificateOf(name string, c *mesh.Credential) *tlsv3.Secret {
	return &tlsv3.Secret{Name: name, Type: &tlsv3.Secret_TlsCertificate{TlsCertificate: &tlsv3.TlsCertificate{CertificateChain: inline(c.Chain), PrivateKey: inline(c.Key)}}}
}

// authoritiesOf is the secret with those by which a credential has others verified.
func authoritiesOf(name string, c *mesh.Credential) *tlsv3.Secret {
	verify := &tlsv3.CertificateValidationContext{TrustedCa: inline(c.CA)}
	if len(c.CRL) > 0 {
		verify.Crl = inline(c.CRL)
	}
	return &tlsv3.Secret{Name: name, Type: &tlsv3.Secret_ValidationContext{ValidationContext: verify}}
}

// Lacking is the credential that a server needs and there is not, or has not all that it needs; empty if there is none.
func Lacking(t *rule.Terminate, find func(name string) *mesh.Credential) string {
	for _, name := range t.Credentials {
		if c := find(name); c == nil || c.OnlyCAs {
			return name
		}
	}
	if c := find(t.CA); t.CA != "" && (c == nil || len(c.CA) == 0) {
		return t.CA
	}
	return ""
}

func inline(pem []byte) *corev3.DataSource {
	return &corev3.DataSource{Specifier: &corev3.DataSource_InlineBytes{InlineBytes: pem}}
}

// context is the way's TLS, with the secrets that it names.
func (w *Way) context() *tlsv3.DownstreamTlsContext {
	out := &tlsv3.DownstreamTlsContext{}
	mustDecode(w.TLS.Context, out)
	for _, name := range w.TLS.Credentials {
		out.CommonTlsContext.TlsCertificateSdsSecretConfigs = append(out.CommonTlsContext.TlsCertificateSdsSecretConfigs, sds(credentialSecret(name)))
	}
	w.tuneTLS(out.CommonTlsContext)
	if w.TLS.CA != "" {
		out.CommonTlsContext.GetCombinedValidationContext().ValidationContextSdsSecretConfig = sds(authoritySecret(w.TLS.CA))
	}
	return out
}

// manager is the connection manager of a way for one kind of client.
func (w *Way) manager(guard rule.Guard, client clientKind) *hcmv3.HttpConnectionManager {
	m := connectionManager(mesh.IngressStatName(w.Port), w.Name, guard.Paths, guard.Protocols)
	limitClients(m, guard, client)
	tuneManager(m, &w.extensions)
	calls := gatewayCalls
	reportStreams(m, append(slices.Concat(gatewayPolicyLogs, calls.requests), deniedAtGateway)...)
	m.Tracing = ifTracing(guard.Protocols, calls.traced)
	m.HttpFilters = withTwinLoader(chain(slices.Concat(accessFilters(), routeFilters, []rule.Filter{gatewayGRPCWeb})...))
	// A JWT or an external authorizer can select another route than the CORS filter saw, so the filter runs again after them.
	m.HttpFilters = append(m.HttpFilters, corsFilter.HTTP, httpFilter(routerFilter, retryingRouter(guard.Protocols, calls)))
	return m
}

// sharingManager returns the network filters of each way of one port. Only tunings and the name of the routes make their
// connection managers differ, so it builds and encodes one only when the tunings differ from those of the previous way.
func sharingManager(build func(*Way) *hcmv3.HttpConnectionManager) func(*Way) []*listenerv3.Filter {
	var shared *listenerv3.Filter // without routes
	var tunings []envoyfilter.Tuning
	routes := &hcmv3.HttpConnectionManager{}
	return func(w *Way) []*listenerv3.Filter {
		if shared == nil || !reflect.DeepEqual(tunings, w.extensions.Tunings) {
			m := build(w)
			routes.RouteSpecifier, m.RouteSpecifier = m.RouteSpecifier, nil
			shared, tunings = managed(m)[0], w.extensions.Tunings
		}
		routes.GetRds().RouteConfigName = w.Name
		config := &anypb.Any{TypeUrl: shared.GetTypedConfig().TypeUrl, Value: slices.Concat(shared.GetTypedConfig().Value, rule.Encode(routes))}
		return []*listenerv3.Filter{{Name: shared.Name, ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: config}}}
	}
}

// gatewayPolicies is the per-filter configuration of a gateway's route configuration. Envoy decides by a request's first route
// which filters run. If a policy can select another route, the filters of VirtualServices must therefore run for all routes.
func (v *view) gatewayPolicies(w *Way, guard rule.Guard) map[string]*anypb.Any {
	out := v.accessOfRoute(guard, nil, true, &w.extensions)
	if out[tokensFilter] != nil || out[askFilter] != nil || len(w.extensions.Filters()) > 0 {
		for _, f := range routeFilters {
			out[f.HTTP.Name] = filterEnabled
		}
	}
	return out
}

// filterEnabled enables a filter without configuring it.
var filterEnabled = pack(&routev3.FilterConfig{Config: &anypb.Any{}})

// gatewayGRPCWeb is enabled route by route, because the Gateways of several namespaces share a plaintext port.
var gatewayGRPCWeb = func() rule.Filter {
	f := httpFilter("envoy.filters.http.grpc_web", &grpcwebv3.GrpcWeb{})
	f.Disabled = true
	enabled := map[string]*anypb.Any{f.Name: filterEnabled}
	return rule.Filter{Place: rule.ResolvePlace, HTTP: f, Route: rule.Encode(&routev3.Route{TypedPerFilterConfig: enabled})}
}()

// withFilter adds a filter to routes.
func withFilter(routes []Linked, f rule.Filter) {
	for i := range routes {
		r := *routes[i].Rule
		r.Filters = append(slices.Clip(r.Filters), f)
		routes[i].Rule = &r
	}
}

// outside stands for the host that callers from outside ask for: it is no service, and a rule that governs nothing of a request
// leaves it without an answer.
var outside = &Host{}

// LinkSite makes the routes of a site, in the order of its virtual host.
func LinkSite(w *Way, s *Site, labels map[string]string, find Lookup) []Linked {
	routes := linkTiers(w, s, labels, find)
	if s.Redirect {
		routes = slices.Insert(routes, 0, httpsRedirect(s.redirectedBy))
	}
	routes = splitRedirects(w, s, routes)
	raiseLimits(routes, w.Settings)
	return routes
}

// linkTiers links the rules of all objects one after the other, in each tier those that take everything last.
func linkTiers(w *Way, s *Site, labels map[string]string, find Lookup) []Linked {
	var out []Linked
	first, objects := 0, 0 // of the current tier
	for i, b := range s.Routes {
		caller := rule.Caller{Namespace: w.gatewayNamespace(), Labels: labels, Gateways: b.By}
		routes := linkRules(outside, mesh.Port{Number: w.ExposedPort(), Protocol: mesh.HTTP}, rule.Effective{Traffic: &b.Rules.Traffic, Caller: caller}, find)
		if b.grpcWeb {
			withFilter(routes, gatewayGRPCWeb)
		}
		out = append(out, routes...)
		if objects++; i+1 < len(s.Routes) && s.Routes[i+1].tier == b.tier {
			continue
		}
		if b.Rules.Attached {
			slices.SortStableFunc(out[first:], byRank)
		} else if objects > 1 {
			slices.SortStableFunc(out[first:], catchAllLast)
		}
		first, objects = len(out), 0
	}
	return out
}

func catchAllLast(a, b Linked) int {
	switch {
	case a.Match.Always == b.Match.Always:
		return 0
	case a.Match.Always:
		return 1
	}
	return -1
}

// VirtualHost are the routes of a site, as a fragment of a route configuration.
func VirtualHost(w *Way, s *Site, routes []Linked) rule.Fragment {
	l := linkers.Get().(*linker)
	defer linkers.Put(l)
	l.out = l.out[:0]
	at := l.open(virtualHosts)
	l.text(virtualHost.name, RouteName(s.Host, w.Port))
	l.text(domains, string(s.Host))
	l.fragment(siteOfAll)
	extended, ofLast := w.extendSite(s, routes)
	l.fragment(extended)
	introduce(l, routes, gatewayIntroduction)
	writeBudgetScript(l, routes)
	var last rule.Fragment
	if asksClaims(routes) || w.copiesClaims || len(w.extensions.Filters()) > 0 { // Envoy runs no filter for a request without a route
		last = slices.Concat(unrouted, ofLast)
	}
	writeRoutes(l, w.ExposedPort(), routes, nil, last)
	l.close(at)
	return slices.Clone(l.out)
}

// IngressRoutes is the route configuration of a way. Who may call the gateway, and what by it, the policies for it say.
func IngressRoutes(t *mesh.Trust, w *Way, hosts []rule.Fragment, guard rule.Guard) xds.Resource {
	return link(w.Name, (*routev3.RouteConfiguration)(nil), func(l *linker) {
		l.text(routes.name, w.Name)
		for _, host := range hosts {
			l.fragment(host)
		}
		l.fragment(w.foreignHosts())
		l.fragment(w.unlistedHosts())
		l.fragment(routesOfAll)
		l.fragment(replies)
		l.fragment(anyPort)
		l.fragment(removeForgedIdentity)
		if w.HTTP3 != 0 {
			l.fragment(offered(w.HTTP3))
		}
		l.fragment(rule.Encode(&routev3.RouteConfiguration{TypedPerFilterConfig: newView(t).gatewayPolicies(w, guard)}))
		l.fragment(w.extendedConfiguration())
	})
}

var (
	virtualHosts = routes.virtualHosts
	domains      = number(&routev3.VirtualHost{}, "domains")
	siteOfAll    = rule.Encode(&routev3.VirtualHost{IncludeRequestAttemptCount: true})
	// anyPort lets clients name the port that they connect to, which need not be the gateway's own.
	anyPort = rule.Encode(&routev3.RouteConfiguration{IgnorePortInHostMatching: true})
)
