package explain

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
)

// Outside stands in [Call.From] for a caller who is in no cluster; so does an address, which says from where.
const Outside = "outside"

// door is the ingress gateway by which a call gets in.
type door struct {
	workload *mesh.Workload
	server   *rule.Server // that takes it
	fronts   []*rule.Front
	// routes are those of the host that is asked for, with what they were made of.
	routes   []translate.Linked
	variants []translate.Destination
	// client is from where the request comes by what the gateway is told, and caller who connects to it; invalid: not known.
	client, caller netip.Addr
	// claims are those of a token that the gateway has verified, and kept says that it passes the token on.
	claims map[string]any
	kept   bool
}

// enterBy follows a call from outside to what an ingress gateway makes of it; from there on the gateway is a caller like others.
// A nil gateway is any.
func (q *question) enterBy(address netip.Addr, gateway *mesh.Workload) (*Answer, error) {
	if q.Snapshot.Identity == nil {
		return nil, alone()
	}
	if q.call.Account != "" {
		return nil, hint.Wrap(hint.Code(errors.New("an external client has no service account"), CodeGrammar), "omit --as")
	}
	q.out.Host = mesh.Host(strings.ToLower(strings.TrimSuffix(q.call.Host, ".")))
	d, err := q.findDoor(gateway)
	if err != nil {
		return nil, err
	}
	d.caller, q.door, q.caller, q.out.From, q.out.Outside = address, d, d.workload, d.workload.Name, q.call.From
	trust := q.Snapshot.Identity
	q.identity = mesh.WorkloadID(mesh.TrustDomainOf(trust.Self, trust.Federation), d.workload.Name.Namespace, d.workload.ServiceAccount).String()
	q.state, _ = q.Plan.For(mesh.ProxyID{Kind: mesh.Ingress, Namespace: d.workload.Name.Namespace, Instance: d.workload.Name.Name}, build.Own{})
	from := "from an unspecified address"
	if address.IsValid() {
		from = "from " + address.String()
	}
	q.step(Identity, Origin{}, nil, "no mesh identity", "an external client, "+from)
	flow, err := q.knock()
	if err != nil || flow == nil {
		return &q.out, err
	}
	if in, err := q.admit(flow); err != nil || !in {
		return &q.out, err
	}
	targets, err := q.route(flow.flow)
	if err != nil || len(targets) == 0 {
		return &q.out, err
	}
	return &q.out, q.deliver(targets)
}

// findDoor chooses the gateway, the first by name that has a server for the host, and the server.
func (q *question) findDoor(only *mesh.Workload) (*door, error) {
	var all []*door
	for _, w := range q.Snapshot.Workloads.All() {
		if w.Ingress && (only == nil || w.Name == only.Name) {
			d := &door{workload: w, fronts: build.FrontsOf(q.Snapshot, w)}
			d.server = serverFor(d.fronts, q.out.Host, q.call.Port)
			all = append(all, d)
		}
	}
	if len(all) == 0 {
		return nil, hint.Wrap(hint.Code(errors.New("this cluster has no ingress gateway"), CodeNoWorkload), "install one with the Helm value ingress.enabled=true (outside Kubernetes, run 'isthmus-proxy ingress'), or select another cluster")
	}
	slices.SortFunc(all, func(a, b *door) int { return a.workload.Name.Compare(b.workload.Name) })
	d := all[max(0, slices.IndexFunc(all, func(d *door) bool { return d.server != nil }))]
	if q.out.Port = cmp.Or(q.call.Port, 443); d.server != nil {
		q.out.Port = d.server.Port
	}
	return d, nil
}

// serverFor is the server of some gateway objects that takes calls for a host: the one that names it most exactly, and the first of
// those. Where no port is asked for, one with TLS is meant if there is any. It is nil if there is none.
func serverFor(fronts []*rule.Front, host mesh.Host, port uint32) *rule.Server {
	var best *rule.Server
	rank := 0
	_, refused := translate.Ways(fronts)
	for _, front := range fronts {
		for i := range front.Listen.Servers {
			s := &front.Listen.Servers[i]
			if port != 0 && port != s.Port && port != s.ExposedPort() || s.Mesh {
				continue
			}
			for _, scope := range s.Hosts {
				lost := func(r translate.Refused) bool {
					return r.At == s.Origin && (r.Host == "" || r.Host == scope.Host && s.Encrypted())
				}
				if slices.ContainsFunc(refused, lost) {
					continue
				}
				exact := len(scope.Host)
				if s.Encrypted() {
					exact += 1000
				}
				if common, ok := rule.Meet(host, scope.Host); ok && common == host && exact > rank {
					best, rank = s, exact
				}
			}
		}
	}
	return best
}

