package translate_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/controlplane/allocate"
	. "isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/fakes"
)

// used is the processor time of an Envoy so far.
func (r *running) used(b *testing.B) (sum time.Duration) {
	b.Helper()
	tasks, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", r.pid))
	for _, task := range tasks {
		text, err := os.ReadFile(task)
		var ns int64
		if _, scan := fmt.Sscan(string(text), &ns); err != nil || scan != nil {
			b.Fatal(err, scan)
		}
		sum += time.Duration(ns)
	}
	return sum
}

// BenchmarkRequest is the processor time that a request costs the sidecars of both ends, with 20 routes, a token that is verified and 10
// policies, beside what two Envoys need whose configuration is written by hand and does that and nothing else: paths are normalised before
// policies look at them, and tokens that were good are remembered. What it costs to count calls is BenchmarkCounting's. Both are measured in turn, on the same connections all the time: the
// ratio holds on a busy machine, the times do not.
func BenchmarkRequest(b *testing.B) {
	const rounds, requests = 41, 1000
	bank := fakes.NewIssuer(b, "a")
	token := bank.Token(map[string]any{"iss": "bank", "sub": "joe", "exp": time.Now().Add(time.Hour).Unix()})
	l := newLab(b)
	l.uncounted = true
	west := l.cluster("west", podIP(1))
	west.Config.Rules = compiled(b, twentyRoutes()+tenPolicies(fakes.IssuerKeys(bank)))
	west.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.LocalHost()})
	l.server(west, 0)
	ours := l.client(west)[RouteName(reviews.LocalHost(), 8080)]
	byHand := l.byHand(b, fakes.IssuerKeys(bank))

	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: 8}}
	defer client.CloseIdleConnections()
	header := http.Header{"Authorization": {"Bearer " + token}}
	inTurn(b, rounds, "by-hand", func() time.Duration {
		return l.cost(b, client, requests, ours, header, "client", "west-0")
	}, func() time.Duration {
		return l.cost(b, client, requests, byHand, header, "hand-client", "hand-server")
	})
}

// cost sends requests, eight at a time, and gives the processor time that each takes the named Envoys.
func (l *lab) cost(b *testing.B, client *http.Client, requests int, addr string, header http.Header, names ...string) time.Duration {
	sum := func() (sum time.Duration) {
		for _, name := range names {
			sum += l.proxies[name].used(b)
		}
		return sum
	}
	before := sum()
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for range requests / 8 {
				req, _ := http.NewRequest("GET", "http://"+addr+"/r19/x", nil)
				req.Header = header.Clone()
				resp, err := client.Do(req)
				if err != nil {
					b.Error(err)
					return
				}
				_, _ = io.Copy(io.Discard, resp.Body)
				resp.Body.Close()
				if resp.StatusCode != 200 {
					b.Errorf("%s answers %s", names[0], resp.Status)
					return
				}
			}
		})
	}
	all.Wait()
	return (sum() - before) / time.Duration(requests)
}

// inTurn measures what we have and something else one after the other, round by round, and reports the medians.
func inTurn(b *testing.B, rounds int, other string, own, compared func() time.Duration) {
	var ratios, mine, others []float64
	for round := range rounds + 1 {
		a, o := own(), compared()
		if b.Failed() {
			b.FailNow()
		}
		if round == 0 {
			continue // connections are made
		}
		ratios, mine, others = append(ratios, float64(a)/float64(o)), append(mine, a.Seconds()*1e6), append(others, o.Seconds()*1e6)
	}
	for _, f := range []struct {
		unit   string
		values []float64
	}{{"times-" + other, ratios}, {"CPU-us", mine}, {other + "-CPU-us", others}} {
		slices.Sort(f.values)
		at := func(quarters int) float64 { return f.values[len(f.values)*quarters/4] }
		b.ReportMetric(at(2), f.unit)
		b.Logf("%s: %.3f, half of the rounds between %.3f and %.3f", f.unit, at(2), at(1), at(3))
	}
}

// twentyRoutes are rules of which requests for /r19 match the last.
func twentyRoutes() string {
	var routes []string
	for i := range 20 {
		routes = append(routes, fmt.Sprintf("{match: [{uri: {prefix: /r%d/}}], route: [{destination: {host: reviews}}]}", i))
	}
	return "apiVersion: networking.istio.io/v1\nkind: VirtualService\nmetadata: {name: r}\nspec: {hosts: [reviews], http: [" + strings.Join(routes, ", ") + "]}\n"
}

// tenPolicies are ten, of which the last lets in who has a token, and what verifies that.
func tenPolicies(keys string) string {
	out := security("RequestAuthentication", "shop", "bank", "{jwtRules: [{issuer: bank, forwardOriginalToken: true, jwks: '"+keys+"'}]}")
	for i := range 9 {
		out += security("AuthorizationPolicy", "shop", fmt.Sprint("p", i),
			fmt.Sprintf("{rules: [{from: [{source: {principals: [cluster.local/ns/shop/sa/caller-%d]}}], to: [{operation: {methods: [GET], paths: ['/p%[1]d/*']}}]}]}", i))
	}
	return out + security("AuthorizationPolicy", "shop", "p9", "{rules: [{from: [{source: {requestPrincipals: [bank/joe]}}]}]}")
}

