package inspection

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule"
)

const (
	web    = "east.fed.test/ns/shop/sa/web"
	remote = "west.fed.test/ns/bank/sa/batch"

	reviews = `
apiVersion: v1
kind: Service
metadata: {name: reviews, namespace: shop}
spec: {selector: {app: reviews}, ports: [{name: http, port: 80, targetPort: 8080}]}
---
apiVersion: multicluster.x-k8s.io/v1alpha1
kind: ServiceExport
metadata: {name: reviews, namespace: shop}
`
	reviewsAdmin = `
apiVersion: v1
kind: Service
metadata: {name: admin, namespace: shop}
spec: {selector: {app: reviews}, ports: [{name: http, port: 9000}]}
`
)

func policy(name, spec string) string {
	return fmt.Sprintf("apiVersion: security.istio.io/v1\nkind: AuthorizationPolicy\nmetadata: {name: %s, namespace: shop}\nspec: %s\n",
		name, spec)
}

// fixture is the cluster east with one pod of shop/reviews.
type fixture struct {
	*Server
	store *telemetry.Store
	state world.Folded
}

// onKubernetes makes plaintext the default, for a preview.
func (f fixture) onKubernetes() fixture {
	name := mesh.ObjectName{Kind: config.KindMeshSettings, Namespace: mesh.SystemNamespace, Name: config.MeshSettingsName}
	f.state = f.state.Apply(mesh.SetObject{Name: name, Value: &rule.Object{Name: name, Mesh: &rule.Mesh{Open: true}}})
	return f
}

func newFixture(t *testing.T, documents ...string) fixture {
	t.Helper()
	updates := []mesh.Update{
		mesh.SetTrust{Trust: &mesh.Trust{Federation: "fed.test", Self: "east", Members: []mesh.Member{
			{Name: "east", Region: "eu", Namespaces: []string{"*"}, Authority: true}, {Name: "west", Region: "us", Namespaces: []string{"*"}},
		}}},
		mesh.SetWorkload{Workload: &mesh.Workload{
			Name: mesh.WorkloadName{Namespace: "shop", Name: "reviews-1"}, ServiceAccount: "reviews", Ready: true,
			Address: netip.MustParseAddr("10.0.0.1"), Labels: map[string]string{"app": "reviews"},
		}},
	}
	stored := map[mesh.ObjectName]config.Stored{}
	for _, o := range decode(t, strings.Join(append(documents, reviews), "\n---\n")) {
		value, findings := config.Compile(o)
		updates = append(updates, mesh.SetObject{Name: o.ID(), Value: value, Findings: findings})
		stored[o.ID()] = config.Stored{Name: o.ID(), JSON: o.JSON}
	}
	for _, source := range mesh.Sources {
		updates = append(updates, mesh.Synced{Source: source})
	}
	store := telemetry.New(func() mesh.ClusterName { return "east" })
	store.Heard(time.Now().Add(-time.Minute), "east")
	state := world.Folded{}.Apply(updates...)
	return fixture{store: store, state: state, Server: &Server{
		Snapshot: state.Snapshot, Window: store.Window,
		Plan:    func() build.Plan { return build.New(translate.Options{}) },
		Proxies: func() []*adminpb.Proxy { return []*adminpb.Proxy{{Instance: "shop/reviews-1", Connected: true}} },
		Get: func(_ context.Context, name mesh.ObjectName) (config.Stored, error) {
			if o, ok := stored[name]; ok {
				return o, nil
			}
			return config.Stored{}, config.ErrNotFound
		},
	}}
}

func decode(t *testing.T, text string) []config.Object {
	t.Helper()
	objects, findings := config.Decode([]config.File{{Name: "test", Data: []byte(text)}}, "")
	if config.HasError(findings) {
		t.Fatalf("%+v\n%s", findings, text)
	}
	return objects
}

// request is one that the sidecar of reviews received.
type request struct {
	principal, service string
	code               uint16
}

func (f fixture) receive(requests ...request) {
	for _, r := range requests {
		f.store.Add(time.Now(), "east", traffic.Series{
			Reporter: traffic.Destination, Protocol: mesh.HTTP, Code: r.code, Service: mesh.Host(r.service + ".shop.svc.cluster.local"),
			Source: traffic.Party{Principal: r.principal}, Destination: traffic.Party{Cluster: "east", Namespace: "shop", Workload: "reviews"},
		}, oneRequest())
	}
}

func oneRequest() traffic.Counts {
	c := traffic.Counts{Requests: 1}
	c.Buckets[0] = 1
	return c
}

