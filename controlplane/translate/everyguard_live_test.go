package translate_test

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/envoyfilter"
	"isthmus.dev/isthmus/rule/guard"
	"isthmus.dev/isthmus/test/kit/fakes"
	"isthmus.dev/isthmus/xds"
)

// guardRow is one guard or TLS demand. In its texts, NAME is its name, and VALUE is hit or miss. The other words in capitals
// after a $ are addresses of [guardLab]. A request is a URL, optionally followed by a Host and a token.
type guardRow struct {
	name, objects string
	hit, miss     string
	pass, deny    string
	// code is the finding about a miss. closed is a request that a miss must deny, if it is not only reported.
	code, closed string
	// strict is set if deny and closed pass with strictGuards off, which must then be warned.
	strict bool
}

func gatewayFilterRows() []guardRow {
	const script = `if r:headers():get(":path") == "/NAME" then r:respond({[":status"] = "401"}, "") end`
	lua := func(more string) string { return luaGuard("GATEWAY", envoyRouter, "NAME", script, more) }
	filter := func(patches ...string) string { return envoyFilter(mesh.SystemNamespace, "NAME", patches...) }
	set := func(applyTo, match, typ string) string {
		return merge(applyTo, "context: GATEWAY, routeConfiguration: {"+match+"}", "typed_per_filter_config: {NAME: {'@type': "+typ+"}}")
	}
	const on, off = "type.googleapis.com/envoy.config.route.v3.FilterConfig, config: {}",
		envoyTypes + "filters.http.lua.v3.LuaPerRoute, disabled: true"
	const route, host = "vhost: {route: {name: VALUE}}", "vhost: {name: 'VALUE:$PORT'}"
	enabled := func(applyTo, match string) string { return filter(lua("disabled: true,"), set(applyTo, match, on)) }
	onRoute := func(typ, fields string) string {
		return filter(insertion("GATEWAY", envoyRouter, "NAME", typ, fields, "disabled: true,"), set("HTTP_ROUTE", route, on))
	}
	onPort := filter(strings.Replace(lua(""), "listener: {", "listener: {portNumber: VALUE, ", 1))
	const at, open, misses = "$GATEWAY/NAME ", "$GATEWAY/ shop.test", guard.CodeMisses
	return []guardRow{
		{"filter-port", onPort, "$PORT", "81", open, at + "shop.test", misses, "", false},
		{"unrouted-host", onPort, "$PORT", "81", open, at + "nowhere.test", misses, "", false},
		{"configuration", enabled("ROUTE_CONFIGURATION", "name: http.VALUE"), "$PORT", "81", open, at + "shop.test", misses, "", false},
		{"named-match", enabled("HTTP_ROUTE", route), "admin.ui", "admin.iu", at + "a.apps.test", at + "shop.test", misses, "", true},
		{"merged-host", enabled("VIRTUAL_HOST", host), "www.shop.test", "w.test", at + "a.apps.test", at + "shop.test", misses, "", true},
		{"shorter-host", enabled("VIRTUAL_HOST", host), "shop.test", "w.test", at + "www.shop.test", at + "shop.test", misses, "", false},
		{"merged-domain", enabled("VIRTUAL_HOST", "vhost: {domainName: VALUE}"), "shop.test", "w.test",
			at + "a.apps.test", at + "www.shop.test", misses, "", true},
		{"reserved-host", enabled("VIRTUAL_HOST", host), "*.apps.test", "*.app.test", at + "shop.test", at + "pay.apps.test", misses, "", true},
		{"exempt-host", filter(lua(""), set("VIRTUAL_HOST", host, off)), "www.shop.test", "w.test",
			at + "www.shop.test", at + "shop.test", "", at + "www.shop.test", false},
		{"exempt-route", filter(lua(""), set("HTTP_ROUTE", route, off)), "admin", "admin", open, at + "shop.test", "", at + "shop.test", true},
		{"jwt", onRoute("jwt_authn.v3.JwtAuthentication", "providers: {p: {local_jwks: {inline_string: '$KEYS'}}}, "+
			"rules: [{match: {prefix: /}, requires: {provider_name: p}}]"), "jwt", "typo",
			at + "shop.test $TOKEN", at + "shop.test", misses, "", false},
		{"authorizer", onRoute("ext_authz.v3.ExtAuthz", "http_service: {server_uri: {uri: 'http://login', timeout: 60s, "+
			"cluster: 'outbound|80||login.shop.svc.cluster.local'}}"), "authorizer", "typo",
			at + "shop.test $TOKEN", at + "shop.test", misses, "", false},
		{"limit", onRoute("local_ratelimit.v3.LocalRateLimit", "stat_prefix: limit, token_bucket: {max_tokens: 1, fill_interval: 3600s}, "+
			"filter_enabled: {default_value: {numerator: 100}}, filter_enforced: {default_value: {numerator: 100}}"), "limit", "typo",
			at + "shop.test", at + "shop.test", envoyfilter.CodeMisses, "", false},
	}
}

