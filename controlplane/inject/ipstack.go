package inject

import (
	"errors"
	"fmt"
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/mesh/settings"
)

const stackFlag = "--" + ipstack.Flag + "="

// withoutIPv6 matches the tags of the releases whose proxies carry only IPv4. They exit at the flag [ipstack.Flag].
var withoutIPv6 = regexp.MustCompile(`^v?0\.[0-7]\.\d+(@|$)`)

// stackIn returns the stack of a namespace's new proxies, which its pin can narrow.
func (c Config) stackIn(namespace string) (ipstack.Stack, error) {
	tag := c.Tags.Tag(namespace)
	switch {
	case !withoutIPv6.MatchString(tag):
		return c.IPStack, nil
	case c.IPStack == ipstack.IPv6:
		return "", hint.Wrap(fmt.Errorf("proxy.tags pins this namespace to the proxy %s, which does not work in an IPv6 cluster", tag),
			"remove the namespace's pin from the Helm value proxy.tags")
	}
	return ipstack.IPv4, nil
}

// stackArgs returns the arguments that pass the stack to the init container and to the sidecar.
func (c Config) stackArgs() []string {
	if !c.IPStack.HasIPv6() {
		return nil
	}
	return []string{stackFlag + string(c.IPStack)}
}

// checkPreserveSource rejects the annotation in an IPv6 cluster, where it would apply to no client.
func (c Config) checkPreserveSource(set bool) error {
	if !set || c.IPStack != ipstack.IPv6 {
		return nil
	}
	return hint.Wrap(fmt.Errorf("annotation %s is not supported in an IPv6 cluster", settings.PreserveSource.Key),
		"remove it, and identify clients by the header X-Forwarded-Client-Cert or with an AuthorizationPolicy")
}

// checkInjectedStack rejects a manifest that was injected for a cluster of the other primary family.
func (c Config) checkInjectedStack(sidecar *corev1.Container) error {
	if (c.IPStack == ipstack.IPv6) == slices.Contains(sidecar.Args, stackFlag+string(ipstack.IPv6)) {
		return nil
	}
	return hint.Wrap(errors.New("the pod's sidecar was injected for a cluster with another primary IP family"),
		"run 'isthmus inject' on the original manifest with this cluster's --context, and without --values or --set")
}
