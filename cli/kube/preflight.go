package kube

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	registry "isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// TryInstall sends the CRDs and pods of an installation through admission control as dry runs, and changes nothing.
func (c *Client) TryInstall(ctx context.Context, documents []byte) ([]health.Check, error) {
	all, err := parse(documents)
	if err != nil {
		return nil, err
	}
	var checks []health.Check
	for _, try := range []func(context.Context, []*unstructured.Unstructured) (health.Check, error){c.tryCRDs, c.tryChartPods, c.tryRedirect} {
		check, err := try(ctx, all)
		if err != nil {
			return nil, err
		}
		checks = append(checks, check)
	}
	return checks, nil
}

func (c *Client) tryCRDs(ctx context.Context, all []*unstructured.Unstructured) (health.Check, error) {
	check := health.Check{ID: "crds", Status: health.OK, Message: "the API server accepts the CRDs"}
	var skipped []string
	for _, u := range all {
		if u.GetKind() != "CustomResourceDefinition" {
			continue
		}
		before, err := c.live(ctx, u)
		if err != nil {
			return health.Check{}, err
		}
		if !manages(before, u) {
			continue
		}
		api, err := c.locate(ctx, u)
		if err == nil {
			_, err = api.Apply(ctx, u.GetName(), labelled(u), metav1.ApplyOptions{FieldManager: installer, Force: true, DryRun: []string{metav1.DryRunAll}})
		}
		switch {
		case err == nil:
		case !rejected(err):
			return health.Check{}, c.server.Explain(err, "try "+nameOf(u))
		case !optional(u):
			return health.Check{ID: "crds", Status: health.Fail, Message: err.Error(),
				Hint: "ask a cluster administrator to run 'isthmus install --crds-only', then install with --skip-crds"}, nil
		default:
			skipped = append(skipped, u.GetName())
			check.Status, check.Hint = health.Warn, "no action is needed; isthmus install continues without them"
			check.Message = fmt.Sprintf("the API server rejects the optional CRDs %s: %v", hint.Several(skipped, 2), err)
		}
	}
	return check, nil
}

// tryChartPods tries one pod of each workload, and reports the worst result.
func (c *Client) tryChartPods(ctx context.Context, all []*unstructured.Unstructured) (health.Check, error) {
	check := health.Check{ID: "pods", Status: health.OK, Message: "admission control accepts the pods of Isthmus"}
	for _, u := range all {
		if u.GetKind() != "Deployment" && u.GetKind() != "DaemonSet" {
			continue
		}
		pod, standIn, err := c.podOf(ctx, u)
		if err != nil {
			return health.Check{}, err
		}
		if missing := c.missingPodPermission(ctx, pod.Namespace, "create"); missing != "" {
			if check.Status == health.OK {
				check.Message = "not tried in " + pod.Namespace + ": " + missing
			}
			continue
		}
		_, err = c.createPod(ctx, pod, true)
		if err == nil {
			continue
		} else if !rejected(err) {
			return health.Check{}, c.server.Explain(err, "try a pod of "+nameOf(u))
		}
		if status := judgeChartPod(err.Error(), standIn, hasPriorityQuota(all, u.GetNamespace())); status != health.OK && check.Status != health.Fail {
			check.Status, check.Hint = status, refusalHint(err.Error(), u.GetNamespace())
			check.Message = fmt.Sprintf("the pods of %s would be rejected: %v", nameOf(u), err)
		}
	}
	return check, nil
}

// podOf returns a pod of a workload that needs nothing else of the installation. If the workload's namespace does not exist yet, the pod
// is in the default namespace, which is returned as standIn: cluster-wide policies apply there too.
func (c *Client) podOf(ctx context.Context, workload *unstructured.Unstructured) (pod *corev1.Pod, standIn *unstructured.Unstructured, err error) {
	fields, _, _ := unstructured.NestedMap(workload.Object, "spec", "template")
	var template corev1.PodTemplateSpec
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(fields, &template); err != nil {
		return nil, nil, fmt.Errorf("read the pod template of %s: %w", nameOf(workload), err)
	}
	pod = &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	pod.GenerateName, pod.Namespace = workload.GetName()+"-", workload.GetNamespace()
	declineSidecar(pod)
	namespace, err := c.live(ctx, reference{"v1", "Namespace", "", pod.Namespace}.object())
	if err != nil {
		return nil, nil, err
	}
	if namespace == nil {
		pod.Namespace = metav1.NamespaceDefault
		if standIn, err = c.live(ctx, reference{"v1", "Namespace", "", pod.Namespace}.object()); err != nil {
			return nil, nil, err
		}
	}
	pod.Spec.ServiceAccountName = "" // the chart's account may not exist yet
	return pod, standIn, nil
}

