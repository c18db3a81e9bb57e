package chart

import (
	"strings"
	"testing"
)

func TestMachineValues(t *testing.T) {
	const service = "Service/isthmus-machines "
	for values, want := range map[string]map[string]string{
		"": {"Service/isthmus-machines": "", "ClusterRole/isthmus-machines": ""},
		"{machines: {enabled: true}, networkPolicy: {enabled: true}}": {
			service + "spec.type": "LoadBalancer", service + "spec.externalTrafficPolicy": "Cluster", service + "spec.selector": "component:controlplane app.kubernetes.io/name:isthmus isthmus.dev/serves-proxies:true",
			service + "spec.ports":               "[map[name:grpc-proxies port:15012 targetPort:15012]]",
			"ClusterRole/isthmus-machines rules": "[map[apiGroups:[networking.istio.io] resources:[workloadentries] verbs:[create update delete]]]",
			// The rule has no from, so it admits machines.
			"NetworkPolicy/isthmus-controlplane spec.ingress.1": "map[ports:[map[port:15012 protocol:TCP]]]",
		},
		"machines: {enabled: true, annotations: {internal: true}, loadBalancerSourceRanges: [192.0.2.0/24]}": {
			service + "metadata.annotations": "internal:true", service + "spec.loadBalancerSourceRanges": "[192.0.2.0/24]",
		},
		"machines: {enabled: true, type: NodePort, nodePort: 31012, address: 'mesh.example.com:443'}": {
			service + "metadata.annotations": "isthmus.dev/addresses:mesh.example.com:443", service + "spec.ports.0.nodePort": "31012",
		},
	} {
		rendered, err := renderFile(t, values)
		if err != nil {
			t.Fatalf("%s: %v", values, err)
		}
		expectValues(t, rendered, want)
	}
	for values, want := range map[string]string{
		"machines: {enabled: true, type: Ingress}":                                            "machines.type",
		"machines: {enabled: true, address: mesh.example.com}":                                "machines.address",
		"machines: {enabled: true, type: NodePort, loadBalancerSourceRanges: [192.0.2.0/24]}": "loadBalancerSourceRanges has no effect",
	} {
		if _, err := renderFile(t, values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", values, err, want)
		}
	}
}
