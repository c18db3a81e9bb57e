//go:build gateways

package checks

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

const (
	apiNamespace = "gateway-api"
	webService   = "selector: {app: web}, ports: [{name: http, port: 80, targetPort: 8080}]"
	webParent    = "{group: '', kind: Service, name: web}"
	importedWeb  = "group: multicluster.x-k8s.io, kind: ServiceImport, name: web, port: 80"
	gatewayPods  = "gateway.networking.k8s.io/gateway-name=web"
)

// apiLab has the Service web in two clusters, of which west exports it.
type apiLab struct {
	east, west mcsNamespace
	client     mcsClient
	*edgeTest
}

// TestGatewayAPI covers what the conformance suite does not: other clusters, cost, rollouts, policies and bad input.
func TestGatewayAPI(t *testing.T) {
	east, west := clusters[0], clusters[1]
	purgeAfter(t, east, west)
	east.diagnoseOnFailure(t)
	const values = quickValues + ",gateway.replicas=1,edge.enabled=false,gatewayAPI.replicas=1"
	federate(t, east, west, apiNamespace, values+",controlPlane.replicas=2", values+",crds.gatewayAPI=true")
	l := &apiLab{east: mcsNamespace{east, apiNamespace}, west: mcsNamespace{west, apiNamespace}, edgeTest: &edgeTest{east: east, dir: t.TempDir()}}
	l.newCA(t)
	for _, n := range []mcsNamespace{l.east, l.west} {
		n.create(t)
		n.green(t)
		n.startServer(t, "web", "web", injectOn)
		n.service(t, "web", webService)
	}
	l.west.export(t, "web", "", "")
	l.east.startServer(t, "plain", "plain", injectOff)
	l.client = l.east.startClient(t, "client", injectOn)
	// East's control plane is running when the CRDs appear.
	east.kubectl(t, "apply", "--server-side", "-f", inRepository(t, "deploy/chart/charts/crds/files/gatewayAPI.yaml"))
	t.Cleanup(func() {
		east.kubectl(t, "delete", "--wait=false", "-f", inRepository(t, "deploy/chart/charts/crds/files/gatewayAPI.yaml"))
	})
	t.Run("canary", l.canary)
	t.Run("exported route", l.exportedRoute)
	if !t.Run("bad input", l.badInput) {
		return
	}
	t.Run("policy", l.policy)
	t.Run("rollout", l.rollout)
	t.Run("status writes", l.statusWrites)
	t.Run("deleted while it drains", l.deletedWhileDraining)
}

const routeReasons = "{.status.parents[*].conditions[*].reason}"

func listenerReasons(name string) string {
	return `{.status.listeners[?(@.name=="` + name + `")].conditions[*].reason}`
}

type loadResult struct {
	Sent, Failed int
	P99Ms        float64
	Why          map[string]int
	Clusters     map[string]int
}

// load sends requests on a fixed schedule from a server's pod in east.
func (l *apiLab) load(t *testing.T, pod, url string, rate int, lasting string) (result loadResult) {
	out, err := l.east.exec(t, spdyStreams, apiNamespace, pod+"/echo", "", "/echo", "load", "--rps", fmt.Sprint(rate), "--for", lasting, url)
	if err != nil || json.Unmarshal([]byte(out), &result) != nil || result.Failed > 0 {
		t.Errorf("load on %s: %v\n%s", url, err, out)
	}
	return result
}