func policyRows() []guardRow {
	atGateway := func(action, operation string) string {
		return security("AuthorizationPolicy", mesh.SystemNamespace, "NAME", "{selector: {matchLabels: {istio: ingressgateway}}, "+
			"action: "+action+", rules: [{to: [{operation: {"+operation+"}}]}]}")
	}
	selecting := func(kind, label, spec string) string {
		return security(kind, "shop", "NAME", "{selector: {matchLabels: {"+label+": VALUE}}, "+spec+"}")
	}
	deny := func(label string) string {
		return selecting("AuthorizationPolicy", label, "action: DENY, rules: [{to: [{operation: {paths: [/NAME]}}]}]")
	}
	const at, open, misses, nobody = "$GATEWAY/NAME ", "$GATEWAY/ shop.test", guard.CodeMisses, mesh.CodeGuardsNothing
	const pod, name = "$POD:18080/", "service.istio.io/canonical-name"
	return []guardRow{
		{"deny-port", atGateway("DENY", "paths: [/NAME], ports: ['VALUE']"), "$PORT", "81", open, at + "shop.test", misses, "", false},
		{"deny-host", atGateway("DENY", "paths: [/NAME], hosts: [VALUE]"), "a.apps.test", "a.test", open, at + "a.apps.test", misses, "", false},
		{"allow", atGateway("ALLOW", "notHosts: [VALUE]"), "b.apps.test", "b.test", open, at + "b.apps.test", misses, "", false},
		{"custom", atGateway("CUSTOM, provider: {name: login}", "paths: [/NAME], ports: ['VALUE']"), "$PORT", "81",
			at + "shop.test $TOKEN", at + "shop.test", misses, "", false},
		{"canonical-name", deny(name), "reviews", "typo", pod, pod + "NAME", nobody, "", true},
		{"canonical-revision", deny("service.istio.io/canonical-revision"), "latest", "typo", pod, pod + "NAME", nobody, "", true},
		{"tls-mode", deny("security.istio.io/tlsMode"), "istio", "typo", pod, pod + "NAME", nobody, "", true},
		{"tokens", selecting("RequestAuthentication", name, "jwtRules: [{issuer: bank, jwks: '$KEYS'}]"), "reviews", "typo",
			pod + " a $TOKEN", pod + " a forged", nobody, "", true},
		{"rate", strings.Replace(selecting("RateLimit", "app", "limits: [{requests: 1, unit: HOUR, match: {paths: [/NAME]}}]"),
			"security.istio.io/v1", "isthmus.dev/v1alpha1", 1), "reviews", "typo", pod + "NAME", pod + "NAME", nobody, "", false},
		{"peers", selecting("PeerAuthentication", name, "portLevelMtls: {'18081': {mode: STRICT}}"), "reviews", "typo",
			"$payroll", "$POD:18081/", nobody, "", true},
	}
}

