package install_test

import (
	"strings"
	"testing"
)

func TestDemoProfileFoundsFederation(t *testing.T) {
	for flags, wanted := range map[string]string{
		"":                             "--cluster=demo --federation=demo.isthmus.internal isthmus-ingressgateway isthmus-dashboard",
		"--set federation.cluster=own": "--cluster=own --federation=demo.isthmus.internal",
		"--cluster e --federation a.b --region eu": "--cluster=e --federation=a.b --region=eu",
	} {
		out, errs, code := (&platform{}).in(t, strings.Fields("install --set profile=demo -o yaml --skip-crds "+flags)...)
		if code != 0 || strings.Contains(out, "type: LoadBalancer") {
			t.Errorf("%q: exit %d, or a load balancer is needed: %s", flags, code, errs)
		}
		contains(t, out, strings.Fields(wanted)...)
		if flags == "" {
			contains(t, out, "cluster: demo\n") // stored for upgrade
		}
	}
}

func TestRegionFlagReachesALaterJoin(t *testing.T) {
	for _, flags := range []string{"", "--set federation.joinTokenSecret=join", "--set federation.region=eu"} {
		out, errs, code := (&platform{}).in(t, strings.Fields("install -o yaml --skip-crds --region us "+flags)...)
		if code != 0 || !strings.Contains(out, `"--region=us"`) {
			t.Errorf("%q: exit %d, or the control plane does not get the region: %s", flags, code, errs)
		}
	}
}
