package kube

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

// The resources of the model, in the order in which a source that starts lists them.
const (
	nodeResource = iota
	podResource
	sliceResource
	serviceResource
	exportResource
	entryResource
	modelResources
)

var (
	modelNamespaces = []string{"shop", "bank"}
	modelPods       = []string{"p0", "p1", "p2"}
)

// apiObject is an object of the model.
type apiObject interface {
	metav1.Object
	runtime.Object
}

// watchEvent is a change that a watch has not delivered yet.
type watchEvent struct {
	object  apiObject
	deleted bool
}

// apiModel is an API server with random contents. As in Kubernetes, the events of one resource are ordered and those of different
// resources are not.
type apiModel struct {
	*rand.Rand
	version int
	objects [modelResources]map[cache.ObjectName]apiObject
	pending [modelResources][]watchEvent
	history []string
}

func pick[T any](m *apiModel, of ...T) T { return of[m.IntN(len(of))] }

func (m *apiModel) put(resource int, namespace, name string, o apiObject) {
	m.version++
	o.SetNamespace(namespace)
	o.SetName(name)
	o.SetResourceVersion(strconv.Itoa(m.version))
	o.SetUID(types.UID(strconv.Itoa(m.version)))
	if old := m.objects[resource][cache.MetaObjectToName(o)]; old != nil {
		o.SetUID(old.GetUID())
	}
	m.objects[resource][cache.MetaObjectToName(o)] = o
	m.pending[resource] = append(m.pending[resource], watchEvent{object: o})
}

// list returns the objects of a resource by name.
func (m *apiModel) list(resource int) []apiObject {
	return slices.SortedFunc(maps.Values(m.objects[resource]), func(a, b apiObject) int {
		return strings.Compare(cache.MetaObjectToName(a).String(), cache.MetaObjectToName(b).String())
	})
}

func (m *apiModel) remove(resource int, o apiObject) {
	delete(m.objects[resource], cache.MetaObjectToName(o))
	m.pending[resource] = append(m.pending[resource], watchEvent{object: o, deleted: true})
}

// change creates, edits or deletes something. The source watches no Namespaces: it sees one by the objects in it, and its deletion
// as theirs.
func (m *apiModel) change() {
	namespace, service := pick(m, "shop", "shop", "shop", "bank"), pick(m, "s0", "s1")
	switch n := m.IntN(48); {
	case n == 0:
		for resource := range modelResources {
			for _, o := range m.list(resource) {
				if o.GetNamespace() == namespace {
					m.remove(resource, o)
				}
			}
		}
	case n < 6:
		if resource := m.IntN(modelResources); len(m.objects[resource]) > 0 {
			m.remove(resource, pick(m, m.list(resource)...))
		}
	case n < 10:
		m.put(nodeResource, "", pick(m, "n0", "n1"), &corev1.Node{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{corev1.LabelTopologyZone: pick(m, "", "a", "b")}}})
	case n < 21:
		i := m.IntN(len(modelPods))
		m.put(podResource, namespace, modelPods[i], m.pod(namespace, i))
	case n < 30:
		m.put(sliceResource, namespace, pick(m, "e0", "e1", "e2"), m.slice(namespace, service))
	case n < 38:
		m.put(serviceResource, namespace, service, m.service(namespace, service))
	case n >= 40:
		m.put(entryResource, namespace, pick(m, "p0", "vm", "vm"), m.entry())
	default:
		m.put(exportResource, namespace, service, &unstructured.Unstructured{Object: map[string]any{"apiVersion": "multicluster.x-k8s.io/v1beta1", "kind": "ServiceExport"}})
	}
}

// podIP is usually the pod's own address, and sometimes one that pods reuse.
func (m *apiModel) podIP(namespace string, pod int) string {
	own := fmt.Sprintf("10.0.%d.%d", slices.Index(modelNamespaces, namespace), pod+1)
	return pick(m, own, own, own, own, "10.0.9.9")
}

