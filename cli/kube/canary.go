package kube

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

const (
	// canaryTarget has a cluster IP in every cluster, and serves TLS. The canary sends it only a handshake.
	canaryTarget = "kubernetes.default.svc:443"
	// canaryLifetime is when the kubelet stops a canary whose command was killed, and when a later check deletes it.
	canaryLifetime = 10 * time.Minute
	// canaryCleanup limits each request that must outlive the command's context.
	canaryCleanup = 10 * time.Second
	// slowRedirect is the time after which the init container can only be waiting for the CNI plugin.
	slowRedirect = 10 * time.Second
)

// tryCanaries runs `isthmus-proxy canary` in a pod with a sidecar, and at the same time in one without.
func (c *Client) tryCanaries(ctx context.Context, runs []dryRun) []health.Check {
	dns := make(chan []health.Check)
	go func() { dns <- c.tryClusterSetDNS(ctx, runs) }()
	run, reason := c.canaryNamespace(ctx, runs)
	check := health.Check{ID: "canary", Status: health.OK, Message: "not tried: " + reason}
	if reason == "" {
		check = c.runCanary(ctx, canaryPod(run))
	}
	return append([]health.Check{check}, <-dns...)
}

// canaryNamespace returns the first dry run that got a sidecar in a namespace where the client can clean up, or why there is none.
func (c *Client) canaryNamespace(ctx context.Context, runs []dryRun) (_ dryRun, reason string) {
	reason = "no dry run of a pod got a sidecar"
	for _, run := range runs {
		if run.verdict != injected {
			continue
		}
		missing := c.missingPodPermission(ctx, run.namespace, "get", "delete")
		if missing == "" {
			return run, ""
		}
		reason = missing + " in " + run.namespace
	}
	return dryRun{}, reason
}

// canaryPod uses the sidecar's image, which the namespace must be able to pull anyway.
func canaryPod(run dryRun) *corev1.Pod {
	containers := slices.Concat(run.admitted.Spec.InitContainers, run.admitted.Spec.Containers)
	sidecar := containers[slices.IndexFunc(containers, func(c corev1.Container) bool { return c.Name == mesh.SidecarContainer })]
	pod := trialPod(run.namespace, sidecar.Image, true, run.resources)
	pod.Name, pod.GenerateName = pod.GenerateName+rand.String(5), "" // known even if the response to the creation is lost
	pod.Annotations = map[string]string{                             // mesh-wide exclusions must not apply to the target
		"traffic.sidecar.istio.io/includeOutboundIPRanges": "*", "traffic.sidecar.istio.io/excludeOutboundIPRanges": "", "traffic.sidecar.istio.io/excludeOutboundPorts": "",
	}
	pod.Spec.ActiveDeadlineSeconds = new(int64(canaryLifetime.Seconds()))
	pod.Spec.Containers[0].ImagePullPolicy = sidecar.ImagePullPolicy
	pod.Spec.Containers[0].Args = []string{"canary", "--target=" + canaryTarget, "--report=" + corev1.TerminationMessagePathDefault}
	return pod
}

func (c *Client) runCanary(ctx context.Context, pod *corev1.Pod) (check health.Check) {
	c.deleteAbandonedCanaries(ctx, pod.Namespace)
	defer func() {
		if err := c.deleteCanary(ctx, pod); err != nil && check.Status != health.Fail {
			check.Status, check.Hint = health.Warn, "kubectl -n "+pod.Namespace+" delete pod "+pod.Name
			check.Message += "; cannot delete the pod: " + err.Error()
		}
	}()
	// An interrupted creation could finish after the deletion, so it is not interrupted.
	creating, cancel := context.WithTimeout(context.WithoutCancel(ctx), canaryCleanup)
	defer cancel()
	latest, err := c.createPod(creating, pod, false)
	if err != nil {
		return health.Check{ID: "canary", Status: health.Warn, Message: "cannot create the canary pod: " + err.Error(), Hint: "select another namespace with -n, or pass --no-canary"}
	}
	for ctx.Err() == nil {
		if check, final := judgeCanary(latest); final {
			return check
		}
		backoff.Sleep(ctx, 200*time.Millisecond)
		var now corev1.Pod
		if err := c.server.Core().Get().Namespace(pod.Namespace).Resource("pods").Name(pod.Name).Do(ctx).Into(&now); err == nil {
			latest = &now
		} else if apierrors.IsNotFound(err) {
			return health.Check{ID: "canary", Status: health.Warn, Message: "the canary pod was deleted before it finished", Hint: "run the check again"}
		}
	}
	check, final := judgeCanary(latest)
	reading, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if event := c.lastWarning(reading, latest); !final && event != "" {
		check.Message += "; last event: " + event
	}
	return check
}

