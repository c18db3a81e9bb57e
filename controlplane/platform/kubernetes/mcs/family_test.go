package mcs

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/rule"
)

func withStack(stack ipstack.Stack) mesh.Update {
	name := mesh.ObjectName{Kind: "MeshSettings", Namespace: mesh.SystemNamespace, Name: "mesh"}
	return mesh.SetObject{Name: name, Value: &rule.Object{Name: name, Mesh: &rule.Mesh{Open: true, IPStack: stack}}}
}

// expectAddressTypes checks what the API server would.
func (l *leaderLab) expectAddressTypes() {
	l.t.Helper()
	for _, s := range l.slices.of(web) {
		for _, e := range s.Endpoints {
			if strings.Contains(e.Addresses[0], ":") != (s.AddressType == discoveryv1.AddressTypeIPv6) {
				l.t.Errorf("the slice %s of type %s lists %s", s.Name, s.AddressType, e.Addresses[0])
			}
		}
	}
}

func TestImportHasThePrimaryFamily(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeaderLab(t)
		l.lead(withStack(ipstack.IPv6), fromWest())
		edge := mesh.WorkloadName{Namespace: mesh.SystemNamespace, Name: "edge"}
		l.send(mesh.SetWorkload{Workload: &mesh.Workload{Name: edge, Address: netip.MustParseAddr("fd00::9"), Edge: true, Ready: true}})
		l.expectEndpoints("west fd00::9:20000 true")
		l.expectAddressTypes()
		want := []corev1.IPFamily{corev1.IPv6Protocol}
		for _, got := range [][]corev1.IPFamily{l.imports.get(web).Spec.IPFamilies, l.services.get(web.Derived()).Spec.IPFamilies} {
			if !slices.Equal(got, want) {
				t.Errorf("got the families %v, want %v", got, want)
			}
		}
		l.send(localService(false, 1)...) // kube-proxy ignores these IPv4 endpoints, so the edge proxy must stay ready
		l.expectEndpoints("east 10.0.1.1:8080 true", "west fd00::9:20000 true")
		l.expectAddressTypes()
	})
}

func TestHeadlessImportListsPodsOfBothFamilies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		west := func(addresses ...string) mesh.Update {
			update := fromWest().(mesh.SetRemote)
			service := update.Catalogue.Services[web]
			service.Traits.Headless = true
			for i, a := range addresses {
				pod := mesh.PodRecord{Hostname: string(rune('a' + i)), Address: netip.MustParseAddr(a), Ports: []uint32{8080}, Ready: true}
				service.Pods = append(service.Pods, pod)
			}
			return update
		}
		l := newLeaderLab(t)
		l.lead(west())
		empty := l.slices.of(web)[0].Name
		l.send(west("fd00::1", "10.0.0.1"))
		l.expectEndpoints("west 10.0.0.1:8080 true", "west fd00::1:8080 true")
		l.expectAddressTypes()
		for _, s := range l.slices.of(web) {
			if s.Name == empty && s.AddressType != discoveryv1.AddressTypeIPv4 {
				t.Errorf("the immutable addressType of %s has changed", s.Name)
			}
		}
	})
}