// entry is what a gateway does with a connection.
type entry struct {
	*flow
	chain *listenerv3.FilterChain
}

// knock finds the listener and the chain that take the connection; nil: nobody does.
func (q *question) knock() (*entry, error) {
	d := q.door
	none := func(format string, args ...any) (*entry, error) {
		q.step(Listener, Origin{}, nil, "none", fmt.Sprintf(format, args...))
		return nil, nil
	}
	if d.server == nil {
		if q.call.Port != 0 {
			return none("no server of gateway %s matches %s on port %d", d.workload.Name, q.out.Host, q.call.Port)
		}
		return none("no server of gateway %s matches %s", d.workload.Name, q.out.Host)
	}
	if d.server.TLS != nil {
		if missing := translate.Lacking(d.server.TLS, build.CredentialsOf(q.Snapshot, d.workload)); missing != "" {
			q.step(Listener, originOf(d.server.Origin), nil, "closed", "secret "+missing+" is missing, or has no CA certificate to verify clients")
			return nil, nil
		}
	}
	name, sni := translate.DoorName(d.server.Bind, d.server.Port), ""
	if d.server.Encrypted() {
		sni = string(q.out.Host)
	}
	l, ok, err := resource[*listenerv3.Listener](q.state, xds.ListenerType, name)
	if err != nil {
		return nil, err
	}
	chain := chainOf(l, netip.AddrPortFrom(d.workload.Address, uint16(d.server.Port)), sni, "h2")
	if !ok || chain == nil {
		return none("gateway %s does not serve %s on port %d", d.workload.Name, q.out.Host, d.server.Port)
	}
	f, err := flowOf(chain)
	if err != nil {
		return nil, fmt.Errorf("listener %s: %w", name, err)
	}
	besides := ""
	if udp, _, err := resource[*listenerv3.Listener](q.state, xds.ListenerType, translate.HTTP3Name(d.server.Bind, d.server.Port)); err != nil {
		return nil, err
	} else if slices.ContainsFunc(udp.GetFilterChains(), func(c *listenerv3.FilterChain) bool { return c.GetName() == chain.GetName() }) {
		besides = ", also over HTTP/3"
	}
	q.step(Listener, originOf(d.server.Origin), nil, "listener "+name, fmt.Sprintf("gateway %s accepts %s %s%s", d.workload.Name, q.out.Host, shows(d.server), besides))
	return &entry{f, chain}, nil
}

// shows says how a server takes connections.
func shows(s *rule.Server) string {
	switch {
	case s.Passes:
		return "with TLS passthrough, routed by SNI"
	case s.TLS == nil:
		return "in plaintext"
	case s.TLS.CA != "":
		return fmt.Sprintf("with certificate %s, and verifies client certificates against the CAs in %s", strings.Join(s.TLS.Credentials, ", "), s.TLS.CA)
	}
	return "with certificate " + strings.Join(s.TLS.Credentials, ", ")
}

// admit asks the gateway's own policies. Where there is no route for a request nobody is asked: it is answered 404, or sent to HTTPS.
func (q *question) admit(e *entry) (bool, error) {
	d := q.door
	c := caller{server: netip.AddrPortFrom(d.workload.Address, uint16(d.server.Port)), address: d.caller, behind: true, client: d.caller, http: e.http != nil, claims: q.call.Claims}
	c.dryRun = q.call.dryRun
	if d.server.Encrypted() {
		c.sni = string(q.out.Host)
	}
	if e.http != nil {
		q.plain(e.http)
		c.client, c.request = d.client, newRequest(q.call, q.authority())
		host, err := q.site(e.http)
		if err != nil {
			return false, err
		}
		found, _, err := firstMatch(host, c.request)
		if err != nil || len(found) == 0 {
			return true, err // route says why
		}
		if answer, err := preflight(found[0].route, c.request); err != nil || answer != "" {
			return true, err // CORS precedes the policies
		}
	}
	if q.call.RoutingOnly {
		d.claims = q.call.Claims
		return true, nil
	}
	r, err := filters(q.state, e.chain, c)
	if err != nil {
		return false, fmt.Errorf("gateway %s: %w", d.workload.Name, err)
	}
	if r.verified {
		d.claims, d.kept = q.call.Claims, r.kept
	}
	decision := "allowed"
	if !r.allowed {
		decision, q.out.Verdict = "refused", Refused
	}
	q.step(Authorization, decisive(q.Mesh, d.workload, c, r), nil, decision, "the gateway: "+r.says())
	return r.allowed, nil
}

