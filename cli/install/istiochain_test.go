package install

import (
	"testing"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/mesh/health"
)

func TestIstioMustKnowOurRootAndTrustDomain(t *testing.T) {
	const alias = "trustDomainAliases: [east.mesh.test]"
	for _, c := range []struct {
		meshConfig  string
		chain, want health.Status
	}{
		{alias, health.OK, health.OK}, {alias, health.Warn, health.Fail}, {"{}", health.OK, health.Fail},
		{"caCertificates: [{pem: x, trustDomains: [east.mesh.test]}]", health.Warn, health.Warn},
	} {
		checks := []command.Check{{ID: "istio-chain", Status: c.chain}}
		completeIstioChain(checks, istio.Configuration{
			TrustDomain: "east.mesh.test", MeshConfigs: []istio.Source{{Text: c.meshConfig}},
		})
		if checks[0].Status != c.want {
			t.Errorf("%+v: got %+v", c, checks[0])
		}
	}
}
