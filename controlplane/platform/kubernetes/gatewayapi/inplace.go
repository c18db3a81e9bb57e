package gatewayapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/istiotrust"
)

// A Gateway of Istio's keeps its ServiceAccount, Service and Deployment. The provisioner applies them under istiod's field
// manager, as another revision would. Its apply then removes Istio's container, and istiod's apply removes ours.

const (
	managedByIstio                    = "istio.io-gateway-controller"
	annotationName, annotationAccount = "gateway.istio.io/name-override", "gateway.istio.io/service-account"
	// keptManager owns the fields that Istio's objects had, and that do not follow from the Gateway.
	keptManager = "isthmus-kept"
)

// istioName returns the name that istiod gives a Gateway's objects by default, and whether its class is one of Istio's.
func (c *caches) istioName(gateway *unstructured.Unstructured) (string, bool) {
	name := string(field[gatewayv1.GatewaySpec](gateway, "spec").GatewayClassName)
	class, _ := c.cached(classKind, "", name)
	if class != nil && field[gatewayv1.GatewayClassSpec](class, "spec").ControllerName == istioController {
		return gateway.GetName() + "-" + name, true
	}
	return gateway.GetName() + "-" + istioClass, name == istioClass
}

// nameOf returns the name of a Gateway's Service and Deployment. Objects that we have provisioned keep theirs.
func (c *caches) nameOf(gateway *unstructured.Unstructured) string {
	provisionedAs := func(name string) bool {
		return slices.ContainsFunc(provisioned, func(p managedKind) bool {
			u, _ := c.cached(p.kind, gateway.GetNamespace(), name)
			return u != nil && metav1.IsControlledBy(u, gateway)
		})
	}
	own := nameFor(gateway.GetName())
	name, ofIstio := c.istioName(gateway)
	name = cmp.Or(gateway.GetAnnotations()[annotationName], name)
	if !provisionedAs(own) && (ofIstio || provisionedAs(name)) && len(validation.IsDNS1035Label(name)) == 0 {
		return name
	}
	return own
}

// fromIstiod reports whether istiod has written an object for a Gateway.
func fromIstiod(u, gateway *unstructured.Unstructured) bool {
	return u.GetLabels()[labelManaged] == managedByIstio &&
		slices.ContainsFunc(u.GetOwnerReferences(), func(r metav1.OwnerReference) bool { return r.UID == gateway.GetUID() })
}

// live returns an object that we or istiod have written for a Gateway, or nil. Only ours are cached.
func (c *Provisioner) live(ctx context.Context, kind string, gateway *unstructured.Unstructured) (object, error) {
	name := c.nameOf(gateway)
	u, w := c.cached(kind, gateway.GetNamespace(), name)
	var err error
	if u == nil && w != nil {
		u, err = c.client.Resource(w.Resource()).Namespace(gateway.GetNamespace()).Get(ctx, name, metav1.GetOptions{})
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("read %s %s/%s: %w", kind, gateway.GetNamespace(), name, err)
	}
	if u == nil || !fromIstiod(u, gateway) && !metav1.IsControlledBy(u, gateway) {
		return nil, nil
	}
	return u.DeepCopy().Object, nil
}

// below returns the fields at a path without copying them, or nil.
func below(o object, path ...string) object {
	for _, key := range path {
		o, _ = o[key].(object)
	}
	return o
}

// provisionInPlace applies a Gateway's objects under Istio's names. It leaves Istio's PodDisruptionBudget and autoscaler alone.
func (c *Provisioner) provisionInPlace(ctx context.Context, gateway *unstructured.Unstructured, t Template, all []rule.Listener) error {
	service, badService := c.live(ctx, "Service", gateway)
	deployment, badDeployment := c.live(ctx, "Deployment", gateway)
	if err := cmp.Or(badService, badDeployment); err != nil {
		return err
	}
	if service != nil { // the platform's defaults must not change an existing load balancer
		had := (&unstructured.Unstructured{Object: service}).GetAnnotations()
		maps.DeleteFunc(had, func(key, _ string) bool { _, isDefault := t.Annotations[key]; return !isDefault })
		t.Annotations = had
	}
	standard, _ := c.istioName(gateway)
	running, _ := below(deployment, "spec", "template", "spec")["serviceAccountName"].(string)
	account, name := cmp.Or(gateway.GetAnnotations()[annotationAccount], running, standard), c.nameOf(gateway)
	desired := t.objects(gateway, all)
	fitService(below(desired["Service"], "spec"), below(service, "spec"), gateway)
	fitDeployment(below(desired["Deployment"], "spec"), below(deployment, "spec"), gateway.GetName(), account)
	for _, o := range [][2]string{{"ServiceAccount", account}, {"Service", name}, {"Deployment", name}} {
		kind, want := o[0], &unstructured.Unstructured{Object: desired[o[0]]}
		want.SetName(o[1])
		// A gateway keeps a user's own account, but an annotation cannot give it another workload's identity.
		err := c.applyAs(ctx, istioController, kind, want, gateway)
		keepsAccount := kind == "ServiceAccount" && account == running && errors.Is(err, errTaken)
		if err != nil && !keepsAccount {
			return fmt.Errorf("apply %s %s/%s: %w", kind, want.GetNamespace(), want.GetName(), err)
		}
	}
	return nil
}

