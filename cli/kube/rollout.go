package kube

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"isthmus.dev/isthmus/deploy/installation"
	registry "isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/mesh"
)

const (
	// slowStart is the age from which a pod's warning events are reported.
	slowStart = 20 * time.Second
	// slowProbes replaces it for failed probes. Gateways fail theirs until the control plane has started and configured them.
	slowProbes = 3 * time.Minute
	// overdueBalancer is the age from which a LoadBalancer Service is not expected to get an address.
	overdueBalancer = 15 * time.Minute
)

func controlPlaneDeployment() reference {
	return reference{"apps/v1", "Deployment", mesh.SystemNamespace, "isthmus-controlplane"}
}

// Pending returns the workloads and load balancers in documents that are not ready, each with the reason.
func (c *Client) Pending(ctx context.Context, documents []byte) ([]installation.Pending, error) {
	all, err := parse(documents)
	if err != nil {
		return nil, err
	}
	return c.pendingOf(ctx, all)
}

func (c *Client) pendingOf(ctx context.Context, all []*unstructured.Unstructured) ([]installation.Pending, error) {
	var out []installation.Pending
	for _, u := range all {
		var p installation.Pending
		var err error
		switch {
		case u.GetKind() == "Deployment", u.GetKind() == "DaemonSet":
			p, err = c.pendingWorkload(ctx, u)
		case needsBalancer(u):
			p, err = c.pendingBalancer(ctx, u)
		}
		if err != nil {
			return nil, err
		}
		if p.Reason != "" {
			p.Object = nameOf(u)
			out = append(out, p)
		}
	}
	return out, nil
}

// needsBalancer reports whether an object is a Service whose address only a load balancer can supply.
func needsBalancer(u *unstructured.Unstructured) bool {
	kind, _, _ := unstructured.NestedString(u.Object, "spec", "type")
	return u.GetKind() == "Service" && kind == string(corev1.ServiceTypeLoadBalancer) && u.GetAnnotations()[registry.GatewayAddresses] == ""
}

func (c *Client) pendingBalancer(ctx context.Context, u *unstructured.Unstructured) (installation.Pending, error) {
	p := installation.Pending{Part: installation.Balancer}
	if u.GetName() == registry.GatewayService {
		p.Part = installation.GatewayBalancer
	}
	service, err := c.live(ctx, u)
	if service == nil {
		p.Reason = "it does not exist"
		return p, err
	}
	if addresses, _, _ := unstructured.NestedSlice(service.Object, "status", "loadBalancer", "ingress"); len(addresses) > 0 {
		return p, nil
	}
	p.Reason, p.Overdue = "its load balancer has no address yet", time.Since(service.GetCreationTimestamp().Time) > overdueBalancer
	if event := c.lastWarning(ctx, service); event != "" {
		p.Reason += ": " + event
	}
	return p, nil
}

func (c *Client) pendingWorkload(ctx context.Context, u *unstructured.Unstructured) (installation.Pending, error) {
	p := installation.Pending{Part: installation.Workload}
	if referenceTo(u).same(controlPlaneDeployment()) {
		p.Part = installation.ControlPlane
	}
	workload, err := c.live(ctx, u)
	if workload == nil {
		p.Reason, p.Hint = "it does not exist", "run isthmus upgrade to recreate it"
		return p, err
	}
	r := rolloutOf(workload)
	if r.done() {
		if p.Part != installation.ControlPlane {
			return p, nil
		}
		name, _, err := c.leader(ctx)
		if name == "" {
			p.Reason = "no leader has been elected yet"
		}
		return p, err
	}
	refusal := replicaFailure(workload)
	if u.GetKind() == "DaemonSet" && (!r.observed || r.existing < r.wanted) {
		refusal = c.lastWarning(ctx, workload) // a DaemonSet has no ReplicaFailure condition
	}
	if refusal != "" {
		p.Reason, p.Hint = "its pods are rejected: "+refusal, refusalHint(refusal, workload.GetNamespace())
		return p, nil
	}
	p.Reason, p.Hint, err = c.stuckPod(ctx, workload)
	p.Reason = cmp.Or(p.Reason, r.String())
	return p, err
}

// rollout counts the pods of a Deployment or DaemonSet.
type rollout struct {
	observed                             bool // the counts refer to the current spec
	wanted, existing, updated, available int64
}

