package kube

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	registry "isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// maxDryRuns is the number of injected namespaces in which a pod is tried. The help of `isthmus check` states it.
const maxDryRuns = 20

const (
	labelInject = "isthmus.dev/inject"
	// trialName is the container of a trial pod, the prefix of the pod's name, and its workload name in metrics.
	trialName = "isthmus-canary"
)

// trialPod returns a pod that meets the Pod Security level restricted. Its label asks for a sidecar or declines one.
func trialPod(namespace, image string, sidecar bool, resources corev1.ResourceRequirements) *corev1.Pod {
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{GenerateName: trialName + "-", Namespace: namespace, Labels: map[string]string{
			"app.kubernetes.io/name": trialName, registry.LabelWorkload: trialName, labelInject: "enabled",
		}},
		Spec: corev1.PodSpec{
			RestartPolicy: corev1.RestartPolicyNever, AutomountServiceAccountToken: new(false), EnableServiceLinks: new(false),
			TerminationGracePeriodSeconds: new(int64(1)), NodeSelector: map[string]string{"kubernetes.io/os": "linux"},
			SecurityContext: &corev1.PodSecurityContext{RunAsNonRoot: new(true), SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault}},
			Containers: []corev1.Container{{
				Name: trialName, Image: image, Resources: resources, TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
				SecurityContext: &corev1.SecurityContext{
					RunAsUser: new(int64(65532)), AllowPrivilegeEscalation: new(false), ReadOnlyRootFilesystem: new(true),
					Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
				},
			}},
		},
	}
	if !sidecar {
		declineSidecar(pod)
	}
	return pod
}

// declineSidecar exempts a pod from our injection and from Istio's.
func declineSidecar(pod *corev1.Pod) {
	pod.Labels = labels.Merge(pod.Labels, labels.Set{labelInject: "disabled", "sidecar.istio.io/inject": "false"})
}

// trialResources satisfy a quota that requires requests and limits.
func trialResources() corev1.ResourceRequirements {
	return corev1.ResourceRequirements{
		Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("10m"), corev1.ResourceMemory: resource.MustParse("32Mi")},
		Limits:   corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("200m"), corev1.ResourceMemory: resource.MustParse("128Mi")},
	}
}

// createPod returns the pod as admission control left it. With dryRun, the API server does not store it.
func (c *Client) createPod(ctx context.Context, pod *corev1.Pod, dryRun bool) (*corev1.Pod, error) {
	options := &metav1.CreateOptions{}
	if dryRun {
		options.DryRun = []string{metav1.DryRunAll}
	}
	var created corev1.Pod
	err := c.server.Core().Post().Namespace(pod.Namespace).Resource("pods").VersionedParams(options, metav1.ParameterCodec).
		WarningHandlerWithContext(noWarnings{}).Body(pod).Do(ctx).Into(&created)
	return &created, err
}

// noWarnings drops the API server's warnings about trial pods, which are not the user's pods.
type noWarnings struct{}

func (noWarnings) HandleWarningHeaderWithContext(context.Context, int, string, string) {}

// trialNamespaces are the namespaces in which pods are tried.
type trialNamespaces struct {
	names []string
	// omitted counts the injected namespaces beyond maxDryRuns.
	omitted int
	// standIn is set if no namespace is known to be injected. A pod in the default namespace then asks for a sidecar by its label.
	standIn bool
}

// injectedNamespaces returns the namespaces in which the selectors match every pod.
func (c *Client) injectedNamespaces(ctx context.Context, asked registry.Selectors) trialNamespaces {
	var all corev1.NamespaceList
	_ = c.server.Core().Get().Resource("namespaces").Do(ctx).Into(&all) // without the permission, the stand-in is used
	var names []string
	for _, n := range all.Items {
		if n.DeletionTimestamp == nil && slices.ContainsFunc(asked.In(n.Labels), func(s registry.Selector) bool { return s.Object.Matches(labels.Set{}) }) {
			names = append(names, n.Name)
		}
	}
	if len(names) == 0 {
		return trialNamespaces{names: []string{metav1.NamespaceDefault}, standIn: true}
	}
	return trialNamespaces{names: names[:min(len(names), maxDryRuns)], omitted: max(0, len(names)-maxDryRuns)}
}

// verdict is the result of a dry run, from the best to the worst.
type verdict int