// deleteCanary deletes the pod even if ctx was cancelled.
func (c *Client) deleteCanary(ctx context.Context, pod *corev1.Pod) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), canaryCleanup)
	defer cancel()
	err := c.server.Core().Delete().Namespace(pod.Namespace).Resource("pods").Name(pod.Name).Body(metav1.NewDeleteOptions(0)).Do(ctx).Error()
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// deleteAbandonedCanaries deletes the pods of checks that were killed. If it fails, the next check tries again.
func (c *Client) deleteAbandonedCanaries(ctx context.Context, namespace string) {
	var pods corev1.PodList
	options := &metav1.ListOptions{LabelSelector: "app.kubernetes.io/name=" + trialName}
	_ = c.server.Core().Get().Namespace(namespace).Resource("pods").VersionedParams(options, metav1.ParameterCodec).Do(ctx).Into(&pods)
	for i := range pods.Items {
		if time.Since(pods.Items[i].CreationTimestamp.Time) > canaryLifetime {
			_ = c.deleteCanary(ctx, &pods.Items[i])
		}
	}
}

// judgeCanary reads the result from the pod's status. If the result is not final, it is the one to report when the time is up.
func judgeCanary(p *corev1.Pod) (check health.Check, final bool) {
	result := func(status health.Status, message, fix string) health.Check {
		return health.Check{ID: "canary", Status: status, Message: "in namespace " + p.Namespace + ", " + message, Hint: fix}
	}
	statuses := map[string]corev1.ContainerStatus{}
	for _, s := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		statuses[s.Name] = s
	}
	if ended := statuses[trialName].State.Terminated; ended != nil {
		problem, fix := exitReason(ended)
		switch {
		case ended.ExitCode == 0:
			return result(health.OK, ended.Message, ""), true
		case strings.HasPrefix(problem, "unknown command"):
			return health.Check{ID: "canary", Status: health.OK, Message: "not tried: the sidecar started, but its image is from a release without the canary"}, true
		}
		return result(health.Fail, problem, fix), true
	}
	redirect, sidecar := statuses[mesh.InitContainer].State.Terminated, statuses[mesh.SidecarContainer]
	if redirect != nil && redirect.ExitCode != 0 {
		problem, fix := exitReason(redirect)
		return result(health.Fail, "traffic cannot be redirected to the sidecar on node "+p.Spec.NodeName+": "+problem,
			cmp.Or(fix, "the node's kernel and the pod's runtime must support nftables")+"; sandboxed runtimes such as gVisor cannot run sidecars"), true
	}
	if problem, fix := podProblem(p); problem != "" {
		if len(statuses) == 0 { // not scheduled; an autoscaler may still add a node
			return result(health.Warn, "the canary pod "+problem, "it needs a schedulable node without taints; pass --no-canary to skip it"), false
		}
		return result(health.Warn, "the canary pod "+problem, fix), true
	}
	if p.Status.Phase == corev1.PodFailed {
		return result(health.Warn, "the canary pod was stopped: "+p.Status.Message, "run the check again"), true
	}
	if waiting := statuses[mesh.InitContainer].State.Running; waiting != nil && time.Since(waiting.StartedAt.Time) > slowRedirect {
		return result(health.Fail, "traffic is not redirected to the sidecar on node "+p.Spec.NodeName,
			"check the isthmus-cni pod on that node, and the Helm values cni.confDir and cni.binDir"), false
	}
	if (redirect != nil || sidecar.State.Running != nil) && (sidecar.Started == nil || !*sidecar.Started) {
		return result(health.Fail, "the sidecar did not become ready",
			"sidecars must reach DNS and TCP port 15012 of the control plane in "+mesh.SystemNamespace+"; allow both in NetworkPolicies and firewalls, or raise --timeout if the node is slow"), false
	}
	return result(health.Warn, "the canary pod did not finish in time", "raise --timeout, or pass --no-canary"), false
}
