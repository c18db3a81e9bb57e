package kubecost

import (
	"fmt"
	"hash/crc32"
	"maps"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

const nodes, perNamespace, podsPerService, firstExport = 30, 20, 5, 3

// pod is a pod of the Deployment app, whose service account has the same name.
type pod struct {
	namespace, app, name, ip string
	unready                  bool
	labels                   map[string]string
}

func (p pod) node() string { return fmt.Sprint("node", crc32.ChecksumIEEE([]byte(p.ip))%nodes) }

// pod returns a full-size pod in which both meshes recognize their sidecar.
func (c *cluster) pod(p pod) *corev1.Pod {
	out := c.template.DeepCopy()
	out.Namespace, out.Name, out.Spec.NodeName = p.namespace, p.name, p.node()
	out.OwnerReferences[0].Name = p.app + "-" + out.Labels["pod-template-hash"]
	out.GenerateName = out.OwnerReferences[0].Name + "-"
	//lint:ignore SA1019 the API server sets both
	out.Spec.ServiceAccountName, out.Spec.DeprecatedServiceAccount = p.app, p.app
	out.Labels["app"], out.Labels["app.kubernetes.io/name"], out.Labels["security.istio.io/tlsMode"] = p.app, p.app, "istio"
	maps.Copy(out.Labels, p.labels)
	out.Status.PodIP, out.Status.PodIPs = p.ip, []corev1.PodIP{{IP: p.ip}}
	if p.unready {
		out.Status.Conditions[0].Status = corev1.ConditionFalse
	}
	return out
}

// add stores a pod with its namespace and service account.
func (c *cluster) add(b *testing.B, p pod) {
	c.store(b, namespace(p.namespace), account(p.namespace, p.app), c.pod(p))
}

func namespace(name string) object {
	return parse("{apiVersion: v1, kind: Namespace, metadata: {name: %s}, status: {phase: Active}}", name)
}

func account(namespace, name string) object {
	return service{namespace: namespace, name: name}.object("v1", "ServiceAccount", "")
}

type service struct {
	namespace, name, vip string
	ports                string // as YAML
	pods                 []pod
}

// serviceAt returns one of the Services that fill creates.
func serviceAt(i int) service {
	address := fmt.Sprintf("%d.%d", 100+i/250, i%250+1)
	s := service{fmt.Sprint("ns", i/perNamespace), fmt.Sprint("svc", i), "172.20." + address, "{name: http, port: 8080}", nil}
	for k := range podsPerService {
		s.addPod(fmt.Sprintf("10.%d.%s", 64+k, address))
	}
	return s
}

// database returns a headless Service. The benchmark itself has the addresses of its pods.
func database(namespace string, i, pods int) service {
	s := service{namespace, fmt.Sprint("db", i), "None", "{name: tcp-db, port: 5432}, {name: http-admin, port: 9100}", nil}
	for k := range pods {
		s.addPod(fmt.Sprintf("10.80.%d.%d", i/16, i%16*16+k+1))
	}
	return s
}

func (s *service) addPod(ip string) {
	s.pods = append(s.pods, pod{namespace: s.namespace, app: s.name, name: fmt.Sprint(s.name, "-", len(s.pods)), ip: ip})
}

func (s service) host() string { return s.name + "." + s.namespace + ".svc.cluster.local" }

// object returns an object with the Service's name.
func (s service) object(version, kind, fields string, args ...any) object {
	const head = "{apiVersion: %s, kind: %s, metadata: {namespace: %s, name: %s}, %s}"
	return parse(head, version, kind, s.namespace, s.name, fmt.Sprintf(fields, args...))
}

func (s service) slice() object {
	endpoints := ""
	for _, p := range s.pods {
		endpoints += fmt.Sprintf(`{addresses: [%s], nodeName: %s, conditions: {ready: %t, serving: %[3]t, terminating: false},
			targetRef: {kind: Pod, namespace: %s, name: %s, uid: %s}},`,
			p.ip, p.node(), !p.unready, p.namespace, p.name, uidOf("pods", p.namespace, p.name))
	}
	slice := s.object("discovery.k8s.io/v1", "EndpointSlice", "addressType: IPv4, ports: [%s], endpoints: [%s]", s.ports, endpoints)
	slice.SetLabels(map[string]string{"kubernetes.io/service-name": s.name})
	return slice
}

func (s service) export() object {
	return s.object("multicluster.x-k8s.io/v1alpha1", "ServiceExport", "")
}

// marker is a text that shows the generation of a route or a policy in xDS.
func marker(generation int) string { return fmt.Sprintf("generation%dx", generation) }

func (s service) route(generation int) object {
	o := s.object("networking.istio.io/v1", "VirtualService", `spec: {hosts: [%[1]s], http: [
		{match: [{uri: {prefix: /%[2]s}}], timeout: 10s, route: [{destination: {host: %[1]s, subset: v1}}]},
		{route: [{destination: {host: %[1]s}}]}]}`, s.host(), marker(generation))
	o.SetGeneration(int64(generation))
	return o
}

func (s service) policy(generation int) object {
	o := s.object("security.istio.io/v1", "AuthorizationPolicy", `spec: {selector: {matchLabels: {app: %s}},
		rules: [{from: [{source: {namespaces: [%s]}}], to: [{operation: {notPaths: [/%s]}}]}]}`, s.name, s.namespace, marker(generation))
	o.SetGeneration(int64(generation))
	return o
}

// objects returns a Service, and then all that Kubernetes has for it.
func (c *cluster) objects(s service) []object {
	all := []object{s.object("v1", "Service", `spec: {selector: {app: %s}, clusterIP: %s, clusterIPs: [%[2]s],
		ipFamilies: [IPv4], ipFamilyPolicy: SingleStack, ports: [%s]}`, s.name, s.vip, s.ports), account(s.namespace, s.name)}
	if s.vip != "None" {
		all = append(all, parse(`{apiVersion: networking.k8s.io/v1, kind: IPAddress, metadata: {name: %s,
			labels: {ipaddress.kubernetes.io/managed-by: ipallocator.k8s.io, ipaddress.kubernetes.io/ip-family: IPv4}},
			spec: {parentRef: {group: "", resource: services, namespace: %s, name: %s}}}`, s.vip, s.namespace, s.name))
	}
	for _, p := range s.pods {
		all = append(all, c.pod(p))
	}
	return append(all, s.slice())
}

// fill grows the cluster to n Services. One in ten is exported, and one in five has a route, a subset and a policy. Each namespace also
// has a headless Service.
func (c *cluster) fill(b *testing.B, n int) {
	for i := c.services; i < n; i++ {
		s := serviceAt(i)
		if i%perNamespace == 0 {
			c.store(b, append(c.objects(database(s.namespace, i/perNamespace, 3)), namespace(s.namespace))...)
		}
		all := c.objects(s)
		if i%10 == firstExport {
			all = append(all, s.export())
		}
		if i%5 == 0 {
			const subset = "spec: {host: %s, subsets: [{name: v1, labels: {version: v1}}]}"
			all = append(all, s.route(1), s.policy(1), s.object("networking.istio.io/v1", "DestinationRule", subset, s.host()))
		}
		c.store(b, all...)
	}
	c.services = n
	last := c.pod(serviceAt(n - 1).pods[podsPerService-1])
	cached := collection(last) + "/" + last.Name + "?resourceVersion=0"
	await(b, "fill the API server's cache", func() error { return c.request("GET", cached, nil, nil) })
}
