//go:build integration

package dashboard

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/dashboard/auth"
)

// team is a shared dashboard in front of [everything]. Each user is in the group of the same name.
type team struct {
	t      *testing.T
	server *Server
	plane  *everything
	url    string
	log    string // a file
	token  func(user string) string
}

// metricsEcho is a Prometheus API that responds with the parameters that it gets.
type metricsEcho struct{ address string }

func (m metricsEcho) DialMetrics(ctx context.Context, _ string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", m.address)
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newTeam(t *testing.T) *team {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	keys := &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "k", Algorithm: "ES256"}}}
	keys.Algorithms = []string{"ES256"}
	issuer := httptest.NewServer(keys)
	t.Cleanup(issuer.Close)
	keys.SetIssuer(issuer.URL)
	metrics := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ParseForm() != nil || !strings.Contains(fmt.Sprint(r.Form), `source_workload_namespace=~"shop|unknown"`) {
			fmt.Fprint(w, secret)
		}
	}))
	t.Cleanup(metrics.Close)
	var grants []auth.Grant
	for _, text := range []string{"view:admin=*", "tap:admin=*", "view:reader=shop", "write:owner=shop", "tap:owner=shop"} {
		grants = append(grants, must(auth.ParseGrant(text)))
	}
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	m := &team{t: t, plane: &everything{}, url: "http://" + listener.Addr().String(), log: filepath.Join(t.TempDir(), "log")}
	log := must(os.Create(m.log))
	m.server = New(Config{
		Admin: m.plane, Metrics: metricsEcho{metrics.Listener.Addr().String()}, AllowTap: true, AllowWrites: true,
		Log: slog.New(slog.NewTextHandler(log, nil)),
		Users: auth.New(auth.Config{ExternalURL: m.url, Grants: grants, OIDC: &auth.OIDC{
			Issuer: issuer.URL, ClientID: "isthmus", UsernameClaim: "sub", GroupsClaim: "groups", Prefix: "oidc:", Client: issuer.Client(),
		}}),
	})
	go func() { _ = m.server.Serve(listener) }() // ends with Close
	t.Cleanup(func() { m.server.Close(); log.Close() })
	m.token = func(user string) string {
		const claims = `{"iss":%q,"aud":"isthmus","sub":%q,"groups":[%[2]q],"exp":%d}`
		return oidctest.SignIDToken(key, "k", "ES256", fmt.Sprintf(claims, issuer.URL, user, time.Now().Add(time.Hour).Unix()))
	}
	return m
}

