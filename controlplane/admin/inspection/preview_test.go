package inspection

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

const (
	fromWeb      = "from: [{source: {principals: [cluster.local/ns/shop/sa/web]}}]"
	onlyGET      = "to: [{operation: {methods: [GET]}}]"
	registryOnly = "apiVersion: isthmus.dev/v1alpha1\nkind: MeshSettings\nmetadata: {name: default, namespace: isthmus-system}\n" +
		"spec: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}}"
)

func mtls(name, spec string) string {
	return strings.Replace(policy(name, spec), "AuthorizationPolicy", "PeerAuthentication", 1)
}

func (f fixture) preview(t *testing.T, file string) *adminpb.AccessForecast {
	t.Helper()
	files := []explain.Change{{Kind: explain.File, A: "p.yaml", Content: []byte(file), Enforce: true}}
	next, err := explain.Apply(f.state, files, nil, "shop")
	if err != nil {
		t.Fatal(err)
	}
	before := explain.Mesh{Snapshot: f.state.Snapshot(), Plan: f.Plan().Step(f.state.Snapshot())}
	after := explain.Mesh{Snapshot: next.Snapshot(), Plan: before.Plan.Step(next.Snapshot())}
	out, err := f.Preview(t.Context(), Proposal{Before: before, After: after, Files: files, Namespace: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// summary has "CLUSTER ACCOUNT EXTENT" for each denial, and "CLUSTER CODE" for each note.
func summary(a *adminpb.AccessForecast) string {
	var out []string
	for _, d := range a.GetDenials() {
		out = append(out, d.GetCluster()+" "+d.GetClient()[strings.LastIndexByte(d.GetClient(), '/')+1:]+" "+d.GetExtent())
	}
	for _, n := range a.GetNotes() {
		out = append(out, n.GetCluster()+" "+n.GetCode())
	}
	return strings.Join(out, ", ")
}

// answering has every sidecar respond with the JSON of a value.
func (f fixture) answering(response any) {
	f.Inspect = func(_ context.Context, _ mesh.ProxyID, _ *workloadpb.Question, take func([]byte) error) error {
		var zipped bytes.Buffer
		z := gzip.NewWriter(&zipped)
		return errors.Join(json.NewEncoder(z).Encode(response), z.Close(), take(zipped.Bytes()))
	}
}

func TestPreviewListsNewlyDeniedClients(t *testing.T) {
	const denyAdmin = "{action: DENY, rules: [{to: [{operation: {paths: [/admin]}}]}]}"
	allowWeb := policy("p", "{rules: [{"+fromWeb+"}]}")
	for _, c := range []struct{ name, stored, file, want string }{
		{"ALLOW", "", allowWeb, "east batch all"},
		{"dry run", "", strings.Replace(allowWeb, "shop}", "shop, annotations: {istio.io/dry-run: 'true'}}", 1), "east batch all"},
		{"DENY", "", policy("p", "{action: DENY, rules: [{"+fromWeb+"}]}"), "east web all"},
		{"a condition affects only the client of its rule", "", policy("p", "{rules: [{"+fromWeb+", "+onlyGET+"}]}"),
			"east web some, east batch all"},
		{"DENY of one client's path", "", policy("p", "{action: DENY, rules: [{"+fromWeb+", to: [{operation: {paths: [/a]}}]}]}"),
			"east web some"},
		{"addresses", "", policy("p", "{action: DENY, rules: [{from: [{source: {ipBlocks: [10.0.0.0/8]}}]}]}"), "east web some, east batch some"},
		{"the used port is allowed", "", policy("p", "{rules: [{to: [{operation: {ports: ['8080']}}]}]}"), ""},
		{"another port is allowed", "", policy("p", "{rules: [{to: [{operation: {ports: ['81']}}]}]}"), "east web all, east batch all"},
		{"ALLOW policies add up", policy("all", "{rules: [{}]}"), allowWeb, ""},
		{"replacement", policy("p", "{rules: [{}]}"), allowWeb, "east batch all"},
		{"an existing condition is no change", policy("admin", denyAdmin), policy("p", "{rules: [{}]}"), ""},
		{"the same condition for more clients", policy("p", "{rules: [{"+fromWeb+", "+onlyGET+"}]}"),
			policy("p", "{rules: [{"+onlyGET+"}]}"), ""},
		{"wrong selector", "", policy("p", "{selector: {matchLabels: {app: typo}}}"), "east noEffect"},
		{"JWT", "", strings.Replace(policy("p", "{jwtRules: [{issuer: a, jwksUri: 'https://a.test/keys'}]}"), "AuthorizationPolicy",
			"RequestAuthentication", 1), "east web some, east batch some"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t, c.stored)
			f.receive(request{web, "reviews", 200}, request{remote, "reviews", 200}, request{"east.fed.test/ns/a/sa/thief", "reviews", 403})
			got := f.preview(t, c.file)
			if summary(got) != c.want || len(got.GetDryRuns()) != strings.Count(c.file, "dry-run") {
				t.Errorf("got %q, want %q: %v", summary(got), c.want, got)
			}
		})
	}
	if got := summary(newFixture(t).preview(t, allowWeb)); got != "east idle" {
		t.Errorf("without traffic: %q", got)
	}
}

func TestPreviewOfStrictListsPlaintextClients(t *testing.T) {
	for _, service := range []mesh.Host{"reviews.shop.svc.cluster.local", inboundPassthrough} {
		f := newFixture(t, mtls("m", "{mtls: {mode: PERMISSIVE}}")).onKubernetes()
		f.receive(request{web, "reviews", 200})
		f.store.Add(time.Now(), "east", traffic.Series{
			Reporter: traffic.Destination, Protocol: mesh.HTTP, Code: 200, Service: service,
			Destination: traffic.Party{Cluster: "east", Namespace: "shop", Workload: "reviews"},
		}, oneRequest())
		if got := f.preview(t, mtls("m", "{mtls: {mode: STRICT}}")); summary(got) != "east plaintext all" {
			t.Errorf("%s: %v", service, got)
		}
	}
}

func TestPreviewOfRegistryOnlyListsPassthroughClients(t *testing.T) {
	const sidecar = "apiVersion: networking.istio.io/v1\nkind: Sidecar\nmetadata: {name: s, namespace: %s}\n" +
		"spec: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}}"
	const entry = "\n---\napiVersion: networking.istio.io/v1\nkind: ServiceEntry\nmetadata: {name: e}\n" +
		"spec: {hosts: [a.test], resolution: DNS, ports: [{name: tls, number: 443, protocol: TLS}]}"
	for file, want := range map[string]string{
		registryOnly:                 "east reviews all, east addresses",
		fmt.Sprintf(sidecar, "shop"): "east reviews all, east addresses",
		fmt.Sprintf(sidecar, "bank"): "",
		registryOnly + entry:         "east reviews some, east addresses",
	} {
		f := newFixture(t).onKubernetes()
		f.receive(request{"", "reviews", 200}) // MeshSettings do not change whether the platform accepts plaintext
		f.answering(json.RawMessage(`{"cluster_statuses": [{"observability_name": "PassthroughCluster",
			"host_statuses": [{"address": {"socket_address": {"address": "192.0.2.7", "port_value": 443}}}]}]}`))
		f.store.Add(time.Now(), "east", traffic.Series{
			Protocol: mesh.TCP, Service: translate.Passthrough, Source: traffic.Party{Cluster: "east", Namespace: "shop", Workload: "reviews"},
		}, traffic.Counts{Opened: 1})
		got := f.preview(t, file)
		if summary(got) != want || want != "" && !slices.Equal(got.GetDenials()[0].GetAddresses(), []string{"192.0.2.7:443"}) {
			t.Errorf("want %q, got %v for:\n%s", want, got, file)
		}
	}
}

func TestPreviewJudgesOtherExportersByTheirOwnIdentity(t *testing.T) {
	const westWeb = "west.fed.test/ns/shop/sa/web"
	report := func(policies ...string) *peerrpc.ListClientsResponse {
		server := &peerrpc.Server{Namespace: "shop", Workload: "ledger", Labels: map[string]string{"app": "ledger"}, Policies: policies}
		for _, principal := range []string{"", "east.fed.test/ns/shop/sa/client", westWeb} {
			server.Clients = append(server.Clients, &peerrpc.ServedClient{Principal: principal, Served: 1, TcpPorts: []uint32{7000}})
		}
		return &peerrpc.ListClientsResponse{Servers: &peerrpc.Servers{Namespaces: []string{"shop"}, Items: []*peerrpc.Server{server}}}
	}
	const ledger = "selector: {matchLabels: {app: ledger}}"
	allow, strict := policy("p", "{"+ledger+", rules: [{"+fromWeb+"}]}"), mtls("m", "{"+ledger+", mtls: {mode: STRICT}}")
	invalid := report()
	invalid.Servers.Items[0].Clients[1].Principal = "east.fed.test/ns/shop/sa/\x1b"
	for _, c := range []struct {
		name, file string
		report     *peerrpc.ListClientsResponse
		want       string
	}{
		{"cluster.local means west", allow, report(), "west client all, west plaintext all"},
		{"a TCP port has no methods", policy("p", "{"+ledger+", rules: [{"+onlyGET+"}]}"), report(),
			"west client all, west plaintext all, west web all"},
		{"its ALLOW policy stays", allow, report("AuthorizationPolicy shop/other"), ""},
		{"its ALLOW policy is replaced", allow, report("AuthorizationPolicy shop/p"), "west client all, west plaintext all"},
		{"one of two is replaced", allow, report("AuthorizationPolicy shop/p", "AuthorizationPolicy shop/other"),
			"west client unknown, west plaintext unknown"},
		{"STRICT", strict, report("PeerAuthentication shop/m"), "west plaintext all"},
		{"STRICT beside another", strict, report("PeerAuthentication shop/other"), "west plaintext unknown"},
		{"no grant", allow, &peerrpc.ListClientsResponse{Servers: &peerrpc.Servers{}}, "east noEffect, west hidden"},
		{"no response", allow, nil, "east noEffect, west silent"},
		{"previous release", allow, &peerrpc.ListClientsResponse{}, "east noEffect, west silent"},
		{"invalid", allow, invalid, "east noEffect, west invalid"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f, name := newFixture(t), mesh.ServiceName{Namespace: "shop", Name: "ledger"}
			f.state = f.state.Apply(mesh.SetRemote{Cluster: "west", Catalogue: &mesh.Catalogue{
				Cluster:  "west",
				Services: map[mesh.ServiceName]*mesh.ExportedService{name: {Name: name, Ports: []mesh.Port{{Number: 7000, Protocol: mesh.TCP}}}},
			}})
			f.Ask = func(_ context.Context, _ []mesh.ClusterName, q *peerrpc.ListClientsRequest) responses {
				if !slices.Equal(q.GetServerLabels(), []string{"app"}) {
					t.Errorf("asked for %v", q)
				}
				return responses{"west": c.report}
			}
			if got := f.preview(t, c.file); summary(got) != c.want {
				t.Errorf("got %q, want %q: %v", summary(got), c.want, got)
			}
		})
	}
}

