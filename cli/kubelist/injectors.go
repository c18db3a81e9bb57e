package kubelist

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"

	"isthmus.dev/isthmus/cli/migrate"
)

// Injectors implements [migrate.InjectorReader].
func (c Client) Injectors(ctx context.Context) (migrate.Injectors, error) {
	r := &injectorReader{api: c.Dynamic(), dead: map[[2]string]bool{}}
	out := migrate.Injectors{Namespaces: map[string]migrate.Labels{}}
	out.Webhooks = slices.Concat(r.webhooks(ctx, "mutatingwebhookconfiguration"), r.webhooks(ctx, "validatingwebhookconfiguration"))
	r.each(ctx, "namespaces", "", "", func(u *unstructured.Unstructured) { out.Namespaces[u.GetName()] = u.GetLabels() })
	// Templates stand for the workloads that have no pod at the moment.
	for _, path := range [][]string{
		{"deployments.apps", "spec", "template"}, {"statefulsets.apps", "spec", "template"},
		{"cronjobs.batch", "spec", "jobTemplate", "spec", "template"}, {"pods"},
	} {
		r.each(ctx, path[0], "", "", func(u *unstructured.Unstructured) {
			found, _, _ := unstructured.NestedFieldNoCopy(u.Object, path[1:]...)
			fields, _ := found.(map[string]any)
			onHost, _, _ := unstructured.NestedBool(fields, "spec", "hostNetwork")
			phase, _, _ := unstructured.NestedString(fields, "status", "phase")
			if onHost || u.GetDeletionTimestamp() != nil || phase == string(corev1.PodSucceeded) || phase == string(corev1.PodFailed) {
				return
			}
			pod := unstructured.Unstructured{Object: fields}
			out.Pods = append(out.Pods, migrate.InjectedPod{
				Namespace: u.GetNamespace(), Name: u.GetName(), Labels: pod.GetLabels(), Annotations: pod.GetAnnotations(),
			})
		})
	}
	return out, r.err
}

// injectorReader lists nothing after its first error.
type injectorReader struct {
	api dynamic.Interface
	// dead has the state of the webhooks' Services, by namespace and name.
	dead map[[2]string]bool
	err  error
}

func (r *injectorReader) each(ctx context.Context, resource, namespace, selector string, visit func(*unstructured.Unstructured)) {
	api := r.api.Resource(schema.ParseGroupResource(resource).WithVersion("v1")).Namespace(namespace)
	for options := (metav1.ListOptions{Limit: 500, LabelSelector: selector}); r.err == nil; {
		page, err := api.List(ctx, options)
		if err != nil {
			if !apierrors.IsNotFound(err) {
				r.err = fmt.Errorf("list %s: %w", resource, err)
			}
			return
		}
		for i := range page.Items {
			visit(&page.Items[i])
		}
		if options.Continue = page.GetContinue(); options.Continue == "" {
			return
		}
	}
}

func (r *injectorReader) webhooks(ctx context.Context, kind string) (out []migrate.Webhook) {
	r.each(ctx, kind+"s."+admissionv1.GroupName, "", "", func(u *unstructured.Unstructured) {
		var config admissionv1.MutatingWebhookConfiguration // the other kind has a subset of its fields
		r.err = cmp.Or(r.err, runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, &config))
		for _, hook := range config.Webhooks {
			w := migrate.Webhook{Mesh: migrate.Istio, Object: kind + "/" + config.Name}
			switch {
			case strings.HasSuffix(hook.Name, ".inject.isthmus.dev"):
				w.Mesh, w.Injects = migrate.Isthmus, r.selects(hook)
			case strings.HasSuffix(hook.Name, "sidecar-injector.istio.io"):
				w.Injects = r.selects(hook)
			case !strings.HasSuffix(hook.Name, "validation.istio.io"):
				continue
			}
			w.Dead, w.FailsOpen = r.isDead(ctx, hook.ClientConfig.Service), hook.FailurePolicy != nil && *hook.FailurePolicy == admissionv1.Ignore
			out = append(out, w)
		}
	})
	return out
}

func (r *injectorReader) selects(hook admissionv1.MutatingWebhook) func(namespace, pod migrate.Labels) bool {
	namespaces, badNamespaces := metav1.LabelSelectorAsSelector(cmp.Or(hook.NamespaceSelector, &metav1.LabelSelector{}))
	pods, badPods := metav1.LabelSelectorAsSelector(cmp.Or(hook.ObjectSelector, &metav1.LabelSelector{}))
	if err := cmp.Or(badNamespaces, badPods); err != nil {
		r.err = fmt.Errorf("read the selectors of webhook %s: %w", hook.Name, err)
		return nil
	}
	return func(namespace, pod migrate.Labels) bool {
		return namespaces.Matches(labels.Set(namespace)) && pods.Matches(labels.Set(pod))
	}
}

// isDead takes a server outside the cluster, behind a URL or an ExternalName Service, to be alive.
func (r *injectorReader) isDead(ctx context.Context, service *admissionv1.ServiceReference) bool {
	if service == nil {
		return false
	}
	key := [2]string{service.Namespace, service.Name}
	if dead, known := r.dead[key]; known {
		return dead
	}
	alive, selector := false, discoveryv1.LabelServiceName+"="+service.Name
	r.each(ctx, "endpointslices."+discoveryv1.GroupName, service.Namespace, selector, func(u *unstructured.Unstructured) {
		var slice discoveryv1.EndpointSlice
		r.err = cmp.Or(r.err, runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, &slice))
		for _, e := range slice.Endpoints {
			alive = alive || e.Conditions.Ready == nil || *e.Conditions.Ready
		}
	})
	if !alive {
		r.each(ctx, "services", service.Namespace, "", func(u *unstructured.Unstructured) {
			external, _, _ := unstructured.NestedString(u.Object, "spec", "externalName")
			alive = alive || u.GetName() == service.Name && external != ""
		})
	}
	r.dead[key] = !alive
	return !alive
}
