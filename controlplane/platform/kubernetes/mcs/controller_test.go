package mcs

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic/fake"
	clienttesting "k8s.io/client-go/testing"
	mcsv1 "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

var web = mesh.ServiceName{Namespace: "shop", Name: "web"}

// leaderLab runs the leaders of cluster east, one after the other, against one fake API server.
type leaderLab struct {
	t          *testing.T
	api        *fake.FakeDynamicClient
	files      memoryFiles
	state      *world.Owner
	namespaces atomic.Pointer[immutable.Map[string, types.UID]]
	// trust and left are what the next leader starts with.
	trust *mesh.Trust
	left  bool
	*Controller
	stop func()
}

func newLeaderLab(t *testing.T) *leaderLab {
	mcs := schema.GroupVersion{Group: mcsv1.GroupName, Version: "v1beta1"}
	l := &leaderLab{t: t, stop: func() {}, api: fake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), map[schema.GroupVersionResource]string{
		{Version: "v1", Resource: "services"}:                                  "ServiceList",
		{Version: "v1", Resource: "namespaces"}:                                "NamespaceList",
		{Group: "discovery.k8s.io", Version: "v1", Resource: "endpointslices"}: "EndpointSliceList", serviceCIDRs: "ServiceCIDRList",
		mcs.WithResource("serviceimports"): "ServiceImportList", mcs.WithResource("serviceexports"): "ServiceExportList",
	})}
	l.trust = &mesh.Trust{Federation: "mesh.example.com", Self: "east", Members: []mesh.Member{{Name: "east", Namespaces: []string{"*"}}, reachable("west")}}
	created := 0 // the fake client serializes its reactors
	l.api.PrependReactor("create", "*", func(action clienttesting.Action) (bool, runtime.Object, error) {
		u := action.(clienttesting.CreateAction).GetObject().(*unstructured.Unstructured)
		created++
		u.SetUID(types.UID(fmt.Sprint(created)))
		if ip, _, _ := unstructured.NestedString(u.Object, "spec", "clusterIP"); u.GetKind() == "Service" && ip == "" {
			return false, nil, unstructured.SetNestedField(u.Object, fmt.Sprint("10.96.0.", created), "spec", "clusterIP")
		}
		return false, nil, nil
	})
	l.namespaces.Store(&immutable.Map[string, types.UID]{})
	l.setNamespace("shop", new(types.UID("1")))
	t.Cleanup(func() { l.stop() })
	return l
}

// setNamespace creates a namespace, or deletes it if uid is nil.
func (l *leaderLab) setNamespace(name string, uid *types.UID) {
	next := l.namespaces.Load().With(nil, name)
	if uid != nil {
		next = next.With(map[string]*types.UID{name: uid})
	}
	l.namespaces.Store(&next)
}

func (l *leaderLab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *leaderLab) create(kind schema.GroupVersionKind, name mesh.ServiceName) {
	u := &unstructured.Unstructured{}
	u.SetGroupVersionKind(kind)
	u.SetNamespace(name.Namespace)
	u.SetName(name.Name)
	_, err := l.api.Resource(kind.GroupVersion().WithResource(strings.ToLower(kind.Kind)+"s")).Namespace(name.Namespace).Create(l.t.Context(), u, metav1.CreateOptions{})
	l.must(err)
}

// lead starts a new leader whose first complete state has the given updates.
func (l *leaderLab) lead(updates ...mesh.Update) {
	l.stop()
	ports, err := Load(&l.files, "")
	l.must(err)
	l.state = world.New(world.Config{})
	l.Controller = New(Config{Client: l.api, State: l.state, Ports: ports, Omitted: func() []mesh.Finding { return nil }, Log: slog.New(slog.DiscardHandler)})
	l.Left = l.left
	l.Namespaces = func() immutable.Map[string, types.UID] { return *l.namespaces.Load() }
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, run := range []func(context.Context) error{l.state.Run, l.Controller.Run} {
		running.Go(func() {
			if err := run(ctx); err != nil {
				l.t.Error(err)
			}
		})
	}
	l.stop = func() { cancel(); running.Wait() }
	updates = append(updates, ports.Stored(maps.Keys(nameSet{})),
		mesh.SetTrust{Trust: l.trust},
		mesh.SetWorkload{Workload: &mesh.Workload{Name: mesh.WorkloadName{Namespace: mesh.SystemNamespace, Name: "edge"}, Address: netip.MustParseAddr("10.0.0.9"), Edge: true, Ready: true}})
	for _, source := range mesh.Sources {
		updates = append(updates, mesh.Synced{Source: source})
	}
	l.send(updates...)
}

// send applies updates and lets the controller finish.
func (l *leaderLab) send(updates ...mesh.Update) {
	l.must(l.state.Send(l.t.Context(), updates...))
	time.Sleep(2 * reconcile.MaxBackoff)
	synctest.Wait()
}

// endpoints describes the import's slices as "cluster address:port ready".
func (l *leaderLab) endpoints() (out []string) {
	for _, s := range l.slices.of(web) {
		for _, e := range s.Endpoints {
			out = append(out, fmt.Sprintf("%s %s:%d %t", s.Labels[mcsv1.LabelSourceCluster], e.Addresses[0], *s.Ports[0].Port, *e.Conditions.Ready))
		}
	}
	slices.Sort(out)
	return out
}

func (l *leaderLab) expectEndpoints(want ...string) {
	l.t.Helper()
	if got := l.endpoints(); !slices.Equal(got, want) {
		l.t.Fatalf("the import has the endpoints %q, want %q", got, want)
	}
}

