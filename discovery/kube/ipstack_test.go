package kube

import (
	"fmt"
	"net/netip"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/discovery/kube/apiserver/apiservertest"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

func TestPodsAndServicesHaveTheStacksAddresses(t *testing.T) {
	const none = "invalid IP"
	for _, c := range []struct {
		stack               ipstack.Stack
		a, b, first, second string
	}{
		{ipstack.IPv4, "fd00::1", "10.0.0.1", "10.0.0.1", none},
		{ipstack.Dual, "fd00::1", "10.0.0.1", "10.0.0.1", "fd00::1"},
		{ipstack.IPv6, "10.0.0.1", "fd00::1", "fd00::1", "10.0.0.1"},
		{ipstack.IPv6, "fd00::1", "fd00::1", "fd00::1", none},
		{ipstack.Dual, "fd00::1", "fd00::1", "fd00::1", none},
	} {
		want := c.first + " " + c.second
		pod := from[corev1.Pod](t, fmt.Sprintf("status: {phase: Running, podIPs: [{ip: %q}, {ip: %q}]}", c.a, c.b))
		if c.a == c.b {
			pod.Status.PodIPs = pod.Status.PodIPs[:1]
		}
		if w := workloadOf(pod, "", c.stack); fmt.Sprint(w.Address, " ", w.SecondAddress) != want {
			t.Errorf("%+v: the pod has %s and %s", c, w.Address, w.SecondAddress)
		}
		all, err := apiservertest.Parse(fmt.Appendf(nil, "apiVersion: v1\nkind: Service\nmetadata: {name: web, namespace: shop}\n"+
			"spec: {ports: [{port: 80}], clusterIP: %q, clusterIPs: [%[1]q, %q]}", c.a, c.b))
		if err != nil {
			t.Fatal(err)
		}
		s := compiled(&config.Compiler{IPStack: c.stack}, all[0]).Value.(*mesh.Service)
		if fmt.Sprint(s.Address, " ", s.SecondAddress) != want {
			t.Errorf("%+v: the Service has %s and %s", c, s.Address, s.SecondAddress)
		}
	}
}

func TestDualStackServiceListsEachPodOnce(t *testing.T) {
	four, six := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fd00::1")
	for stack, want := range map[ipstack.Stack]netip.Addr{ipstack.Dual: four, ipstack.IPv6: six} {
		got := merged(map[string][]mesh.Listed{"a": {{Address: four}}, "b": {{Address: six}}}, stack)
		if len(got) != 1 || got[0].Address != want {
			t.Errorf("%s: got %+v, want only %s", stack, got, want)
		}
	}
	if got := merged(map[string][]mesh.Listed{"b": {{Address: six}}}, ipstack.Dual); len(got) != 1 {
		t.Errorf("a Service of only the second family has the endpoints %+v", got)
	}
}

func TestNodePortIsAnnouncedInTheServicesFamilies(t *testing.T) {
	for families, want := range map[string][2]bool{ // IPv4, IPv6
		"": {true, false}, "IPv4, IPv6": {true, false}, "IPv6": {false, true}, "IPv6, IPv4": {true, true},
	} {
		spec := from[corev1.ServiceSpec](t, "ipFamilies: ["+families+"]")
		got := [2]bool{announces(spec, netip.MustParseAddr("192.0.2.1")), announces(spec, netip.MustParseAddr("2001:db8::1"))}
		if got != want {
			t.Errorf("[%s]: got %v, want %v", families, got, want)
		}
	}
}

func TestObjectsShowTheIPStack(t *testing.T) {
	const pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: a, namespace: b}\n"
	const api = "apiVersion: v1\nkind: Service\nmetadata: {name: kubernetes, namespace: default}\n"
	for text, want := range map[string]ipstack.Stack{
		pod + "status: {podIP: 'fd00::1'}":                                                               ipstack.IPv6,
		pod + "spec: {hostNetwork: true}\nstatus: {podIP: 'fd00::1'}":                                    ipstack.IPv4,
		pod + "status: {podIP: 10.0.0.1}\n---\n" + api + "spec: {clusterIP: 'fd00::1'}":                  ipstack.IPv6,
		pod + "spec: {containers: [{name: controlplane, args: [--dual-stack]}]}":                         ipstack.Dual,
		pod + "spec: {containers: [{name: discovery, env: [{name: ISTIO_DUAL_STACK, value: 'true'}]}]}":  ipstack.Dual,
		pod + "spec: {containers: [{name: discovery, env: [{name: ISTIO_DUAL_STACK, value: 'false'}]}]}": ipstack.IPv4,
	} {
		if got := ContentsOf(config.Documents([]config.File{{Data: []byte(text)}}), "").IPStack; got != want {
			t.Errorf("got %q, want %q for:\n%s", got, want, text)
		}
	}
}