func tlsRows() []guardRow {
	demand := func(host, mode string) string {
		return shopObject("DestinationRule", "NAME", "{host: "+host+", trafficPolicy: {tls: {mode: "+mode+"}}}")
	}
	const mutual, simple, unmet = "ISTIO_MUTUAL", "SIMPLE, insecureSkipVerify: true", guard.CodeUnmetTLS
	const server = "{servers: [{port: {number: $TLSPORT, name: https, protocol: HTTPS}, hosts: [shop.test], " +
		"tls: {mode: MUTUAL, credentialName: VALUE}}]}"
	listener := shopObject("Sidecar", "NAME", "{workloadSelector: {labels: {service.istio.io/canonical-name: VALUE}}, ingress: [{"+
		"port: {number: 19191, protocol: HTTPS}, tls: {mode: MUTUAL, serverCertificate: /a, privateKey: /b, caCertificates: /c}}]}")
	return []guardRow{
		{"mutual", demand("VALUE", mutual), "stray", "typo", "$free", "$stray", mesh.CodeNoHost, "", true},
		{"unmet-mutual", demand("VALUE", mutual), "payroll", "stray", "$payroll", "", mesh.CodeOtherTLS, "$stray", false},
		{"headless", demand("headless", "VALUE"), mutual, simple, "$free", "$HEADLESS", unmet, "$HEADLESS", true},
		{"entry", demand("VALUE", mutual), "entry.test", "entry.test", "$free", "$entry", unmet, "$entry", true},
		{"origination", demand("secure", simple) + strings.Replace(demand("VALUE", simple), "NAME", "NAME-b", 1), "plain", "typo",
			"$secure", "$plain", mesh.CodeNoHost, "", false},
		{"range", demand("range.test", "VALUE"), simple, mutual, "$FOREIGN", "$RANGE", unmet, "$RANGE", true},
		{"listener", listener, "reviews", "typo", "$POD:18080/", "$POD:19191/", mesh.CodeGuardsNothing, "", true},
		{"certificates", shopObject("Gateway", "NAME", server), "site", "typo", "https://127.0.0.1:$TLSPORT/ shop.test $TOKEN",
			"https://127.0.0.1:$TLSPORT/ shop.test", "", "https://127.0.0.1:$TLSPORT/ shop.test $TOKEN", false},
	}
}

// Each variant has all rows in one gateway, one server and one client.
func TestEveryGuardHoldsOrIsReported(t *testing.T) {
	parallel(t)
	rows := slices.Concat(gatewayFilterRows(), policyRows(), tlsRows())
	for _, variant := range []string{"hit", "miss", "lax"} {
		t.Run(variant, func(t *testing.T) {
			var objects string
			for _, r := range rows {
				value := r.hit
				if variant == "miss" {
					value = r.miss
				}
				objects += strings.NewReplacer("NAME", r.name, "VALUE", value).Replace(r.objects)
			}
			g := newGuardLab(t, objects, variant == "lax")
			for _, r := range rows {
				want := func(request string, passes bool) {
					if request != "" && g.passes(strings.ReplaceAll(request, "NAME", r.name)) != passes {
						t.Errorf("%s: %s passes is %t", r.name, request, !passes)
					}
				}
				reported := func(code string, is bool) {
					if found := slices.Concat(g.codes[r.name], g.codes[r.name+"-b"]); slices.Contains(found, code) != is {
						t.Errorf("%s: %s is reported is %t; findings: %v", r.name, code, !is, found)
					}
				}
				if variant == "miss" {
					if want(r.closed, false); r.code != "" || r.closed == "" {
						reported(r.code, true)
					}
					continue
				}
				waits := variant == "lax" && r.strict
				want(r.pass, true)
				want(r.deny, waits)
				reported(guard.CodeLax, waits)
				reported(guard.CodeMisses, false)
			}
		})
	}
}

type guardLab struct {
	*lab
	words []string            // pairs of a word and its replacement
	codes map[string][]string // of findings, by the object's name
}