func (l *leaderLab) expectCondition(kind, reason, message string) {
	l.t.Helper()
	if got := meta.FindStatusCondition(l.exports.get(web).Status.Conditions, kind); got == nil || got.Reason != reason || !strings.Contains(got.Message, message) {
		l.t.Fatalf("the condition %s is %+v, want the reason %s and %q", kind, got, reason, message)
	}
}

var (
	webPorts = []mesh.Port{{Number: 80, TargetPort: 8080, Protocol: mesh.TCP}}
	declared = []mesh.DeclaredPort{{Number: 80, Transport: "TCP"}}
	export   = mesh.SetObject{Name: mesh.ObjectName{Kind: "ServiceExport", Namespace: "shop", Name: "web"}, Value: &mesh.Export{Created: 200}}
)

func fromWest() mesh.Update {
	return mesh.SetRemote{Cluster: "west", Catalogue: &mesh.Catalogue{Cluster: "west", Services: map[mesh.ServiceName]*mesh.ExportedService{web: {
		Name: web, Ports: webPorts, Slots: []mesh.Slot{{Healthy: 1, Total: 1}}, Clients: mesh.AllClients,
		Traits: &mesh.Traits{Ports: declared, Created: 100, Labels: map[string]string{"team": "a", "not a label": "b"}},
	}}}}
}

func localService(headless bool, pods int) []mesh.Update {
	endpoints := mesh.SetEndpoints{Service: web}
	for at := netip.MustParseAddr("10.0.1.1"); len(endpoints.Endpoints) < pods; at = at.Next() {
		endpoints.Endpoints = append(endpoints.Endpoints, mesh.Listed{Address: at, Ready: true, Ports: map[string]uint32{"": 8080}})
	}
	return []mesh.Update{export, endpoints, mesh.SetObject{Name: mesh.ObjectName{Kind: "Service", Namespace: "shop", Name: "web"}, Value: &mesh.Service{
		Name: web, Ports: webPorts, Listed: true, Headless: headless, Traits: &mesh.Traits{Ports: declared, Headless: headless},
	}}}
}

func TestImportOutlastsLeadersAndAMissingCatalogue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeaderLab(t)
		l.lead(fromWest())
		l.expectEndpoints("west 10.0.0.9:20000 true")
		if got := l.imports.get(web); !slices.Equal(got.Spec.IPs, []string{l.services.get(web.Derived()).Spec.ClusterIP}) || len(got.Labels) != 2 {
			t.Fatalf("the import is %+v, want the derived Service's IP and only valid labels", got)
		}
		if !metav1.IsControlledBy(l.services.get(web.Derived()), l.imports.get(web)) {
			t.Error("the import does not own its derived Service")
		}
		l.api.ClearActions()
		l.lead(fromWest())
		l.lead()
		for _, action := range l.api.Actions() {
			if action.GetVerb() != "list" && action.GetVerb() != "watch" {
				t.Errorf("a new leader sent %+v", action)
			}
		}
		l.create(l.exports.kind, web)
		l.send(localService(false, 1)...)
		l.expectEndpoints("east 10.0.1.1:8080 true", "west 10.0.0.9:20000 false")
		l.send(fromWest())
		l.expectEndpoints("east 10.0.1.1:8080 true", "west 10.0.0.9:20000 false")
		l.send(mesh.SetObject{Name: export.Name}, mesh.SetRemote{Cluster: "west", Catalogue: &mesh.Catalogue{Cluster: "west"}})
		if l.expectEndpoints(); l.imports.get(web) != nil || l.state.Snapshot().EdgePorts.Len() > 0 {
			t.Error("the import or its edge port outlived the last export")
		}
	})
}

func TestImportFollowsItsNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeaderLab(t)
		l.setNamespace("shop", nil)
		l.lead(fromWest())
		l.expectEndpoints()
		l.setNamespace("shop", new(types.UID("2")))
		l.send()
		l.expectEndpoints("west 10.0.0.9:20000 true")
		l.setNamespace("shop", nil)
		l.send()
		if l.state.Snapshot().EdgePorts.Len() > 0 {
			t.Error("the edge port outlived the namespace")
		}
	})
}

func TestExportConditionsFollowTheService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeaderLab(t)
		l.lead(export)
		l.create(l.exports.kind, web)
		l.create(l.imports.kind, web)
		l.send()
		l.expectCondition("Valid", "NoService", "shop/web does not exist")
		l.send(mesh.SetObject{Name: mesh.ObjectName{Kind: "Service", Namespace: "shop", Name: "web"}, Value: &mesh.Bypassed{Why: "has type ExternalName"}})
		l.expectCondition("Valid", "InvalidServiceType", "ExternalName")
		l.send(localService(true, maxEndpoints+1)...)
		l.expectCondition("Ready", "Failed", "was not created by Isthmus")
		if len(l.Checks()) != 1 || len(l.imports.get(web).Spec.Ports) > 0 {
			t.Fatalf("the user's ServiceImport is %+v, and the checks are %v", l.imports.get(web), l.Checks())
		}
		l.must(l.imports.remove(t.Context(), l.imports.get(web)))
		l.send()
		l.expectCondition("Ready", "Failed", "745 are omitted")
		if len(l.slices.of(web)) != 2 || len(l.endpoints()) != maxEndpoints+1 {
			t.Errorf("%d slices have %d endpoints", len(l.slices.of(web)), len(l.endpoints()))
		}
		l.send(append(localService(true, 1), fromWest())...)
		l.expectCondition("Ready", "Exported", "")
		l.expectCondition("Conflict", "TypeConflict,LabelsConflict", "cluster west has ClusterSetIP and cluster east has Headless; the export of cluster west is the oldest")
	})
}
