package kube

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"path"
	"strconv"
	"strings"
	"sync"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/discovery/kube/apiserver/apiservertest"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// entryServer stores objects by name, with resource versions.
type entryServer struct {
	mu      sync.Mutex
	objects map[string]*unstructured.Unstructured
	version int
	refusal *apierrors.StatusError // of the next write
}

func (s *entryServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	name, u := path.Base(r.URL.Path), &unstructured.Unstructured{}
	var err *apierrors.StatusError
	switch {
	case r.Method != http.MethodGet && s.refusal != nil:
		err, s.refusal = s.refusal, nil
	case r.Method == http.MethodPost || r.Method == http.MethodPut:
		_ = json.NewDecoder(r.Body).Decode(u)
		if !r.URL.Query().Has("dryRun") {
			s.version++
			u.SetResourceVersion(strconv.Itoa(s.version))
			s.objects[u.GetName()] = u
		}
	case s.objects[name] == nil:
		err = apierrors.NewNotFound(schema.GroupResource{Resource: "workloadentries"}, name)
	default:
		if u = s.objects[name]; r.Method == http.MethodDelete {
			delete(s.objects, name)
		}
	}
	if err != nil {
		err.ErrStatus.Kind, err.ErrStatus.APIVersion = "Status", "v1"
		w.WriteHeader(int(err.ErrStatus.Code))
		_ = json.NewEncoder(w).Encode(err.ErrStatus)
		return
	}
	_ = json.NewEncoder(w).Encode(u)
}

func newEntryRegistry(t *testing.T) (*entryServer, EntryRegistry) {
	s := &entryServer{objects: map[string]*unstructured.Unstructured{}}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	c, err := newClient(&rest.Config{Host: server.URL, QPS: -1})
	if err != nil {
		t.Fatal(err)
	}
	return s, c.EntryRegistry()
}

func entryChange(name, annotations string, expect int64) config.Change {
	return config.Change{Name: entryObject(mesh.WorkloadName{Namespace: "shop", Name: name}), Expect: expect, JSON: []byte(
		`{"apiVersion":"networking.istio.io/v1","kind":"WorkloadEntry","metadata":{"annotations":{` + annotations + `}},"spec":{"address":"192.0.2.1"}}`)}
}

func TestEntryRegistryHonoursExpectedVersions(t *testing.T) {
	s, r := newEntryRegistry(t)
	if versions, err := r.Commit(t.Context(), entryChange("vm", `"old":"1"`, config.Absent)); err != nil || versions[0] != 1 {
		t.Fatalf("create: %v, %v", versions, err)
	}
	for _, changes := range [][]config.Change{
		{entryChange("vm", "", config.Absent)}, {entryChange("vm", "", 7)}, {entryChange("absent", "", 1)},
		{entryChange("first", "", config.Absent), entryChange("vm", "", 7)},
	} {
		_, err := r.Commit(t.Context(), changes...)
		if _, ok := errors.AsType[*config.ConflictError](err); !ok || s.version != 1 {
			t.Errorf("%v: %v after %d writes, want a conflict and no write", changes, err, s.version-1)
		}
	}
	s.objects["vm"].SetFinalizers([]string{"example.com/keep"})
	s.refusal = apierrors.NewConflict(schema.GroupResource{}, "vm", errors.New("the status was written"))
	if versions, err := r.Commit(t.Context(), entryChange("vm", `"new":"1"`, config.AnyVersion)); err != nil || versions[0] != 2 {
		t.Fatalf("update: %v, %v", versions, err)
	}
	if u := s.objects["vm"]; len(u.GetAnnotations()) != 1 || u.GetAnnotations()["new"] == "" || len(u.GetFinalizers()) != 1 {
		t.Errorf("want the new annotations and the old finalizers: %v", u)
	}
	name := entryChange("vm", "", 0).Name
	if _, ok := errors.AsType[*config.ConflictError](r.Delete(t.Context(), name, 1)); !ok {
		t.Error("a deletion ignores the expected version")
	}
	if first, second := r.Delete(t.Context(), name, 2), r.Delete(t.Context(), name, config.AnyVersion); first != nil || !errors.Is(second, config.ErrNotFound) {
		t.Errorf("deleting twice: %v, %v", first, second)
	}
}

func TestEntryRegistryExplainsRefusals(t *testing.T) {
	s, r := newEntryRegistry(t)
	service := config.Change{Name: mesh.ObjectName{Kind: config.KindService, Namespace: "shop", Name: "billing"}, JSON: []byte("{}")}
	if _, err := r.Commit(t.Context(), entryChange("vm", "", config.Absent), service); !strings.Contains(hint.Of(err), "apply the Service with kubectl") || s.version != 0 {
		t.Errorf("a Service: %v after %d writes", err, s.version)
	}
	for want, refusal := range map[string]*apierrors.StatusError{
		"machines.enabled=true":         apierrors.NewForbidden(schema.GroupResource{}, "vm", errors.New("RBAC")),
		"kubectl create namespace shop": apierrors.NewNotFound(schema.GroupResource{Resource: "namespaces"}, "shop"),
	} {
		s.refusal = refusal
		if _, err := r.Commit(t.Context(), entryChange("vm", "", config.Absent)); !strings.Contains(hint.Of(err), want) {
			t.Errorf("got %v with hint %q, want %q", err, hint.Of(err), want)
		}
	}
}

func TestMachineAddress(t *testing.T) {
	const service, port = "v1 Service isthmus-system/isthmus-machines ", "ports: [{port: 15012}]"
	for document, want := range map[string]string{
		"v1 Namespace shop": "machines.enabled=true",
		service + "spec: {type: LoadBalancer, " + port + "}":                                                       "machines.type=NodePort",
		service + "spec: {type: LoadBalancer, " + port + "}, status: {loadBalancer: {ingress: [{ip: 192.0.2.9}]}}": "192.0.2.9:15012",
		service + "spec: {type: ClusterIP, " + port + "}":                                                          "machines.address",
		service + "metadata: annotations: {isthmus.dev/addresses: 'mesh.example.com:443'}; spec: {}":               "mesh.example.com:443",
	} {
		_, c := newServer(t, apiservertest.Documents(document))
		if address, err := c.MachineAddress(t.Context()); !strings.Contains(address+hint.Of(err), want) {
			t.Errorf("%s: %q, %v; want %q", document, address, err, want)
		}
	}
}
