package kube

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/client-go/transport/spdy"
	"k8s.io/streaming/pkg/httpstream"

	registry "isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// controlPlaneLabels select the pods of the control plane, as the chart labels them.
const controlPlaneLabels = "app.kubernetes.io/name=isthmus,app.kubernetes.io/component=controlplane"

// DialAdmin connects to the admin API of the control plane that speaks for the cluster, through the API server. No port is opened on this
// machine: others who use it would reach the control plane by it.
func (c *Client) DialAdmin(ctx context.Context) (net.Conn, error) {
	return c.dialLeader(ctx, registry.AdminPort)
}

// DialMetrics connects to its MetricsPort in the same way.
func (c *Client) DialMetrics(ctx context.Context) (net.Conn, error) {
	return c.dialLeader(ctx, registry.MetricsPort)
}

func (c *Client) dialLeader(ctx context.Context, port int) (net.Conn, error) {
	late := time.Now().Add(registry.SuccessionWithin)
	for {
		name, why, err := c.leader(ctx)
		if err != nil {
			return nil, err
		}
		if name != "" {
			return c.DialPod(ctx, mesh.SystemNamespace, name, port)
		}
		if errors.As(why, new(absence)) || time.Now().After(late) {
			return nil, why
		}
		select {
		case <-ctx.Done():
			return nil, why
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// An absence is a reason why there is no control plane that waiting does not change.
type absence string

func (a absence) Error() string { return string(a) }

const (
	errNotInstalled absence = "it is not installed"
	errScaledToZero absence = "its Deployment is scaled to 0"
	errNoPods       absence = "it has no pods" // and the user cannot read its Deployment
)

// controlPlanes are the pods of the control plane.
func (c *Client) controlPlanes(ctx context.Context) ([]corev1.Pod, error) {
	var pods corev1.PodList
	err := c.server.Core().Get().Namespace(mesh.SystemNamespace).Resource("pods").VersionedParams(&metav1.ListOptions{LabelSelector: controlPlaneLabels}, metav1.ParameterCodec).Do(ctx).Into(&pods)
	if err != nil {
		return nil, c.server.Explain(err, "find the control plane")
	}
	return pods.Items, nil
}

// leader is the pod that speaks for the cluster; without a name why says why there is none.
func (c *Client) leader(ctx context.Context) (name string, why, err error) {
	pods, err := c.controlPlanes(ctx)
	if err != nil {
		return "", nil, err
	}
	none := func(format string, args ...any) error {
		return hint.Code(fmt.Errorf("no control plane is ready in namespace %s at %s: "+format, append([]any{mesh.SystemNamespace, c.server.Connection.Host}, args...)...), "unreachable")
	}
	if len(pods) == 0 {
		deployment, err := c.live(ctx, controlPlaneDeployment().object())
		if err != nil {
			fix := "check that it is installed and not scaled to 0: kubectl -n " + mesh.SystemNamespace + " get deployments"
			return "", hint.Wrap(none("%w", errNoPods), fix), nil
		}
		if deployment == nil {
			return "", hint.Wrap(none("%w", errNotInstalled), "install it: isthmus install --context NAME; "+
				"if this cluster was a member of a federation, follow docs/operations/recover.md instead"), nil
		}
		if replicas, set, _ := unstructured.NestedInt64(deployment.Object, "spec", "replicas"); set && replicas == 0 {
			fix := fmt.Sprintf("start it: kubectl -n %s scale deployment %s --replicas=2", mesh.SystemNamespace, deployment.GetName())
			return "", hint.Wrap(none("%w", errScaledToZero), fix), nil
		}
		if refusal := replicaFailure(deployment); refusal != "" {
			return "", hint.Wrap(none("its pods are rejected: %s", refusal), refusalHint(refusal, mesh.SystemNamespace)), nil
		}
		fix := "for details, run kubectl -n " + mesh.SystemNamespace + " describe deployments"
		return "", hint.Wrap(none("its Deployment has no pods yet"), fix), nil
	}
	leaders, err := c.registry.RecordedLeader(ctx)
	if err != nil {
		return "", nil, err
	}
	said, help := "no leader has been elected yet", fmt.Sprintf("for details, run kubectl -n %s describe pods", mesh.SystemNamespace)
	var ended error
	for i := range pods {
		p := &pods[i]
		for _, e := range leaders {
			if registry.PodReady(p) && e.TargetRef != nil && e.TargetRef.Name == p.Name {
				return p.Name, nil, nil
			}
		}
		if problem, way := lastWords(p); problem != "" {
			ended = hint.Wrap(none("pod %s exited: %s", p.Name, problem), cmp.Or(way, help))
		}
		if !registry.PodReady(p) {
			said = "pod " + p.Name + " is not ready" + waiting(p)
		}
	}
	return "", cmp.Or(ended, hint.Wrap(none("%s", said), help)), nil
}

// lastWords are the error and the hint with which a program of ours has ended in a pod, if it does not run.
func lastWords(p *corev1.Pod) (problem, way string) {
	for _, s := range p.Status.ContainerStatuses {
		for _, ended := range []*corev1.ContainerStateTerminated{s.LastTerminationState.Terminated, s.State.Terminated} {
			if ended == nil || s.State.Running != nil {
				continue
			}
			if printed, fix := printedError(ended.Message); printed != "" {
				problem, way = printed, fix
			}
		}
	}
	return problem, way
}

// waiting says what a pod's containers wait for, where they say it.
func waiting(p *corev1.Pod) string {
	for _, all := range [][]corev1.ContainerStatus{p.Status.InitContainerStatuses, p.Status.ContainerStatuses} {
		for _, s := range all {
			if w := s.State.Waiting; w != nil && w.Reason != "ContainerCreating" && w.Reason != "PodInitializing" {
				return strings.TrimSuffix(": "+w.Reason+" "+w.Message, " ")
			}
		}
	}
	for _, condition := range p.Status.Conditions {
		if condition.Type == corev1.PodScheduled && condition.Status == corev1.ConditionFalse {
			return ": " + condition.Message
		}
	}
	return ""
}

// forwardingDialer tries WebSocket and falls back to SPDY, as kubectl does. Some proxies pass only SPDY, and a role may allow only
// its POST (create pods/portforward) and not WebSocket's GET.
func (c *Client) forwardingDialer(at *url.URL) (httpstream.Dialer, error) {
	websocket, err := portforward.NewSPDYOverWebsocketDialerForStreaming(at, c.server.Connection)
	if err != nil {
		return nil, err
	}
	transport, upgrader, err := spdy.RoundTripperFor(c.server.Connection)
	if err != nil {
		return nil, err
	}
	fallback := spdy.NewDialerForStreaming(upgrader, &http.Client{Transport: transport}, http.MethodPost, at)
	return portforward.NewFallbackDialerForStreaming(websocket, fallback, func(err error) bool {
		return httpstream.IsUpgradeFailure(err) || httpstream.IsHTTPSProxyError(err)
	}), nil
}

// DialPod connects to a port of a pod through the API server, as kubectl port-forward does.
func (c *Client) DialPod(ctx context.Context, namespace, name string, port int) (net.Conn, error) {
	doing := "forward a port to pod " + name
	at := c.server.Core().Post().Namespace(namespace).Resource("pods").Name(name).SubResource("portforward").URL()
	dialer, err := c.forwardingDialer(at)
	if err != nil {
		return nil, c.server.Explain(err, doing)
	}
	type dialled struct {
		to  httpstream.Connection
		err error
	}
	done := make(chan dialled, 1)
	go func() {
		to, _, err := dialer.Dial(portforward.PortForwardProtocolV1Name)
		done <- dialled{to, err}
	}()
	var to httpstream.Connection
	select {
	case <-ctx.Done():
		go func() {
			if d := <-done; d.err == nil {
				d.to.Close()
			}
		}()
		return nil, c.server.Explain(ctx.Err(), doing)
	case d := <-done:
		if d.err != nil { // SPDY reports a denial only as text
			forward := map[string]any{"verb": "create", "resource": "pods", "subresource": "portforward", "name": name}
			if ok, err := c.may(ctx, namespace, forward); !ok && err == nil {
				return nil, c.server.Explain(apierrors.NewForbidden(corev1.Resource("pods/portforward"), name, d.err), doing)
			}
			return nil, c.server.Explain(d.err, doing)
		}
		to = d.to
	}
	headers := http.Header{}
	headers.Set(corev1.PortHeader, strconv.Itoa(port))
	headers.Set(corev1.PortForwardRequestIDHeader, "0")
	headers.Set(corev1.StreamType, corev1.StreamTypeError)
	failures, err := to.CreateStream(headers)
	if err == nil {
		err = failures.Close() // nothing is said on it from here
	}
	headers.Set(corev1.StreamType, corev1.StreamTypeData)
	var data httpstream.Stream
	if err == nil {
		data, err = to.CreateStream(headers)
	}
	if err != nil {
		return nil, c.server.Explain(errors.Join(err, to.Close()), doing)
	}
	return &forwarded{Stream: data, to: to, failures: failures, name: name}, nil
}

// forwarded is a connection to a port of a pod.
type forwarded struct {
	httpstream.Stream
	to       httpstream.Connection
	failures httpstream.Stream
	name     string
}

// Read says why the connection has ended, where the kubelet says it.
func (f *forwarded) Read(p []byte) (int, error) {
	n, err := f.Stream.Read(p)
	if err != nil && n == 0 {
		if why, _ := io.ReadAll(io.LimitReader(f.failures, 4<<10)); len(why) > 0 {
			return 0, fmt.Errorf("pod %s: %s", f.name, why)
		}
	}
	return n, err
}

func (f *forwarded) Close() error {
	_ = f.Stream.Reset() // or the other end would wait for what nobody reads
	return f.to.Close()
}

type podAddr string

func (podAddr) Network() string  { return "pod" }
func (a podAddr) String() string { return string(a) }

func (f *forwarded) LocalAddr() net.Addr  { return podAddr("") }
func (f *forwarded) RemoteAddr() net.Addr { return podAddr(f.name) }

// Deadlines are the caller's: gRPC has them a call.
func (f *forwarded) SetDeadline(time.Time) error      { return nil }
func (f *forwarded) SetReadDeadline(time.Time) error  { return nil }
func (f *forwarded) SetWriteDeadline(time.Time) error { return nil }