// guardedSites are the objects that the rows protect. The entry and the rule in bank must close nothing for shop.
func guardedSites() string {
	const ok = "directResponse: {status: 200}"
	routes := "{name: admin, match: [{name: ui, uri: {regex: '/(named-match|exempt-route)'}}], " + ok + "}, "
	for _, name := range []string{"jwt", "authorizer", "limit"} {
		routes += fmt.Sprintf("{name: %s, match: [{uri: {exact: /%[1]s}}], %s}, ", name, ok)
	}
	apps := "{hosts: ['*.apps.test'], gateways: [shop/g], http: [{" + ok + "}]}"
	ranged := func(name, host, address string) string {
		return shopObject("ServiceEntry", name, "{hosts: ["+host+"], addresses: ["+address+"/31], resolution: NONE, "+
			"ports: [{number: 18000, name: tcp, protocol: TCP}]}")
	}
	return meshSettings("luaNamespaces: [isthmus-system], hostOwners: {pay.apps.test: [shop]}, "+
		"extensionProviders: [{name: login, envoyExtAuthzHttp: {service: login.shop.svc.cluster.local, port: 80, timeout: 60s}}]") +
		security("PeerAuthentication", "shop", "default", "{mtls: {mode: PERMISSIVE}}") +
		shopObject("Gateway", "g", "{servers: [{port: {number: $PORT, name: http, protocol: HTTP}, hosts: ['*.test']}]}") +
		shopObject("VirtualService", "shop", "{hosts: [shop.test, www.shop.test], gateways: [g, certificates], http: ["+routes+"{"+ok+"}]}") +
		shopObject("VirtualService", "apps", apps) + shopObject("VirtualService", "apps, namespace: bank", apps) +
		shopObject("ServiceEntry", "static", "{hosts: [entry.test], resolution: STATIC, endpoints: [{address: 192.0.2.1}], "+
			"ports: [{number: 80, targetPort: $APP, name: http, protocol: HTTP}]}") +
		ranged("own", "range.test", "$OWN") + ranged("foreign, namespace: bank", "foreign.test", "$THEIRS") +
		shopObject("DestinationRule", "foreign, namespace: bank", "{host: foreign.test, trafficPolicy: {tls: {mode: SIMPLE}}}")
}

func newGuardLab(t *testing.T, objects string, lax bool) *guardLab {
	l, bank, port := newLab(t), fakes.NewIssuer(t, "a"), freePort(t)
	serve := func(start func(http.Handler) *httptest.Server, needsToken bool) netip.AddrPort {
		server := start(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if needsToken && r.Header.Get("Authorization") == "" {
				w.WriteHeader(http.StatusUnauthorized)
			}
		}))
		t.Cleanup(server.Close)
		return netip.MustParseAddrPort(server.Listener.Addr().String())
	}
	app, direct := serve(httptest.NewServer, false), func(n int) string { return l.podIP(n) + ":18000" }
	g := &guardLab{lab: l, codes: map[string][]string{}, words: []string{
		"$GATEWAY", "http://" + loopback(port), "$PORT", fmt.Sprint(port), "$TLSPORT", fmt.Sprint(freePort(t)), "$POD", "http://" + l.podIP(1),
		"$KEYS", fakes.IssuerKeys(bank), "$TOKEN", bank.Token(map[string]any{"iss": "bank", "exp": time.Now().Add(time.Hour).Unix()}),
		"$APP", fmt.Sprint(app.Port()), "$OWN", l.podIP(2), "$THEIRS", l.podIP(4),
		"$RANGE", "http://" + direct(2), "$FOREIGN", "http://" + direct(4), "$HEADLESS", "http://" + direct(6),
	}}
	s, hosts := l.cluster("east", l.podIP(1)), []mesh.Host{payroll.LocalHost(), "entry.test"}
	s.Lax = lax
	s.Config.Services[reviews].Ports[1] = mesh.Port{Name: "partners", Number: 7000, TargetPort: sharedPort, Protocol: mesh.HTTP}
	for name, at := range map[string]netip.AddrPort{
		"free": app, "stray": app, "plain": app, "secure": serve(httptest.NewTLSServer, false), "login": serve(httptest.NewServer, true),
		"headless": netip.MustParseAddrPort(direct(6)),
	} {
		service, labels := mesh.ServiceName{Namespace: "shop", Name: name}, map[string]string{"app": name}
		s.Config.Services[service] = &mesh.Service{Name: service, Selector: labels, Headless: name == "headless",
			Ports: []mesh.Port{{Name: "http", Number: 80, TargetPort: uint32(at.Port()), Protocol: mesh.HTTP}}}
		w := &mesh.Workload{Name: mesh.WorkloadName(service), Labels: labels, Address: at.Addr(), Bare: true, Ready: true}
		s.Workloads[w.Name], hosts = w, append(hosts, service.LocalHost())
	}
	s.VIPs, _ = allocate.Addresses(nil, hosts) // there are enough
	l.credential(s, "site", "shop.test")
	s.add(t, strings.NewReplacer(g.words...).Replace(guardedSites()+objects))
	for _, o := range s.Config.Entries {
		if entry, ok := o.Value.([]*mesh.Service); ok && o.Name.Name == "static" {
			entry[0].Outside.Endpoints[0].Address = app.Addr().String() // package config accepts no loopback address
		}
	}
	l.door(s, nil)
	l.server(s, 0)
	g.runClient(s, app.String(), 2, 4, 6)
	checkSettingReachesProxies(t, s)
	for name, findings := range analyze.Objects(s.snapshot()) {
		for _, f := range findings {
			g.codes[name.Name] = append(g.codes[name.Name], f.Code)
		}
	}
	return g
}