// byHand runs two Envoys that do what the rules above ask for, and nothing else, in front of an application like that of the sidecar.
func (l *lab) byHand(b *testing.B, keys string) (addr string) {
	app, _ := l.httpApp("hand")
	_, appPort, _ := strings.Cut(app, ":")
	in, out := freePort(b), freePort(b)
	run := func(name, text string) {
		var s struct{ Clusters, Listeners []object }
		if err := yaml.Unmarshal([]byte(text), &s); err != nil {
			b.Fatal(err)
		}
		l.envoy(name, &static{clusters: s.Clusters, listeners: s.Listeners})
	}
	tls := func(account string) string {
		own := l.ca.leaf(b, id("west", "shop", account))
		return fmt.Sprintf(`{tls_params: {tls_minimum_protocol_version: TLSv1_3, tls_maximum_protocol_version: TLSv1_3}, alpn_protocols: [h2],
          tls_certificates: [{certificate_chain: {inline_bytes: %s}, private_key: {inline_bytes: %s}}], validation_context: {trusted_ca: {inline_bytes: %s}}}`, own.chain, own.key, l.ca.pem)
	}
	const ext = "type.googleapis.com/envoy.extensions."
	cluster := func(name, port, more string) string {
		return `
- name: ` + name + `
  connect_timeout: 5s
  load_assignment: {cluster_name: ` + name + `, endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: ` + port + `}}}}]}]}` + more
	}
	listener := func(port int, filters, routes, chain string) string {
		return fmt.Sprintf(`
listeners:
- address: {socket_address: {address: 127.0.0.1, port_value: %d}}
  filter_chains:
  - filters:
    - name: http
      typed_config:
        "@type": %sfilters.network.http_connection_manager.v3.HttpConnectionManager
        stat_prefix: http
        normalize_path: true
        forward_client_cert_details: SANITIZE_SET
        set_current_client_cert_details: {uri: true}
        http_filters:%s
        - {name: router, typed_config: {"@type": %[2]sfilters.http.router.v3.Router}}
        route_config: {virtual_hosts: [{name: all, domains: ["*"], routes: [%[4]s]}]}%[5]s
`, port, ext, filters, routes, chain)
	}
	policies := ""
	for i := range 9 {
		policies += fmt.Sprintf(`
              p%d:
                permissions: [{and_rules: {rules: [{header: {name: ":method", string_match: {exact: GET}}}, {url_path: {path: {prefix: /p%[1]d/}}}]}}]
                principals: [{authenticated: {principal_name: {exact: "%[2]s"}}}]`, i, id("west", "shop", fmt.Sprint("caller-", i)))
	}
	run("hand-server", "clusters:"+cluster("app", appPort, "")+listener(in, `
        - name: jwt
          typed_config:
            "@type": `+ext+`filters.http.jwt_authn.v3.JwtAuthentication
            providers: {bank: {issuer: bank, forward: true, payload_in_metadata: payload, jwt_cache_config: {}, local_jwks: {inline_string: '`+keys+`'}}}
            rules: [{match: {prefix: /}, requires: {requires_any: {requirements: [{provider_name: bank}, {allow_missing: {}}]}}}]
        - name: rbac
          typed_config:
            "@type": `+ext+`filters.http.rbac.v3.RBAC
            rules:
              policies:`+strings.ReplaceAll(policies, "\n", "\n  ")+`
                p9:
                  permissions: [{any: true}]
                  principals: [{and_ids: {ids: [
                    {metadata: {filter: envoy.filters.http.jwt_authn, path: [{key: payload}, {key: iss}], value: {string_match: {exact: bank}}}},
                    {metadata: {filter: envoy.filters.http.jwt_authn, path: [{key: payload}, {key: sub}], value: {string_match: {exact: joe}}}}]}}]`,
		"{match: {prefix: /}, route: {cluster: app, timeout: 0s}}", `
    transport_socket:
      name: tls
      typed_config:
        "@type": `+ext+`transport_sockets.tls.v3.DownstreamTlsContext
        require_client_certificate: true
        common_tls_context: `+tls("reviews")))
	var routes []string
	for i := range 20 {
		routes = append(routes, fmt.Sprintf("{match: {prefix: /r%d/}, route: {cluster: server, timeout: 0s, retry_policy: {retry_on: 'connect-failure,refused-stream', num_retries: 2}}}", i))
	}
	run("hand-client", "clusters:"+cluster("server", fmt.Sprint(in), `
  typed_extension_protocol_options:
    envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
      "@type": `+ext+`upstreams.http.v3.HttpProtocolOptions
      explicit_http_config: {http2_protocol_options: {}}
  transport_socket:
    name: tls
    typed_config:
      "@type": `+ext+`transport_sockets.tls.v3.UpstreamTlsContext
      common_tls_context: `+tls("caller"))+listener(out, "", strings.Join(routes, ", "), ""))
	return fmt.Sprintf("127.0.0.1:%d", out)
}
