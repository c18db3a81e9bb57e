package resource_test

import "testing"

func remoteSecret(cluster string) string {
	return manifest("v1 Secret", "istio-system/istio-remote-secret-"+cluster, `labels: {istio/multiCluster: "true"}`, "")
}

func crossing() string {
	return istioObject("networking", "Gateway", "istio-system", "crossing", `{selector: {istio: eastwest},
		servers: [{hosts: ["*.local"], port: {number: 15443, name: tls, protocol: TLS}, tls: {mode: AUTO_PASSTHROUGH}}]}`)
}

func eastWestGateway() string {
	return controlled("Deployment", "istio-system/eastwest", "istio: eastwest", "", "{name: istio-proxy, image: auto}", istioRouter)
}

func TestMigrateNoticesOtherClusters(t *testing.T) {
	expectVerdicts(t, map[string]verdict{
		"remote Secret":          {remoteSecret("west"), "bank shop", "--contexts"},
		"its own Secret":         {remoteSecret("Kubernetes"), "", ""},
		"east-west gateway":      {crossing() + eastWestGateway(), "bank shop", "--contexts"},
		"a Gateway without pods": {crossing(), "", ""},
		"remote istiod": {manifest("v1 Namespace", "/istio-system", "annotations: {topology.istio.io/controlPlaneClusters: a}", ""),
			"bank shop", "primary cluster"},
	})
}