const (
	injected       verdict = iota
	notInjected            // admitted without a sidecar
	notTried               // no permission, or a policy that has nothing to do with the mesh rejects the trial pod
	quotaFull              // a ResourceQuota has no room for the pod
	sidecarRefused         // rejected with a sidecar, admitted without
	webhookFailed
)

type dryRun struct {
	namespace string
	verdict   verdict
	message   string
	resources corev1.ResourceRequirements // with which the trial pod was admitted
	admitted  *corev1.Pod
}

// dryRunIn sends a pod through a namespace's admission control. After a rejection it sends the pod without a sidecar, to tell
// whether the sidecar is the cause.
func (c *Client) dryRunIn(ctx context.Context, namespace, image string) dryRun {
	out := dryRun{namespace: namespace, verdict: notTried}
	if missing := c.missingPodPermission(ctx, namespace, "create"); missing != "" {
		out.message = missing
		return out
	}
	// The second attempt takes the defaults of a LimitRange, whose bounds the first may violate.
	for _, resources := range []corev1.ResourceRequirements{trialResources(), {}} {
		admitted, err := c.createPod(ctx, trialPod(namespace, image, true, resources), true)
		switch {
		case err == nil && registry.HasSidecar(admitted):
			return dryRun{namespace: namespace, verdict: injected, resources: resources, admitted: admitted}
		case err == nil:
			return dryRun{namespace: namespace, verdict: notInjected}
		case strings.Contains(err.Error(), "failed calling webhook") && strings.Contains(err.Error(), "inject.isthmus.dev"):
			return dryRun{namespace: namespace, verdict: webhookFailed, message: err.Error()}
		case strings.Contains(err.Error(), refusedQuotaFull):
			return dryRun{namespace: namespace, verdict: quotaFull, message: err.Error()}
		case !rejected(err):
			out.message = err.Error()
			return out
		}
		if _, plainErr := c.createPod(ctx, trialPod(namespace, image, false, resources), true); plainErr == nil {
			return dryRun{namespace: namespace, verdict: sidecarRefused, message: err.Error()}
		}
		out.message = cmp.Or(out.message, "the test pod is rejected even without a sidecar: "+err.Error())
	}
	return out
}

// missingPodPermission returns why the client cannot use the verbs on a namespace's pods, or "".
func (c *Client) missingPodPermission(ctx context.Context, namespace string, verbs ...string) string {
	for _, verb := range verbs {
		if allowed, err := c.allowed(ctx, verb, corev1.Resource("pods"), namespace); err != nil {
			return err.Error()
		} else if !allowed {
			return "you lack the permission to " + verb + " pods"
		}
	}
	return ""
}

// TryInjection returns the checks "injection" and, if canary is set, "canary" and "clusterset-dns". It tries pods in the given namespace,
// or if that is empty in the injected namespaces. The canary runs until ctx expires at the latest.
func (c *Client) TryInjection(ctx context.Context, namespace string, canary bool) []health.Check {
	asked, err := c.registry.Selectors(ctx)
	if err == nil && len(asked) == 0 {
		return []health.Check{{ID: "injection", Status: health.Fail, Message: "MutatingWebhookConfiguration " + registry.WebhookName + " does not exist, so new pods get no sidecar",
			Hint: "recreate it with isthmus upgrade or helm upgrade"}}
	}
	where := trialNamespaces{names: []string{namespace}}
	if namespace == "" {
		where = c.injectedNamespaces(ctx, asked)
	} else if err := c.server.Core().Get().Resource("namespaces").Name(namespace).Do(ctx).Error(); apierrors.IsNotFound(err) {
		return []health.Check{{ID: "injection", Status: health.Fail, Message: "namespace " + namespace + " does not exist", Hint: "pass an injected namespace to -n, or omit -n"}}
	}
	image, port := c.webhookServer(ctx)
	runs := make([]dryRun, len(where.names))
	var group sync.WaitGroup
	for i, name := range where.names {
		group.Go(func() { runs[i] = c.dryRunIn(ctx, name, image) })
	}
	group.Wait()
	checks := []health.Check{judgeDryRuns(runs, where, port)}
	if canary && c.registry.Alone(ctx) { // a sidecar would wait for its certificate
		checks = append(checks, health.Check{ID: "canary", Status: health.OK, Message: "not tried: this cluster is waiting to join a federation"})
	} else if canary {
		checks = append(checks, c.tryCanaries(ctx, runs)...)
	}
	return checks
}

