//go:build faults

package checks

import (
	"fmt"
	"strings"
	"sync"
	"testing"
)

const echoSlice = `
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: SERVICE, namespace: shop, labels: {kubernetes.io/service-name: SERVICE}}
addressType: IPFAMILY
ports: [{name: http, port: 8080}, {name: tcp, port: 7000}]
endpoints: [LIST]
`

// TestNothingIsLost sends traffic that works without a mesh, within and between clusters.
func TestNothingIsLost(t *testing.T) {
	l := strictLab{mcsNamespace{clusters[0], "shop"}, mcsNamespace{clusters[1], "shop"}}
	purgeAfter(t, l.east.cluster, l.west.cluster)
	const small = quickValues + ",gateway.replicas=1,edge.enabled=false"
	const ingress = ",ingress.enabled=true,ingress.replicas=1,ingress.minReadySeconds=0,ingress.deregistrationDelay=0s"
	federate(t, l.east.cluster, l.west.cluster, "shop", small+ingress, small)
	for _, n := range []mcsNamespace{l.east, l.west} {
		t.Cleanup(func() { n.kubectl(t, "delete", "namespace", n.ns) })
		n.diagnoseOnFailure(t)
		n.green(t)
		n.apply(t, n.ns, strictShop)
		n.deployEcho(t, "client", "client", injectOn)
		n.deployEcho(t, "visitor", "client", injectOff)
	}
	l.west.deployEcho(t, "blue", "server", injectOn)
	l.west.deployEcho(t, "green", "server", injectOn)
	l.deployPrograms(t)
	for _, n := range []mcsNamespace{l.east, l.west} {
		n.run(t, "rollout", "status", "deployment", "--timeout", "5m")
	}
	t.Run("moving selector", l.movingSelector) // first, while green has never had a Service
	t.Run("no selector", l.noSelector)
	t.Run("affinity", l.affinity)
	t.Run("node local", l.nodeLocal)
	t.Run("second Service", l.secondService)
	t.Run("sustained", l.sustained)
	t.Run("API without control plane", l.apiWithoutControlPlane)
}

// hosts returns the name by which each cluster calls a Service of west.
func (l strictLab) hosts(service string) map[mcsNamespace]string {
	return map[mcsNamespace]string{l.west: service, l.east: l.east.host(service)}
}

// awaitMTLS waits until a pod serves both ports of a host. Only mTLS shows it the client's identity.
func (n mcsNamespace) awaitMTLS(t *testing.T, host, pod string) {
	t.Helper()
	n.awaitOutput(t, "client", httpTo(host, 80)+" | grep URI=spiffe://", `"pod":"`+pod)
	n.awaitOutput(t, "client", tcpTo(host, 7000), `"pod":"`+pod)
}

// podsBehind returns the pods that serve 20 connections to each port of a host, as "[HTTP pods] [TCP pods]".
func (n mcsNamespace) podsBehind(t *testing.T, host string) string {
	t.Helper()
	var pods []any
	for _, call := range []string{httpTo(host, 80), tcpTo(host, 7000)} {
		out, err := n.script("client", "for i in $(seq 20); do "+call+`; done >/tmp/out
			sed 's/.*"pod":"\([a-z]*\).*/\1/' /tmp/out`)
		names := strings.Fields(out)
		if err != nil || len(names) != 20 {
			t.Fatalf("%s in %s: %q, %v; want 20 responses", call, n.Name, names, err)
		}
		pods = append(pods, sortedSet(names))
	}
	return fmt.Sprint(pods...)
}

func (l strictLab) movingSelector(t *testing.T) {
	l.west.exportService(t, "live", "selector: {app: blue}, "+echoPorts)
	loads := map[string]func() load{}
	for n, host := range l.hosts("live") {
		n.awaitMTLS(t, host, "blue")
		loads[host] = n.load(t, "client", "POST", "http://"+host+"/", 40)
	}
	for _, to := range []string{"green", "blue", "green", "blue"} {
		l.west.service(t, "live", "selector: {app: "+to+"}, "+echoPorts)
		for n, host := range l.hosts("live") {
			n.awaitMTLS(t, host, to)
		}
	}
	noneFailed(t, loads)
}

