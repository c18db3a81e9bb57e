package kube

import (
	"net/http"
	"testing"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// readable is an API server with a Service, a VirtualService, three pods and their EndpointSlice, in one namespace or in all.
func readable(in string) map[string]any {
	list := func(version, kind string, items ...object) object {
		return object{"apiVersion": version, "kind": kind + "List", "items": items}
	}
	pod := func(name, container string) object {
		return object{"metadata": object{"namespace": "shop", "name": name}, "spec": object{"containers": []object{{"name": container}}}}
	}
	service := named("Service", "web")
	service["spec"] = object{"clusterIP": "10.96.0.9", "ports": []object{
		{"name": "a", "port": 80, "appProtocol": "htp"}, {"name": "b", "port": 53, "protocol": "UDP"},
	}}
	route := object{
		"apiVersion": "networking.istio.io/v1", "kind": "VirtualService", "metadata": object{"namespace": "shop", "name": "web", "generation": 2},
		"spec": object{"hosts": []string{"web"}, "http": []object{{"directResponse": object{"status": 200}}}},
		"status": object{"conditions": []object{
			{"type": "isthmus.dev/Accepted", "observedGeneration": 2, "message": "ISM0203 spec.hosts[0]: a; b (c); ISM0290 : d"},
			{"type": "outdated", "observedGeneration": 1, "message": "ISM0204 spec: e"},
			{"type": "another controller's", "observedGeneration": 2, "message": "all is well"},
		}},
	}
	answers := apis()
	answers["/api/v1"+in+"/services"] = page("", service)
	answers["/apis/networking.istio.io/v1"+in+"/virtualservices"] = page("", route)
	answers["/apis/networking.istio.io/v1alpha3"+in+"/envoyfilters"] = page("")
	answers["/api/v1"+in+"/pods"] = list("v1", "Pod", pod("ours", mesh.SidecarContainer), pod("istios", istioProxy), pod("bare", "app"))
	answers["/apis/discovery.k8s.io/v1"+in+"/endpointslices"] = list("discovery.k8s.io/v1", "EndpointSlice", object{
		"metadata":    object{"namespace": "shop", "name": "web-1", "labels": object{"kubernetes.io/service-name": "web"}},
		"addressType": "IPv4", "endpoints": []object{{"addresses": []string{"10.0.0.1"}}},
	})
	return answers
}

func readFrom(t *testing.T, answers map[string]any, namespace string) (*Contents, error) {
	t.Helper()
	c, err := Open(serve(t, answers))
	if err != nil {
		t.Fatal(err)
	}
	return readCluster(t.Context(), c, namespace)
}

func TestReadHasWhatAControlPlaneSees(t *testing.T) {
	got, err := readFrom(t, readable(""), "shop")
	if err != nil {
		t.Fatal(err)
	}
	if got.Objects != 2 || got.Namespace != "" || got.NoPods {
		t.Errorf("got %+v, want 2 objects and the pods of all namespaces", got)
	}
	bare, endpoints := map[string]bool{}, 0
	var codes []string
	for _, u := range got.Updates {
		switch u := u.(type) {
		case mesh.SetWorkload:
			bare[u.Workload.Name.Name] = u.Workload.Bare
		case mesh.SetEndpoints:
			endpoints += len(u.Endpoints)
		case mesh.SetObject:
			for _, f := range u.Findings {
				codes = append(codes, f.Code)
			}
		}
	}
	if diff := cmp.Diff(map[string]bool{"ours": false, "istios": false, "bare": true}, bare); diff != "" || endpoints != 1 {
		t.Errorf("%d endpoints, want 1; pods without a sidecar (-want +got):\n%s", endpoints, diff)
	}
	if diff := cmp.Diff([]string{mesh.CodeProtocol}, codes); diff != "" {
		t.Errorf("findings about single objects (-want +got):\n%s", diff)
	}
	want := []mesh.Finding{
		{Code: "ISM0203", Level: mesh.LevelWarning, Object: "VirtualService shop/web", Path: "spec.hosts[0]", Message: "the control plane reports: a; b (c)"},
		{Code: "ISM0290", Level: mesh.LevelWarning, Object: "VirtualService shop/web", Message: "the control plane reports: d"},
	}
	if diff := cmp.Diff(want, got.Reported); diff != "" {
		t.Errorf("findings in the status (-want +got):\n%s", diff)
	}
}

func TestReadUsesWhatRBACAllows(t *testing.T) {
	answers := readable("/namespaces/shop")
	answers["/api/v1/services"] = http.StatusForbidden
	if got, err := readFrom(t, answers, "shop"); err != nil || got.Namespace != "shop" || got.Objects != 2 || got.NoPods {
		t.Errorf("one namespace: %+v, %v", got, err)
	}
	if _, err := readFrom(t, answers, ""); hint.CodeOf(err) != "not_allowed" {
		t.Errorf("all namespaces: %v, want not_allowed", err)
	}
	answers = readable("")
	answers["/api/v1/pods"] = http.StatusForbidden
	if got, err := readFrom(t, answers, ""); err != nil || !got.NoPods || got.Objects != 2 {
		t.Errorf("no pods: %+v, %v", got, err)
	}
}