// webhookServer returns the control plane's image, which a policy on registries admits, and its webhook port.
func (c *Client) webhookServer(ctx context.Context) (image, port string) {
	image, port = trialName, "controlPlane.webhook.port"
	pods, _ := c.controlPlanes(ctx) // the fallbacks serve as well
	for _, p := range pods {
		for _, container := range p.Spec.Containers {
			for _, exposed := range container.Ports {
				if exposed.Name == "webhook" {
					image, port = container.Image, fmt.Sprint(exposed.ContainerPort)
				}
			}
		}
	}
	return image, port
}

// judgeDryRuns summarises the dry runs by their worst verdict.
func judgeDryRuns(runs []dryRun, where trialNamespaces, webhookPort string) health.Check {
	by := map[verdict][]dryRun{}
	for _, r := range runs {
		if where.standIn && (r.verdict == sidecarRefused || r.verdict == quotaFull) {
			r.verdict = notTried // nobody asked for sidecars in this namespace
		}
		by[r.verdict] = append(by[r.verdict], r)
	}
	names := func(v verdict) string {
		var all []string
		for _, r := range by[v] {
			all = append(all, r.namespace)
		}
		return hint.Several(all, 5)
	}
	check := health.Check{ID: "injection", Status: health.OK}
	switch {
	case len(by[webhookFailed]) > 0:
		message := by[webhookFailed][0].message
		check.Status, check.Hint = health.Fail, webhookHint(message, webhookPort)
		check.Message = "the API server cannot call the injection webhook, so pods in injected namespaces cannot be created: " + message
	case len(by[sidecarRefused]) > 0:
		message := by[sidecarRefused][0].message
		check.Status, check.Hint = health.Fail, sidecarRefusalHint(message)
		check.Message = "pods with a sidecar are rejected in " + names(sidecarRefused) + ": " + message
	case len(by[quotaFull]) > 0:
		check.Status, check.Hint = health.Warn, "raise the ResourceQuota; sidecars count towards it, and the Helm value proxy.resources sets their share"
		check.Message = "no quota is left for another pod with a sidecar in " + names(quotaFull) + ": " + by[quotaFull][0].message
	case len(by[notInjected]) > 0 && where.standIn:
		check.Message = "not tried: no namespace is labelled for injection"
	case len(by[notInjected]) > 0:
		check.Status, check.Hint = health.Warn, "label the namespace "+labelInject+"=enabled; pods in kube-system and "+mesh.SystemNamespace+" never get a sidecar"
		check.Message = "a test pod got no sidecar in " + names(notInjected)
	case len(by[injected]) == 0:
		check.Message = "not tried in " + names(notTried) + ": " + by[notTried][0].message
	default:
		check.Message = "a dry run of a pod got a sidecar in " + names(injected)
		if len(by[notTried]) > 0 {
			check.Message += "; not tried in " + names(notTried) + ": " + by[notTried][0].message
		}
	}
	if where.omitted > 0 {
		check.Message += fmt.Sprintf("; %d more namespaces were not tried (select one with -n)", where.omitted)
	}
	return check
}

func webhookHint(message, port string) string {
	switch {
	case strings.Contains(message, "x509"):
		return "the control plane sets the webhook's caBundle; make sure that no GitOps tool reverts it, and check the control plane's log"
	case strings.Contains(message, "no endpoints available"):
		return "no control plane replica is ready; see kubectl -n " + mesh.SystemNamespace + " get pods"
	}
	return "allow TCP port " + port + " from the API server to the control plane's pods in your firewall and NetworkPolicies, or set controlPlane.webhook.port to an open port; " +
		"if the API server cannot route to pod addresses, set controlPlane.hostNetwork=true"
}

func sidecarRefusalHint(message string) string {
	has := func(phrase string) bool { return strings.Contains(message, phrase) }
	switch {
	case has(refusedQuotaUnset), has(refusedLimitRange):
		return "set requests and limits in the Helm value proxy.resources, as the namespace's ResourceQuota or LimitRange requires"
	case has(refusedPodSecurity), has("Pod Security"):
		return "install with --set cni.enabled=true, or label the namespace pod-security.kubernetes.io/enforce=privileged"
	}
	return "if the policy forbids root or NET_ADMIN, install with --set cni.enabled=true; otherwise exempt the containers " + mesh.InitContainer + " and " + mesh.SidecarContainer + " from it"
}
