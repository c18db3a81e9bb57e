//go:build named

package checks

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/hack/kube/balancer"
	"isthmus.dev/isthmus/hack/kube/plan"
)

// familyServices are in front of the pod web-0. The last one has a dual-stack load balancer.
const familyServices = `
apiVersion: v1
kind: Service
metadata: {name: native, namespace: NS}
spec:
  {type: LoadBalancer, externalTrafficPolicy: Local, ipFamilyPolicy: PreferDualStack, selector: {app: web}, ports: [{port: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: translated, namespace: NS, annotations: {` + balancer.DualStackAnnotation + `: dualstack}}
spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 8080}]}
`

// TestFamilies checks the networks of each cluster against its entry in -families.
func TestFamilies(t *testing.T) {
	if !slices.ContainsFunc(clusters, func(c *cluster) bool { return c.Stack != plan.IPv4Only }) {
		t.Fatal("this test needs the flag -families; run make test-kube-ipv6")
	}
	var clients []mcsClient
	echo, tools := makeImage(t, "echo"), makeImage(t, "tools")
	for _, c := range clusters {
		c.loadImage(t, echo)
		c.loadImage(t, tools)
		n := mcsNamespace{c, c.namespace(t)}
		n.startServer(t, "web-0", "web", injectOff)
		n.apply(t, n.ns, familyServices)
		clients = append(clients, n.startClient(t, "tools", injectOff))
	}
	for _, c := range clients {
		t.Run(string(c.Stack), func(t *testing.T) {
			c.started(t, "web-0")
			c.started(t, c.pod)
			c.hasOnlyItsFamilies(t)
			for _, from := range clients {
				reached := 0
				for _, address := range c.addresses(t, "service/translated", ".status.loadBalancer.ingress[*].ip", plan.Dual.Families()) {
					if from.Stack == plan.IPv6Egress || slices.Contains(from.Stack.Families(), familyOf(address)) {
						from.reaches(t, httpTo(address, 8080), 2, c.mcsNamespace, "web-0")
						reached++
					} else if from != c { // kube-proxy knows its own cluster's addresses
						from.cannotReach(t, httpTo(address, 8080))
					}
				}
				if reached == 0 {
					t.Errorf("%s has no address for %s", c.Name, from.Name)
				}
			}
		})
	}
}

func familyOf(address string) plan.Family { return plan.FamilyOf(netip.MustParseAddr(address)) }

// addresses waits until a field of an object has one address of each family, and returns them.
func (n mcsNamespace) addresses(t *testing.T, object, path string, families []plan.Family) (all []string) {
	t.Helper()
	eventually(t, object+path, func() error {
		all = strings.Fields(n.run(t, "get", object, "-o", "jsonpath={"+path+"}"))
		var got []plan.Family
		for _, address := range all {
			got = append(got, familyOf(address))
		}
		slices.SortFunc(got, cmp.Compare)
		return equal("the families", got, fmt.Sprint(slices.Sorted(slices.Values(families))))
	})
	return all
}

// hasOnlyItsFamilies reaches web-0 in every way, in each family of the cluster.
func (c mcsClient) hasOnlyItsFamilies(t *testing.T) {
	families := c.Stack.Families()
	pod := c.addresses(t, "pod/web-0", ".status.podIPs[*].ip", families)
	if familyOf(pod[0]) != c.family() {
		t.Errorf("the pod has %v, want %s first", pod, c.family())
	}
	for _, host := range slices.Concat(pod, c.addresses(t, "service/native", ".spec.clusterIPs[*]", families), []string{"native"}) {
		c.reaches(t, httpTo(host, 8080), 2, c.mcsNamespace, "web-0")
	}
	for _, address := range c.addresses(t, "service/native", ".status.loadBalancer.ingress[*].ip", families) {
		eventually(t, "the load balancer at "+address, func() error {
			_, err := kubelab("exec", "--name", c.lab, "link", "--", "sh", "-c", httpTo(address, 8080))
			return err
		})
	}
	c.outputs(t, "curl -sSk -m 3 https://kubernetes.default/version", "gitVersion")
	if _, err := c.typed.CoreV1().Pods(c.ns).ProxyGet("http", "web-0", "8080", "/", nil).DoRaw(t.Context()); err != nil {
		t.Errorf("from the API server to the pod: %v", err)
	}
	switch c.Stack {
	case plan.IPv6Only:
		c.until(t, "ip -4 route; ip -4 address show scope global", func(out string) error { return equal("the pod's IPv4", out, "") })
		if out, err := kubelab("exec", "--name", c.lab, c.Name, "--", "ip", "-4", "route"); err != nil || out != "" {
			t.Errorf("the node's IPv4 routes: %q, %v; want none", out, err)
		}
	case plan.IPv6Egress:
		c.outputs(t, "ip -4 route show default", "via 169.254.172.1 dev v4if0")
	}
}