func (l *apiLab) canary(t *testing.T) {
	l.east.put(t, "HTTPRoute", "canary", "{parentRefs: ["+webParent+"], rules: [{backendRefs: [{name: web, port: 80}, {"+importedWeb+"}]}]}")
	defer l.east.kubectl(t, "-n", apiNamespace, "delete", "httproute", "canary")
	l.east.reports(t, "httproute/canary", routeReasons, "<Accepted ResolvedRefs>")
	l.east.isthmus(t, "", "route", "set-weight", "canary", "-n", apiNamespace, "web=90,serviceimport/web=10")
	l.east.reports(t, "httproute/canary", "{.status.parents[0].conditions[0].observedGeneration}", "<2>")
	l.client.servedBy(t, httpTo("web", 80), 60, func(servers []string) error { return equal("the number of servers", len(servers), "2") })
	var local, remote, failed int
	for range 4 { // a command in a pod has a time limit
		batch := l.load(t, "web", "http://web."+apiNamespace+"/", 125, "10s") // "web" alone is the pod itself
		local, remote, failed = local+batch.Clusters[l.east.Name], remote+batch.Clusters[l.west.Name], failed+batch.Failed
	}
	t.Logf("figure: a 90/10 canary sent %d requests to the Service and %d to the ServiceImport; %d failed", local, remote, failed)
	if local+remote != 5000 || remote < 400 || remote > 600 {
		t.Error("want 400 to 600 of 5000 requests in west")
	}
	if out := l.east.isthmus(t, "", "explain", "route", "--from", "client."+apiNamespace, "--to", "web."+apiNamespace+".svc.cluster.local"); !strings.Contains(out, "HTTPRoute "+apiNamespace+"/canary") {
		t.Errorf("explain does not name the route:\n%s", out)
	}
}

func (l *apiLab) exportedRoute(t *testing.T) {
	l.west.put(t, "HTTPRoute", "only-api", "{parentRefs: ["+webParent+"], rules: [{matches: [{path: {value: /api}}], backendRefs: [{name: web, port: 80}]}]}")
	codes := fmt.Sprintf("for path in api other; do curl -s -m 3 -o /dev/null -w '%%{http_code} ' http://%s/$path; done", l.east.host("web"))
	l.client.until(t, codes, func(out string) error { return wants(out, nil, "200 404") })
	l.west.kubectl(t, "-n", apiNamespace, "delete", "httproute", "only-api")
	l.client.until(t, codes, func(out string) error { return wants(out, nil, "200 200") })
}

