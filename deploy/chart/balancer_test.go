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

func TestOneValueChoosesIPFamilies(t *testing.T) {
	for _, policy := range []string{"", "SingleStack", "PreferDualStack"} {
		rendered, err := renderFile(t, "", "ingress.enabled=true,egress.enabled=true,ipFamilyPolicy="+policy)
		if err != nil {
			t.Fatal(err)
		}
		want := map[string]string{}
		for _, name := range []string{"gateway", "ingressgateway", "egressgateway"} {
			want["Service/isthmus-"+name+" spec.ipFamilyPolicy"] = policy // an upgrade changes nothing if the field is absent
		}
		if policy != "" {
			want["Deployment/isthmus-provisioner spec.template.spec.containers.0.args"] = `"ipFamilyPolicy":"` + policy
		}
		expectValues(t, rendered, want)
	}
}