func rolloutOf(workload *unstructured.Unstructured) rollout {
	number := func(path ...string) int64 {
		n, _, _ := unstructured.NestedInt64(workload.Object, path...)
		return n
	}
	status := func(field string) int64 { return number("status", field) }
	observed := status("observedGeneration") >= workload.GetGeneration()
	if workload.GetKind() == "DaemonSet" {
		return rollout{observed, status("desiredNumberScheduled"), status("currentNumberScheduled"), status("updatedNumberScheduled"), status("numberAvailable")}
	}
	return rollout{observed, number("spec", "replicas"), status("replicas"), status("updatedReplicas"), status("availableReplicas")}
}

func (r rollout) done() bool {
	return r.observed && r.existing == r.wanted && r.updated == r.wanted && r.available == r.wanted
}

func (r rollout) String() string {
	if !r.observed {
		r.updated = 0
	}
	ready := min(r.updated, max(0, r.available-(r.existing-r.updated))) // assumes that the old pods are available
	return fmt.Sprintf("%d of %d pods are up to date and ready", ready, r.wanted)
}

// replicaFailure returns the error with which the API server rejects a Deployment's pods, or "".
func replicaFailure(deployment *unstructured.Unstructured) string {
	conditions, _, _ := unstructured.NestedSlice(deployment.Object, "status", "conditions")
	for _, condition := range conditions {
		if m, ok := condition.(map[string]any); ok && m["type"] == "ReplicaFailure" && m["status"] == "True" {
			return fmt.Sprint(m["message"])
		}
	}
	return ""
}

// Phrases in the errors of Kubernetes' admission plugins, which have no distinct status reasons.
const (
	refusedPriority    = "insufficient quota to match these scopes"
	refusedPodSecurity = "violates PodSecurity"
	refusedQuotaFull   = "exceeded quota"
	refusedQuotaUnset  = "failed quota"
	refusedLimitRange  = "usage per "
	refusedSCC         = "security context constraint"
)

// refusalHint suggests a fix for the error with which the API server rejected one of the chart's pods.
func refusalHint(message, namespace string) string {
	has := func(phrase string) bool { return strings.Contains(message, phrase) }
	switch {
	case has(refusedPriority):
		return "the cluster allows this priority class only with a ResourceQuota; install with --set resourceQuota.enabled=true, or set the workload's priorityClassName to \"\""
	case has(refusedQuotaFull):
		return "raise the ResourceQuota in namespace " + namespace + ", or lower the workload's replicas or resources in the Helm values"
	case has(refusedQuotaUnset), has(refusedLimitRange):
		return "set the workload's resources in the Helm values, as the ResourceQuota or LimitRange in namespace " + namespace + " requires"
	case has(refusedPodSecurity):
		return "label namespace " + namespace + " pod-security.kubernetes.io/enforce=privileged, or turn off the Helm value that needs the privilege"
	case has(refusedSCC):
		return "install with --set profile=openshift"
	}
	return "change the Helm values to satisfy the admission policy, or exempt namespace " + namespace + " from it"
}

// stuckPod returns the problem of the workload's newest pod that has one.
func (c *Client) stuckPod(ctx context.Context, workload *unstructured.Unstructured) (problem, fix string, err error) {
	selector, _, _ := unstructured.NestedStringMap(workload.Object, "spec", "selector", "matchLabels")
	var pods corev1.PodList
	options := &metav1.ListOptions{LabelSelector: labels.SelectorFromSet(selector).String()}
	if err := c.server.Core().Get().Namespace(workload.GetNamespace()).Resource("pods").VersionedParams(options, metav1.ParameterCodec).Do(ctx).Into(&pods); err != nil {
		return "", "", c.server.Explain(err, "list the pods of "+nameOf(workload))
	}
	unready := slices.DeleteFunc(pods.Items, func(p corev1.Pod) bool {
		return p.DeletionTimestamp != nil || p.Status.Phase == corev1.PodFailed || registry.PodReady(&p)
	})
	slices.SortStableFunc(unready, func(a, b corev1.Pod) int { return b.CreationTimestamp.Compare(a.CreationTimestamp.Time) })
	for i := range unready {
		if problem, fix := podProblem(&unready[i]); problem != "" {
			return "pod " + unready[i].Name + " " + problem, fix, nil
		}
	}
	if len(unready) > 0 && time.Since(unready[0].CreationTimestamp.Time) > slowStart {
		p := &unready[0]
		if event := c.lastWarning(ctx, p); event != "" && (!strings.Contains(event, "probe failed") || time.Since(p.CreationTimestamp.Time) > slowProbes) {
			return "pod " + p.Name + " is not ready: " + event, "see kubectl -n " + p.Namespace + " describe pod " + p.Name, nil
		}
	}
	return "", "", nil
}

