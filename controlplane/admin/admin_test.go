package admin

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/discovery/etcd"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/internal/netlisten"
	"isthmus.dev/isthmus/mesh"
)

// lab is a server on a real registry, with a client that connects as the CLI does.
type lab struct {
	store    *etcd.Store
	snapshot atomic.Pointer[world.Snapshot]
	workload fakeProxies
	config   adminrpc.ConfigClient
	mesh     adminrpc.MeshClient
	conn     *grpc.ClientConn
}

type fakeProxies struct {
	mu     sync.Mutex // guards minted
	minted []string
	list   []*adminpb.Proxy
}

func (f *fakeProxies) MintToken(proxy mesh.ProxyID, account string) ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.minted = append(f.minted, proxy.String()+" "+account)
	return []byte("token"), nil
}

func (f *fakeProxies) last() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.minted[len(f.minted)-1]
}

func shortDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "i")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

func member(namespaces ...string) *world.Snapshot {
	return &world.Snapshot{Ready: true, Trust: &mesh.Trust{
		Federation: "demo.isthmus.internal", Self: "east",
		Members: []mesh.Member{{Name: "east", Region: "eu", Namespaces: namespaces, Authority: true}, {Name: "west", Region: "us", Namespaces: []string{"shop"}}},
	}}
}

func newLab(t *testing.T) *lab {
	t.Helper()
	run := shortDir(t)
	server, err := etcd.Embedded(t.Context(), etcd.EmbeddedConfig{Dir: filepath.Join(t.TempDir(), "etcd"), RunDir: filepath.Join(run, "etcd")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	l := &lab{store: etcd.NewStore(server.Client())}
	l.snapshot.Store(member("shop"))
	socket := filepath.Join(run, "admin.sock")
	listener, err := netlisten.Private(socket)
	if err != nil {
		t.Fatal(err)
	}
	federated := world.Folded{}.Apply(mesh.SetTrust{Trust: member("shop").Trust})
	s := New(Config{Registry: l.store, State: fakeState{l.snapshot.Load, federated}, Proxies: &l.workload, WorkloadSocket: "/run/w.sock"})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- s.Serve(ctx, listener) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("Serve: %v", err)
		}
	})
	options := append(rpcerror.ClientOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	l.conn, err = grpc.NewClient("unix:"+socket, options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.conn.Close() })
	l.config, l.mesh = adminrpc.NewConfigClient(l.conn), adminrpc.NewMeshClient(l.conn)
	return l
}

const serviceYAML = `apiVersion: v1
kind: Service
metadata: {name: ratings, namespace: shop}
spec:
  selector: {app: ratings}
  ports: [{name: http, port: 8080}]
`

const exportYAML = `---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: ratings, namespace: %s}
`

func (l *lab) apply(t *testing.T, yaml string, change func(*adminpb.ApplyRequest)) (*adminpb.ApplyResponse, error) {
	t.Helper()
	request := &adminpb.ApplyRequest{Files: []*adminpb.File{{Name: "shop.yaml", Yaml: []byte(yaml)}}}
	if change != nil {
		change(request)
	}
	return l.config.Apply(t.Context(), request)
}

