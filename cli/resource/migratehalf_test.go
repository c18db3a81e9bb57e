package resource_test

import (
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/config/istio"
)

func TestMigrateBlocksNamesThatIstioDoesNotAlias(t *testing.T) {
	policy := func(rule string) string {
		return istioObject("security", "AuthorizationPolicy", "shop", "p", "{action: DENY, rules: ["+rule+"]}")
	}
	from := func(field string) string { return policy("{from: [{source: {" + field + "}}]}") }
	server := func(names string) string {
		return istioObject("networking", "DestinationRule", "shop", "p",
			"{host: a, subsets: [{name: v1, trafficPolicy: {tls: {mode: ISTIO_MUTUAL, subjectAltNames: ["+names+"]}}}]}")
	}
	own := prepared(t).TrustDomain
	for objects, twin := range map[string]string{
		from("principals: [corp.example/ns/bank/*]"):                              own + "/ns/bank/*",
		from("notPrincipals: [corp.example/*]"):                                   own + "/*",
		from("principals: [corp.*]"):                                              own + "/*",
		from("principals: [corp.example/ns/bank/*, other.example/ns/bank/*]"):     own + "/ns/bank/*",
		policy("{when: [{key: source.principal, values: [corp.example/ns/b*]}]}"): own + "/ns/b*",
		server("'spiffe://corp.example/ns/shop/sa/a'"):                            "spiffe://" + own + "/ns/shop/sa/a",

		from("principals: [corp.example/ns/bank/*, " + own + "/ns/bank/*]"):                      "",
		from("principals: [corp.example/ns/bank/sa/*, corp.example/ns/bank/sa/a]"):               "",
		from("principals: ['*', '*/sa/a', other.example/*]"):                                     "",
		from("requestPrincipals: [corp.example/*]"):                                              "",
		server("'spiffe://corp.example/ns/shop/sa/a', 'spiffe://" + own + "/ns/shop/sa/a', a.b"): "",
	} {
		c := prepared(t)
		c.objects = objects
		plan, states := c.plan(t, "")
		advice := fmt.Sprintf("%#v", plan.Blockers)
		if strings.Contains(states, "ready") != (twin == "") || (stepText(plan.Steps, "replace") != "") != (twin == "") ||
			twin != "" && !strings.Contains(advice, `add \"`+twin+`\" to`) {
			t.Errorf("%swant the twin %q: %s %s", objects, twin, states, advice)
		}
	}
	c := beforeInstallation(t)
	c.objects = from("principals: [corp.example/*]")
	if plan, _ := c.plan(t, ""); stepText(plan.Steps, "install") == "" || stepText(plan.Steps, "replace") != "" {
		t.Errorf("before the trust domain has a name, want only the preparation: %+v", plan.Steps)
	}
}

func TestMigrateIsNotReadyForWhatCannotWork(t *testing.T) {
	entry := func(name, protocol string) string {
		return istioObject("networking", "ServiceEntry", "shop", name, "{hosts: ["+name+".test], addresses: [192.0.2.1], resolution: DNS, "+
			"ports: [{name: web, number: 80, protocol: "+protocol+"}]}")
	}
	route := func(host string) string {
		return istioObject("networking", "VirtualService", "shop", "r", "{hosts: ["+host+"], http: [{directResponse: {status: 204}}]}")
	}
	expectVerdicts(t, map[string]verdict{
		"ambient":           {pod("mail/a", "annotations: {ambient.istio.io/redirection: enabled}", app), "bank mail shop", "ambient"},
		"a route by Host":   {entry("a", "HTTP") + route("b.test"), "bank shop", "ServiceEntry shop/a"},
		"the entry's route": {entry("a", "HTTP") + route("a.test"), "", "REGISTRY_ONLY"},
		"an entry by Host":  {entry("a", "HTTP") + entry("b", "HTTP"), "bank shop", "ServiceEntry shop/a"},
		"TCP has no Host":   {entry("a", "TCP") + entry("b", "TCP"), "", "takes precedence"},
	})
}

func istioClassGateway(namespace string) string {
	labels := "gateway.istio.io/managed: a, gateway.networking.k8s.io/gateway-name: api"
	return manifest("apps/v1 Deployment", "isthmus-system/isthmus-provisioner", "", "") +
		controlled("Deployment", namespace+"/api-istio", labels, "", istioRouter, istioRouter) +
		manifest("gateway.networking.k8s.io/v1 Gateway", namespace+"/api", "",
			"spec: {gatewayClassName: istio, listeners: [{name: http, port: 80, protocol: HTTP}]}")
}

