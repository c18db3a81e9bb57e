package kube

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// GatewayService is the Service of the gateways between clusters, which the chart makes.
const GatewayService = "isthmus-gateway"

// GatewayAddresses is an annotation of that Service: where it is reached, HOST:PORT with commas between, if Kubernetes does not know.
const GatewayAddresses = "isthmus.dev/addresses"

// ErrNoPod is of a pod that does not exist.
var ErrNoPod = errors.New("pod not found")

// Pod reads who a pod is that has not ended; ErrNoPod if there is none of that name.
func (c *Client) Pod(ctx context.Context, namespace, name string) (Pod, error) {
	var p corev1.Pod
	err := c.server.Core().Get().Namespace(namespace).Resource("pods").Name(name).Do(ctx).Into(&p)
	if apierrors.IsNotFound(err) || err == nil && workloadOf(&p, "", ipstack.IPv4) == nil {
		return Pod{}, ErrNoPod
	} else if err != nil {
		return Pod{}, c.server.Explain(err, "get pod "+namespace+"/"+name)
	}
	return Pod{Namespace: p.Namespace, Name: p.Name, UID: string(p.UID), Account: p.Spec.ServiceAccountName}, nil
}

// Gateways are the addresses, HOST:PORT, at which other clusters reach this one by its gateways' Service. Pending says what it waits for; empty: nothing.
func (c *Client) Gateways(ctx context.Context) (at []string, pending string, err error) {
	var s corev1.Service
	err = c.server.Core().Get().Namespace(mesh.SystemNamespace).Resource("services").Name(GatewayService).Do(ctx).Into(&s)
	if apierrors.IsNotFound(err) {
		return nil, "", nil // other clusters are not to reach this one
	} else if err != nil {
		return nil, "", c.server.Explain(err, "find the gateways")
	}
	return c.exposed(ctx, &s)
}

// exposed returns the addresses at which a Service of the chart is reached from outside the cluster, as Gateways does.
func (c *Client) exposed(ctx context.Context, s *corev1.Service) (at []string, pending string, err error) {
	if said := s.Annotations[GatewayAddresses]; said != "" {
		return strings.Split(said, ","), "", nil
	}
	if len(s.Spec.Ports) == 0 {
		return nil, "", fmt.Errorf("the Service %s/%s has no port", s.Namespace, s.Name)
	}
	switch s.Spec.Type {
	case corev1.ServiceTypeLoadBalancer:
		for _, i := range s.Status.LoadBalancer.Ingress {
			if host := cmp.Or(i.IP, strings.ToLower(i.Hostname)); host != "" {
				at = append(at, net.JoinHostPort(host, strconv.Itoa(int(s.Spec.Ports[0].Port))))
			}
		}
		if len(at) == 0 {
			return nil, fmt.Sprintf("Service %s/%s has no external address yet, so other clusters cannot reach this one", s.Namespace, s.Name), nil
		}
	case corev1.ServiceTypeNodePort:
		at, pending, err = c.nodePorts(ctx, &s.Spec)
	}
	slices.Sort(at) // the same ones are always said alike
	return at, pending, err
}

// maxGateways is how many nodes are told of: each is a gateway's address in the federation document.
const maxGateways = 3

// nodePorts are a port at the nodes that have a gateway, which alone answer there: at their external addresses, where they have any.
func (c *Client) nodePorts(ctx context.Context, spec *corev1.ServiceSpec) (at []string, pending string, err error) {
	var nodes corev1.NodeList
	if err := c.server.Core().Get().Resource("nodes").Do(ctx).Into(&nodes); err != nil {
		return nil, "", c.server.Explain(err, "find the nodes")
	}
	var pods corev1.PodList
	of := metav1.ListOptions{LabelSelector: labels.SelectorFromSet(spec.Selector).String()}
	if err := c.server.Core().Get().Namespace(mesh.SystemNamespace).Resource("pods").VersionedParams(&of, metav1.ParameterCodec).Do(ctx).Into(&pods); err != nil {
		return nil, "", c.server.Explain(err, "find the gateways")
	}
	serving := map[string]bool{}
	for i := range pods.Items { // readiness is ignored, so that a restart does not change the addresses
		if p := &pods.Items[i]; p.DeletionTimestamp == nil {
			serving[p.Spec.NodeName] = true
		}
	}
	for _, n := range nodes.Items {
		if !slices.ContainsFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool {
			return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
		}) {
			delete(serving, n.Name)
		}
	}
	for _, kind := range []corev1.NodeAddressType{corev1.NodeExternalIP, corev1.NodeInternalIP} {
		for _, n := range nodes.Items {
			for _, a := range n.Status.Addresses {
				ip, _ := netip.ParseAddr(a.Address)
				if serving[n.Name] && announces(spec, ip) && a.Type == kind && len(at) < maxGateways {
					at = append(at, net.JoinHostPort(ip.String(), strconv.Itoa(int(spec.Ports[0].NodePort))))
				}
			}
		}
		if len(at) > 0 {
			return at, "", nil
		}
	}
	return nil, "no east-west gateway is running on a ready node with an address yet", nil
}

// announces reports whether a node's address is given out for a NodePort Service. Where IPv4 is primary, no IPv6 address is.
func announces(spec *corev1.ServiceSpec, node netip.Addr) bool {
	if len(spec.IPFamilies) == 0 || spec.IPFamilies[0] == corev1.IPv4Protocol {
		return node.Is4()
	}
	return node.Is6() || node.Is4() && len(spec.IPFamilies) > 1
}
