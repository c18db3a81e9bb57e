package gatewayapi

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// The control plane reads a listener's Secret itself, so that renewals do not depend on the provisioner. For each Gateway and
// each namespace of its Secrets, the provisioner maintains a Role that lists those Secrets by name.

// Names in the Helm chart.
const (
	controlPlaneAccount = "isthmus-controlplane"
	provisionerBinding  = "isthmus-gateways"
)

var (
	rbac         = schema.GroupVersion{Group: "rbac.authorization.k8s.io", Version: "v1"}
	secretAccess = []managedKind{{"Role", rbac.WithResource("roles")}, {"RoleBinding", rbac.WithResource("rolebindings")}}
)

// roleFor returns the name of a Gateway's Roles and RoleBindings.
func roleFor(gateway *unstructured.Unstructured) string {
	sum := sha256.Sum256([]byte(gateway.GetNamespace() + "/" + gateway.GetName()))
	return fmt.Sprintf("%s-%x", nameFor(gateway.GetName()), sum[:8])
}

// gatewayOfRole is the inverse of roleFor. It returns nil if no such Gateway exists.
func (c *Provisioner) gatewayOfRole(name string) *unstructured.Unstructured {
	for _, gateway := range c.list(config.KindAPIGateway) {
		if strings.HasPrefix(name, nameFor(gateway.GetName())) && roleFor(gateway) == name {
			return gateway
		}
	}
	return nil
}

// secretNamespaces returns the namespaces that the listeners of Gateways or ListenerSets name for their Secrets.
func secretNamespaces(objects []*unstructured.Unstructured) map[string]bool {
	out := map[string]bool{}
	for _, u := range objects {
		for _, l := range field[gatewayv1.GatewaySpec](u, "spec").Listeners {
			if l.TLS == nil {
				continue
			}
			for _, ref := range l.TLS.CertificateRefs {
				if ref.Namespace != nil {
					out[string(*ref.Namespace)] = true
				}
			}
		}
	}
	return out
}

// secretsOf returns the Secrets to share for a Gateway's permitted listeners, by namespace. No list is empty, because a Role
// without names would cover all Secrets.
func (c *Provisioner) secretsOf(gateway *rule.Listen) map[string][]string {
	if !c.config.ShareSecrets || !c.manages(gateway.Object.Namespace) {
		return nil
	}
	secrets := map[string][]string{}
	for _, server := range gateway.Servers {
		if server.TLS == nil {
			continue
		}
		for _, credential := range server.TLS.Credentials {
			namespace, name, _ := strings.Cut(credential, "/")
			if name != "" && namespace != mesh.SystemNamespace && c.manages(namespace) && !slices.Contains(secrets[namespace], name) {
				secrets[namespace] = append(secrets[namespace], name)
			}
		}
	}
	return secrets
}

// shareSecrets applies a Gateway's Roles and RoleBindings.
func (c *Provisioner) shareSecrets(ctx context.Context, gateway *unstructured.Unstructured, secrets map[string][]string) error {
	var failure error
	var owner *unstructured.Unstructured
	for _, namespace := range slices.Sorted(maps.Keys(secrets)) {
		var err error
		if owner == nil || len(c.config.Namespaces) > 0 { // otherwise one binding serves all namespaces
			owner, err = c.binding(ctx, namespace)
		}
		if err == nil {
			err = c.applyAll(ctx, secretAccess, roleObjects(namespace, roleFor(gateway), secrets[namespace], owner), owner)
		}
		failure = worse(failure, err)
	}
	return failure
}

// binding returns the binding that gives the provisioner its permissions in a namespace. It owns the Roles there, so
// Kubernetes deletes them when the provisioner no longer can. A Gateway cannot own objects in other namespaces.
func (c *Provisioner) binding(ctx context.Context, namespace string) (*unstructured.Unstructured, error) {
	resource := rbac.WithResource("rolebindings")
	if len(c.config.Namespaces) == 0 {
		resource, namespace = rbac.WithResource("clusterrolebindings"), ""
	}
	found, err := c.client.Resource(resource).Namespace(namespace).Get(ctx, provisionerBinding, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("read the provisioner's role binding: %w", err)
	}
	return found, nil
}

func roleObjects(namespace, name string, secrets []string, owner *unstructured.Unstructured) map[string]object {
	var names []any
	for _, secret := range secrets {
		names = append(names, secret)
	}
	metadata := object{
		"name": name, "namespace": namespace, "labels": object{labelManaged: managedBy}, "ownerReferences": ownedBy(owner),
	}
	read := object{"apiGroups": []any{""}, "resources": []any{"secrets"}, "resourceNames": names, "verbs": []any{"list", "watch"}}
	return map[string]object{
		"Role": {"apiVersion": rbac.String(), "kind": "Role", "metadata": metadata, "rules": []any{read}},
		"RoleBinding": {
			"apiVersion": rbac.String(), "kind": "RoleBinding", "metadata": metadata,
			"roleRef":  object{"apiGroup": rbac.Group, "kind": "Role", "name": name},
			"subjects": []any{object{"kind": "ServiceAccount", "name": controlPlaneAccount, "namespace": mesh.SystemNamespace}},
		},
	}
}

// withdrawSecrets deletes one of the provisioner's Roles or RoleBindings, unless its Gateway needs it.
func (c *Provisioner) withdrawSecrets(ctx context.Context, resource schema.GroupVersionResource, role *unstructured.Unstructured) error {
	if owner := metav1.GetControllerOf(role); owner == nil || owner.Name != provisionerBinding {
		return nil
	}
	if gateway := c.gatewayOfRole(role.GetName()); gateway != nil {
		p, err := c.planFor(gateway)
		if p.istiod {
			err = c.awaitIstiod(ctx, gateway)
		}
		if err != nil || p.frozen || len(p.secrets[role.GetNamespace()]) > 0 {
			return err
		}
	}
	return c.remove(ctx, resource, role)
}
