package guards

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic/fake"
	clienttesting "k8s.io/client-go/testing"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/guard"
)

// start runs a cache over objects, each written as KIND NAMESPACE/NAME FIELDS. Lists fail with failure, if it is set.
func start(t *testing.T, failure error, objects ...string) *Cache {
	t.Helper()
	resources, lists := map[string]schema.GroupVersionResource{}, map[schema.GroupVersionResource]string{}
	for _, k := range append([]config.Kind{{Name: "Service", Versions: []string{"v1"}}}, kinds...) {
		r := schema.GroupVersionResource{Group: k.Group, Version: k.Versions[0], Resource: k.Resource()}
		resources[k.Written()] = r
		for _, version := range k.Versions {
			lists[r.GroupResource().WithVersion(version)] = k.Written() + "List"
		}
	}
	client := fake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), lists)
	client.PrependReactor("list", "*", func(clienttesting.Action) (bool, runtime.Object, error) { return failure != nil, nil, failure })
	for _, text := range objects {
		parts, u := strings.SplitN(text, " ", 3), &unstructured.Unstructured{}
		if err := yaml.Unmarshal([]byte("{"+parts[2]+"}"), &u.Object); err != nil {
			t.Fatal(err)
		}
		namespace, name, _ := strings.Cut(parts[1], "/")
		u.SetGroupVersionKind(resources[parts[0]].GroupVersion().WithKind(parts[0]))
		u.SetNamespace(namespace)
		u.SetName(name)
		if err := client.Tracker().Create(resources[parts[0]], u, namespace); err != nil {
			t.Fatal(err)
		}
	}
	c := New(Config{
		Client: client, Settings: func() *rule.Mesh { return nil },
	})
	go c.Run(t.Context())
	time.Sleep(time.Second)
	return c
}

func pod(app string) guard.Pod {
	return guard.Pod{Namespace: "shop", Labels: map[string]string{"app": app}, Gateway: app == "gateway"}
}

const (
	login    = "configPatches: [{match: {context: SIDECAR_INBOUND}, patch: {value: {name: login}}}]"
	webLogin = "EnvoyFilter shop/g spec: {workloadSelector: {labels: {app: web}}, " + login + "}"
)

func TestPodsOfUnenforcedGuardsAreDenied(t *testing.T) {
	const (
		service  = "Service shop/web metadata: {labels: {istio.io/use-waypoint: w}}, spec: {selector: {app: web}}"
		waypoint = "Gateway shop/w spec: {gatewayClassName: istio-waypoint}"
		atW      = "AuthorizationPolicy shop/g spec: {targetRefs: [{kind: Gateway, name: w}]}"
	)
	for _, c := range []struct {
		reason, denied string
		objects        []string
	}{
		{"a filter's selector", "web", []string{webLogin}},
		{"a filter that proxies enforce", "", []string{"EnvoyFilter shop/g apiVersion: networking.istio.io/v1alpha3, spec: {configPatches: " +
			"[{applyTo: HTTP_FILTER, patch: {operation: ADD, value: {name: a, typed_config: " +
			"{'@type': type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua, inlineCode: return}}}}]}"}},
		{"a waiver", "", []string{webLogin + ", metadata: {annotations: {isthmus.dev/waive-guard: 'true'}}"}},
		{"a root namespace's filter for sidecars", "web db", []string{"EnvoyFilter istio-system/g spec: {" + login + "}"}},
		{"another namespace", "", []string{"EnvoyFilter other/g spec: {" + login + "}"}},
		{"another root namespace", "web db", []string{
			"EnvoyFilter other/g spec: {" + login + "}", "MeshSettings isthmus-system/default spec: {rootNamespace: other}",
		}},
		{"a filter for gateways", "gateway", []string{"EnvoyFilter shop/g spec: {configPatches: [{match: {context: GATEWAY}}]}"}},
		{"Istio's telemetry", "", []string{"EnvoyFilter shop/g spec: {configPatches: [{patch: {value: {name: istio.stats}}}, " +
			"{patch: {operation: MERGE, value: {filters: [{name: istio.metadata_exchange}]}}}]}"}},
		{"a plugin", "db", []string{"WasmPlugin shop/g spec: {selector: {matchLabels: {service.istio.io/canonical-name: db}}}"}},
		{"a policy at a waypoint", "web", []string{service, waypoint, atW}},
		{"a policy at an ingress gateway", "", []string{service, "Gateway shop/w spec: {gatewayClassName: isthmus}", atW}},
		{"a policy at a Service", "web", []string{service, "RequestAuthentication shop/g spec: {targetRef: {kind: Service, name: web}}"}},
		{"a policy with a selector", "", []string{"AuthorizationPolicy shop/g spec: {selector: {matchLabels: {app: web}}}"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			guards, denied := start(t, nil, c.objects...), []string(nil)
			for _, app := range []string{"web", "db", "gateway"} {
				if err := guards.Admit(t.Context(), pod(app)); err != nil && strings.Contains(err.Error(), "/g,") {
					denied = append(denied, app)
				} else if err != nil {
					t.Errorf("%s: %v does not name the guard", c.reason, err)
				}
			}
			if got := strings.Join(denied, " "); got != c.denied {
				t.Errorf("%s: denied %q, want %q", c.reason, got, c.denied)
			}
		})
	}
}

func TestGuardsAreRequiredUnlessTurnedOff(t *testing.T) {
	missing := apierrors.NewNotFound(schema.GroupResource{}, "")
	for _, c := range []struct {
		reason, settings, warning string
		denied                    bool
		failure                   error
	}{
		{"the default", "", "denies new pods", true, nil},
		{"turned on", "requireGuards: true", "denies new pods", true, nil},
		{"turned off", "requireGuards: false", "", false, nil},
		{"no CRDs", "", "", false, missing},
		{"guards cannot be listed", "", "cannot tell", true, errors.New("forbidden")},
	} {
		synctest.Test(t, func(t *testing.T) {
			guards := start(t, c.failure, webLogin, "MeshSettings isthmus-system/default spec: {"+c.settings+"}")
			err, checks := guards.Admit(t.Context(), pod("web")), guards.Checks()
			if (err != nil) != c.denied || (len(checks) > 0) != (c.warning != "") || !strings.Contains(fmt.Sprint(checks), c.warning) {
				t.Errorf("%s: got %v and %v, want denied %t and the warning %q", c.reason, err, checks, c.denied, c.warning)
			}
		})
	}
}
