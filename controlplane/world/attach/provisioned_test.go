package attach_test

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
)

func TestProvisionedPodServesOnlyItsGateway(t *testing.T) {
	const home = "istio-ingress" // its other gateway pods serve every namespace
	pod := podOf(home, "web")
	own := object("Gateway", home+"/web", "{gatewayClassName: isthmus, listeners: [{name: a, port: 80, protocol: HTTP}]}")
	for _, namespace := range []string{"shop", home} {
		other := "\n---\n{apiVersion: networking.istio.io/v1, kind: Gateway, metadata: {name: g, namespace: " + namespace +
			"}, spec: {selector: {" + mesh.LabelGatewayName + ": web}, " +
			"servers: [{port: {number: 80, name: a, protocol: HTTP}, hosts: ['*']}]}}"
		s := apply(t, shop(t).Apply(mesh.SetWorkload{Workload: pod}), own+other).Snapshot()
		if fronts := build.FrontsOf(s, pod); len(fronts) != 1 || !fronts[0].Listen.Dedicated {
			t.Errorf("with an Istio Gateway in %s, the pod serves %d Gateways, want only its own", namespace, len(fronts))
		}
		got := analyze.Object(s, mesh.ObjectName{Kind: "Gateway", Namespace: namespace, Name: "g"})
		if len(got) != 1 || got[0].Code != mesh.CodeNobodyListens || !strings.Contains(got[0].Message, home+"/web") {
			t.Errorf("findings %+v, want %s that names the pod's Gateway", got, mesh.CodeNobodyListens)
		}
	}
}
