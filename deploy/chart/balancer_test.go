package chart

import "testing"

func TestProfilesReachProvisionedGateways(t *testing.T) {
	for profile, want := range map[string]string{
		"":    `{"annotations":{},"deregistrationSeconds":10,"minReadySeconds":10}`,
		"eks": `aws-load-balancer-type":"nlb"},"deregistrationSeconds":30,"minReadySeconds":60}`,
		"gke": `l4-rbs":"enabled"`,
		"aks": `idle-timeout":"30"`,
	} {
		rendered, err := renderFile(t, "", "profile="+profile)
		if err != nil {
			t.Fatal(err)
		}
		expectValues(t, rendered, map[string]string{"Deployment/isthmus-provisioner spec.template.spec.containers.0.args": want})
	}
}
