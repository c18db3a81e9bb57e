package kube

import (
	"net/http"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/istioinstall"
	"isthmus.dev/isthmus/mesh"
)

func TestIstioConfigurationIsFoundInAnyNamespace(t *testing.T) {
	answers := map[string]any{}
	list := func(path string, maps map[string]object) {
		var items []object
		for name, data := range maps {
			namespace, name, _ := strings.Cut(name, "/")
			meta := object{"namespace": namespace, "name": name}
			items = append(items, object{"metadata": meta})
			answers["/api/v1/namespaces/"+namespace+"/configmaps/"+name] = object{"apiVersion": "v1", "kind": "ConfigMap", "data": data}
		}
		answers[path] = object{"apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadataList", "items": items}
	}
	read := func() istioinstall.Configuration {
		c, err := Open(serve(t, answers))
		if err != nil {
			t.Fatal(err)
		}
		return c.IstioConfiguration(t.Context())
	}
	list("/api/v1/configmaps", map[string]object{
		"mesh/istio-canary": {"mesh": "a"}, "mesh/istio-leader": {}, "shop/web": {"mesh": "b"},
		"mesh/istio-ca-root-cert": {"root-cert.pem": "current"}, "shop/istio-ca-root-cert": {"root-cert.pem": "stale"},
		"isthmus-system/" + mesh.RootMap: {mesh.ControlPlaneKey: "spiffe://east.mesh.example/control-plane"},
	})
	got := read()
	if len(got.MeshConfigs) != 1 || got.MeshConfigs[0].Text != "a" || got.Root.Text != "current" || got.TrustDomain != "east.mesh.example" ||
		got.Installed || got.Settings != nil || got.Unlisted != nil || got.SettingsErr != nil {
		t.Errorf("without Isthmus's objects: %+v", got)
	}

	kind, _ := config.KindNamed(config.KindMeshSettings)
	for version, resource := range map[string][3]string{
		kind.APIVersion(): {kind.Name, "meshsettings", "default"}, "apps/v1": {"Deployment", "deployments", "isthmus-controlplane"},
	} {
		answers["/apis/"+version] = object{"resources": []object{{"kind": resource[0], "name": resource[1], "namespaced": true}}}
		answers["/apis/"+version+"/namespaces/isthmus-system/"+resource[1]+"/"+resource[2]] = object{"apiVersion": version, "kind": resource[0]}
	}
	answers["/api/v1/configmaps"] = http.StatusForbidden
	list("/api/v1/namespaces/istio-system/configmaps", map[string]object{"istio-system/istio": {}})
	answers["/api/v1/namespaces/istio-system/configmaps/istio"] = http.StatusForbidden
	if got = read(); got.Unlisted == nil || len(got.MeshConfigs) != 1 || got.MeshConfigs[0].Err == nil || !got.Installed || got.Settings == nil {
		t.Errorf("with few permissions: %+v", got)
	}
}

func TestMigrationRoleOfPods(t *testing.T) {
	const ours, istios = "spec: {initContainers: [{name: isthmus-proxy}]}", "spec: {containers: [{name: istio-proxy, args: [proxy, "
	for text, want := range map[string]istioinstall.Role{
		"spec: {containers: [{name: app}]}":                                istioinstall.None,
		"spec: {initContainers: [{name: istio-proxy}]}":                    istioinstall.IstioSidecar,
		istios + "sidecar]}]}, status: {phase: Failed}":                    istioinstall.None,
		istios + "ztunnel]}]}":                                             istioinstall.None,
		istios + "router]}]}":                                              istioinstall.IstioIngress,
		istios + "router]}]}, metadata: {labels: {istio: egressgateway}}":  istioinstall.IstioEgress,
		"metadata: {annotations: {ambient.istio.io/redirection: enabled}}": istioinstall.IstioAmbient,
		"metadata: {labels: {app: istiod}}":                                istioinstall.Istiod,
		ours:                                                               istioinstall.IsthmusUnlabelled,
		ours + ", metadata: {labels: {security.istio.io/tlsMode: istio}}":  istioinstall.Isthmus,
	} {
		var pod corev1.Pod
		if err := yaml.Unmarshal([]byte("{"+text+"}"), &pod); err != nil {
			t.Fatal(err)
		}
		if got := migrationRole(&pod); got != want {
			t.Errorf("%s: role %d, want %d", text, got, want)
		}
	}
}