func (f fixture) access(t *testing.T, q *adminrpc.ServiceAccessRequest) *adminrpc.ServiceAccessResponse {
	t.Helper()
	q.Namespace, q.Name, q.WindowMs = "shop", "reviews", time.Minute.Milliseconds()
	out, err := f.ServiceAccess(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func noteCodes(notes []*adminrpc.AccessNote) string {
	var out []string
	for _, n := range notes {
		out = append(out, n.GetCode())
	}
	return strings.Join(out, " ")
}

func TestSuggestionAllowsOnlyServedClients(t *testing.T) {
	const edge, ingress = "west.fed.test/ns/isthmus-system/sa/isthmus-edge", "east.fed.test/ns/isthmus-system/sa/ingress"
	from := func(principal string) string { return "from: [{source: {principals: [" + principal + "]}}]" }
	both := []request{{web, "reviews", 200}, {remote, "reviews", 503}}
	for _, c := range []struct {
		name, document string
		requests       []request
		want           []string
		notes          string
	}{
		{"no traffic", "", nil, nil, "noTraffic"},
		{"two clusters", "", both, []string{web + "[8080]", remote + "[8080]"}, ""},
		{"denied", "", []request{{web, "reviews", 200}, {remote, "reviews", 403}}, []string{web + "[8080]"}, "denied"},
		{"no response", "", []request{{web, "reviews", 0}}, nil, "noTraffic"},
		{"served, then denied", policy("p", "{action: DENY, rules: [{"+from(remote)+"}]}"), both, []string{web + "[8080]"}, "denied"},
		{"only one method is denied", policy("p", "{action: DENY, rules: [{to: [{operation: {methods: [GET]}}]}]}"), both,
			[]string{web + "[8080]", remote + "[8080]"}, ""},
		{"conditions are not lifted", policy("p", "{rules: [{"+from(web)+"}, {"+from(remote)+", to: [{operation: {methods: [GET]}}]}]}"), both,
			[]string{web + "[8080]"}, "kept existing"},
		{"plaintext", "", []request{{"", "reviews", 200}}, nil, "noTraffic plaintext"},
		{"gateway", "", []request{{ingress, "reviews", 200}}, []string{ingress + "[8080]"}, "gateway"},
		{"edge proxy", "apiVersion: security.istio.io/v1\nkind: PeerAuthentication\nmetadata: {name: p, namespace: shop}\n" +
			"spec: {mtls: {mode: PERMISSIVE}}", []request{{edge, "reviews", 200}}, []string{edge + "[8080]"}, "edge"},
		{"linked trust domains", "", []request{{"partner.test/db", "reviews", 200}, {"cluster.local/ns/a/sa/b", "reviews", 200}},
			[]string{"partner.test/db[8080]"}, "unnameable"},
		{"second service", reviewsAdmin, []request{{web, "admin", 200}, {remote, "reviews", 200}},
			[]string{web + "[9000]", remote + "[8080]"}, "shared"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t, c.document)
			f.receive(c.requests...)
			out := f.access(t, &adminrpc.ServiceAccessRequest{})
			var got []string
			for _, client := range out.GetClients() {
				if ports := client.GetSuggestedPorts(); len(ports) > 0 {
					got = append(got, fmt.Sprint(client.GetPrincipal(), fmt.Sprint(ports)))
				}
				listed := strings.Contains(out.GetPolicyYaml(), "- "+client.GetPrincipal()+"\n")
				if listed != (len(client.GetSuggestedPorts()) > 0) {
					t.Errorf("%v does not match the policy:\n%s", client, out.GetPolicyYaml())
				}
			}
			if !slices.Equal(got, c.want) || noteCodes(out.GetNotes()) != c.notes {
				t.Errorf("got %v, want %v with the notes %q:\n%s", got, c.want, c.notes, out.GetPolicyYaml())
			}
			value, findings := config.Compile(decode(t, out.GetPolicyYaml())[0])
			if config.HasError(findings) || value.(*rule.Object).Access.Effect != rule.DryRunAdmit {
				t.Errorf("the policy is no valid dry run: %+v\n%s", findings, out.GetPolicyYaml())
			}
		})
	}
}