func (l *apiLab) badInput(t *testing.T) {
	const gateway = "gtw/web"
	certs := mcsNamespace{l.east.cluster, "gateway-api-certs"}
	certs.create(t)
	l.east.put(t, "HTTPRoute", "web", "{parentRefs: [{name: web}, {name: other}], rules: [{backendRefs: [{"+importedWeb+"}]}]}")
	l.east.put(t, "Gateway", "other", "{gatewayClassName: other, listeners: [{name: http, port: 80, protocol: HTTP}]}")
	l.east.put(t, "Gateway", "web", `{gatewayClassName: isthmus, listeners: [{name: http, port: 80, protocol: HTTP},
		{name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: tls, namespace: `+certs.ns+`}]}},
		{name: plain, port: 81, protocol: HTTP}, {name: clash, port: 81, protocol: TLS, tls: {mode: Passthrough}}]}`)
	l.east.reports(t, gateway, "{.status.conditions[*].reason}", "<ListenersNotValid Programmed>")
	l.east.reports(t, gateway, listenerReasons("clash"), "ProtocolConflict")
	l.east.reports(t, gateway, listenerReasons("https"), "RefNotPermitted")
	l.shared = l.east.kubectl(t, "-n", apiNamespace, "get", gateway, "-o", "jsonpath={.status.addresses[0].value}")
	// Programmed covers the pods. kube-proxy and the load balancer learn of them on their own schedule.
	node, ip, _ := strings.Cut(l.east.kubectl(t, "-n", apiNamespace, "get", "pods", "-l", gatewayPods, "-o", "jsonpath={.items[0].spec.nodeName} {.items[0].status.podIP}"), " ")
	if _, err := kubelab("exec", "--name", l.east.lab, strings.Replace(node, "-", "/", 1), "--", "curl", "-sSf", "-m", "3", "http://"+ip+"/"); err != nil {
		t.Errorf("the first request to the pod after Programmed: %v", err)
	}
	l.statuses(t, "200", "/")
	secure := func(reason string, served bool) {
		t.Helper()
		l.east.reports(t, gateway, listenerReasons("https"), reason)
		eventually(t, fmt.Sprint("HTTPS is served: ", served), func() error {
			_, err := l.curl(l.shared, "web.example.com/")
			return equal("served", err == nil, fmt.Sprint(served))
		})
	}
	certs.put(t, "ReferenceGrant", "web", "{from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: "+apiNamespace+"}], to: [{group: '', kind: Secret}]}")
	secure("InvalidCertificateRef", false)
	for _, withdrawn := range [][2]string{{"secret/tls", "InvalidCertificateRef"}, {"referencegrant/web", "RefNotPermitted"}} {
		certs.putSecret(t, certs.ns, "tls", l.issue(t, "web", 1, false, "web.example.com"))
		secure("Programmed", true)
		certs.kubectl(t, "-n", certs.ns, "delete", withdrawn[0])
		secure(withdrawn[1], false)
	}
	certs.reports(t, "roles,rolebindings", "{.items[*].metadata.name}", "<>")

	l.east.put(t, "HTTPRoute", "regex", "{parentRefs: [{name: web}], rules: [{matches: [{path: {type: RegularExpression, value: '/('}}]}]}")
	l.east.put(t, "HTTPRoute", "missing", "{parentRefs: [{name: web}], rules: [{matches: [{path: {value: /missing}}], backendRefs: [{name: gone, port: 80}]}]}")
	l.east.reports(t, "httproute/regex", routeReasons, "UnsupportedValue")
	l.east.reports(t, "httproute/missing", routeReasons, "<Accepted BackendNotFound>")
	l.east.reports(t, "httproute/web", "{.status.parents[*].parentRef.name}", "<web>")
	l.east.reports(t, "gtw/other", "{.status.conditions[*].reason}", "<Pending Pending>")
	l.east.reports(t, "deployments", "{.items[*].metadata.name}", "<web-isthmus>")
	l.statuses(t, "200 500", "/", "/missing")
}

// statuses waits until requests from the lab's link to the Gateway get some status codes.
func (l *apiLab) statuses(t *testing.T, want string, paths ...string) {
	t.Helper()
	args := []string{"exec", "--name", l.east.lab, "link", "--", "curl", "-s", "-m", "3", "-w", "%{http_code} "}
	for _, path := range paths {
		args = append(args, "-o", "/dev/null", "http://"+l.shared+path)
	}
	eventually(t, fmt.Sprint("GET ", paths), func() error { out, err := kubelab(args...); return wants(out, err, want) })
}

func (l *apiLab) policy(t *testing.T) {
	l.east.applyGateways(t, apiNamespace, `{"apiVersion": "security.istio.io/v1", "kind": "AuthorizationPolicy", "metadata": {"name": "admin", "namespace": "NS"}, "spec": {"action": "DENY",
		"targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "web"}], "rules": [{"to": [{"operation": {"ports": ["80", "8080"], "paths": ["/admin"]}}]}]}}`)
	l.statuses(t, "200 403", "/", "/admin")
	l.client.until(t, httpTo("web", 80)+"admin", func(out string) error { return wants(out, nil, "/admin") })
}