// checkSettingReachesProxies compares proxies that had the other value of strictGuards with new ones.
func checkSettingReachesProxies(t *testing.T, s *scene) {
	state := world.Folded{}.Apply(append(s.updates(), s.settings(s.Lax))...)
	before := build.From(state.Snapshot(), testOptions)
	after := before.Step(state.Apply(s.settings(!s.Lax)).Snapshot())
	for name, w := range s.Workloads {
		id := mesh.ProxyID{Kind: w.Kind(), Namespace: name.Namespace, Instance: name.Name}
		_, had := before.For(id, build.Own{})
		got, _ := after.For(id, had)
		versions := func(state xds.State) map[string]any {
			out := map[string]any{}
			for _, typ := range state.Types() {
				for r := range state.All(typ) {
					out[typ+" "+r.Name] = r.Version
				}
			}
			return out
		}
		if diff := gocmp.Diff(versions(Generate(s, id, testOptions)), versions(got)); diff != "" {
			t.Errorf("%s is stale (-want +got):\n%s", name, diff)
		}
	}
}

// add puts objects of any kind into the scene.
func (s *scene) add(t *testing.T, documents string) {
	objects, findings := config.Decode([]config.File{{Name: "objects.yaml", Data: []byte(documents)}}, "shop")
	if config.HasError(findings) {
		t.Fatalf("%+v", findings)
	}
	for _, o := range objects {
		s.Config.Entries = append(s.Config.Entries, mesh.SetObject{Name: o.ID(), Value: o.Value})
	}
}

// runClient runs a sidecar whose catch-all listener is bound to the addresses of some pods, and passes connections through to app.
func (g *guardLab) runClient(s *scene, app string, pods ...int) {
	resources := ResourcesOf(s, mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "caller"}, testOptions)
	b := bootstrap(g.t, resources, g.ca, g.ca.leaf(g.t, id("east", "shop", "caller")))
	named := func(all []object, name string) int {
		return slices.IndexFunc(all, func(o object) bool { return o["name"] == name })
	}
	b.clusters[named(b.clusters, translate.Passthrough)] = fixed(translate.Passthrough, app)
	rest := b.listeners[named(b.listeners, translate.OutboundListener)]
	var addresses []object
	for _, n := range pods {
		addresses = append(addresses, object{"address": object{"socketAddress": object{"address": g.podIP(n), "portValue": 18000}}})
	}
	rest["name"], rest["address"], rest["additionalAddresses"] = "rest", addresses[0]["address"], addresses[1:]
	delete(rest, "useOriginalDst")
	delete(rest, "listenerFilters")
	list := rest["filterChainMatcher"].(object)["matcherList"].(object)
	list["matchers"] = list["matchers"].([]any)[1:] // the first closes connections to loopback
	for route, address := range g.opened(b) {
		name, _, _ := strings.Cut(route, ".")
		g.words = append(g.words, "$"+name, "http://"+address)
	}
	g.envoy("client", b)
}

