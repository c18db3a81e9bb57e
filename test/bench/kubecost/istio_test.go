package kubecost

import (
	"context"
	"fmt"
	"strings"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/structpb"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"isthmus.dev/isthmus/xds"
)

const istiodHost, networkLabel = "istiod.istio-system.svc", "topology.istio.io/network"

var istiodPod = pod{namespace: "istio-system", app: "istiod", name: "istiod", ip: "10.0.0.3"}

// istio runs Istio's programs with stock Envoy, which lacks Istio's telemetry, metadata exchange and ALPN filters.
type istio struct{ dir string }

func (istio) name() string { return "istio" }

func (m istio) controlPlane(b *testing.B, c *cluster) *process {
	c.add(b, istiodPod)
	c.store(b, parse(`{apiVersion: v1, kind: ConfigMap, metadata: {namespace: istio-system, name: istio},
		data: {mesh: "defaultProviders: {metrics: []}", meshNetworks: "networks: {}"}}`))
	p := c.runWithAccount(b, istiodPod, m.dir+"/bin/pilot-discovery discovery --shutdownDuration=1s",
		"POD_NAME=istiod", "POD_NAMESPACE=istio-system", "REVISION=default", "VALIDATION_WEBHOOK_CONFIG_NAME=", "INJECTION_WEBHOOK_CONFIG_NAME=",
		"PILOT_ENABLE_METADATA_EXCHANGE=false", "PILOT_ENABLE_ALPN_FILTER=false", "PILOT_MAX_REQUESTS_PER_SECOND=1000")
	p.awaitReady(b, direct, "http://"+istiodPod.ip+":8080/ready")
	return p
}

func (istio) scope(b *testing.B, c *cluster, namespace string, hosts []string) {
	var listed []string
	for _, host := range hosts {
		listed = append(listed, strings.Split(host, ".")[1]+"/"+host)
	}
	named := service{namespace: namespace, name: "default"}
	c.store(b, named.object("networking.istio.io/v1", "Sidecar", "spec: {egress: [{hosts: [%s]}]}", strings.Join(listed, ", ")))
}

func istioRoot(b *testing.B, c *cluster) string {
	return c.configMap(b, "istio-system", "istio-ca-root-cert")["root-cert.pem"]
}

func (m istio) sidecar(b *testing.B, c *cluster, p pod) *proxy {
	const capture = "istio-iptables -p 15001 -z 15006 -u 1337 -m REDIRECT -i '*' -b '*' -d 15090,15021,15020 --native-nftables"
	return m.proxy(b, c, p, m.dir+"/bin/pilot-agent "+capture, "sidecar")
}

func (m istio) proxy(b *testing.B, c *cluster, p pod, capture, role string) *proxy {
	c.add(b, p)
	files := map[string]string{
		"var/run/secrets/istio/root-cert.pem": istioRoot(b, c), "var/run/secrets/tokens/istio-token": c.token(b, p, "istio-ca"),
	}
	for key, value := range c.pod(p).Labels {
		files["etc/istio/pod/labels"] += fmt.Sprintf("%s=%q\n", key, value)
	}
	running := p.run(b, files, "mkdir -p etc/istio/proxy; chown -R 1337:1337 .\n"+capture,
		asProxyUser+fmt.Sprintf("%s/bin/pilot-agent proxy %s --domain %s.svc.cluster.local", m.dir, role, p.namespace),
		fmt.Sprintf("PROXY_CONFIG={concurrency: 1, binaryPath: %s, proxyBootstrapTemplatePath: %s/envoy_bootstrap_tmpl.json}", envoyPath, m.dir),
		"POD_NAME="+p.name, "POD_NAMESPACE="+p.namespace, "INSTANCE_IP="+p.ip, "SERVICE_ACCOUNT="+p.app,
		"ISTIO_META_CLUSTER_ID=Kubernetes", "ISTIO_META_NETWORK="+p.labels[networkLabel])
	running.awaitReady(b, direct, "http://"+p.ip+":15021/healthz/ready")
	return &proxy{running, clientOf(p.dial)}
}

// restoreALPN replaces Istio's own filter, without which its server would take HTTP on an undeclared port for TCP.
const restoreALPN = `spec: {configPatches: [{applyTo: HTTP_FILTER, match: {context: SIDECAR_OUTBOUND, listener: {portNumber: %d}},
	patch: {operation: INSERT_FIRST, value: {name: alpn, typed_config: {
	"@type": type.googleapis.com/envoy.extensions.filters.http.set_filter_state.v3.Config,
	on_request_headers: [{object_key: envoy.network.application_protocols,
	format_string: {text_format_source: {inline_string: "istio-http/1.1,istio"}}}]}}}}]}`

