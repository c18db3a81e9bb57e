package config

import (
	"reflect"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func decodeGroup(spec string) ([]Object, []mesh.Finding) {
	return Decode([]File{{Name: "g.yaml", Data: []byte("{apiVersion: networking.istio.io/v1, kind: WorkloadGroup, metadata: {name: g}, spec: " + spec + "}")}}, "shop")
}

func TestWorkloadGroupOf(t *testing.T) {
	objects, findings := decodeGroup(`{metadata: {labels: {app: ratings, tier: vm}}, probe: {httpGet: {path: /ready, port: 8080}},
		template: {serviceAccount: ratings, network: vms, locality: eu/a, weight: 3, labels: {app: old, version: v1}, ports: {http: 8080, grpc: 9090}}}`)
	if len(objects) != 1 || len(findings) > 0 || objects[0].Value != nil {
		t.Fatalf("objects %v, findings %v; want one without a value or findings", objects, findings)
	}
	want := WorkloadGroup{
		Account: "ratings", Labels: map[string]string{"app": "ratings", "tier": "vm", "version": "v1"},
		Ports: map[string]uint32{"http": 8080, "grpc": 9090}, Locality: "eu/a", Weight: 3, Probe: "http:/ready",
	}
	if got, err := WorkloadGroupOf(objects[0]); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	stored := Object{Kind: KindWorkloadGroup, Namespace: "shop", Name: "g", JSON: []byte(`{"apiVersion":"networking.istio.io/v1","kind":"WorkloadGroup","metadata":{"name":"g"},"spec":{"template":{"weight":99999}}}`)}
	if _, err := WorkloadGroupOf(stored); err == nil || !strings.Contains(err.Error(), "WorkloadGroup shop/g is invalid: spec.template.weight") {
		t.Errorf("an invalid group gives %v", err)
	}
	if _, err := WorkloadGroupOf(Object{Kind: KindService}); err == nil {
		t.Error("a Service is read as a group")
	}
}

func TestWorkloadGroupFindings(t *testing.T) {
	const probe = "{template: {}, probe: "
	for spec, want := range map[string]string{ // the probe, and each finding's level and path
		"{template: {}}":                                  "",
		"{}":                                              "error spec.template",
		"{template: {address: 10.0.0.1}}":                 "error spec.template.address",
		"{template: {serviceAccount: 'A B'}}":             "error spec.template.serviceAccount",
		"{template: {ports: {http: 70000}}}":              "error spec.template.ports.http",
		"{template: {}, metadata: {annotations: {a: b}}}": "info spec.metadata.annotations",
		probe + "{tcpSocket: {port: 5432}}}":              "tcp",
		probe + "{tcpSocket: {port: 5432, host: db}}}":    "tcp warning spec.probe.tcpSocket.host",
		probe + "{httpGet: {port: 80}}}":                  "http:/",
		probe + "{httpGet: {port: 80, path: up, host: 127.0.0.1}, periodSeconds: 5}}":   "http:/up info spec.probe",
		probe + "{httpGet: {port: 80, path: '/a b'}}}":                                  "error spec.probe.httpGet.path",
		probe + "{httpGet: {port: 80, scheme: HTTPS}}}":                                 "tcp warning spec.probe.httpGet.scheme",
		probe + "{httpGet: {port: 80, httpHeaders: [{name: a, value: b}]}}}":            "tcp warning spec.probe.httpGet.httpHeaders",
		probe + "{exec: {command: [pg_isready]}}}":                                      "tcp warning spec.probe.exec",
		probe + "{grpc: {port: 9090}}}":                                                 "tcp warning spec.probe.grpc",
		"{template: {ports: {http: 80}}, probe: {httpGet: {port: 81}}}":                 "tcp warning spec.probe.httpGet.port",
		"{template: {ports: {http: 80, http-admin: 81}}, probe: {httpGet: {port: 81}}}": "tcp warning spec.probe.httpGet.port",
	} {
		objects, findings := decodeGroup(spec)
		var got []string
		for _, o := range objects {
			group, err := WorkloadGroupOf(o)
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, group.Probe)
		}
		for _, f := range findings {
			got = append(got, string(f.Level), f.Path)
		}
		if got := strings.TrimSpace(strings.Join(got, " ")); got != want {
			t.Errorf("%s: got %q, want %q", spec, got, want)
		}
	}
}

func TestWorkloadEntryHasSidecarAsInIstio(t *testing.T) {
	for _, c := range []struct {
		meta, spec string
		bare       bool
		uid        string
	}{
		{bare: true},
		{spec: `,"serviceAccount":"db"`},
		{spec: `,"labels":{"security.istio.io/tlsMode":"istio"}`},
		{spec: `,"serviceAccount":"db","labels":{"security.istio.io/tlsMode":"disabled"}`, bare: true},
		{meta: `,"labels":{"security.istio.io/tlsMode":"disabled"}`, spec: `,"labels":{"security.istio.io/tlsMode":"istio"}`, bare: true},
		{meta: `,"annotations":{"isthmus.dev/proxy":"sidecar"}`, spec: `,"labels":{"security.istio.io/tlsMode":"disabled"}`},
		{meta: `,"annotations":{"isthmus.dev/enrollment":"e1","isthmus.dev/machine":"vm1","isthmus.dev/proxy":"sidecar"}`, uid: "e1"},
	} {
		o := Object{Kind: KindWorkloadEntry, Namespace: "shop", Name: "w", JSON: []byte(
			`{"apiVersion":"networking.istio.io/v1","kind":"WorkloadEntry","metadata":{"name":"w"` + c.meta + `},"spec":{"address":"10.0.0.1"` + c.spec + `}}`)}
		value, findings := Compile(o)
		w, _ := value.(*mesh.Workload)
		unregistered := !c.bare && !strings.Contains(c.meta, AnnotationProxy)
		if warned := len(findings) == 1 && findings[0].Code == mesh.CodeEntryUnregistered; warned != unregistered || len(findings) > 0 && !warned {
			t.Errorf("%s: findings %v", o.JSON, findings)
		}
		if w == nil || w.Bare != c.bare || w.UID != c.uid || !w.Ready {
			t.Errorf("%s: %+v, findings %v; want bare %t and UID %q", o.JSON, w, findings, c.bare, c.uid)
		}
		if fast, ok := new(Compiler).instance(o); ok && !reflect.DeepEqual(fast, w) || !ok && c.uid != "" {
			t.Errorf("%s: the fast path gives %+v, want %+v", o.JSON, fast, w)
		}
	}
}
