// Package apiservertest is an in-memory Kubernetes API server for tests.
package apiservertest

import (
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/rest"

	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/discovery/kube/apiserver"
	"isthmus.dev/isthmus/internal/yamlstream"
)

// Codecs encode and decode the core group's types, which clients send as protobuf.
var Codecs = func() serializer.CodecFactory {
	scheme := runtime.NewScheme()
	_ = corev1.AddToScheme(scheme) // an empty scheme has no conflicts
	return serializer.NewCodecFactory(scheme)
}()

// servedKinds maps API versions to KIND:RESOURCE. An exclamation mark ends a cluster-scoped resource.
var servedKinds = map[string]string{
	"v1":                              "Namespace:namespaces! ConfigMap:configmaps Secret:secrets Service:services ServiceAccount:serviceaccounts Pod:pods Event:events ResourceQuota:resourcequotas",
	"apps/v1":                         "Deployment:deployments DaemonSet:daemonsets",
	"rbac.authorization.k8s.io/v1":    "ClusterRole:clusterroles! ClusterRoleBinding:clusterrolebindings!",
	"multicluster.x-k8s.io/v1alpha1":  "ServiceImport:serviceimports",
	"gateway.networking.k8s.io/v1":    "Gateway:gateways",
	"discovery.k8s.io/v1":             "EndpointSlice:endpointslices",
	"coordination.k8s.io/v1":          "Lease:leases",
	"node.k8s.io/v1":                  "RuntimeClass:runtimeclasses!",
	"k8s.cni.cncf.io/v1":              "NetworkAttachmentDefinition:network-attachment-definitions",
	"apiextensions.k8s.io/v1":         "CustomResourceDefinition:customresourcedefinitions!",
	"admissionregistration.k8s.io/v1": "MutatingWebhookConfiguration:mutatingwebhookconfigurations!",
}

func apiPath(apiVersion string) string {
	if apiVersion == "v1" {
		return "/api/v1"
	}
	return "/apis/" + apiVersion
}

// Server is an API server without controllers. A deleted object disappears only after it was read once more.
type Server struct {
	mu      sync.Mutex
	objects map[string]*unstructured.Unstructured // by path
	log     []string                              // "write NAME", "delete NAME" or "gone NAME"

	Denied []string // verbs on pods
	// Admit may change a pod or an applied object, or return why it is rejected.
	Admit func(u *unstructured.Unstructured, dryRun bool) string
}

// New starts a server with the objects of some YAML documents, and returns a client of it.
func New(t *testing.T, documents string) (*Server, *apiserver.Client) {
	t.Helper()
	s := &Server{objects: map[string]*unstructured.Unstructured{}, Admit: func(*unstructured.Unstructured, bool) string { return "" }}
	all, err := Parse([]byte(documents))
	if err != nil {
		t.Fatal(err)
	}
	for _, u := range all {
		_, resource, _ := strings.Cut(" "+servedKinds[u.GetAPIVersion()], " "+u.GetKind()+":")
		at := apiPath(u.GetAPIVersion())
		if u.GetNamespace() != "" {
			at += "/namespaces/" + u.GetNamespace()
		}
		s.objects[path.Join(at, strings.TrimSuffix(strings.Fields(resource)[0], "!"), u.GetName())] = u
	}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	c, err := apiserver.New(&rest.Config{Host: server.URL, QPS: -1})
	if err != nil {
		t.Fatal(err)
	}
	return s, c
}

// History returns the log and clears it.
func (s *Server) History() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	text := strings.Join(s.log, "; ")
	s.log = nil
	return text
}

// Objects returns the stored objects by path.
func (s *Server) Objects() map[string]*unstructured.Unstructured {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.objects)
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	response, refusal := s.respond(r)
	w.Header().Set("Content-Type", "application/json")
	if response == nil {
		status := metav1.Status{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Status"}, Status: metav1.StatusFailure, Code: http.StatusNotFound, Reason: metav1.StatusReasonNotFound}
		if refusal != "" {
			status.Code, status.Reason, status.Message = http.StatusForbidden, metav1.StatusReasonForbidden, refusal
		}
		w.WriteHeader(int(status.Code))
		response = status
	}
	_ = json.NewEncoder(w).Encode(response)
}