// remote puts the servers in a second network of the same istiod. The proxies' path is that between two clusters.
func (m istio) remote(b *testing.B, east, west *cluster, services ...service) (vips []string, proxies []*proxy) {
	network := services[0].pods[0].labels
	p := pod{namespace: "istio-system", app: "eastwest", name: "eastwest", ip: west.ip(4), labels: network}
	front := service{p.namespace, p.app, "172.20.99.2", "{name: tls, port: 15443}", []pod{p}}
	objects := east.objects(front)
	objects[0].SetLabels(network)
	check(b, unstructured.SetNestedStringSlice(objects[0].(*unstructured.Unstructured).Object, []string{p.ip}, "spec", "externalIPs"))
	east.store(b, append(objects, front.object("networking.istio.io/v1", "Gateway", `spec: {selector: {app: eastwest},
		servers: [{hosts: ["*.local"], port: {number: 15443, name: tls, protocol: TLS}, tls: {mode: AUTO_PASSTHROUGH}}]}`),
		front.object("networking.istio.io/v1alpha3", "EnvoyFilter", restoreALPN, undeclaredHTTP))...)
	proxies = append(proxies, m.proxy(b, east, p, "", "router"))
	for _, s := range services {
		east.store(b, east.objects(s)...)
		for _, p := range s.pods {
			proxies = append(proxies, m.sidecar(b, east, p))
		}
		vips = append(vips, s.vip)
	}
	return vips, proxies
}

func (istio) simulate(b *testing.B, c *cluster, p pod, _ []string, observe observer) {
	secure := trusting(istioRoot(b, c))
	secure.ServerName = istiodHost
	conn, err := grpc.NewClient(istiodPod.ip+":15012", grpc.WithTransportCredentials(credentials.NewTLS(secure)), grpc.WithNoProxy())
	check(b, err)
	fields, err := structpb.NewStruct(map[string]any{
		"NAMESPACE": p.namespace, "SERVICE_ACCOUNT": p.app, "CLUSTER_ID": "Kubernetes", "LABELS": map[string]any{"app": p.app},
	})
	check(b, err)
	node := &corev3.Node{Id: fmt.Sprintf("sidecar~%s~%s.%s~%[3]s.svc.cluster.local", p.ip, p.name, p.namespace), Metadata: fields}
	ctx := metadata.AppendToOutgoingContext(b.Context(), "authorization", "Bearer "+c.token(b, p, "istio-ca"), "clusterid", "Kubernetes")
	background(b, func() {
		defer conn.Close()
		if err := followIstiod(ctx, conn, node, observe); ctx.Err() == nil {
			b.Errorf("the xDS stream of %s: %v", p.name, err)
		}
	})
}

// followIstiod subscribes in Envoy's order, and acknowledges each response. The hosts never change.
func followIstiod(ctx context.Context, conn *grpc.ClientConn, node *corev3.Node, observe observer) error {
	type request = discoveryv3.DeltaDiscoveryRequest
	ads, err := discoveryv3.NewAggregatedDiscoveryServiceClient(conn).DeltaAggregatedResources(ctx)
	if err != nil {
		return err
	}
	_ = ads.Send(&request{Node: node, TypeUrl: xds.ClusterType}) // Recv reports a broken stream
	after := map[string]*request{
		xds.ClusterType: {TypeUrl: xds.EndpointType}, xds.EndpointType: {TypeUrl: xds.ListenerType},
		xds.ListenerType: {TypeUrl: xds.RouteType, ResourceNamesSubscribe: []string{"8080"}},
	}
	for {
		response, err := ads.Recv()
		if err != nil {
			return err
		}
		next := after[response.TypeUrl]
		for _, r := range response.Resources {
			observe(response.TypeUrl, r.Name, r.Resource.GetValue())
			if next.GetTypeUrl() == xds.EndpointType && strings.HasPrefix(r.Name, "outbound|") {
				next.ResourceNamesSubscribe = append(next.ResourceNamesSubscribe, r.Name)
			}
		}
		_ = ads.Send(&request{TypeUrl: response.TypeUrl, ResponseNonce: response.Nonce})
		if next != nil {
			_ = ads.Send(next)
			delete(after, response.TypeUrl)
		}
	}
}
