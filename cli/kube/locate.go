package kube

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

var errKindNotServed = errors.New("the API server does not serve this kind")

// resourceOf asks API discovery for the resource of a kind. Guessing the plural fails for kinds such as
// NetworkAttachmentDefinition and SecurityContextConstraints.
func (c *Client) resourceOf(ctx context.Context, kind schema.GroupVersionKind) (metav1.APIResource, error) {
	if cached, ok := c.kinds.Load(kind); ok {
		return cached.(metav1.APIResource), nil
	}
	root := "/apis"
	if kind.Group == "" {
		root = "/api"
	}
	var served metav1.APIResourceList
	if err := c.server.Read(ctx, path.Join(root, kind.Group, kind.Version), &served); err != nil && !apierrors.IsNotFound(err) {
		return metav1.APIResource{}, err
	}
	for _, r := range served.APIResources {
		if !strings.Contains(r.Name, "/") { // a subresource
			c.kinds.Store(kind.GroupVersion().WithKind(r.Kind), r)
		}
	}
	if found, ok := c.kinds.Load(kind); ok {
		return found.(metav1.APIResource), nil
	}
	return metav1.APIResource{}, hint.Wrap(hint.Code(fmt.Errorf("%s %s: %w", kind.GroupVersion(), kind.Kind, errKindNotServed), "no_definition"),
		"install the CRD of that kind, or turn off the Helm value that enables it")
}

// locate returns the API for an object. Like Helm, it puts a namespaced object that names no namespace into the release's namespace.
func (c *Client) locate(ctx context.Context, u *unstructured.Unstructured) (dynamic.ResourceInterface, error) {
	resource, err := c.resourceOf(ctx, u.GroupVersionKind())
	if err != nil {
		return nil, err
	}
	api := c.server.Dynamic.Resource(u.GroupVersionKind().GroupVersion().WithResource(resource.Name))
	if !resource.Namespaced {
		return api, nil
	}
	if u.GetNamespace() == "" {
		return api.Namespace(mesh.SystemNamespace), nil
	}
	return api.Namespace(u.GetNamespace()), nil
}

// live returns the stored version of an object, or nil if it does not exist.
func (c *Client) live(ctx context.Context, u *unstructured.Unstructured) (*unstructured.Unstructured, error) {
	api, err := c.locate(ctx, u)
	var found *unstructured.Unstructured
	if err == nil {
		found, err = api.Get(ctx, u.GetName(), metav1.GetOptions{})
	}
	if apierrors.IsNotFound(err) || errors.Is(err, errKindNotServed) {
		return nil, nil
	} else if err != nil {
		return nil, c.server.Explain(err, "get "+nameOf(u))
	}
	return found, nil
}

// Object returns an object as decoded JSON, or nil if it does not exist.
func (c *Client) Object(ctx context.Context, apiVersion, kind, namespace, name string) (map[string]any, error) {
	found, err := c.live(ctx, reference{apiVersion, kind, namespace, name}.object())
	if found == nil {
		return nil, err
	}
	return found.Object, nil
}

// reference names an object.
type reference struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Namespace  string `json:"namespace,omitempty"`
	Name       string `json:"name"`
}

func referenceTo(u *unstructured.Unstructured) reference {
	return reference{u.GetAPIVersion(), u.GetKind(), u.GetNamespace(), u.GetName()}
}

func (r reference) object() *unstructured.Unstructured {
	u := &unstructured.Unstructured{}
	u.SetAPIVersion(r.APIVersion)
	u.SetKind(r.Kind)
	u.SetNamespace(r.Namespace)
	u.SetName(r.Name)
	return u
}

// same reports whether two references name one object, possibly in different versions of its API.
func (r reference) same(other reference) bool {
	kind := func(r reference) schema.GroupKind {
		return schema.FromAPIVersionAndKind(r.APIVersion, r.Kind).GroupKind()
	}
	namespace := func(r reference) string {
		if r.Namespace == mesh.SystemNamespace {
			return "" // see locate
		}
		return r.Namespace
	}
	return r.Name == other.Name && kind(r) == kind(other) && namespace(r) == namespace(other)
}

// allowed reports whether the client may perform a request.
func (c *Client) allowed(ctx context.Context, verb string, resource schema.GroupResource, namespace string) (bool, error) {
	return c.may(ctx, namespace, map[string]any{"verb": verb, "group": resource.Group, "resource": resource.Resource})
}

// may is allowed for any resourceAttributes of a SelfSubjectAccessReview.
func (c *Client) may(ctx context.Context, namespace string, attributes map[string]any) (bool, error) {
	attributes["namespace"] = namespace
	reviews := c.server.Dynamic.Resource(schema.GroupVersionResource{Group: "authorization.k8s.io", Version: "v1", Resource: "selfsubjectaccessreviews"})
	review, err := reviews.Create(ctx, &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview", "spec": map[string]any{"resourceAttributes": attributes},
	}}, metav1.CreateOptions{})
	if err != nil {
		return false, c.server.Explain(err, "check your RBAC permissions")
	}
	allowed, _, _ := unstructured.NestedBool(review.Object, "status", "allowed")
	return allowed, nil
}