// hasPriorityQuota reports whether the installation brings its own quota for priority classes, as GKE requires.
func hasPriorityQuota(all []*unstructured.Unstructured, namespace string) bool {
	return slices.ContainsFunc(all, func(u *unstructured.Unstructured) bool {
		_, scoped, _ := unstructured.NestedMap(u.Object, "spec", "scopeSelector")
		return u.GetKind() == "ResourceQuota" && u.GetNamespace() == namespace && scoped
	})
}

// judgeChartPod tells how much a rejected dry run says about the installation. standIn is nil if it ran in the real namespace.
func judgeChartPod(refusal string, standIn *unstructured.Unstructured, ownQuota bool) health.Status {
	has := func(phrases ...string) bool {
		return slices.ContainsFunc(phrases, func(phrase string) bool { return strings.Contains(refusal, phrase) })
	}
	switch {
	case has(refusedPriority) && ownQuota:
		return health.OK
	case standIn == nil && has(refusedQuotaFull): // pods that the installation replaces may free the quota
		return health.Warn
	case standIn == nil, has(refusedPriority):
		return health.Fail
	case has(refusedQuotaFull, refusedQuotaUnset, refusedLimitRange), has(refusedPodSecurity) && standIn.GetLabels()[registry.LabelPodSecurity] != "":
		return health.OK // rules of the stand-in itself
	case has(refusedPodSecurity):
		return health.Fail
	}
	return health.Warn // the policy may exempt the real namespace
}

// tryRedirect tries a pod with the privileges of the init container that redirects traffic. Unlike namespace labels, this shows
// cluster-wide Pod Security defaults and other admission policies.
func (c *Client) tryRedirect(ctx context.Context, all []*unstructured.Unstructured) (health.Check, error) {
	check := health.Check{ID: "redirect", Status: health.OK, Message: "with the CNI plugin, injected pods need no privileges"}
	if hasCNI(all) {
		return check, nil
	}
	own, err := hooksOf(all)
	if err != nil {
		return health.Check{}, err
	}
	asked, err := registry.SelectorsOf(own)
	if err != nil {
		return health.Check{}, err
	}
	check.Message = "not tried: no namespace accepts a test pod from you"
	var refused []string
	for _, namespace := range c.injectedNamespaces(ctx, asked).names {
		pod := trialPod(namespace, firstImage(all), false, trialResources())
		if _, err := c.createPod(ctx, pod, true); err != nil {
			continue
		}
		redirect := pod.Spec.Containers[0].DeepCopy()
		redirect.Name, redirect.SecurityContext.RunAsUser, redirect.SecurityContext.RunAsNonRoot = mesh.InitContainer, new(int64(0)), new(false)
		redirect.SecurityContext.Capabilities.Add = []corev1.Capability{"NET_ADMIN"}
		pod.Spec.InitContainers = []corev1.Container{*redirect}
		if _, err := c.createPod(ctx, pod, true); rejected(err) {
			refused = append(refused, namespace)
			check.Status, check.Hint = health.Warn, sidecarRefusalHint(err.Error())
			check.Message = fmt.Sprintf("pods with a sidecar would be rejected in %s: %v", hint.Several(refused, 5), err)
		} else if err == nil && len(refused) == 0 {
			check.Message = "admission control accepts the init container that redirects traffic"
		}
	}
	return check, nil
}

// firstImage returns an image of the installation, which a policy on registries must admit.
func firstImage(all []*unstructured.Unstructured) string {
	for _, u := range all {
		containers, _, _ := unstructured.NestedSlice(u.Object, "spec", "template", "spec", "containers")
		for _, container := range containers {
			if m, ok := container.(map[string]any); ok {
				return fmt.Sprint(m["image"])
			}
		}
	}
	return trialName
}
