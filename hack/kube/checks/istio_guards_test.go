//go:build guides

package checks

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// istioGuards each protect one path of web. The empty policy is REGISTRY_ONLY, as Istio's Go client writes it.
const istioGuards = `
{apiVersion: v1, kind: Namespace, metadata: {name: mesh-root}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {isthmus.dev/inject: enabled}}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: istio, namespace: mesh-root}
data: {mesh: "{rootNamespace: mesh-root, pathNormalization: {normalization: MERGE_SLASHES}}"}
---
{apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop}, spec: {selector: {app: web}, ports: [{name: http, port: 8080}]}}
---
{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: everywhere, namespace: mesh-root},
  spec: {action: DENY, rules: [{to: [{operation: {ports: ["8080"], paths: [/admin*]}}]}]}}
---
{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: ambient, namespace: shop},
  spec: {targetRefs: [{kind: Service, name: web}], action: DENY, rules: [{to: [{operation: {ports: ["8080"], paths: [/ambient]}}]}]}}
---
{apiVersion: networking.istio.io/v1, kind: Sidecar, metadata: {name: default, namespace: shop}, spec: {outboundTrafficPolicy: {}}}
---
{apiVersion: networking.istio.io/v1alpha3, kind: EnvoyFilter, metadata: {name: login, namespace: shop},
  spec: {workloadSelector: {labels: {app: web}}, configPatches: [{applyTo: HTTP_FILTER, match: {context: SIDECAR_INBOUND},
    patch: {operation: ADD, value: {name: envoy.filters.http.ext_authz}}}]}}
`

// TestIstiosProtectionsSurviveAnInstallation: Isthmus enforces each protection, or denies the pod until it is waived.
func TestIstiosProtectionsSurviveAnInstallation(t *testing.T) {
	c := clusters[0]
	c.isthmus(t, "", slices.Concat([]string{"install", "--crds-only"}, images)...)
	c.apply(t, "shop", istioGuards)
	c.installed(t, "--istio-namespace", "mesh-root")
	t.Cleanup(func() { c.kubectl(t, "delete", "namespace", "shop", "mesh-root") })
	kubectl := func(args ...string) (string, error) {
		return kubelab(slices.Concat([]string{"kubectl", "--name", c.lab, c.Name, "--", "-n", "shop"}, args)...)
	}
	run := func(name string) error {
		_, err := kubectl("run", name, "--image=isthmus.local/echo:1", "--labels=app="+name, "--port=8080")
		return err
	}
	eventually(t, "a pod that no guard selects starts", func() error { return run("client") })
	for _, guard := range []string{"envoyfilter/login", "authorizationpolicy/ambient"} {
		_, name, _ := strings.Cut(guard, "/")
		if err := run("web"); err == nil || !strings.Contains(err.Error(), "shop/"+name) {
			t.Fatalf("a pod that %s selects: got %v, want a denial that names it", guard, err)
		}
		c.kubectl(t, "-n", "shop", "annotate", guard, "isthmus.dev/waive-guard=true")
	}
	eventually(t, "the pod starts once its guards are waived", func() error { return run("web") })
	c.ready(t, "shop", "client")
	address := c.ready(t, "shop", "web").Status.PodIP
	serves := func(target string, want int) error {
		var result load
		out, err := kubectl("exec", "client", "-c", "client", "--", "/echo", "load", "--rps", "10", "--for", "1s", "http://"+target)
		if err = errors.Join(err, json.Unmarshal([]byte(out), &result)); err == nil && result.Sent-result.Failed != want {
			err = fmt.Errorf("%s: want %d requests served: %s", target, want, out)
		}
		return err
	}
	eventually(t, "an open path is served", func() error { return serves("web:8080/", 10) })
	if err := errors.Join(serves("web:8080/admin", 0), serves("web:8080//admin", 0), serves(address+":8080/", 0)); err != nil {
		t.Error(err)
	}
}