func (l *apiLab) rollout(t *testing.T) {
	pods := func() string {
		return l.east.kubectl(t, "-n", apiNamespace, "get", "pods", "-l", gatewayPods, "-o", "name")
	}
	old, done := strings.TrimSpace(pods()), make(chan struct{})
	var loading sync.WaitGroup
	defer loading.Wait()
	defer close(done)
	loading.Go(func() {
		for total := (loadResult{}); ; {
			batch := l.load(t, "plain", "http://web-isthmus/", 20, "8s")
			total.Sent, total.Failed, total.P99Ms = total.Sent+batch.Sent, total.Failed+batch.Failed, max(total.P99Ms, batch.P99Ms)
			select {
			case <-done:
				t.Logf("figure: %d of %d requests failed during a rollout; the worst p99 of a batch was %.0f ms", total.Failed, total.Sent, total.P99Ms)
				return
			default:
			}
		}
	})
	l.east.kubectl(t, "-n", apiNamespace, "rollout", "restart", "deployment/web-isthmus")
	eventually(t, "the old pod has exited", func() error { return equal("it exists", strings.Contains(pods(), old), "false") })
}

func (l *apiLab) statusWrites(t *testing.T) {
	routes := l.east.dynamic.Resource(schema.GroupVersionResource{Group: "gateway.networking.k8s.io", Version: "v1", Resource: "httproutes"}).Namespace(apiNamespace)
	writes := func() (sum int) {
		for line := range strings.Lines(l.east.kubectl(t, "get", "--raw", "/metrics")) {
			var n int
			if strings.HasPrefix(line, "apiserver_request_total{") && strings.Contains(line, `resource="httproutes"`) && strings.Contains(line, `subresource="status"`) {
				_, _ = fmt.Sscan(line[strings.LastIndexByte(line, ' '):], &n)
			}
			sum += n
		}
		return sum
	}
	attached := 2
	for _, count := range []int{1000, 1} {
		before, started := writes(), time.Now()
		for range count {
			attached++
			route := &unstructured.Unstructured{}
			err := route.UnmarshalJSON(fmt.Appendf(nil, `{"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": {"name": "r%d"}, "spec": {"hostnames": ["h%[1]d.test"],
				"parentRefs": [{"name": "web", "sectionName": "http"}], "rules": [{"backendRefs": [{"name": "web", "port": 80}]}]}}`, attached))
			if err == nil {
				_, err = routes.Create(t.Context(), route, metav1.CreateOptions{})
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		l.east.reports(t, "gtw/web", "{.status.listeners[0].attachedRoutes}", fmt.Sprintf("<%d>", attached))
		eventually(t, "every route has a status", func() error {
			all, err := routes.List(t.Context(), metav1.ListOptions{})
			for i := 0; err == nil && i < len(all.Items); i++ {
				if all.Items[i].Object["status"] == nil {
					err = fmt.Errorf("%s has none", all.Items[i].GetName())
				}
			}
			return err
		})
		written := writes() - before
		t.Logf("figure: %d more routes took %d status writes and %.1f s", count, written, time.Since(started).Seconds())
		if written != count {
			t.Errorf("%d status writes for %d routes", written, count)
		}
	}
	if err := routes.DeleteCollection(t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{FieldSelector: "metadata.name!=web"}); err != nil {
		t.Fatal(err)
	}
}

func (l *apiLab) deletedWhileDraining(t *testing.T) {
	l.east.kubectl(t, "-n", apiNamespace, "delete", "pod", "--wait=false", "-l", gatewayPods)
	l.east.kubectl(t, "-n", apiNamespace, "delete", "gtw/web")
	l.east.reports(t, "httproute/web", "{.status.parents[*].parentRef.name}", "<>")
	l.east.reports(t, "deployments,poddisruptionbudgets", "{.items[*].metadata.name}", "<>")
	l.client.until(t, httpTo("web", 80), func(out string) error { return wants(out, nil, l.east.Name) })
	l.east.put(t, "Gateway", "web", "{gatewayClassName: isthmus, listeners: [{name: http, port: 80, protocol: HTTP}]}")
	l.east.reports(t, "gtw/web", "{.status.conditions[*].reason}", "<Accepted Programmed>")
	l.shared = l.east.kubectl(t, "-n", apiNamespace, "get", "gtw/web", "-o", "jsonpath={.status.addresses[0].value}")
	l.statuses(t, "200", "/")
}
