package checks

import (
	"fmt"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
)

var authorizationPolicies = schema.GroupVersionResource{Group: "security.istio.io", Version: "v1", Resource: "authorizationpolicies"}

// unknownCondition is a policy rule that Istio's CRD accepts and Isthmus does not.
const unknownCondition = "{when: [{key: unknown.attribute, values: [x]}]}"

// denyPolicy returns an AuthorizationPolicy of namespace shop with one DENY rule.
func denyPolicy(name, target, rule string) string {
	return fmt.Sprintf("apiVersion: security.istio.io/v1\nkind: AuthorizationPolicy\nmetadata: {name: %s, namespace: shop}\nspec: {%s, action: DENY, rules: [%s]}\n", name, target, rule)
}

// validated checks that the webhook rejects an object with an error, and admits one with a warning that the client receives.
func validated(t *testing.T, c *cluster) {
	var warnings strings.Builder
	config := rest.CopyConfig(c.config)
	config.WarningHandler = rest.NewWarningWriter(&warnings, rest.WarningWriterOptions{})
	policies := dynamic.NewForConfigOrDie(config).Resource(authorizationPolicies).Namespace("shop")
	create := func(text string) error {
		o := &unstructured.Unstructured{}
		if err := yaml.Unmarshal([]byte(text), &o.Object); err != nil {
			t.Fatal(err)
		}
		_, err := policies.Create(t.Context(), o, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		return err
	}
	eventually(t, "a policy with an error is rejected", func() error {
		err := create(denyPolicy("invalid", "selector: {matchLabels: {app: reviews}}", unknownCondition))
		return wants(fmt.Sprint(err), nil, "ISM0104 spec.rules[0].when[0].key")
	})
	eventually(t, "a policy that targets a Gateway is admitted", func() error {
		return create(denyPolicy("for-a-gateway", "targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge}]", "{}"))
	})
	if strings.Contains(warnings.String(), "ISM0124") {
		t.Errorf("a policy that targets a Gateway got the warning %q, want none", warnings.String())
	}
	eventually(t, "a policy that targets a Service is admitted with a warning", func() error {
		err := create(denyPolicy("for-a-service", `targetRefs: [{group: "", kind: Service, name: reviews}]`, "{}"))
		return wants(warnings.String(), err, "ISM0150 spec.targetRefs")
	})
}

// storedInvalid stores invalid policies while no control plane runs. After the restart one keeps its last valid version, and one
// that never had any denies traffic to the workloads that it selects and to no others.
func storedInvalid(t *testing.T, c *cluster) {
	const reviews, db = "selector: {matchLabels: {app: reviews}}", "selector: {matchLabels: {app: db}}"
	responds := func(url, status string) { // ten times, to reach each pod
		t.Helper()
		c.shell(t, "shop", "tools/tools", "for i in $(seq 10); do curl -s -m 2 -o /dev/null -w '%{http_code} ' "+url+"; done", strings.Repeat(status+" ", 10))
	}
	reports := func(name, want string) {
		t.Helper()
		eventually(t, "the status of "+name+" reports "+want, func() error {
			o, err := c.dynamic.Resource(authorizationPolicies).Namespace("shop").Get(t.Context(), name, metav1.GetOptions{})
			if err != nil {
				return err
			}
			return wants(fmt.Sprint(o.Object["status"]), nil, want)
		})
	}
	defer func() {
		c.kubectl(t, "-n", "shop", "delete", "authorizationpolicy", "edited", "never-valid", "marker", "--ignore-not-found")
		c.scale(t, system, "isthmus-controlplane", 2)
		c.green(t)
		responds("http://db-0.db:8080/", "200")
		responds("http://db-1.db:8080/", "200")
	}()
	c.apply(t, "shop", denyPolicy("edited", reviews, "{to: [{operation: {paths: [/edited], ports: ['8080']}}]}"))
	responds("http://reviews/edited", "403")

	c.scale(t, system, "isthmus-controlplane", 0)
	eventually(t, "no control plane runs", func() error {
		pods, err := c.typed.CoreV1().Pods(system).List(t.Context(), metav1.ListOptions{LabelSelector: controlPlanes})
		if err == nil && len(pods.Items) > 0 {
			err = fmt.Errorf("%d pods are left", len(pods.Items))
		}
		return err
	})
	c.apply(t, "shop", denyPolicy("edited", reviews, unknownCondition))
	c.apply(t, "shop", denyPolicy("never-valid", db, unknownCondition))
	c.apply(t, "shop", denyPolicy("marker", reviews, "{to: [{operation: {paths: [/marker], ports: ['8080']}}]}"))
	c.scale(t, system, "isthmus-controlplane", 2)

	responds("http://reviews/marker", "403") // the sidecars have the new leader's configuration
	responds("http://reviews/edited", "403")
	responds("http://reviews/", "200")
	responds("http://db-0.db:8080/", "403")
	reports("edited", "ISM0123")
	reports("never-valid", "ISM0122")
	reports("never-valid", "reason:Refused status:False")
	c.kubectl(t, "-n", "shop", "patch", "authorizationpolicy", "edited", "--type=merge", "-p", `{"metadata":{"labels":{"still":"editable"}}}`)
}
