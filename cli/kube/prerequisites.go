package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	registry "isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/rule/istiotrust"
)

// oldest is the first version of Kubernetes, 1.oldest, whose sidecars end with their pod's other containers without more being said (KEP-753).
const oldest = 31

// Prerequisites tells what stands in the way of what documents would install. An error is of a server that does not answer.
func (c *Client) Prerequisites(ctx context.Context, documents []byte) ([]*adminpb.Check, error) {
	all, err := parse(documents)
	if err != nil {
		return nil, err
	}
	var out []health.Check
	for _, look := range []func() (health.Check, error){
		func() (health.Check, error) { return c.lookVersion(ctx) },
		func() (health.Check, error) { return c.lookRights(ctx, all) },
		func() (health.Check, error) { return c.lookInjectors(ctx, all) },
		func() (health.Check, error) { return c.lookAddresses(ctx) },
		func() (health.Check, error) { return c.lookGateway(ctx, all) },
		func() (health.Check, error) { return c.lookSecurity(ctx, all) },
	} {
		check, err := look()
		if err != nil {
			return nil, err
		}
		out = append(out, check)
	}
	return adminrpc.Checks(out), nil
}

func (c *Client) lookVersion(ctx context.Context) (health.Check, error) {
	text, err := c.server.Core().Get().AbsPath("/version").SetHeader("Accept", "application/json").DoRaw(ctx)
	if err != nil {
		return health.Check{}, c.server.Explain(err, "get the server version")
	}
	var is struct{ Major, Minor, GitVersion string }
	if err := json.Unmarshal(text, &is); err != nil {
		return health.Check{}, fmt.Errorf("read the version of %s: %w", c.server.Connection.Host, err)
	}
	minor, err := strconv.Atoi(strings.TrimRight(is.Minor, "+")) // so clouds say that it is theirs
	out := health.Check{ID: "version", Status: health.OK, Message: "Kubernetes " + is.GitVersion}
	if is.Major != "1" || err != nil || minor < oldest {
		out.Status, out.Message = health.Fail, fmt.Sprintf("Kubernetes %s is not supported; 1.%d or newer is required", is.GitVersion, oldest)
		out.Hint = "upgrade the cluster"
	}
	return out, nil
}

// lookRights asks whether whoever installs may make each kind of object where it is made.
func (c *Client) lookRights(ctx context.Context, all []*unstructured.Unstructured) (health.Check, error) {
	asked, missing := map[string]bool{}, []string{}
	for _, u := range all {
		served, err := c.resourceOf(ctx, u.GroupVersionKind())
		if errors.Is(err, errKindNotServed) {
			if defines(all, u) {
				continue
			}
			return health.Check{ID: "rights", Status: health.Fail, Message: "cannot install " + nameOf(u) + ": " + err.Error(), Hint: hint.Of(err)}, nil
		} else if err != nil {
			return health.Check{}, c.server.Explain(err, "list API resources")
		}
		resource := schema.GroupResource{Group: u.GroupVersionKind().Group, Resource: served.Name}
		for _, verb := range []string{"create", "patch"} {
			what := verb + " " + resource.String()
			if u.GetNamespace() != "" {
				what += " in " + u.GetNamespace()
			}
			if asked[what] {
				continue
			}
			asked[what] = true
			allowed, err := c.allowed(ctx, verb, resource, u.GetNamespace())
			if err != nil {
				return health.Check{}, err
			}
			if !allowed {
				missing = append(missing, what)
			}
		}
	}
	if len(missing) == 0 {
		return health.Check{ID: "rights", Status: health.OK, Message: "you have the RBAC permissions to install Isthmus"}, nil
	}
	return health.Check{ID: "rights", Status: health.Fail, Message: "missing RBAC permissions: " + strings.Join(missing, ", "), Hint: "ask a cluster administrator to install Isthmus; 'isthmus install -o yaml' prints the manifests"}, nil
}

// defines reports whether all includes the CRD of an object.
func defines(all []*unstructured.Unstructured, object *unstructured.Unstructured) bool {
	return slices.ContainsFunc(all, func(crd *unstructured.Unstructured) bool {
		group, _, _ := unstructured.NestedString(crd.Object, "spec", "group")
		kind, _, _ := unstructured.NestedString(crd.Object, "spec", "names", "kind")
		return object.GroupVersionKind().GroupKind() == schema.GroupKind{Group: group, Kind: kind}
	})
}

// hasCNI reports whether all includes the CNI plugin, the chart's only DaemonSet.
func hasCNI(all []*unstructured.Unstructured) bool {
	return slices.ContainsFunc(all, func(u *unstructured.Unstructured) bool { return u.GetKind() == "DaemonSet" })
}

// hooksOf is what documents say of webhooks.
func hooksOf(all []*unstructured.Unstructured) (*admissionregistrationv1.MutatingWebhookConfiguration, error) {
	out := &admissionregistrationv1.MutatingWebhookConfiguration{}
	for _, u := range all {
		if u.GetKind() != "MutatingWebhookConfiguration" {
			continue
		}
		text, err := u.MarshalJSON()
		if err != nil {
			return nil, err
		}
		return out, json.Unmarshal(text, out)
	}
	return out, nil
}