func TestApply(t *testing.T) {
	l := newLab(t)
	expect := func(why, yaml string, change func(*adminpb.ApplyRequest), want ...string) *adminpb.ApplyResponse {
		t.Helper()
		response, err := l.apply(t, yaml, change)
		if err != nil {
			t.Fatalf("%s: %v", why, err)
		}
		if diff := cmp.Diff(want, response.GetOutcomes()); diff != "" {
			t.Errorf("%s: -want +got:\n%s\nfindings: %v", why, diff, response.GetFindings())
		}
		return response
	}
	dry := expect("dry run", serviceYAML, func(r *adminpb.ApplyRequest) { r.DryRun = true }, created)
	if _, revision, err := l.store.List(t.Context(), config.Query{}); dry.GetApplied() || err != nil || revision > 1 {
		t.Errorf("a dry run wrote something: revision %d", revision)
	}
	first := expect("new", serviceYAML+fmt.Sprintf(exportYAML, "shop"), nil, created, created)
	version := first.GetObjects()[0].GetVersion()
	if !first.GetApplied() || version == 0 || first.GetObjects()[1].GetVersion() != version {
		t.Errorf("two objects of one apply have versions %v", first.GetObjects())
	}
	same := expect("again", serviceYAML, nil, unchanged)
	if same.GetObjects()[0].GetVersion() != version {
		t.Errorf("an unchanged object went from version %d to %v", version, same.GetObjects())
	}
	changed := strings.Replace(serviceYAML, "8080", "8081", 1)
	expect("with the right version", changed, func(r *adminpb.ApplyRequest) { r.Expect = map[string]int64{"Service shop/ratings": version} }, configured)
	_, err := l.apply(t, serviceYAML, func(r *adminpb.ApplyRequest) { r.Expect = map[string]int64{"Service shop/ratings": version} })
	if status.Code(err) != codes.Aborted || hint.CodeOf(err) != "conflict" || hint.Of(err) == "" {
		t.Errorf("with an old version: %v, code %q", err, hint.CodeOf(err))
	}
	if _, err := l.apply(t, serviceYAML, func(r *adminpb.ApplyRequest) { r.Expect = map[string]int64{"Service shop/other": 1} }); status.Code(err) != codes.InvalidArgument {
		t.Errorf("a version for an object that is not there: %v", err)
	}
	bad := expect("one bad document refuses all", strings.Replace(serviceYAML, "ratings,", "fresh,", 1)+"---\napiVersion: v1\nkind: Service\nmetadata: {name: typo, namespace: shop}\nspec: {prots: []}\n", nil)
	if f := bad.GetFindings(); bad.GetApplied() || len(f) == 0 || f[0].GetFile() != "shop.yaml" || f[0].GetLine() < 7 {
		t.Errorf("findings of the bad document: %v", f)
	}
	if _, err := l.config.Get(t.Context(), &adminpb.GetRequest{Kind: "Service", Namespace: "shop", Name: "fresh"}); hint.CodeOf(err) != "not_found" {
		t.Errorf("a part of a refused apply was written: %v", err)
	}
	warned := expect("an export that is not granted is stored with a warning", fmt.Sprintf(exportYAML, "other"), nil, created)
	var found []string
	for _, f := range warned.GetFindings() {
		found = append(found, f.GetLevel()+" "+f.GetCode()+" "+f.GetFile())
	}
	if diff := cmp.Diff([]string{"warning ISM0107 shop.yaml", "warning ISM0201 shop.yaml"}, found); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestGetWatchDelete(t *testing.T) {
	l := newLab(t)
	ctx := t.Context()
	if _, err := l.apply(t, serviceYAML, nil); err != nil {
		t.Fatal(err)
	}
	for _, kind := range []string{"Service", "services", "SVC"} {
		got, err := l.config.Get(ctx, &adminpb.GetRequest{Kind: kind, AllNamespaces: true})
		if err != nil || len(got.GetObjects()) != 1 || !strings.Contains(string(got.GetObjects()[0].GetStatus()), `"Accepted"`) || got.GetObjects()[0].GetApiVersion() != "v1" {
			t.Errorf("get %s: %v, %v", kind, got, err)
		}
	}
	if got, err := l.config.Get(ctx, &adminpb.GetRequest{Kind: "svc"}); err != nil || len(got.GetObjects()) != 0 {
		t.Errorf("get in namespace default: %v, %v", got, err)
	}
	if _, err := l.config.Get(ctx, &adminpb.GetRequest{Kind: "pod"}); hint.CodeOf(err) != "unknown_kind" {
		t.Errorf("get pod: %v", err)
	}
	watch, err := l.config.Watch(ctx, &adminpb.WatchRequest{Kind: "svc", AllNamespaces: true})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	next := func() {
		t.Helper()
		event, err := watch.Recv()
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, event.GetType().String()+" "+event.GetObject().GetName())
	}
	next()
	next()
	object := l.must(t, "ratings")
	if _, err := l.config.Delete(ctx, &adminpb.DeleteRequest{Kind: "svc", Namespace: "shop", Name: "ratings", Version: object.GetVersion() + 1}); hint.CodeOf(err) != "conflict" {
		t.Errorf("delete of another version: %v", err)
	}
	if _, err := l.config.Delete(ctx, &adminpb.DeleteRequest{Kind: "svc", Namespace: "shop", Name: "ratings", Version: object.GetVersion()}); err != nil {
		t.Error(err)
	}
	next()
	if _, err := l.config.Delete(ctx, &adminpb.DeleteRequest{Kind: "svc", Namespace: "shop", Name: "ratings"}); status.Code(err) != codes.NotFound || hint.Of(err) == "" {
		t.Errorf("delete twice: %v", err)
	}
	if diff := cmp.Diff([]string{"PUT ratings", "SYNCED ", "DELETE ratings"}, got); diff != "" {
		t.Errorf("watch: -want +got:\n%s", diff)
	}
}