// passes reports whether no guard stops a request. One with a token also has a client certificate.
func (g *guardLab) passes(text string) bool {
	fields := append(strings.Fields(strings.NewReplacer(g.words...).Replace(text)), "", "")
	request, err := http.NewRequest(http.MethodGet, fields[0], nil)
	if err != nil || request.Host == "" {
		g.t.Fatalf("%s: %v", text, err)
	}
	request.Host = cmp.Or(fields[1], request.Host)
	settings := &tls.Config{ServerName: fields[1], InsecureSkipVerify: true}
	if fields[2] != "" {
		request.Header.Set("Authorization", "Bearer "+fields[2])
		own := g.ca.leaf(g.t, "https://partner/")
		pair, err := tls.X509KeyPair(own.chainPEM, own.keyPEM)
		if err != nil {
			g.t.Fatal(err)
		}
		settings.Certificates = []tls.Certificate{pair}
	}
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: settings, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK || response.StatusCode == http.StatusNotFound
}

func TestEndpointWithoutAddressIsNotLoopback(t *testing.T) {
	parallel(t)
	for _, lax := range []bool{false, true} {
		t.Run(fmt.Sprint(lax), func(t *testing.T) {
			l := newLab(t)
			app, _ := l.httpApp("loopback")
			s := l.cluster("east", l.podIP(1))
			s.Lax, s.Config.Services[reviews].Ports[0].TargetPort = lax, 19393
			s.add(t, security("PeerAuthentication", "shop", "default", "{mtls: {mode: PERMISSIVE}}")+shopObject("Sidecar", "s",
				"{workloadSelector: {labels: {app: reviews}}, ingress: [{port: {number: 19393, protocol: HTTP}, "+
					"defaultEndpoint: '"+strings.TrimPrefix(app, "127.0.0.1")+"'}]}"))
			l.server(s, 0)
			status, _ := l.once(l.podIP(1)+":19393", "GET", "/")
			warned := slices.ContainsFunc(analyze.All(s.snapshot()), func(f mesh.Finding) bool { return f.Code == guard.CodeLax })
			if (status == http.StatusOK) != lax || warned != lax {
				t.Errorf("status %d, warned %t", status, warned)
			}
		})
	}
}

func TestReservedHostWithTrailingDotReachesNoOtherTenant(t *testing.T) {
	parallel(t)
	l, port, secure := newLab(t), freePort(t), freePort(t)
	s := l.cluster("east")
	l.credential(s, "site", "*.test")
	servers := fmt.Sprintf("{port: {number: %d, name: http, protocol: HTTP}, hosts: ['*']}", port)
	for name, host := range map[string]string{"any": "'*'", "own": "a.test"} {
		servers += fmt.Sprintf(", {port: {number: %d, name: %s, protocol: HTTPS}, hosts: [%s], tls: {mode: SIMPLE, credentialName: site}}",
			secure, name, host)
	}
	site := func(name, host, status string) string {
		return shopObject("VirtualService", name, "{hosts: ["+host+"], gateways: [shop/g], http: [{directResponse: {status: "+status+"}}]}")
	}
	s.add(t, meshSettings("hostOwners: {a.test: [shop]}")+shopObject("Gateway", "g", "{servers: ["+servers+"]}")+
		site("a", "a.test", "200")+site("rest, namespace: bank", "'*'", "202"))
	l.door(s, nil)
	for host, want := range map[string]int{"a.test": 200, "a.test.": 404, "A.test.:80": 404, "x.a.test.": 404, "b.test.": 202} {
		plain, encrypted := rawRequest(t, loopback(port), requestText("GET /", host)), overTLS(t, secure, "b.test", host, "/", nil)
		if plain.StatusCode != want || encrypted.StatusCode != want {
			t.Errorf("Host %s: status %d, and %d over TLS; want %d", host, plain.StatusCode, encrypted.StatusCode, want)
		}
	}
}
