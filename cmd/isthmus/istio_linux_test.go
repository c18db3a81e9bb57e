package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/mesh"
)

type object = map[string]any

// readIstio reads an API server that has a response or a status code for each path.
func readIstio(t *testing.T, answers map[string]any, namespaces ...string) istio.Configuration {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch answer := answers[r.URL.Path].(type) {
		case nil:
			w.WriteHeader(http.StatusNotFound)
		case int:
			w.WriteHeader(answer)
		default:
			_ = json.NewEncoder(w).Encode(answer)
		}
	}))
	defer server.Close()
	useContext(t, server.URL)
	platform, err := cliConfig().Platform(command.Kubernetes{Context: "mine"})
	if err != nil {
		t.Fatal(err)
	}
	return platform.(command.IstioReader).IstioConfiguration(t.Context(), namespaces)
}

func TestIstioConfigurationIsReadOnlyInIstiosNamespace(t *testing.T) {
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
	read := func() istio.Configuration { return readIstio(t, answers) }
	list("/api/v1/configmaps", map[string]object{
		"mesh/istio-canary": {"mesh": "a"}, "mesh/istio-leader": {}, "shop/web": {"mesh": "b"},
		"mesh/istio-ca-root-cert": {"root-cert.pem": "current"}, "shop/istio-ca-root-cert": {"root-cert.pem": "stale"},
		"shop/istio":                     {"mesh": "c"},
		"isthmus-system/" + mesh.RootMap: {mesh.ControlPlaneKey: "spiffe://east.mesh.example/control-plane"},
	})
	got := read()
	if len(got.MeshConfigs) != 0 || got.Root != nil || strings.Join(got.Ignored, ",") != "ConfigMap shop/istio" {
		t.Errorf("without a named namespace: %+v", got)
	}
	got = readIstio(t, answers, "mesh")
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
	got = read()
	if got.Unlisted == nil || len(got.MeshConfigs) != 1 || got.MeshConfigs[0].Err == nil || !got.Installed || got.Settings == nil {
		t.Errorf("with few permissions: %+v", got)
	}
}
