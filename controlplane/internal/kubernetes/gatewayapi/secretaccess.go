package gatewayapi

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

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

// shareSecrets applies a Gateway's Roles and RoleBindings, and returns the first rejection.
func (c *Provisioner) shareSecrets(ctx context.Context, gateway *unstructured.Unstructured, secrets map[string][]string) error {
	var rejection error
	for _, namespace := range slices.Sorted(maps.Keys(secrets)) {
		owner, err := c.binding(ctx, namespace)
		if err != nil {
			c.fail(err)
			continue
		}
		desired := roleObjects(namespace, roleFor(gateway), secrets[namespace], owner)
		rejection = cmp.Or(rejection, c.applyAll(ctx, secretAccess, desired, owner))
	}
	return rejection
}

// binding returns the binding that gives the provisioner its permissions in a namespace. It owns the Roles there, so
// Kubernetes deletes them when the provisioner no longer can. A Gateway cannot own objects in other namespaces.
func (c *Provisioner) binding(ctx context.Context, namespace string) (*unstructured.Unstructured, error) {
	resource := rbac.WithResource("rolebindings")
	if len(c.config.Namespaces) == 0 {
		resource, namespace = rbac.WithResource("clusterrolebindings"), ""
	}
	if c.bindings[namespace] == nil {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		found, err := c.client.Resource(resource).Namespace(namespace).Get(ctx, provisionerBinding, metav1.GetOptions{})
		if err != nil {
			return nil, fmt.Errorf("read the provisioner's role binding: %w", err)
		}
		c.bindings[namespace] = found
	}
	return c.bindings[namespace], nil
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

// withdrawSecrets deletes the provisioner's Roles and RoleBindings that are not wanted. A name without a namespace is
// wanted in all.
func (c *Provisioner) withdrawSecrets(ctx context.Context, wanted map[types.NamespacedName]bool) {
	for _, kind := range secretAccess {
		c.removeUnless(ctx, kind, func(u *unstructured.Unstructured) bool {
			if owner := metav1.GetControllerOf(u); owner == nil || owner.Name != provisionerBinding {
				return true
			}
			return wanted[types.NamespacedName{Namespace: u.GetNamespace(), Name: u.GetName()}] ||
				wanted[types.NamespacedName{Name: u.GetName()}]
		})
	}
}