// noSelector lists one pod by name, then another only by address. The HTTP target port is only in the slice.
func (l strictLab) noSelector(t *testing.T) {
	l.west.exportService(t, "leader", "ports: [{name: http, port: 80}, {name: tcp, port: 7000}]")
	ref := map[string]string{"blue": "targetRef: {kind: Pod, name: " + l.west.podField(t, "blue", "metadata.name") + "}"}
	for _, pod := range []string{"blue", "green"} {
		endpoint := fmt.Sprintf("{addresses: [%s], %s}", l.west.podField(t, pod, "status.podIP"), ref[pod])
		l.west.apply(t, "shop", echoSlice, "SERVICE", "leader", "LIST", endpoint)
		for n, host := range l.hosts("leader") {
			n.awaitMTLS(t, host, pod)
		}
	}
}

func (l strictLab) affinity(t *testing.T) {
	l.west.exportService(t, "sticky", "selector: {role: server}, sessionAffinity: ClientIP, "+echoPorts)
	l.west.exportService(t, "spread", "selector: {role: server}, "+echoPorts)
	for n, host := range l.hosts("spread") {
		n.awaitMTLS(t, host, "")
		eventually(t, host+" uses both pods", func() error {
			return equal("the pods", n.podsBehind(t, host), "[blue green] [blue green]")
		})
	}
	for n, host := range l.hosts("sticky") {
		n.awaitMTLS(t, host, "")
		if pods := n.podsBehind(t, host); len(strings.Fields(pods)) != 2 {
			t.Errorf("%s is served by %s, want one pod for each port", host, pods)
		}
	}
}

// nodeLocal lists visitor as an endpoint of another node, so that a lab with one node suffices.
func (l strictLab) nodeLocal(t *testing.T) {
	far := "{nodeName: elsewhere, addresses: [" + l.west.podField(t, "visitor", "status.podIP") + "]}"
	l.west.apply(t, "shop", echoSlice, "SERVICE", "near", "LIST", far)
	l.west.exportService(t, "near", "selector: {app: blue}, internalTrafficPolicy: Local, "+echoPorts)
	l.east.awaitMTLS(t, l.east.host("near"), "blue")
	for _, host := range []string{"near", l.west.host("near")} {
		l.west.awaitMTLS(t, host, "blue")
		if pods := l.west.podsBehind(t, host); pods != "[blue] [blue]" {
			t.Errorf("%s is served by %s, want only blue", host, pods)
		}
	}
	l.west.service(t, "near", "selector: {app: blue}, internalTrafficPolicy: Cluster, "+echoPorts)
	l.west.awaitOutput(t, "client", httpTo("near", 80), `"pod":"visitor"`)
}

// secondService keeps sessions open until Envoy's drain time of 30 s has passed after the last change.
func (l strictLab) secondService(t *testing.T) {
	var sessions sync.WaitGroup
	defer sessions.Wait()
	for n, host := range l.hosts("postgres") {
		n.awaitOutput(t, "client", psql(host)+" -c 'select 6 * 7'", "42")
		sessions.Go(func() {
			const queries = `(until [ -e /tmp/changed ]; do sleep 1; done; echo 'select 6 * 7, pg_sleep(35);')`
			out, err := n.script("client", queries+" | PGAPPNAME=held "+psql(host))
			if err := wants(out, err, "42"); err != nil {
				t.Errorf("the session to %s: %v", host, err)
			}
		})
		defer n.awaitOutput(t, "client", "touch /tmp/changed", "")
	}
	const held = ` -c "select count(*) from pg_stat_activity where application_name = 'held'"`
	l.west.awaitOutput(t, "client", psql("postgres")+held, "2")
	l.west.service(t, "extra", "selector: {app: postgres}, ports: [{name: db, port: 5432}, {name: metrics, port: 9187}]")
	l.west.awaitOutput(t, "client", psql("extra")+held, "2")
	l.west.remove(t, coreServices, "extra")
}

// apiWithoutControlPlane has two pods make their first request to the Kubernetes API, by name and by address.
func (l strictLab) apiWithoutControlPlane(t *testing.T) {
	l.west.scale(t, system, "isthmus-controlplane", 0)
	defer l.west.green(t)
	defer l.west.scale(t, system, "isthmus-controlplane", 1)
	l.west.kubectl(t, "-n", system, "wait", "--for=delete", "pods", "-l", controlPlanes, "--timeout", "2m")
	for pod, host := range map[string]string{"blue": "kubernetes.default.svc", "green": "$KUBERNETES_SERVICE_HOST"} {
		out, err := l.west.script(pod, "curl -sSk -m 20 https://"+host+"/version")
		if err := wants(out, err, "gitVersion"); err != nil {
			t.Errorf("the first request to %s: %v", host, err)
		}
	}
}
