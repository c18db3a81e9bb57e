package kube

import (
	"net/netip"
	"reflect"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/discovery/kube/apiserver/apiservertest"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

func from[T any](t *testing.T, text string) *T {
	t.Helper()
	out := new(T)
	if err := yaml.UnmarshalStrict([]byte(text), out); err != nil {
		t.Fatal(err)
	}
	return out
}

func TestWorkloadOf(t *testing.T) {
	p := from[corev1.Pod](t, `
metadata:
  {name: web-6f9-x, namespace: shop, uid: u1, labels: {app: web, pod-template-hash: 6f9}, ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: web-6f9, uid: r, controller: true}]}
spec:
  serviceAccountName: web
  initContainers: [{name: isthmus-proxy, restartPolicy: Always, ports: [{name: http, containerPort: 1}]}]
  containers: [{name: app, ports: [{name: http, containerPort: 8080}, {name: dns, containerPort: 53, protocol: UDP}, {containerPort: 9}]}]
status: {phase: Running, podIPs: [{ip: "fd00::1"}, {ip: 10.0.0.1}], conditions: [{type: Ready, status: "True"}]}
`)
	want := &mesh.Workload{
		Name: mesh.WorkloadName{Namespace: "shop", Name: "web-6f9-x"}, UID: "u1", ServiceAccount: "web", Address: netip.MustParseAddr("10.0.0.1"), Zone: "a", Ready: true,
		Ports: map[string]uint32{"http": 8080}, Labels: map[string]string{"app": "web", "pod-template-hash": "6f9", "service.istio.io/workload-name": "web"},
	}
	if got := workloadOf(p, "a", ""); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
	if len(p.Labels) != 2 {
		t.Error("the pod itself was changed")
	}
	p.Spec.InitContainers = nil
	if !workloadOf(p, "", "").Bare {
		t.Error("a pod without a sidecar has one")
	}
	p.DeletionTimestamp = from[corev1.Pod](t, `metadata: {deletionTimestamp: "2026-01-01T00:00:00Z"}`).DeletionTimestamp
	if workloadOf(p, "", "").Ready {
		t.Error("a pod that ends gets new calls")
	}
	p.Status.Phase = corev1.PodSucceeded
	if workloadOf(p, "", "") != nil {
		t.Error("a pod that has ended is one")
	}
}

func TestEndpoints(t *testing.T) {
	one := from[discoveryv1.EndpointSlice](t, `
metadata: {name: web-1, namespace: shop, labels: {kubernetes.io/service-name: web}}
addressType: IPv4
ports: [{name: http, port: 8080, protocol: TCP}, {name: dns, port: 53, protocol: UDP}, {name: any}]
endpoints:
- {addresses: [10.0.0.2], conditions: {ready: false, serving: true, terminating: true}, targetRef: {kind: Pod, name: b, namespace: shop}}
- {addresses: [10.0.0.1], zone: a, targetRef: {kind: Pod, name: a}}
- {addresses: [somewhere]}
`)
	two := from[discoveryv1.EndpointSlice](t, `
metadata: {name: web-2, namespace: shop, labels: {kubernetes.io/service-name: web}}
addressType: IPv4
ports: [{name: admin, port: 9000}]
endpoints: [{addresses: [10.0.0.1]}, {addresses: [192.0.2.1]}, {addresses: [192.0.2.2], conditions: {ready: true, serving: false}}]
`)
	if got := serviceOf(one, ""); got != (mesh.ServiceName{Namespace: "shop", Name: "web"}) {
		t.Errorf("it is of %v", got)
	}
	got := merged(map[string][]mesh.Listed{"web-1": endpointsOf(one), "web-2": endpointsOf(two)}, "")
	want := []mesh.Listed{
		{Workload: mesh.WorkloadName{Namespace: "shop", Name: "a"}, Address: netip.MustParseAddr("10.0.0.1"), Ports: map[string]uint32{"http": 8080, "admin": 9000, "dns": 53}, Zone: "a", Ready: true},
		{Workload: mesh.WorkloadName{Namespace: "shop", Name: "b"}, Address: netip.MustParseAddr("10.0.0.2"), Ports: map[string]uint32{"http": 8080, "dns": 53}, Terminating: true},
		{Address: netip.MustParseAddr("192.0.2.1"), Ports: map[string]uint32{"admin": 9000}, Ready: true},
		{Address: netip.MustParseAddr("192.0.2.2"), Ports: map[string]uint32{"admin": 9000}, Ready: true, Unready: true},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
	one.AddressType = discoveryv1.AddressTypeIPv6
	if serviceOf(one, "").Name != "" {
		t.Error("endpoints of IPv6 count")
	}
}

// TestNamesakes: a Gateway of the Gateway API does not take the place of Istio's of the same name.
func TestNamesakes(t *testing.T) {
	const rest = "/v1\nkind: Gateway\nmetadata: {name: web, namespace: shop}\n"
	both, err := apiservertest.Parse([]byte("apiVersion: networking.istio.io" + rest + "---\napiVersion: gateway.networking.k8s.io" + rest))
	if err != nil {
		t.Fatal(err)
	}
	if a, b := compiled(&config.Compiler{}, both[0]), compiled(&config.Compiler{}, both[1]); a.Name.Kind != config.KindGateway || a.Name == b.Name {
		t.Errorf("they are called %s and %s", a.Name, b.Name)
	}
}

// TestServices: what is Kubernetes' affair keeps no Service out of the mesh.
func TestServices(t *testing.T) {
	for field, meshed := range map[string]bool{
		"publishNotReadyAddresses: true": true, "trafficDistribution: PreferClose": true, "externalIPs: [192.0.2.1]": true, "invented: later": true,
		"type: LoadBalancer, loadBalancerSourceRanges: [192.0.2.0/24]": true, "ipFamilyPolicy: PreferDualStack, ipFamilies: [IPv4, IPv6]": true,
		"sessionAffinity: ClientIP": true, "internalTrafficPolicy: Local": true,
	} {
		all, err := apiservertest.Parse([]byte("apiVersion: v1\nkind: Service\nmetadata: {name: web, namespace: shop}\nspec: {clusterIP: 10.96.0.9, ports: [{port: 80}], " + field + "}"))
		if err != nil {
			t.Fatal(err)
		}
		got := compiled(&config.Compiler{}, all[0])
		if _, ok := got.Value.(*mesh.Service); ok != meshed || (len(got.Findings) == 0) != meshed || config.HasError(got.Findings) {
			t.Errorf("%s: %v with %v; want in the mesh: %v, and else a warning", field, got.Value, got.Findings, meshed)
		}
	}
}

func TestDualStackServiceHasItsIPv4Address(t *testing.T) {
	for fields, want := range map[string]string{
		"clusterIP: 10.96.0.9, clusterIPs: [10.96.0.9, 'fd00::9'], ipFamilies: [IPv4, IPv6]": "10.96.0.9",
		"clusterIP: 'fd00::9', clusterIPs: ['fd00::9', 10.96.0.9], ipFamilies: [IPv6, IPv4]": "10.96.0.9",
		"clusterIP: 'fd00::9', clusterIPs: ['fd00::9'], ipFamilies: [IPv6]":                  "outside the mesh",
	} {
		all, err := apiservertest.Parse([]byte("apiVersion: v1\nkind: Service\nmetadata: {name: web, namespace: shop}\n" +
			"spec: {ports: [{port: 80}], " + fields + "}"))
		if err != nil {
			t.Fatal(err)
		}
		got := "outside the mesh"
		if s, ok := compiled(&config.Compiler{}, all[0]).Value.(*mesh.Service); ok {
			got = s.Address.String()
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", fields, got, want)
		}
	}
}

func TestRequestsSpreadOverZonesUnlessRequested(t *testing.T) {
	all, err := apiservertest.Parse([]byte("apiVersion: v1\nkind: Service\nmetadata: {name: web, namespace: shop}\nspec: {clusterIP: 10.96.0.9, ports: [{port: 80}], trafficDistribution: PreferClose}\n---\n" +
		"apiVersion: isthmus.dev/v1alpha1\nkind: MeshSettings\nmetadata: {name: default, namespace: isthmus-system}\nspec: {localityLbSetting: {enabled: true}}"))
	if err != nil {
		t.Fatal(err)
	}
	if got := compiled(&config.Compiler{}, all[0]).Value.(*mesh.Service); got.ZonePreference == "" {
		t.Errorf("trafficDistribution is lost: %+v", got)
	}
	if got := compiled(&config.Compiler{}, all[1]).Value.(*rule.Object).Mesh.Localities; !got.SpreadZones || got.Setting == nil {
		t.Errorf("with MeshSettings: got %+v, want the platform's default and the setting", got)
	}
	if got := settings(nil, &config.Compiler{}).Value.(*rule.Object).Mesh.Localities; !got.SpreadZones {
		t.Errorf("without MeshSettings: got %+v, want requests spread over zones", got)
	}
}