func TestMemberListsServersOnlyWithAGrant(t *testing.T) {
	for grant, want := range map[string]bool{
		"namespaces: [shop], include: [callers, traces]": true,
		"namespaces: [bank], include: [callers, traces]": false,
		"namespaces: [shop], include: [callers]":         false,
		"namespaces: [shop], include: [traces]":          false,
	} {
		f := newFixture(t, "apiVersion: isthmus.dev/v1alpha1\nkind: ObserverGrant\nmetadata: {name: g, namespace: isthmus-system}\n"+
			"spec: {clusters: [west], "+grant+"}")
		f.receive(request{web, "reviews", 200})
		got := Member{Snapshot: f.Snapshot, Window: f.Window}.ListClients("west",
			&peerrpc.ListClientsRequest{ServerNamespaces: []string{"shop"}, WindowMs: 6e4}).String()
		if strings.Contains(got, web) != want || strings.Contains(got, "reviews") != want || strings.Contains(got, "labels") {
			t.Errorf("with %s: %s", grant, got)
		}
	}
}

func TestClientsSurviveARestart(t *testing.T) {
	recent := func(principal string, idle time.Duration) traffic.Recent {
		return traffic.Recent{Requests: true, IdleMs: idle.Milliseconds(), Series: traffic.Series{
			Protocol: mesh.HTTP, Code: 200, Service: "reviews.shop.svc.cluster.local", Source: traffic.Party{Principal: principal},
		}}
	}
	f := newFixture(t)
	f.Started = time.Now().Add(-time.Second)
	f.Inspect = func(context.Context, mesh.ProxyID, *workloadpb.Question, func([]byte) error) error {
		return errors.New("older release")
	}
	if got := noteCodes(f.access(t, &adminrpc.ServiceAccessRequest{}).GetNotes()); got != "noTraffic short forgot" {
		t.Errorf("a sidecar did not respond, but the notes are %q", got)
	}

	f.answering([]traffic.Recent{recent(web, 40*time.Second), recent(remote, 2*time.Hour)})
	out := f.access(t, &adminrpc.ServiceAccessRequest{})
	if policy := out.GetPolicyYaml(); !strings.Contains(policy, "- "+web+"\n") || strings.Contains(policy, remote) {
		t.Errorf("want only the client of the last minute:\n%s", policy)
	}
	if from, err := time.Parse(time.RFC3339, out.GetFrom()); err != nil || time.Since(from) < 40*time.Second {
		t.Errorf("the period from %s omits the client's last request", out.GetFrom())
	}
	if got := summary(f.preview(t, policy("p", "{}"))); got != "east web all, east recalled" {
		t.Errorf("preview: %q", got)
	}
}