func (m *apiModel) pod(namespace string, i int) *corev1.Pod {
	p := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"app": pick(m, "web", "web", "db"), "version": pick(m, "v1", "v2")}},
		Spec: corev1.PodSpec{
			NodeName: pick(m, "n0", "n1"), ServiceAccountName: pick(m, "default", "default", "other"),
			Containers: []corev1.Container{
				{Name: "app", Ports: []corev1.ContainerPort{{Name: pick(m, "", "web", "http"), ContainerPort: pick[int32](m, 8080, 8080, 9090)}}},
				{Name: pick(m, mesh.SidecarContainer, mesh.SidecarContainer, mesh.SidecarContainer, "logs")},
			},
		},
		Status: corev1.PodStatus{
			Phase:      pick(m, corev1.PodRunning, corev1.PodRunning, corev1.PodRunning, corev1.PodRunning, corev1.PodPending, corev1.PodSucceeded),
			Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: pick(m, corev1.ConditionTrue, corev1.ConditionTrue, corev1.ConditionFalse)}},
		},
	}
	if p.Status.Phase != corev1.PodPending {
		p.Status.PodIPs = []corev1.PodIP{{IP: m.podIP(namespace, i)}}
	}
	return p
}

// slice need not agree with pods and selectors: its controller lags, and people write slices too.
func (m *apiModel) slice(namespace, service string) *discoveryv1.EndpointSlice {
	e := &discoveryv1.EndpointSlice{
		ObjectMeta:  metav1.ObjectMeta{Labels: map[string]string{discoveryv1.LabelServiceName: service}},
		AddressType: discoveryv1.AddressTypeIPv4,
		Ports:       []discoveryv1.EndpointPort{{Name: new(pick(m, "http", "http", "")), Port: new(pick[int32](m, 8080, 8080, 9090))}},
	}
	for i, pod := range modelPods {
		endpoint := discoveryv1.Endpoint{Addresses: []string{m.podIP(namespace, i)}, Conditions: discoveryv1.EndpointConditions{Ready: new(m.IntN(4) > 0)}, Zone: new(pick(m, "a", "c"))}
		if m.IntN(8) > 0 {
			endpoint.TargetRef = &corev1.ObjectReference{Kind: "Pod", Name: pod, Namespace: pick(m, namespace, namespace, namespace, "bank")}
		}
		if m.IntN(3) > 0 {
			e.Endpoints = append(e.Endpoints, endpoint)
		}
	}
	return e
}

func (m *apiModel) service(namespace, name string) *unstructured.Unstructured {
	ip := fmt.Sprintf("10.96.%d.1%s", slices.Index(modelNamespaces, namespace), name[1:])
	return &unstructured.Unstructured{Object: map[string]any{"apiVersion": "v1", "kind": "Service", "spec": map[string]any{
		"clusterIP":             pick(m, ip, ip, ip, ip+"0", corev1.ClusterIPNone),
		"sessionAffinity":       pick(m, "None", "None", "None", "None", "None", "ClientIP"),
		"internalTrafficPolicy": pick(m, "Cluster", "Cluster", "Local"),
		"selector":              pick(m, map[string]any{"app": "web"}, map[string]any{"app": "web"}, map[string]any{"app": "db"}, map[string]any{"app": "web", "version": "v1"}, map[string]any{}),
		"ports":                 []any{map[string]any{"name": pick(m, "http", "http", ""), "port": int64(80), "targetPort": pick[any](m, int64(8080), int64(8080), "web")}},
	}}}
}

// entry has no sidecar or a registered one, may have a pod's address, and is sometimes invalid.
func (m *apiModel) entry() *unstructured.Unstructured {
	u := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "networking.istio.io/v1", "kind": "WorkloadEntry", "spec": map[string]any{
		"address": pick(m, "192.0.2.1", "192.0.2.1", "192.0.2.2", "10.0.9.9", "nowhere"), "labels": map[string]any{"app": pick(m, "web", "web", "db")},
		"ports": map[string]any{pick(m, "web", "http", "other"): int64(9090)},
	}}}
	if m.IntN(2) == 0 {
		u.SetAnnotations(map[string]string{config.AnnotationProxy: "sidecar", config.AnnotationEnrollment: "e1"})
	}
	return u
}

// modelPlane is a control plane from the source's feeds to the xDS of its proxies.
type modelPlane struct {
	feeds [modelResources]*feed
	state world.Folded
	plan  build.Plan
	owns  map[mesh.ProxyID]build.Own
}