func (m *team) send(h http.Header, method, path, body string) *http.Response {
	request := must(http.NewRequestWithContext(m.t.Context(), method, m.url+path, strings.NewReader(body)))
	maps.Copy(request.Header, h)
	request.Header.Set("Accept-Encoding", "identity")
	if strings.HasPrefix(path, prometheusAPI) {
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	return must(http.DefaultClient.Do(request))
}

// signIn returns the headers of a user's browser.
func (m *team) signIn(user string) http.Header {
	response := m.send(nil, "POST", "/auth/token", fmt.Sprintf(`{"token":%q}`, m.token(user)))
	defer response.Body.Close()
	var body struct{ Secret string }
	if err := json.NewDecoder(response.Body).Decode(&body); err != nil {
		m.t.Fatalf("sign in as %s: %s: %v", user, response.Status, err)
	}
	cookie := response.Cookies()[0]
	return http.Header{"Cookie": {cookie.Name + "=" + cookie.Value}, auth.PageSecretHeader: {body.Secret}, "Origin": {m.url}}
}

// read returns a response, or the first event of a stream of pages.
func (m *team) read(h http.Header, method, path, body string) (int, string) {
	response := m.send(h, method, path, body)
	defer response.Body.Close()
	if strings.Contains(path, "stream?") && response.StatusCode == http.StatusOK {
		lines := bufio.NewScanner(response.Body)
		for lines.Scan() && !strings.HasPrefix(lines.Text(), "data:") {
			continue
		}
		return response.StatusCode, lines.Text()
	}
	return response.StatusCode, string(must(io.ReadAll(response.Body)))
}

// pathsOf returns requests for a page, about a namespace if it accepts one.
func pathsOf(page, namespace string) []string {
	from := "reviews-1." + namespace
	if page == "changes" {
		from = "10m"
	}
	query := url.Values{
		"expression": {"istio_requests_total"}, "q": {"reviews"}, "w": {"v1=50,v2=50"}, "host": {"reviews"}, "name": {"reviews"},
		"from": {from},
	}.Encode()
	about := "&namespace=" + namespace
	return []string{
		page + "?" + query, page + "?cluster=east&" + query, page + "?" + query + about, page + "?service=" + namespace + "/reviews",
		page + "/" + namespace + "/reviews?" + query, page + "?" + query + about + "&at=2026-01-02T03:04:05Z",
	}
}

func TestEveryPageHidesOtherNamespaces(t *testing.T) {
	m := newTeam(t)
	root := http.Header{"Authorization": {"Bearer " + m.token("admin")}}
	reader := http.Header{"Authorization": {"Bearer " + m.token("reader")}}
	revealing := 0
	for _, page := range slices.Sorted(maps.Keys(pages)) {
		if pageAccess[page] == nil {
			t.Errorf("page %s does not declare its filter in pageAccess", page)
		}
		var served, revealed, allowed bool
		for _, path := range slices.Concat(pathsOf(page, "shop"), pathsOf(page, secret)) {
			code, text := m.read(root, "GET", api+path, "") // first, so that the reader could get the admin's cached page
			served, revealed = served || code == http.StatusOK, revealed || code == http.StatusOK && strings.Contains(text, secret)
			for _, route := range []string{path, "stream?page=" + url.QueryEscape(path)} {
				code, text = m.read(reader, "GET", api+route, "")
				if allowed = allowed || route == path && code == http.StatusOK; strings.Contains(text, secret) {
					t.Errorf("%s reveals the namespace %s: %s", route, secret, text)
				}
			}
		}
		if open := !slices.Contains([]string{"trust", "federation", "whatif", "losses"}, page); !served || allowed != open {
			t.Errorf("page %s: served to the admin %t and to the reader %t, want true and %t", page, served, allowed, open)
		}
		if revealed {
			revealing++
		}
	}
	if revealing < len(pages)/2 {
		t.Errorf("only %d of %d pages show the namespace to the admin, so this test proves little", revealing, len(pages))
	}
}

func TestEveryEndpointHidesOtherNamespaces(t *testing.T) {
	m := newTeam(t)
	prometheus := []string{
		"query?query=up", "query_range?query=up", "series?match[]=up", "labels", "label/x/values", "read", "query_exemplars",
	}
	for i := range prometheus {
		prometheus[i] = prometheusAPI + prometheus[i]
	}
	requests := map[string][]string{
		"GET " + api + "stream":                    {api + "stream?page=services"},
		"GET " + api + "tap":                       {api + "tap", api + "tap?to=db." + secret},
		"GET " + api + "{page...}":                 {api + "services"},
		"POST " + api + "route/{namespace}/{name}": {api + "route/" + secret + "/reviews"},
		"GET " + prometheusAPI:                     prometheus,
		"POST " + prometheusAPI:                    prometheus,
	}
	owner, otherUser := m.signIn("owner"), m.signIn("other")
	for _, e := range m.server.endpoints() {
		if requests[e.pattern] == nil {
			t.Errorf("this test has no request for %s", e.pattern)
		}
		method, _, _ := strings.Cut(e.pattern, " ")
		for _, path := range requests[e.pattern] {
			if _, text := m.read(owner, method, path, "query=up"); strings.Contains(text, secret) {
				t.Errorf("%s %s reveals the namespace: %s", method, path, text)
			}
			for want, who := range map[int]http.Header{401: {"Cookie": owner["Cookie"]}, 403: otherUser} {
				if got, _ := m.read(who, method, path, ""); got != want {
					t.Errorf("%s %s: status %d, want %d", method, path, got, want)
				}
			}
		}
	}
	if code, _ := m.read(owner, "GET", prometheus[0], ""); code != http.StatusOK {
		t.Errorf("a query of a restricted viewer has status %d", code)
	}
}

func TestUndeclaredRoutesAreDenied(t *testing.T) {
	m := newTeam(t)
	declared := pageAccess["services"]
	delete(pageAccess, "services")
	defer func() { pageAccess["services"] = declared }()
	route := m.server.admitted(endpoint{serve: func(http.ResponseWriter, *http.Request) error { return nil }})
	for user, want := range map[string]int{"admin": 200, "reader": 403} {
		request, response := httptest.NewRequest("GET", m.url, nil), httptest.NewRecorder()
		request.Header.Set("Authorization", "Bearer "+m.token(user))
		route.ServeHTTP(response, request)
		if page, _ := m.read(request.Header, "GET", api+"services", ""); page != want || response.Code != want {
			t.Errorf("%s: status %d for a page and %d for an endpoint, want %d", user, page, response.Code, want)
		}
	}
}

func TestWritesAndTapsNeedPermissionAndAreAudited(t *testing.T) {
	m := newTeam(t)
	owner := m.signIn("owner")
	crossSite, noOrigin := owner.Clone(), owner.Clone()
	crossSite.Set("Origin", "https://evil.example.com")
	noOrigin.Del("Origin")
	const path, change = api + "route/shop/reviews", `{"weights":"v1=50,v2=50"}`
	for why, who := range map[string]http.Header{
		"a reader": m.signIn("reader"), "a viewer of everything": m.signIn("admin"), "another site": crossSite, "no origin": noOrigin,
		"a bearer token": {"Authorization": {"Bearer " + m.token("owner")}, "Origin": {m.url}},
	} {
		if code, text := m.read(who, "POST", path, change); code != http.StatusForbidden {
			t.Errorf("%s: status %d, want 403: %s", why, code, text)
		}
	}
	for _, request := range m.plane.received() {
		if _, applied := request.(*adminpb.ApplyRequest); applied {
			t.Fatal("a denied write reached the control plane")
		}
	}
	if code, text := m.read(owner, "POST", path, change); code != http.StatusOK {
		t.Errorf("the owner's write: status %d: %s", code, text)
	}
	m.read(owner, "GET", api+"tap", "")
	m.read(m.signIn("reader"), "GET", api+"tap", "")
	log := string(must(os.ReadFile(m.log)))
	for _, want := range []string{
		"action=change-route user=oidc:owner outcome=ok route=shop/reviews",
		`action=change-route user=oidc:reader outcome="you have no permission`,
		"action=tap user=oidc:owner outcome=ok", `action=tap user=oidc:reader outcome="you have no permission`,
	} {
		if !strings.Contains(log, want) {
			t.Errorf("the audit log lacks %q:\n%s", want, log)
		}
	}
}

func TestSigningOutEndsStreams(t *testing.T) {
	t.Parallel()
	m := newTeam(t)
	reader := m.signIn("reader")
	stream := m.send(reader, "GET", api+"stream?page=metrics", "")
	defer stream.Body.Close()
	m.read(reader, "POST", "/auth/logout", "")
	if _, err := io.Copy(io.Discard, stream.Body); err != nil || stream.StatusCode != http.StatusOK {
		t.Errorf("the stream had status %d and ended with %v", stream.StatusCode, err)
	}
}
