package chart

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

const edgePod = "Deployment/isthmus-edge spec.template.spec."

func TestEdgeProxyValues(t *testing.T) {
	for _, c := range []struct {
		name, values string
		portsFlag    bool
		want         map[string]string
	}{
		{"defaults", "", false, map[string]string{
			"Deployment/isthmus-edge spec.replicas":          "2",
			"PodDisruptionBudget/isthmus-edge spec.selector": "component:edge",
			"Role/isthmus-edge rules":                        "[map[apiGroups:[] resourceNames:[isthmus-root] resources:[configmaps] verbs:[get]]]",
			edgePod + "serviceAccountName":                   mesh.EdgeAccount,
			edgePod + "containers.0.args.0":                  string(mesh.Edge),
			edgePod + "containers.0.ports":                   "name:isthmus-metrics",
			edgePod + "containers.0.lifecycle":               "seconds:10",
			edgePod + "containers.0.securityContext":         "capabilities:map[drop:[ALL]]",
		}},
		{"disabled", "{edge: {enabled: false}, networkPolicy: {enabled: true}}", false, map[string]string{
			"Deployment/isthmus-edge": "", "ServiceAccount/isthmus-edge": "", "NetworkPolicy/isthmus-edge": "",
			"ClusterRole/isthmus-imports rules": "serviceimports",
		}},
		{"another range", "{edge: {ports: 16000-32767}, networkPolicy: {enabled: true}}", true, map[string]string{
			controlPlanePod + "containers.0.args":             "--edge-ports=16000-32767",
			"NetworkPolicy/isthmus-edge spec.ingress.0.ports": "port:15008",
			"NetworkPolicy/isthmus-edge spec.ingress.0.from":  "component:gateway",
			"NetworkPolicy/isthmus-edge spec.ingress.2":       "map[ports:[map[endPort:32767 port:16000 ",
		}},
		{"limited clients", "networkPolicy: {enabled: true, edgeFrom: [{namespaceSelector: {}}]}", false, map[string]string{
			"NetworkPolicy/isthmus-edge spec.ingress.2.from": "namespaceSelector",
		}},
		{"autoscaler", "edge: {autoscaling: {enabled: true}, resources: {limits: {memory: 1Gi}}}", false, map[string]string{
			"Deployment/isthmus-edge spec.replicas":     "",
			"HorizontalPodAutoscaler/isthmus-edge spec": "name:isthmus-edge",
			edgePod + "containers.0.resources":          "limits:map[memory:1Gi] requests:map[cpu:50m",
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			rendered, err := renderFile(t, c.values)
			if err != nil {
				t.Fatal(err)
			}
			expectValues(t, rendered, c.want)
			if got := strings.Contains(rendered, "--edge-ports"); got != c.portsFlag {
				t.Errorf("the control plane has --edge-ports: %t, want %t", got, c.portsFlag)
			}
		})
	}
}

func TestInvalidEdgePortsAreRejected(t *testing.T) {
	for _, ports := range []string{"15999-20000", "20000-32768", "21000-20000", "20000", "020000-29999", "a-b", `""`} {
		if _, err := renderFile(t, "edge: {ports: "+ports+"}"); err == nil || !strings.Contains(err.Error(), "edge.ports") {
			t.Errorf("%s: got %v, want an error that names edge.ports", ports, err)
		}
	}
}