func (l *lab) must(t *testing.T, name string) *adminpb.Object {
	t.Helper()
	got, err := l.config.Get(t.Context(), &adminpb.GetRequest{Kind: "Service", Namespace: "shop", Name: name})
	if err != nil {
		t.Fatal(err)
	}
	return got.GetObjects()[0]
}

func TestRegister(t *testing.T) {
	l := newLab(t)
	ctx := t.Context()
	request := func(change func(*adminpb.RegisterWorkloadRequest)) *adminpb.RegisterWorkloadRequest {
		r := &adminpb.RegisterWorkloadRequest{
			Kind: "sidecar", Namespace: "shop", Name: "ratings-1", ServiceAccount: "ratings", Address: "10.244.0.10", Zone: "eu-a",
			Service: "ratings", Ports: []*adminpb.WorkloadPort{{Name: "main", Number: 8080, Protocol: "http"}}, Export: true,
		}
		if change != nil {
			change(r)
		}
		return r
	}
	response, err := l.mesh.RegisterWorkload(ctx, request(nil))
	if err != nil || string(response.GetToken()) != "token" || response.GetWorkloadSocket() != "/run/w.sock" {
		t.Fatalf("%v, %v (hint: %s)", response, err, hint.Of(err))
	}
	stored, _, err := l.store.List(ctx, config.Query{})
	if err != nil || len(stored) != 3 || stored[0].Version != stored[2].Version {
		t.Fatalf("stored %v, %v; want Service, ServiceExport and WorkloadEntry of one transaction", stored, err)
	}
	value, _ := config.Compile(stored[2].Object())
	w, ok := value.(*mesh.Workload)
	if !ok || w.Zone != "eu-a" || w.Labels["app"] != "ratings" || w.ServiceAccount != "ratings" {
		t.Errorf("workload %+v, %v", w, ok)
	}
	value, _ = config.Compile(stored[0].Object())
	if s, ok := value.(*mesh.Service); !ok || s.Ports[0].Protocol != mesh.HTTP {
		t.Errorf("service %+v", value)
	}
	value, _ = config.Compile(stored[1].Object())
	if _, ok := value.(*mesh.Export); !ok {
		t.Errorf("export %+v", value)
	}
	again, err := l.mesh.RegisterWorkload(ctx, &adminpb.RegisterWorkloadRequest{Namespace: "shop", Name: "ratings-1", TokenOnly: true})
	if err != nil || string(again.GetToken()) != "token" || l.workload.last() != "sidecar shop/ratings-1 ratings" {
		t.Errorf("token only: %v, minted for %s", err, l.workload.last())
	}
	gateway := &adminpb.RegisterWorkloadRequest{Kind: "gateway", Namespace: mesh.SystemNamespace, Name: "gateway"}
	if _, err := l.mesh.RegisterWorkload(ctx, gateway); err != nil || l.workload.last() != "gateway isthmus-system/gateway gateway" {
		t.Errorf("gateway: %v, minted for %s", err, l.workload.last())
	}
	alive, name := member("shop"), mesh.WorkloadName{Namespace: "shop", Name: "alive-1"}
	alive.Workloads = immutable.From(map[mesh.WorkloadName]*mesh.Workload{name: {Name: name, Address: netip.MustParseAddr("10.244.0.99"), Ready: true}})
	l.snapshot.Store(alive)
	refused := []struct {
		why, code string
		change    func(*adminpb.RegisterWorkloadRequest)
	}{
		{"an address that is none", "invalid", func(r *adminpb.RegisterWorkloadRequest) { r.Address = "here" }},
		{"a sidecar among the gateways", "invalid", func(r *adminpb.RegisterWorkloadRequest) { r.Namespace = mesh.SystemNamespace }},
		{"a name that is none", "invalid", func(r *adminpb.RegisterWorkloadRequest) { r.Name = "A/B" }},
		{"an export without a grant", "not_granted", func(r *adminpb.RegisterWorkloadRequest) { r.Namespace = "other" }},
		{"a new service without a port", "no_port", func(r *adminpb.RegisterWorkloadRequest) { r.Service, r.Ports, r.Export = "x", nil, false }},
		{"an unknown protocol", "invalid", func(r *adminpb.RegisterWorkloadRequest) {
			r.Service, r.Ports[0].Protocol, r.Export = "y", "smtp!", false
		}},
		{"another protocol than the service's", "service_conflict", func(r *adminpb.RegisterWorkloadRequest) { r.Ports[0].Protocol = "grpc" }},
		{"a port that the service does not have", "service_conflict", func(r *adminpb.RegisterWorkloadRequest) { r.Ports[0].Number = 9999 }},
		{"a name that is in use", "already_exists", func(r *adminpb.RegisterWorkloadRequest) { r.Name = "alive-1" }},
		{"a token for a stranger", "not_found", func(r *adminpb.RegisterWorkloadRequest) { r.Name, r.TokenOnly = "stranger", true }},
	}
	for _, test := range refused {
		if _, err := l.mesh.RegisterWorkload(ctx, request(test.change)); hint.CodeOf(err) != test.code {
			t.Errorf("%s: %v, code %q; want %q", test.why, err, hint.CodeOf(err), test.code)
		}
	}
	for range 2 {
		if _, err := l.mesh.DeregisterWorkload(ctx, &adminpb.DeregisterWorkloadRequest{Namespace: "shop", Name: "ratings-1"}); err != nil {
			t.Error(err)
		}
	}
	if _, err := l.store.Get(ctx, mesh.ObjectName{Kind: config.KindWorkloadEntry, Namespace: "shop", Name: "ratings-1"}); !errors.Is(err, config.ErrNotFound) {
		t.Errorf("deregistered, but: %v", err)
	}
	l.snapshot.Store(&world.Snapshot{Ready: true})
	if _, err := l.mesh.RegisterWorkload(ctx, request(nil)); status.Code(err) != codes.FailedPrecondition || !strings.Contains(hint.Of(err), "cluster join") {
		t.Errorf("alone: %v", err)
	}
}