// byIstio tells whether webhooks select by Istio's labels.
func byIstio(config *admissionregistrationv1.MutatingWebhookConfiguration) bool {
	asked, _ := registry.SelectorsOf(config) // the API server has taken them
	for _, s := range asked {
		all, _ := s.Namespace.Requirements()
		for _, r := range all {
			if r.Values().Len() == 1 && r.Values().Has(istiotrust.Revision) {
				continue
			}
			if (r.Key() == "istio-injection" || r.Key() == "istio.io/rev") && !r.Matches(labels.Set{}) {
				return true
			}
		}
	}
	return false
}

// lookInjectors looks for others that would put their sidecars into the same pods.
func (c *Client) lookInjectors(ctx context.Context, all []*unstructured.Unstructured) (health.Check, error) {
	out := health.Check{ID: "injectors", Status: health.OK, Message: "no other sidecar injector selects the same pods"}
	own, err := hooksOf(all)
	if err != nil {
		return health.Check{}, err
	}
	if !byIstio(own) {
		return out, nil
	}
	var there admissionregistrationv1.MutatingWebhookConfigurationList
	if err := c.server.API(admissionregistrationv1.SchemeGroupVersion).Get().Resource("mutatingwebhookconfigurations").Do(ctx).Into(&there); err != nil {
		return health.Check{}, c.server.Explain(err, "list webhooks")
	}
	var others []string
	for i := range there.Items {
		if one := &there.Items[i]; one.Name != registry.WebhookName && byIstio(one) {
			others = append(others, one.Name)
		}
	}
	if len(others) > 0 {
		out.Status, out.Message = health.Fail, "another injector already uses the labels istio-injection and istio.io/rev: MutatingWebhookConfiguration "+strings.Join(others, ", ")
		out.Hint = "install with --set injection.istioLabel=false, and move each namespace with the label istio.io/rev=isthmus"
	}
	return out, nil
}

// lookAddresses looks whether pods have addresses that the mesh can redirect.
func (c *Client) lookAddresses(ctx context.Context) (health.Check, error) {
	var s corev1.Service
	if err := c.server.Core().Get().Namespace("default").Resource("services").Name("kubernetes").Do(ctx).Into(&s); err != nil {
		return health.Check{}, c.server.Explain(err, "get Service default/kubernetes")
	}
	if primary, _ := netip.ParseAddr(s.Spec.ClusterIP); primary.Is6() {
		return health.Check{ID: "addresses", Status: health.OK, Message: "pods have IPv6 addresses"}, nil
	}
	var nodes corev1.NodeList
	if err := c.server.Core().Get().Resource("nodes").Do(ctx).Into(&nodes); err != nil {
		return health.Check{}, c.server.Explain(err, "list nodes")
	}
	for _, n := range nodes.Items {
		if slices.ContainsFunc(n.Spec.PodCIDRs, func(s string) bool { return strings.Contains(s, ":") }) {
			return health.Check{
				ID: "addresses", Status: health.Warn,
				Hint:    "use DNS names or IPv4 addresses; or set the Helm value dualStack=true, if pods reach external hosts over IPv6",
				Message: "pods also have IPv6 addresses, but by default applications with a sidecar cannot send or receive IPv6 traffic",
			}, nil
		}
	}
	return health.Check{ID: "addresses", Status: health.OK, Message: "pods have IPv4 addresses"}, nil
}

// lookGateway looks whether a load balancer would get an address, by those that are there.
func (c *Client) lookGateway(ctx context.Context, all []*unstructured.Unstructured) (health.Check, error) {
	out := health.Check{ID: "gateway", Status: health.OK, Message: "the east-west gateway does not need a load balancer"}
	if !slices.ContainsFunc(all, func(u *unstructured.Unstructured) bool {
		return u.GetName() == registry.GatewayService && needsBalancer(u)
	}) {
		return out, nil
	}
	var there corev1.ServiceList
	if err := c.server.Core().Get().Resource("services").Do(ctx).Into(&there); err != nil {
		return health.Check{}, c.server.Explain(err, "list services")
	}
	waits := ""
	for _, s := range there.Items {
		switch {
		case s.Spec.Type != corev1.ServiceTypeLoadBalancer:
		case len(s.Status.LoadBalancer.Ingress) > 0:
			out.Message = "LoadBalancer Services get addresses: " + s.Namespace + "/" + s.Name + " has one"
			return out, nil
		default:
			waits = cmp.Or(waits, s.Namespace+"/"+s.Name)
		}
	}
	if out.Message = "cannot tell whether LoadBalancer Services get addresses: the cluster has no Service of that type"; waits != "" {
		out.Status, out.Message = health.Warn, "LoadBalancer Service "+waits+" has no address; the cluster may have no load balancer controller"
		out.Hint = "if the cluster has no load balancer controller, install with --gateway-type nodeport"
	}
	return out, nil
}

// lookSecurity looks for namespaces whose pods are to have sidecars and may not have the redirect.
func (c *Client) lookSecurity(ctx context.Context, all []*unstructured.Unstructured) (health.Check, error) {
	if hasCNI(all) {
		return health.Check{ID: "pod-security", Status: health.OK, Message: "with the CNI plugin, sidecars meet every Pod Security level"}, nil
	}
	own, err := hooksOf(all)
	if err != nil {
		return health.Check{}, err
	}
	asked, err := registry.SelectorsOf(own)
	if err != nil {
		return health.Check{}, err
	}
	return c.registry.CheckPodSecurity(ctx, asked)
}
