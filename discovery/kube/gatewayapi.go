package kube

import (
	"context"
	"maps"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/discovery/kube/apiserver"
	"isthmus.dev/isthmus/mesh"
	table "isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule"
)

// The cluster-scoped resources that decide which Gateways are ours and which routes they admit. Namespaces also
// carry [mesh.AnnotationGlobal].
var (
	gatewayClassResource = schema.GroupResource{Group: "gateway.networking.k8s.io", Resource: "gatewayclasses"}
	namespaceResource    = schema.GroupResource{Resource: "namespaces"}
)

func isGatewayContext(r schema.GroupResource) bool {
	return r == gatewayClassResource || r == namespaceResource
}

// gatewayContext returns those resources; GatewayClasses only if the cluster serves the Gateway API's Gateways.
func gatewayContext(served []schema.GroupVersionResource) []schema.GroupVersionResource {
	i := slices.IndexFunc(served, func(r schema.GroupVersionResource) bool {
		kind, _ := usedKind(r.GroupResource())
		return kind.Name == config.KindAPIGateway
	})
	if i < 0 {
		return []schema.GroupVersionResource{namespaceResource.WithVersion("v1")}
	}
	return []schema.GroupVersionResource{gatewayClassResource.WithVersion(served[i].Version), namespaceResource.WithVersion("v1")}
}

// watchedResources returns the configuration resources and the gateway context, as far as the cluster serves them.
// The Gateway CRD can exist without the GatewayClass CRD, and start-up must not wait for a list of the latter.
func (c *Client) watchedResources(ctx context.Context) ([]schema.GroupVersionResource, error) {
	served, err := c.discovery.resources(ctx)
	if err != nil {
		return nil, err
	}
	for _, r := range gatewayContext(served) {
		if r.GroupResource() == gatewayClassResource {
			if ok, err := c.discovery.Serves(ctx, r); err != nil {
				return nil, err
			} else if !ok {
				continue
			}
		}
		served = append(served, r)
	}
	return served, nil
}

// contextUpdates returns the updates for a GatewayClass or a namespace. u is nil if it was deleted.
func contextUpdates(r schema.GroupVersionResource, name string, u *unstructured.Unstructured) []mesh.Update {
	class, namespace := mesh.SetGatewayClass{Name: name}, mesh.SetNamespace{Name: name}
	if u != nil {
		class.Controller, _, _ = unstructured.NestedString(u.Object, "spec", "controllerName")
		namespace.Labels = map[string]string{}
		maps.Copy(namespace.Labels, u.GetLabels())
	}
	if r.GroupResource() == gatewayClassResource {
		return []mesh.Update{class}
	}
	return []mesh.Update{namespaceSetting(name, u), namespace}
}

// namespaceSetting compiles the one annotation of a Namespace that configures the mesh, and reports mistaken keys. u may be nil.
func namespaceSetting(name string, u *unstructured.Unstructured) mesh.SetObject {
	out := mesh.SetObject{Name: mesh.ObjectName{Kind: config.KindNamespace, Namespace: name, Name: name}}
	if u == nil {
		return out
	}
	only := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "v1", "kind": config.KindNamespace}}
	only.SetName(name)
	ours := func(keys map[string]string, label bool) map[string]string {
		maps.DeleteFunc(keys, func(key, _ string) bool {
			return key != mesh.AnnotationGlobal && table.Check(config.KindNamespace, key, label) == nil
		})
		return keys
	}
	if labels, annotations := ours(u.GetLabels(), true), ours(u.GetAnnotations(), false); len(labels)+len(annotations) > 0 {
		only.SetLabels(labels)
		only.SetAnnotations(annotations)
		value, findings := compile(&config.Compiler{}, only)
		out.Value, out.Findings = value, passing(findings)
	}
	return out
}

func (s *Source) contextFeed(r schema.GroupVersionResource) *feed {
	return &feed{
		from: s.client.objects(r), kind: &unstructured.Unstructured{}, name: r.GroupResource().String(),
		set: func(object any) []mesh.Update {
			u := object.(*unstructured.Unstructured)
			return contextUpdates(r, u.GetName(), u)
		},
		drop: func(name cache.ObjectName) []mesh.Update { return contextUpdates(r, name.Name, nil) },
	}
}

// readGatewayContext lists GatewayClasses and namespaces, as far as RBAC allows.
func (c *Client) readGatewayContext(ctx context.Context, served []schema.GroupVersionResource) (out []mesh.Update, err error) {
	for _, r := range gatewayContext(served) {
		err := apiserver.EachOf(ctx, c.server.Dynamic.Resource(r), func(u *unstructured.Unstructured) error {
			out = append(out, contextUpdates(r, u.GetName(), u)...)
			return nil
		})
		if err != nil && !apierrors.IsForbidden(err) && !apierrors.IsNotFound(err) {
			return nil, c.server.Explain(err, "list "+r.Resource)
		}
	}
	return out, nil
}

// withRevision notes in a newly compiled Gateway, route or policy which generation it stands for.
func withRevision(update mesh.SetObject, u *unstructured.Unstructured) mesh.SetObject {
	if o, _ := update.Value.(*rule.Object); o != nil && (o.Route != nil || o.Gateway != nil || o.BackendTLS != nil) {
		o.Revision = rule.Revision(string(u.GetUID()), u.GetGeneration())
	}
	return update
}
