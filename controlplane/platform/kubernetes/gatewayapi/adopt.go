package gatewayapi

import (
	"context"
	"errors"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/rule/istiotrust"
)

const (
	istioClass      = istiotrust.GatewayClass
	istioController = istiotrust.GatewayController
	// istiodDeployment and istiodPod name the caches of the objects that istiodSelector selects.
	istiodDeployment, istiodPod = "istiod Deployment", "istiod Pod"
	istiodSelector              = "app=istiod"
)

var errNotAdopted = errors.New("the class istio is not adopted")

func istiodSources() []source {
	return []source{
		sourceOf(scope{kind: istiodDeployment}, appsv1.SchemeGroupVersion.WithResource("deployments"), istiodSelector),
		sourceOf(scope{kind: istiodPod}, corev1.SchemeGroupVersion.WithResource("pods"), istiodSelector),
	}
}

// adoptable reports whether the class istio is to become ours: it is Istio's, or missing.
func (c *Provisioner) adoptable() bool {
	class, w := c.cached(classKind, "", istioClass)
	return c.config.AdoptIstioClass && w != nil &&
		(class == nil || field[gatewayv1.GatewayClassSpec](class, "spec").ControllerName == istioController)
}

// istiodBlocks returns why an istiod may still manage the class, or nil. A Deployment that wants pods counts even while none is
// ready, because an outage of istiod must not start the adoption.
func (c *Provisioner) istiodBlocks() error {
	for _, kind := range []string{istiodDeployment, istiodPod} {
		if _, w := c.cached(kind, "", ""); w == nil {
			return fmt.Errorf("%w, because the provisioner cannot look for istiod; check the ClusterRole isthmus-provisioner", errNotAdopted)
		}
		var first *unstructured.Unstructured
		for _, u := range c.list(kind) {
			replicas, set, _ := unstructured.NestedInt64(u.Object, "spec", "replicas")
			phase, _, _ := unstructured.NestedString(u.Object, "status", "phase")
			runs := kind == istiodDeployment && (replicas > 0 || !set) || phase == string(corev1.PodRunning)
			if runs && (first == nil || u.GetUID() < first.GetUID()) { // a stable message causes no writes
				first = u
			}
		}
		if first != nil {
			return fmt.Errorf("%w while the %s %s/%s runs; uninstall Istio or scale istiod to 0, or unset the Helm value gatewayAPI.adoptIstioClass",
				errNotAdopted, kind, first.GetNamespace(), first.GetName())
		}
	}
	return nil
}

// adoptClass replaces Istio's GatewayClass, whose controllerName is immutable, with one of ours. Everything else follows the class,
// including an istiod that returns.
func (c *Provisioner) adoptClass(ctx context.Context, resource schema.GroupVersionResource, class *unstructured.Unstructured) error {
	if !c.adoptable() || c.istiodBlocks() != nil {
		return nil // each Gateway of the class reports why
	}
	if class != nil {
		return c.remove(ctx, resource, class) // its deletion causes the next sync
	}
	return c.createClass(ctx, resource, istioClass)
}