func TestPeriodIsWhatTheMetricsCover(t *testing.T) {
	f := newFixture(t)
	f.Started = time.Now().Add(-5 * time.Second)
	f.receive(request{web, "reviews", 200})
	for notes, history := range map[string]error{"": nil, "prometheus short": context.DeadlineExceeded} {
		f.History = func(_ context.Context, now time.Time, d time.Duration) (telemetry.Window, bool, error) {
			w := f.Window(now, d)
			w.Span = d
			return w, history == nil, history
		}
		out := f.access(t, &adminrpc.ServiceAccessRequest{})
		if noteCodes(out.GetNotes()) != notes || !strings.Contains(out.GetPolicyYaml(), out.GetFrom()+"/"+out.GetUntil()) {
			t.Errorf("want the notes %q:\n%s", notes, out.GetPolicyYaml())
		}
	}
}

func TestIdleIdentitiesGetVerdicts(t *testing.T) {
	f := newFixture(t, policy("p", "{rules: [{from: [{source: {namespaces: [shop]}}, {source: {principals: ["+remote+"]}}]}]}"))
	var got []string
	for _, c := range f.access(t, &adminrpc.ServiceAccessRequest{Idle: true}).GetClients() {
		got = append(got, c.GetKind()+" "+c.GetCluster()+" "+c.GetVerdict())
	}
	want := []string{"plaintext  denied", "workload east allowed", "workload west allowed", "other east denied", "other west denied"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAnyClusterDoesNotCoverADeniedClient(t *testing.T) {
	f := newFixture(t)
	f.receive(request{web, "reviews", 200}, request{"west.fed.test/ns/shop/sa/web", "reviews", 403}, request{remote, "reviews", 200})
	got := f.access(t, &adminrpc.ServiceAccessRequest{AnyCluster: true}).GetPolicyYaml()
	if !strings.Contains(got, "- "+web+"\n") || !strings.Contains(got, "- fed.test/ns/bank/sa/batch\n") {
		t.Error(got)
	}
}

func TestOwnerSeesTheIdentitiesOfItsCallers(t *testing.T) {
	for code, suggested := range map[uint16]bool{200: true, 403: false} {
		f := newFixture(t)
		f.receive(request{web, "reviews", 200}, request{remote, "reviews", code})
		out := f.access(t, &adminrpc.ServiceAccessRequest{Idle: true, Scoped: true, Visible: []string{"shop"}})
		listed := slices.ContainsFunc(out.GetClients(), func(c *adminrpc.AccessClient) bool { return c.GetPrincipal() == remote })
		if !listed || strings.Contains(out.GetPolicyYaml(), "- "+remote+"\n") != suggested {
			t.Errorf("status %d: %v", code, out)
		}
	}
}

func TestOwnerSeesNoIdleIdentityOfAnotherNamespace(t *testing.T) {
	f := newFixture(t, policy("p", "{rules: [{from: [{source: {principals: ["+remote+"]}}]}]}"))
	out := f.access(t, &adminrpc.ServiceAccessRequest{Idle: true, Scoped: true, Visible: []string{"shop"}})
	var others []string
	for _, c := range out.GetClients() {
		if c.GetKind() == kindOther {
			others = append(others, c.GetCluster()+" "+c.GetVerdict())
		}
	}
	// The policy allows a hidden identity of west, so "denied" would be wrong there.
	if want := []string{"east denied", "west conditional"}; strings.Contains(out.String(), "bank") || !slices.Equal(others, want) {
		t.Errorf("other identities: got %q, want %q, and no bank in %v", others, want, out)
	}
}

func TestMemberReportsAreChecked(t *testing.T) {
	r, err := newFixture(t).newReport(&adminrpc.ServiceAccessRequest{Namespace: "shop", Name: "reviews"})
	if err != nil {
		t.Fatal(err)
	}
	r.addRemote([]mesh.ClusterName{"west", "north", "south"}, map[mesh.ClusterName]*peerrpc.ListClientsResponse{
		"north": {Hidden: true, Clients: []*peerrpc.ServiceClient{{Namespace: "a", ServiceAccount: "b", ServedIn: "north", Served: 1}}},
		"west": {Clients: []*peerrpc.ServiceClient{
			{Namespace: "bank", ServiceAccount: "batch", ServedIn: "west", Served: 1},
			{Namespace: "bank", ServiceAccount: "*", ServedIn: "west", Served: 1},
			{Namespace: "bank\n", ServiceAccount: "batch", ServedIn: "west", Served: 1},
			{Namespace: "bank", ServiceAccount: "html", ServedIn: "<b>", Served: 1},
		}},
	}, 0)
	if len(r.clients) != 1 || r.clients[identity{principal: remote}] == nil || noteCodes(r.notes) != "hidden silent partial" {
		t.Errorf("clients %v, notes %v", r.clients, r.notes)
	}
}

func TestMemberListsClientsOnlyWithAGrant(t *testing.T) {
	for include, want := range map[string]int{"callers": 0, "traces": 1} {
		f := newFixture(t, "apiVersion: isthmus.dev/v1alpha1\nkind: ObserverGrant\nmetadata: {name: g, namespace: isthmus-system}\n"+
			"spec: {clusters: [west], namespaces: [shop], include: [services, "+include+"]}")
		for principal, domain := range map[string]string{
			web: "clusterset.local", "east.fed.test/ns/bank/sa/batch": "clusterset.local", "east.fed.test/ns/shop/sa/local": "cluster.local",
		} {
			f.store.Add(time.Now(), "east", traffic.Series{
				Protocol: mesh.HTTP, Code: 200, Service: mesh.Host("reviews.shop.svc." + domain),
				Source:      traffic.Party{Cluster: "east", Namespace: "shop", Principal: principal},
				Destination: traffic.Party{Cluster: "east", Principal: "east.fed.test/ns/shop/sa/reviews"},
			}, oneRequest())
		}
		request := &peerrpc.ListClientsRequest{Namespace: "shop", Name: "reviews", WindowMs: 6e4}
		got := Member{Snapshot: f.Snapshot, Window: f.Window}.ListClients("west", request)
		if len(got.GetClients()) != want || got.GetHidden() != (want == 0) || got.GetPartial() != (want == 1) {
			t.Errorf("with %s: %v", include, got)
		}
	}
}

func TestDescribeShowsNoCredentials(t *testing.T) {
	f := newFixture(t, policy("p", "{rules: [{when: [{key: 'request.headers[x-api-key]', values: [hunter2]}]}]}"))
	describe := func(kind, name string) (*adminrpc.DescribeResponse, error) {
		return f.Describe(t.Context(), &adminrpc.DescribeRequest{Kind: kind, Namespace: "shop", Name: name})
	}
	if out, err := describe(config.KindAuthorizationPolicy, "p"); err != nil || strings.Contains(out.String(), "hunter2") {
		t.Errorf("policy: %v, %v", out, err)
	}
	if out, err := describe(mesh.KindWorkload, "reviews-1"); err != nil || len(out.GetPolicies()) != 1 || out.GetYaml() == "" {
		t.Errorf("pod: %v, %v", out, err)
	}
	for _, kind := range []string{"Secret", config.KindMeshSettings, ""} {
		if _, err := describe(kind, "p"); status.Code(err) != codes.InvalidArgument {
			t.Errorf("kind %q: %v", kind, err)
		}
	}
	got, err := redactedYAML([]byte(`{"metadata": {"annotations": {"last-applied": "{\"a\": \"hunter2\"}", "api-token": "hunter2"}}, "spec": {
		"jwtRules": [{"jwks": "hunter2"}, {"jwksUri": "https://user:hunter2@login.test/keys?key=hunter2"}],
		"http": [{"headers": {"request": {"set": {"Authorization": "hunter2", "x-team": "kept"}}},
			"match": [{"headers": {"cookie": {"exact": "hunter2"}}}], "timeout": 4000000000}],
		"filters": [{"add": [{"name": "X-Token", "value": "hunter2"}]}], "credentialName": "kept"}}`))
	if err != nil || strings.Contains(got, "hunter2") || strings.Count(got, "kept") != 2 || !strings.Contains(got, "4000000000") {
		t.Errorf("%v\n%s", err, got)
	}
}

func TestSuggestionLiftsNoCondition(t *testing.T) {
	for condition, suggested := range map[string]bool{
		"destination.port, values: ['8080', '81']": true,
		"destination.port, notValues: ['81']":      true,
		"source.namespace, notValues: [bank]":      true,
		"destination.ip, values: [10.0.0.1]":       false,
		"destination.ip, notValues: [10.0.0.2]":    false,
		"connection.sni, notValues: [a.test]":      false,
		"connection.sni, values: ['*']":            false,
		"source.ip, notValues: [10.9.0.0/16]":      false,
		"remote.ip, notValues: [10.9.0.0/16]":      false,
		"'request.headers[a]', notValues: [b]":     false,
	} {
		f := newFixture(t, policy("p", "{rules: [{when: [{key: "+condition+"}]}]}"))
		f.receive(request{web, "reviews", 200})
		if got := f.access(t, &adminrpc.ServiceAccessRequest{}).GetPolicyYaml(); strings.Contains(got, "- "+web+"\n") != suggested {
			t.Errorf("%s: want a rule for the client: %t\n%s", condition, suggested, got)
		}
	}
}