// plain has the request say what the gateway writes into it, and not what a stranger does.
func (q *question) plain(m *hcmv3.HttpConnectionManager) {
	d, scheme := q.door, "http"
	if d.server.Encrypted() {
		scheme = "https"
	}
	var told []string
	trusted := int(m.GetXffNumTrustedHops())
	q.call.Headers = slices.DeleteFunc(slices.Clone(q.call.Headers), func(h Header) bool {
		if h.Name == "x-forwarded-for" {
			told = append(told, strings.Split(h.Value, ",")...)
		}
		if h.Name == "x-forwarded-proto" && trusted > 0 {
			scheme = h.Value
		}
		return h.Name == "x-forwarded-proto" || h.Name == "x-forwarded-for"
	})
	q.call.Headers = append(q.call.Headers, Header{"x-forwarded-proto", scheme})
	d.client = d.caller
	if trusted > 0 && len(told) >= trusted {
		if address, err := netip.ParseAddr(strings.TrimSpace(told[len(told)-trusted])); err == nil {
			d.client = address
		}
	}
}

// site is the virtual host of a request; its routes are noted with the rules that they are made of.
func (q *question) site(m *hcmv3.HttpConnectionManager) (*routev3.VirtualHost, error) {
	config, err := routesOf(q.state, m)
	if err != nil {
		return nil, err
	}
	host := virtualHost(config, q.authority())
	ways, _ := translate.Ways(q.door.fronts)
	for _, way := range ways {
		for i := range way.Sites {
			if s := &way.Sites[i]; way.Name == config.GetName() && translate.RouteName(s.Host, way.Port) == host.GetName() {
				way.Namespace = q.door.workload.Name.Namespace
				q.door.routes = translate.LinkSite(way, s, mesh.TopologyOf(q.Snapshot.Identity, q.door.workload), q.governed)
				q.door.variants = way.Destinations(s, q.governed)
			}
		}
	}
	return host, nil
}

// passedBy says where the rule is written by which connections for a host pass the gateway: by the server name that TLS asks for, or the
// first for all.
func (d *door) passedBy(trust *mesh.Trust, host mesh.Host) Origin {
	ways, _ := translate.Ways(d.fronts)
	for _, way := range ways {
		if way.Port != d.server.Port || way.Encrypted() && way.Server != d.server {
			continue
		}
		way.Namespace = d.workload.Name.Namespace
		if r := way.ConnectionRule(mesh.TopologyOf(trust, d.workload), host); r != nil {
			return originOf(r.Origin)
		}
	}
	return Origin{}
}

// mayEnter answers a check of a call from outside: the gateway has to let it in, and then the server the gateway.
func mayEnter(m Mesh, c Check) (*Ruled, error) {
	from := Outside
	if c.Address.IsValid() {
		from = c.Address.String()
	}
	a, err := Explain(m, Call{From: from, Host: c.To, Port: c.Port, Path: c.Path, Method: c.Method, Headers: c.Headers, Claims: c.Claims, dryRun: c.dryRun})
	if err != nil {
		return nil, err
	}
	decided := a.Steps[len(a.Steps)-1]
	if a.Verdict == Forwarded {
		decided = a.Steps[slices.IndexFunc(a.Steps, func(s Step) bool { return s.Step == Authorization })] // the gateway's is the first
	}
	return &Ruled{Allowed: a.Verdict == Forwarded, Origin: decided.Origin, Reason: decided.Reason, Workload: a.From, Port: a.Port}, nil
}
