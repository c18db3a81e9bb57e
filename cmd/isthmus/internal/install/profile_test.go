package install_test

import (
	"strings"
	"testing"
)

func TestDemoProfileFoundsFederation(t *testing.T) {
	for flags, wanted := range map[string][]string{
		"": {
			"--cluster=demo", "--federation=demo.isthmus.internal", "cluster: demo\n", "name: isthmus-ingressgateway", "name: isthmus-dashboard",
		},
		"--set federation.cluster=own":                             {"--cluster=own", "--federation=demo.isthmus.internal", "name: demo.isthmus.internal\n"},
		"--cluster east --federation mesh.example.com --region eu": {"--cluster=east", "--federation=mesh.example.com", "--region=eu"},
	} {
		out, errs, code := (&platform{}).in(t, strings.Fields("install --set profile=demo -o yaml --skip-crds "+flags)...)
		if code != 0 || strings.Contains(out, "type: LoadBalancer") {
			t.Errorf("%q: exit %d, or a load balancer is needed: %s", flags, code, errs)
		}
		contains(t, out, wanted...)
	}
}