// fitService makes a Service's spec select the pods of both meshes, and retain how the live one, if any, is reached.
func fitService(want, live object, gateway *unstructured.Unstructured) {
	want["selector"] = object{mesh.LabelGatewayName: gateway.GetName()}
	if live != nil {
		if gateway.GetAnnotations()[annotationServiceType] == "" {
			want["type"] = live["type"]
		}
		delete(want, "externalTrafficPolicy")
		maps.Copy(want, pick(live, "externalTrafficPolicy", "ipFamilyPolicy"))
	}
	for _, port := range items(want, "ports") {
		if port["appProtocol"] == nil { // Istio's port names do not declare one
			port["appProtocol"], _, _ = strings.Cut(fmt.Sprint(port["name"]), "-")
		}
		maps.Copy(port, pick(samePort(live, port), "name", "targetPort", "nodePort"))
	}
}

// fitDeployment gives a Deployment's spec the immutable selector of the live one, if any, and leaves its scheduling alone.
func fitDeployment(want, live object, gateway, account string) {
	want["selector"] = object{"matchLabels": object{mesh.LabelGatewayName: gateway}}
	maps.Copy(want, pick(live, "selector"))
	labels, pod := below(want, "template", "metadata", "labels"), below(want, "template", "spec")
	labels[labelManaged] = managedByIstio // policies may select it
	maps.Copy(labels, below(want, "selector", "matchLabels"))
	pod["serviceAccountName"] = account
	delete(pod, "nodeSelector")
	delete(pod, "affinity")
}

// kept returns the fields of istiod's object that must outlast the apply of want. They come from Istio's template, or from the
// defaults of its class, such as the annotation of an internal load balancer.
func kept(live, want *unstructured.Unstructured) *unstructured.Unstructured {
	others := func(path ...string) object {
		out, ours := object{}, below(want.Object, path...)
		for key, value := range below(live.Object, path...) {
			if ours[key] == nil && key != istiotrust.RevisionLabel {
				out[key] = value
			}
		}
		return out
	}
	out := pick(live.Object, "apiVersion", "kind", "imagePullSecrets", "automountServiceAccountToken")
	metadata := pick(below(live.Object, "metadata"), "name", "namespace", "resourceVersion")
	out["metadata"], metadata["labels"], metadata["annotations"] = metadata, others("metadata", "labels"), others("metadata", "annotations")
	switch live.GetKind() {
	case "Service":
		spec, ports := others("spec"), []any{}
		for _, port := range items(below(live.Object, "spec"), "ports") {
			if samePort(below(want.Object, "spec"), port) == nil {
				ports = append(ports, port)
			}
		}
		out["spec"], spec["ports"] = spec, ports
	case "Deployment":
		had, spec := below(live.Object, "spec", "template", "spec"), pick(below(live.Object, "spec"), "replicas")
		pod := pick(had, "nodeSelector", "affinity", "tolerations", "topologySpreadConstraints", "priorityClassName", "imagePullSecrets")
		for _, container := range items(had, "containers") {
			if container["name"] == "istio-proxy" {
				pod["containers"] = []any{pick(container, "name", "resources")}
			}
		}
		out["spec"], spec["template"] = spec, object{"spec": pod, "metadata": object{
			"labels": others("spec", "template", "metadata", "labels"), "annotations": others("spec", "template", "metadata", "annotations"),
		}}
	}
	return &unstructured.Unstructured{Object: out}
}

func pick(from object, keys ...string) object {
	out := object{}
	for _, key := range keys {
		if value, ok := from[key]; ok {
			out[key] = value
		}
	}
	return out
}

func items(o object, key string) (out []object) {
	list, _ := o[key].([]any)
	for _, item := range list {
		if fields, ok := item.(object); ok {
			out = append(out, fields)
		}
	}
	return out
}

// samePort returns the port of a Service's spec that has the number and protocol of another, or nil.
func samePort(spec, port object) object {
	for _, other := range items(spec, "ports") {
		if other["port"] == port["port"] && other["protocol"] == port["protocol"] {
			return other
		}
	}
	return nil
}

// awaitIstiod returns an error while a Gateway that is istiod's again may still have pods of ours, which need their Secrets.
func (c *Provisioner) awaitIstiod(ctx context.Context, gateway *unstructured.Unstructured) error {
	fields, err := c.live(ctx, "Deployment", gateway)
	if fields == nil {
		return err
	}
	u := &unstructured.Unstructured{Object: fields}
	status := field[appsv1.DeploymentStatus](u, "status")
	if !fromIstiod(u, gateway) || status.ObservedGeneration < u.GetGeneration() || status.UpdatedReplicas < status.Replicas {
		return fmt.Errorf("istiod has not replaced the pods of Deployment %s/%s yet", u.GetNamespace(), u.GetName())
	}
	return nil
}