// startPlane starts a control plane that lists the model's objects.
func startPlane(t *testing.T, client *Client, m *apiModel) *modelPlane {
	p := &modelPlane{plan: build.New(translate.Options{Federation: "/run/federation.sock"}), owns: map[mesh.ProxyID]build.Own{}}
	p.state = p.state.Apply(settings(nil, &config.Compiler{}), mesh.SetTrust{Trust: &mesh.Trust{Federation: "mesh.example.com", Self: "east", AnchorPEM: []byte("anchor"), Members: []mesh.Member{{
		Name: "east", Namespaces: modelNamespaces, Gateways: []mesh.Gateway{{Address: netip.MustParseAddrPort("192.0.2.1:15443")}},
	}}}})
	s := client.NewSource(SourceConfig{Logger: slog.New(slog.DiscardHandler), Send: func(_ context.Context, updates ...mesh.Update) error {
		p.state = p.state.Apply(updates...)
		return nil
	}})
	p.feeds = [...]*feed{s.nodeFeed(), s.podFeed(), s.sliceFeed(), s.configuration(schema.GroupVersionResource{}), s.configuration(schema.GroupVersionResource{}), s.entryFeed(schema.GroupVersionResource{})}
	for resource, f := range p.feeds {
		s.connect(t.Context(), f)
		p.relist(t, m, resource)
	}
	return p
}

func (p *modelPlane) relist(t *testing.T, m *apiModel, resource int) {
	var all []any
	for _, o := range m.list(resource) {
		all = append(all, o.DeepCopyObject())
	}
	if err := p.feeds[resource].Replace(all, ""); err != nil {
		t.Fatal(err)
	}
}

// deliver hands the next event of a random resource to the source, or breaks that watch so that the source lists again. It reports
// whether any event was pending.
func (p *modelPlane) deliver(t *testing.T, m *apiModel) bool {
	for _, resource := range m.Perm(modelResources) {
		if len(m.pending[resource]) == 0 {
			continue
		}
		if m.IntN(10) == 0 {
			m.pending[resource], m.history = nil, append(m.history, fmt.Sprintf("relist of resource %d", resource))
			p.relist(t, m, resource)
			return true
		}
		e, send := m.pending[resource][0], p.feeds[resource].Update
		if m.pending[resource] = m.pending[resource][1:]; e.deleted {
			send = p.feeds[resource].Delete
		}
		m.history = append(m.history, fmt.Sprintf("%T %s, deleted: %v", e.object, cache.MetaObjectToName(e.object), e.deleted))
		if err := send(e.object.DeepCopyObject()); err != nil {
			t.Fatal(err)
		}
		return true
	}
	return false
}

// serve translates a snapshot and returns the version of each resource of each proxy.
func (p *modelPlane) serve(s *world.Snapshot) map[string]string {
	p.plan = p.plan.Step(s)
	proxies := []mesh.ProxyID{{Kind: mesh.EastWest, Namespace: mesh.SystemNamespace, Instance: "gateway"}}
	for _, namespace := range modelNamespaces {
		for _, pod := range append([]string{"vm"}, modelPods...) {
			proxies = append(proxies, mesh.ProxyID{Kind: mesh.Sidecar, Namespace: namespace, Instance: pod})
		}
	}
	out := map[string]string{}
	for _, id := range proxies {
		state, own := p.plan.For(id, p.owns[id])
		p.owns[id] = own
		for _, typeURL := range state.Types() {
			for r := range state.All(typeURL) {
				out[id.Namespace+"/"+id.Instance+" "+typeURL+" "+r.Name] = r.Version
			}
		}
	}
	return out
}

// settled is what proxies have once the identities of departed servers, which they accept for a while by design, have expired.
func (p *modelPlane) settled() map[string]string {
	s := *p.state.Snapshot()
	s.Lingering = immutable.Map[mesh.ServiceName, mesh.Lingering]{}
	return p.serve(&s)
}

// TestEventOrderDoesNotChangeXDS compares a control plane that followed random events with one that has just started. Rerun a
// failure with -run 'TestEventOrderDoesNotChangeXDS/^seed=N$'.
func TestEventOrderDoesNotChangeXDS(t *testing.T) {
	const seeds, rounds = 60, 12
	client := offlineClient(t)
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			m := &apiModel{Rand: rand.New(rand.NewPCG(seed, 0))}
			for resource := range m.objects {
				m.objects[resource] = map[cache.ObjectName]apiObject{}
			}
			running := startPlane(t, client, m)
			for range rounds {
				for range 1 + m.IntN(6) {
					m.change()
				}
				for running.deliver(t, m) {
					if m.IntN(2) == 0 { // translation skips snapshots when it is busy
						running.serve(running.state.Snapshot())
					}
				}
				if want, got := startPlane(t, client, m).settled(), running.settled(); !maps.Equal(want, got) {
					t.Fatalf("xDS differs (-fresh start +followed events):\n%s\nafter the events:\n%s", cmp.Diff(want, got), strings.Join(m.history, "\n"))
				}
			}
		})
	}
}