func (s *Server) respond(r *http.Request) (response any, refusal string) {
	body, _ := io.ReadAll(r.Body)
	at, u := r.URL.Path, &unstructured.Unstructured{}
	switch stored := s.objects[at]; {
	case r.Method == http.MethodDelete && stored != nil:
		s.log = append(s.log, "delete "+stored.GetName())
		stored.SetDeletionTimestamp(new(metav1.Now()))
		return stored, ""
	case r.Method == http.MethodGet && stored != nil:
		if stored.GetDeletionTimestamp() != nil {
			s.log = append(s.log, "gone "+stored.GetName())
			delete(s.objects, at)
			return nil, ""
		}
		return stored, ""
	case r.Method == http.MethodGet:
		return s.list(at, r.URL.Query().Get("labelSelector")), ""
	case r.Method == http.MethodDelete:
		return nil, ""
	case strings.HasSuffix(at, "/selfsubjectaccessreviews"):
		_ = u.UnmarshalJSON(body)
		verb, _, _ := unstructured.NestedString(u.Object, "spec", "resourceAttributes", "verb")
		u.Object["status"] = map[string]any{"allowed": !slices.Contains(s.Denied, verb)}
		return u, ""
	case r.Method == http.MethodPost:
		var pod corev1.Pod
		_, _, _ = Codecs.UniversalDeserializer().Decode(body, nil, &pod)
		u.Object, _ = runtime.DefaultUnstructuredConverter.ToUnstructured(&pod)
		u.SetGroupVersionKind(corev1.SchemeGroupVersion.WithKind("Pod"))
		at = path.Join(at, u.GetName())
	default:
		_ = u.UnmarshalJSON(body)
	}
	dryRun, manager := r.URL.Query().Has("dryRun"), r.URL.Query().Get("fieldManager")
	if refusal := s.Admit(u, dryRun); refusal != "" {
		return nil, refusal
	}
	if !dryRun {
		u.SetManagedFields([]metav1.ManagedFieldsEntry{{Manager: manager}})
		if u.GetKind() == "CustomResourceDefinition" {
			u.Object["status"] = map[string]any{"conditions": []any{map[string]any{"type": "Established", "status": "True"}}}
		}
		s.objects[at] = u
		s.log = append(s.log, strings.TrimSpace("write "+u.GetName()+" "+strings.TrimPrefix(manager, installation.Manager)))
	}
	return u, ""
}

// list serves API discovery and collections, and returns nil for other paths. It ignores field selectors.
func (s *Server) list(at, selector string) any {
	selected, _ := labels.Parse(selector)
	for apiVersion, kinds := range servedKinds {
		var discovery metav1.APIResourceList
		for _, entry := range strings.Fields(kinds) {
			entry, clusterScoped := strings.CutSuffix(entry, "!")
			kind, resource, _ := strings.Cut(entry, ":")
			discovery.APIResources = append(discovery.APIResources, metav1.APIResource{Kind: kind, Name: resource, Namespaced: !clusterScoped})
			if path.Base(at) != resource {
				continue
			}
			var items []any
			for _, key := range slices.Sorted(maps.Keys(s.objects)) {
				if u := s.objects[key]; u.GetKind() == kind && (path.Dir(key) == at || path.Dir(at) == apiPath(apiVersion)) && selected.Matches(labels.Set(u.GetLabels())) {
					items = append(items, u)
				}
			}
			return map[string]any{"apiVersion": apiVersion, "kind": kind + "List", "items": items}
		}
		if at == apiPath(apiVersion) {
			return discovery
		}
	}
	return nil
}

// Documents builds objects from "APIVERSION KIND [NAMESPACE/]NAME", each optionally followed by "metadata: FIELDS; " and by more fields.
func Documents(objects ...string) string {
	var out strings.Builder
	for _, object := range objects {
		words := append(strings.SplitN(object, " ", 4), "")
		namespace, name := path.Split(words[2])
		metadata, rest := "", words[3]
		if inner, found := strings.CutPrefix(rest, "metadata: "); found {
			metadata, rest, _ = strings.Cut(inner, "; ")
		}
		out.WriteString("---\n{apiVersion: " + words[0] + ", kind: " + words[1] + ", metadata: {name: " + name + `, namespace: "` + strings.TrimSuffix(namespace, "/") + `", ` + metadata + "}, " + rest + "}\n")
	}
	return "# not JSON\n" + out.String()
}

// Parse decodes YAML documents, and omits empty ones.
func Parse(documents []byte) ([]*unstructured.Unstructured, error) {
	var all []*unstructured.Unstructured
	var reader yamlstream.Reader
	for document := range yamlstream.Split(documents) {
		text, err := reader.JSON(document)
		if err != nil {
			return nil, err
		}
		u := &unstructured.Unstructured{}
		if err := json.Unmarshal(text, &u.Object); err != nil {
			return nil, err
		}
		if len(u.Object) > 0 {
			all = append(all, u)
		}
	}
	return all, nil
}
