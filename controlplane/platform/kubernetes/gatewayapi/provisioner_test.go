package gatewayapi

import (
	"fmt"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/tools/cache"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
)

type syncedInformer struct{ cache.SharedIndexInformer }

func (syncedInformer) HasSynced() bool { return true }

// preload fills the cache of a kind.
func (c *caches) preload(t *testing.T, kind string, objects ...*unstructured.Unstructured) {
	t.Helper()
	informer := reconcile.NewInformer(c.client, reconcile.Watch{})
	informer.SharedIndexInformer = syncedInformer{informer.SharedIndexInformer}
	for _, u := range objects {
		if err := informer.GetStore().Add(u); err != nil {
			t.Fatal(err)
		}
	}
	(*c.watches.Load())[scope{kind: kind}] = informer
}

func TestOnlyPermittedSecretsAreShared(t *testing.T) {
	gateway, update := stored(t, config.KindAPIGateway, `spec: {gatewayClassName: isthmus, listeners: [
		{name: a, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: own}]}},
		{name: b, port: 444, protocol: HTTPS, tls: {certificateRefs: [{name: granted, namespace: certs}]}},
		{name: c, port: 445, protocol: HTTPS, tls: {certificateRefs: [{name: other, namespace: certs}]}}]}`)
	grant, _ := stored(t, config.KindReferenceGrant, `spec: {to: [{group: '', kind: Secret, name: granted}],
		from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: shop}]}`)
	grant.SetNamespace("certs")
	for want, namespaces := range map[string][]string{
		"map[certs:[granted] shop:[own]]": nil, "map[shop:[own]]": {"shop"}, "map[]": {"certs"},
	} {
		c := NewProvisioner(nil, ProvisionerConfig{Namespaces: namespaces, ShareSecrets: true}, nil)
		c.preload(t, config.KindReferenceGrant, grant)
		s, err := c.link(gateway)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(c.secretsOf(s.GatewayAPI.Listen(update.Name))); got != want {
			t.Errorf("namespaces %v: shares %s, want %s", namespaces, got, want)
		}
	}
}

func TestGatewaysRollOnlyWhenInjectorsAgree(t *testing.T) {
	pod := func(name, phase, image string) *unstructured.Unstructured {
		return &unstructured.Unstructured{Object: object{
			"metadata": object{"name": name}, "status": object{"phase": phase},
			"spec": object{"containers": []any{object{"args": []any{"--proxy-image=" + image}}}},
		}}
	}
	for phase, want := range map[string]string{"Running": "", "Failed": "new"} {
		c := NewProvisioner(nil, ProvisionerConfig{}, nil)
		c.preload(t, "Pod", pod("a", phase, "old"), pod("b", "Running", "new"), pod("c", "Running", "new"))
		if got := c.injectedImage("shop"); got != want {
			t.Errorf("with an old pod in phase %s: got %q, want %q", phase, got, want)
		}
	}
}