func TestGatewayOfIstiosClassStaysUntilIstiodIsGone(t *testing.T) {
	c := prepared(t)
	c.pods, c.objects = nil, istioClassGateway("door")+manifest("v1 Namespace", "/door", "labels: {istio.io/rev: stable}", "")
	plan, _ := c.plan(t, "")
	const pin = "label gateway.gateway.networking.k8s.io/api istio.io/rev=stable"
	if first := plan.Steps[0]; len(first.Commands) != 2 || !strings.HasSuffix(first.Commands[0], pin) {
		t.Errorf("the Gateway would follow its namespace: %+v", first)
	}
	c.replace("istio.io/rev: stable", "istio.io/rev: isthmus")
	plan, _ = c.plan(t, "")
	if plan.Steps[0].ID != "take-over" || !strings.Contains(plan.Next, "adoptIstioClass") {
		t.Errorf("with only the Gateway left: %+v", plan.Steps)
	}
	c.MeshConfigs = nil
	c.replace("name: isthmus-provisioner, }, ",
		"name: isthmus-provisioner}, spec: {template: {spec: {containers: [{args: [--adopt-istio-class]}]}}}")
	plan, _ = c.plan(t, "")
	if plan.BlockerCount() > 0 || !strings.Contains(plan.Next, "--for=delete pod/api-istio-0") ||
		!strings.Contains(fmt.Sprint(plan.MeshSettings), "trustIstio") {
		t.Errorf("without istiod, want to wait, and to trust Istio meanwhile: %+v", plan)
	}
}

func TestLinksBetweenClustersOutlastGatewaysOfIstiosClass(t *testing.T) {
	all := preparedPrimaries(t)
	for _, c := range all {
		c.replace("istio-injection: enabled", "istio.io/rev: isthmus")
		c.replace("h, app: web", "h, app: web, security.istio.io/tlsMode: istio")
		c.replace(istioSidecar, app+", {name: isthmus-proxy}")
	}
	order := func() (ids string) {
		plan, _ := all.plan(t)
		for _, s := range plan.Steps {
			ids += " " + s.ID + "@" + s.Context
		}
		return ids
	}
	without := all["west"].objects
	all["west"].objects += istioClassGateway("door")
	if got := order(); !strings.Contains(got, "remove-istio@west wait@west unlink@east unlink@west") {
		t.Errorf("with the Gateway:%s", got)
	}
	all["west"].objects = without
	for _, c := range all {
		c.MeshConfigs = nil
		c.replace("app: istiod", "app: other")
	}
	if got := order(); !strings.HasPrefix(got, " unlink@east unlink@west distrust@east") {
		t.Errorf("once it is replaced:%s", got)
	}
}

func TestMigrateUninstallsOnlyAPlainReleaseOfIstiod(t *testing.T) {
	istiod := manifest("apps/v1 Deployment", "istio-system/istiod", ofRelease("mesh", "istiod"), "")
	wrapped := manifest("security.istio.io/v1 PeerAuthentication", "istio-system/default", ofRelease("mesh", "platform"), "spec: {}")
	for objects, want := range map[string]string{istiod: "uninstall -n istio-system mesh", istiod + wrapped: "deployment/istiod"} {
		c := beforeInstallation(t)
		c.objects = objects
		plan, _ := c.plan(t, "")
		if got := stepText(plan.Steps, "remove-istio"); !strings.Contains(got, want) ||
			strings.Contains(got, "uninstall") == strings.Contains(got, "deployment/istiod") {
			t.Errorf("want only %q:\n%s", want, got)
		}
	}
}

func TestRepeatedRemarkIsPrintedOnce(t *testing.T) {
	c := beforeInstallation(t)
	c.pods = []istio.Pod{{Namespace: "shop", Name: "a", Role: istio.IstioSidecar}}
	for i := range 14 {
		c.objects += istioObject("networking", "Gateway", "shop", fmt.Sprint("g", i),
			fmt.Sprintf("{selector: {app: none}, servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: [h%d.test]}]}", i))
	}
	for _, command := range []string{"migrate", "analyze"} {
		text, _ := c.run(t, "", command)
		data, _ := c.run(t, "", command, "-o", "json")
		const remark = "matches the selector"
		if strings.Count(text, remark) != 1 || !strings.Contains(text, "14 times") || strings.Count(data, remark) != 14 {
			t.Errorf("%s has the remark %d times in JSON, and prints:\n%s", command, strings.Count(data, remark), text)
		}
	}
}
