package config

import (
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/mesh"
)

// internetDomains are top-level domains that are not taken for a namespace in a name of the form SERVICE.NAMESPACE. For any
// other, the name is looked up only as a service, so a mistake never sends a plaintext request out of the cluster.
var internetDomains = []string{"com", "net", "org", "edu", "gov", "io", "example", "invalid", "local", "localhost"}

// ResolveKeysAddress checks a JWKS URL that an object of a namespace names. An https URL is returned unchanged. An http URL must
// name a service of this cluster, and is returned with the service's full name.
func ResolveKeysAddress(address, namespace string) (resolved, problem string) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" {
		return address, KeysAddress(address)
	}
	if problem := KeysAddress("https" + address[len("http"):]); problem != "" {
		return address, problem
	}
	host, ok := serviceHost(strings.ToLower(u.Hostname()), namespace)
	if !ok {
		return address, KeysAddress(address)
	}
	if port := u.Port(); port != "" {
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
			return address, "its port is not in 1..65535"
		}
		host = net.JoinHostPort(host, port)
	}
	u.Host = host
	return u.String(), ""
}

// serviceHost completes a name as the DNS search path of a pod in namespace does. ok is false if it cannot be a service's name.
func serviceHost(name, namespace string) (host string, ok bool) {
	const suffix = "." + mesh.ClusterLocalDomain
	labels := strings.Split(name, ".")
	last := labels[len(labels)-1]
	for _, ending := range []string{suffix + ".", suffix, ".svc.cluster", ".svc"} {
		if rest, found := strings.CutSuffix(name, ending); found {
			dots := strings.Count(rest, ".") // two in the name of a headless service's pod
			return rest + suffix, mesh.IsSubdomain(rest) && (dots == 1 || dots == 2)
		}
	}
	if len(labels) > 2 || !mesh.IsSubdomain(name) || strings.Trim(name, "0123456789.") == "" || slices.Contains(internetDomains, last) {
		return "", false
	}
	if len(labels) == 1 {
		name += "." + namespace
	}
	return name + suffix, true
}