// TestRegisterTogether: instances of one new service that come at once all get in.
func TestRegisterTogether(t *testing.T) {
	l := newLab(t)
	var group sync.WaitGroup
	for i := range 8 {
		group.Go(func() {
			_, err := l.mesh.RegisterWorkload(t.Context(), &adminpb.RegisterWorkloadRequest{
				Namespace: "shop", Name: fmt.Sprintf("ratings-%d", i), Address: fmt.Sprintf("10.244.0.%d", i+1),
				Service: "ratings", Ports: []*adminpb.WorkloadPort{{Number: 8080}}, Export: true,
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	group.Wait()
	if stored, _, err := l.store.List(t.Context(), config.Query{}); err != nil || len(stored) != 10 {
		t.Errorf("%d objects, %v; want 8 workloads, a service and its export", len(stored), err)
	}
}

func TestExport(t *testing.T) {
	l := newLab(t)
	ctx := t.Context()
	export := func(change func(*adminpb.ExportServiceRequest)) error {
		r := &adminpb.ExportServiceRequest{Namespace: "shop", Name: "ratings", To: []string{"west", "north", "west"}}
		if change != nil {
			change(r)
		}
		_, err := l.mesh.ExportService(ctx, r)
		return err
	}
	if err := export(nil); hint.CodeOf(err) != "not_found" {
		t.Errorf("a service that is not there: %v", err)
	}
	if _, err := l.apply(t, serviceYAML, nil); err != nil {
		t.Fatal(err)
	}
	if err := export(nil); err != nil {
		t.Fatal(err)
	}
	stored, err := l.store.Get(ctx, mesh.ObjectName{Kind: config.KindServiceExport, Namespace: "shop", Name: "ratings"})
	if err != nil {
		t.Fatal(err)
	}
	value, _ := config.Compile(stored.Object())
	if got, ok := value.(*mesh.Export); !ok || !cmp.Equal(got.To, []mesh.ClusterName{"north", "west"}) {
		t.Errorf("exported as %+v", value)
	}
	for _, test := range []struct {
		why, code string
		change    func(*adminpb.ExportServiceRequest)
	}{
		{"a namespace that is not granted", "not_granted", func(r *adminpb.ExportServiceRequest) { r.Namespace = "other" }},
		{"a consumer that cannot be", "invalid_name", func(r *adminpb.ExportServiceRequest) { r.To = []string{"West"} }},
	} {
		err := export(test.change)
		if hint.CodeOf(err) != test.code || hint.Of(err) == "" {
			t.Errorf("%s: %v, code %q, hint %q; want code %q", test.why, err, hint.CodeOf(err), hint.Of(err), test.code)
		}
	}
	for _, test := range []struct {
		why, from string
		want      []string
	}{
		{"one of the two", "north", []string{"west"}},
		{"the last", "west", nil},
	} {
		now, err := l.mesh.ExportService(ctx, &adminpb.ExportServiceRequest{Namespace: "shop", Name: "ratings", To: []string{test.from}, Unexport: true})
		if err != nil || now.GetExported() != (len(test.want) > 0) || !slices.Equal(now.GetTo(), test.want) {
			t.Errorf("unexport from %s: %v, %v; want %v", test.why, now, err, test.want)
		}
	}
	if err := export(nil); err != nil {
		t.Fatal(err)
	}
	if err := export(func(r *adminpb.ExportServiceRequest) { r.Unexport, r.To = true, []string{"south"} }); hint.CodeOf(err) != "not_exported" {
		t.Errorf("unexport from a cluster that has no export: %v", err)
	}
	reckoned := &meshServer{config: Config{Registry: l.store, State: fakeState{snapshot: l.snapshot.Load}, Peers: fakePeers{reckon: func(name mesh.ServiceName) []mesh.Finding {
		return []mesh.Finding{{Code: mesh.CodeExportReduced, Object: "Service " + name.String()}}
	}}}}
	now, err := reckoned.ExportService(ctx, &adminpb.ExportServiceRequest{Namespace: "shop", Name: "ratings"})
	if f := now.GetFindings(); err != nil || len(f) != 1 || f[0].GetCode() != mesh.CodeExportReduced || f[0].GetObject() != "Service shop/ratings" {
		t.Errorf("reckoned: %v, %v; want what Reckon says", now, err)
	}
	unexport := func(r *adminpb.ExportServiceRequest) { r.Unexport, r.To = true, nil }
	if err := export(unexport); err != nil {
		t.Error(err)
	}
	if err := export(unexport); hint.CodeOf(err) != "not_exported" {
		t.Errorf("unexport twice: %v", err)
	}
}

func TestConsumers(t *testing.T) {
	trust := &mesh.Trust{Self: "east", Members: []mesh.Member{{Name: "east"}, {Name: "west"}, {Name: "north"}}}
	for _, test := range []struct {
		why, annotation string
		trust           *mesh.Trust
		want            []string
	}{
		{"those that are named", "west, c9", trust, []string{"west", "c9"}},
		{"all others that are members", "", trust, []string{"west", "north"}},
		{"alone", "", nil, nil},
	} {
		if got := consumers(test.annotation, test.trust); !slices.Equal(got, test.want) {
			t.Errorf("%s: %v, want %v", test.why, got, test.want)
		}
	}
}