// podProblem returns what a pod's status says about why it does not run, as a predicate such as "cannot be scheduled: …".
func podProblem(p *corev1.Pod) (problem, fix string) {
	for _, condition := range p.Status.Conditions {
		if condition.Type == corev1.PodScheduled && condition.Status == corev1.ConditionFalse {
			return "cannot be scheduled: " + condition.Message, "add capacity, or check resources, nodeSelector and tolerations in the Helm values"
		}
	}
	for _, s := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		if ended := cmp.Or(s.State.Terminated, s.LastTerminationState.Terminated); !s.Ready && ended != nil && ended.ExitCode != 0 {
			problem, fix := exitReason(ended)
			return "failed in container " + s.Name + ": " + problem, cmp.Or(fix, fmt.Sprintf("see kubectl -n %s logs %s -c %s --previous", p.Namespace, p.Name, s.Name))
		}
		switch w := s.State.Waiting; {
		case w == nil, w.Reason == "", w.Reason == "ContainerCreating", w.Reason == "PodInitializing":
		case strings.Contains(w.Reason, "Image"):
			return "cannot pull image " + s.Image + ": " + cmp.Or(w.Message, w.Reason), "check image.registry, image.tag and imagePullSecrets in the Helm values"
		default:
			return "cannot start container " + s.Name + ": " + w.Reason + ": " + w.Message, "see kubectl -n " + p.Namespace + " describe pod " + p.Name
		}
	}
	return "", ""
}

// printedError finds the last error and its hint in the output of one of our programs.
func printedError(output string) (problem, fix string) {
	for line := range strings.Lines(output) {
		program, rest, _ := strings.Cut(strings.TrimSpace(line), ": ")
		if program != "isthmus-controlplane" && program != "isthmus-proxy" {
			continue
		}
		if text, found := strings.CutPrefix(rest, "error: "); found {
			problem, fix = text, ""
		} else if text, found := strings.CutPrefix(rest, "hint: "); found {
			fix = text
		}
	}
	return problem, fix
}

// exitReason returns the error and hint that a container printed before it exited, or else its exit code.
func exitReason(ended *corev1.ContainerStateTerminated) (problem, fix string) {
	problem, fix = printedError(ended.Message)
	switch {
	case ended.Reason == "OOMKilled":
		return "it ran out of memory", "raise its memory limit in the Helm values"
	case strings.HasPrefix(problem, "unknown flag"), strings.HasPrefix(problem, "unknown command"):
		fix = "check the extra args in the Helm values, and that image.tag names the images of this CLI's release"
	case problem == "":
		problem = fmt.Sprintf("exit code %d", ended.ExitCode)
		if lines := strings.Split(strings.TrimSpace(ended.Message), "\n"); ended.Message != "" {
			problem += ": " + lines[len(lines)-1]
		}
	}
	return problem, fix
}

// lastWarning returns the message of an object's latest warning event. Events only add detail, so errors give "".
func (c *Client) lastWarning(ctx context.Context, object metav1.Object) string {
	var events corev1.EventList
	options := &metav1.ListOptions{FieldSelector: "type=Warning,involvedObject.uid=" + string(object.GetUID())}
	err := c.server.Core().Get().Namespace(object.GetNamespace()).Resource("events").VersionedParams(options, metav1.ParameterCodec).Do(ctx).Into(&events)
	if err != nil || len(events.Items) == 0 {
		return ""
	}
	return slices.MaxFunc(events.Items, func(a, b corev1.Event) int { return a.LastTimestamp.Compare(b.LastTimestamp.Time) }).Message
}

// Workloads returns the Deployments, DaemonSets and Services of the installation as documents for [Client.Pending], whichever tool
// installed them. It omits those that the client may not list.
func (c *Client) Workloads(ctx context.Context) []byte {
	var documents []byte
	add := func(resource schema.GroupVersionResource, namespace string) {
		all, err := c.server.Dynamic.Resource(resource).Namespace(namespace).List(ctx, metav1.ListOptions{LabelSelector: "app.kubernetes.io/name=isthmus"})
		if err != nil {
			return
		}
		for i := range all.Items {
			text, _ := all.Items[i].MarshalJSON() // it was decoded from JSON
			documents = append(append(documents, "---\n"...), text...)
		}
	}
	apps := schema.GroupVersion{Group: "apps", Version: "v1"}
	add(apps.WithResource("deployments"), mesh.SystemNamespace)
	add(apps.WithResource("daemonsets"), metav1.NamespaceAll) // cni.namespace can be any
	add(corev1.SchemeGroupVersion.WithResource("services"), mesh.SystemNamespace)
	return documents
}
