//go:build named

package checks

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"
)

const primaryObjects = `---
{apiVersion: v1, kind: Namespace, metadata: {name: front, labels: {istio.io/rev: stable}}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {istio-injection: enabled}}}
---
{apiVersion: networking.istio.io/v1, kind: Gateway, metadata: {name: crossing, namespace: istio-system},
  spec: {selector: {istio: eastwestgateway},
    servers: [{hosts: ["*.local"], port: {number: 15443, name: tls, protocol: TLS}, tls: {mode: AUTO_PASSTHROUGH}}]}}
---
{apiVersion: security.istio.io/v1, kind: PeerAuthentication, metadata: {name: default, namespace: istio-system},
  spec: {mtls: {mode: STRICT}}}
---
{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: callers, namespace: shop}, spec: {rules: [
  {from: [{source: {principals: [cluster.local/ns/front/sa/default]}}], to: [{operation: {paths: [/front]}}]},
  {from: [{source: {principals: [cluster.local/ns/front/sa/default]}}], to: [{operation: {ports: ["7000"]}}]},
  {from: [{source: {principals: [cluster.local/ns/shop/sa/default]}}], to: [{operation: {paths: [/shop]}}]}]}}
`

const primaryService = `
{apiVersion: v1, kind: Service, metadata: {name: $name, namespace: shop},
  spec: {selector: {app: $app}, ports: [{name: http, port: 8080}, {name: tcp, port: 7000}]}}
`

const primaryWorkload = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: $name, namespace: NS}
spec: {minReadySeconds: 2, selector: {matchLabels: {app: $name}}, template: {metadata: {labels: {app: $name}}, spec: {containers: [{
  name: echo, image: isthmus.local/echo:1, resources: {requests: {cpu: 20m}}, env: [{name: CLUSTER, value: $context}],
  lifecycle: {preStop: {sleep: {seconds: 5}}}}]}}}
`

const remoteSecret = `
{apiVersion: v1, kind: Secret, stringData: {$context: $config}, metadata: {name: istio-remote-secret-$context, namespace: NS,
  labels: {istio/multiCluster: "true"}, annotations: {networking.istio.io/cluster: $context}}}
`

// onlyReadyPods avoids a loss between Istio's own sidecars. By default, Istio 1.32 counts unready pods in the weight of their
// network's gateway, which closes those TCP connections if it has no ready pod.
const onlyReadyPods = "env.PILOT_AUTO_SEND_UNHEALTHY_ENDPOINTS=false"

// publicAPI exposes the API server on the lab's link.
const publicAPI = `
{apiVersion: v1, kind: Service, metadata: {name: api, namespace: NS}, spec: {type: NodePort, ports: [{port: 6443, nodePort: 30043}]}}
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: api, namespace: NS, labels: {kubernetes.io/service-name: api}},
  addressType: IPv4, ports: [{port: 6443}], endpoints: [{addresses: [$address]}]}
`

// primary is one of two clusters of an Istio mesh. Its client in front calls the Service "both", which has a pod in each
// cluster, and the Service that has the other cluster's name and runs only there.
type primary struct {
	move
	context string
	other   *primary
	endLoad func()
}

// TestRealIstioPrimaries runs the page under traffic, starting with the authority cluster and with the other one.
// In a lab whose clusters have different pod networks, it joins those into one flat network.
func TestRealIstioPrimaries(t *testing.T) {
	for i, name := range []string{"east", "west"} {
		t.Run(name+" first", func(t *testing.T) {
			page, both := primariesOnPage(t)
			for _, p := range both {
				t.Cleanup(func() {
					p.kubectl(t, "delete", "namespace", "front", "shop", "istio-system", "--ignore-not-found")
					p.removeReplaced(t)
				})
			}
			page.Env = append(page.Env, installPrimaries(both)...)
			for _, p := range both {
				p.diagnoseOnFailure(t)
			}
			movePrimaries(t, page, both[i], both[i].other)
		})
	}
}

func (p *primary) network() string {
	if *overlap {
		return "net-" + p.context
	}
	return "flat"
}

// routeToOther has this cluster's nodes send packets straight to the other's pods, with their source addresses.
func (p *primary) routeToOther() {
	for _, node := range p.Nodes {
		for _, other := range p.other.Nodes {
			pods := p.other.kubectl(p.t, "get", "node", other.Name, "-o", "jsonpath={.spec.podCIDR}")
			script := fmt.Sprintf("ip route replace %s via %s; nft insert rule ip isthmus-link out ip daddr %[1]s accept", pods, other.Link)
			if out, err := kubelab("exec", "--name", p.lab, p.Name+"/"+node.Name, "--", "sh", "-ec", script); err != nil {
				p.t.Fatal(out, err)
			}
		}
	}
}

func primariesOnPage(t *testing.T) (*exec.Cmd, []*primary) {
	page, _ := pageCommand(t, primariesPage, "")
	if err := os.Symlink(helmProgram(t), page.Dir+"/bin/helm"); err != nil {
		t.Fatal(err)
	}
	east := &primary{move: move{cluster: clusters[0], t: t, dir: page.Dir, env: page.Env}, context: "east"}
	east.other = &primary{move: move{cluster: clusters[1], t: t, dir: page.Dir, env: page.Env}, context: "west", other: east}
	return page, []*primary{east, east.other}
}

func installPrimaries(both []*primary) (env []string) {
	for _, p := range both {
		if !*overlap {
			p.routeToOther()
		}
		p.kubectl(p.t, "create", "namespace", "istio-system")
		p.kubectl(p.t, "label", "namespace", "istio-system", "topology.istio.io/network="+p.network())
	}
	for _, p := range both {
		network, values := p.network(), "global.meshID=one,global.multiCluster.clusterName="+p.context
		env = p.productionIstio(p.t, p.dir, "--set", values+",global.network="+network, "--set-string", onlyReadyPods)
		p.istioGateway(p.t, "istio-system", "istio-eastwestgateway",
			append([]string{"--set", "revision=" + istioRevision + ",networkGateway=" + network}, internalGateway...)...)
		p.sh("kubectl --context " + p.context + " apply -f - <<'END'\n" + primaryObjects + "END")
		for _, name := range []string{"east", "west", "both"} {
			p.apply(p.t, "shop", primaryService, "$name", name, "$app", name)
		}
		for name, namespace := range map[string]string{"client": "front", "both": "shop", p.context: "shop"} {
			p.apply(p.t, namespace, primaryWorkload, "$name", name, "$context", p.context)
		}
		p.other.apply(p.t, "istio-system", remoteSecret, "$context", p.context, "$config", quote(p.t, p.readerConfig()))
	}
	for _, p := range both {
		p.awaitRollouts("front", "shop")
		p.awaitAnswer(p.other.context, p.other)
	}
	return env
}

// readerConfig returns the kubeconfig with which the other istiod watches this cluster.
func (p *primary) readerConfig() string {
	p.apply(p.t, "istio-system", publicAPI, "$address",
		p.kubectl(p.t, "get", "endpointslice", "kubernetes", "-o", "jsonpath={.endpoints[0].addresses[0]}"))
	server := &api.Cluster{
		Server: "https://" + p.Nodes[0].Link + ":30043", TLSServerName: "kubernetes", CertificateAuthorityData: p.config.CAData,
	}
	token := p.kubectl(p.t, "-n", "istio-system", "create", "token", "istio-reader-service-account", "--duration", "3h")
	text, err := clientcmd.Write(api.Config{
		CurrentContext: "c", Contexts: map[string]*api.Context{"c": {Cluster: "c", AuthInfo: "c"}},
		Clusters:  map[string]*api.Cluster{"c": server},
		AuthInfos: map[string]*api.AuthInfo{"c": {Token: strings.TrimSpace(token)}},
	})
	if err != nil {
		p.t.Fatal(err)
	}
	return string(text)
}

// movePrimaries pauses a client's load only while its own pod is replaced.
func movePrimaries(t *testing.T, page *exec.Cmd, first, second *primary) {
	page.Env = append(page.Env, "ORDER="+first.context+" "+second.context)
	first.resume()
	second.resume()
	at := runWithCheckpoints(t, page)
	stage := func(name string, moved, next *primary) {
		at(name, func() {
			t.Logf("%s %s", time.Now().UTC().Format(time.TimeOnly), name)
			if moved != nil {
				moved.resume()
			}
			first.checkStage()
			second.checkStage()
			if next != nil {
				next.endLoad()
			}
		})
	}
	stage("prepared", nil, nil)
	stage("first-servers", nil, first)
	stage("first-clients", first, second)
	stage("second-clients", second, nil)
	stage("second-servers", nil, nil)
	stage("removed", nil, nil)
	for _, p := range []*primary{first, second} {
		p.apply(t, "shop", primaryService, "$name", "late-"+p.context, "$app", p.context)
		p.other.awaitAnswer("late-"+p.context, p)
		p.endLoad()
		p.checkBalancersAreInternal(t)
		left := p.kubectl(t, "get", "pods,meshsettings", "-A", "-o", "jsonpath={.items[*].spec}") +
			p.kubectl(t, "-n", "istio-system", "get", "secrets,services,gateways.networking.istio.io", "-o", "name",
				"-l", "owner!=helm") // the plan leaves the records of Helm's releases
		for _, part := range []string{"local/proxyv2", "local/pilot", "trustIstio", "remote-secret", "eastwestgateway", "crossing"} {
			if strings.Contains(left, part) {
				t.Errorf("%s still has %s", p.context, part)
			}
		}
	}
}

func (p *primary) awaitPods(namespace, app string, want int) {
	eventually(p.t, fmt.Sprintf("%s has %d pods", app, want), func() error {
		if pods := p.kubectl(p.t, "-n", namespace, "get", "pods", "-l", "app="+app, "-o", "name"); len(strings.Fields(pods)) != want {
			return errors.New(pods)
		}
		return nil
	})
}

func (p *primary) resume() {
	p.awaitPods("front", "client", 1)
	var ends []func()
	for _, host := range []string{"both.shop", p.other.context + ".shop"} {
		for _, url := range []string{"http://" + host + ":8080/front", "tcp://" + host + ":7000", "http://" + host + ":8080/shop"} {
			allowed, log, rate := !strings.HasSuffix(url, "/shop"), io.Discard, 1
			if allowed {
				log, rate = os.Stderr, 2
			}
			end := p.loggedLoad(p.t, log, "front/client", rate, "--for", "60m", url)
			ends = append(ends, func() { p.expect(p.context+" to "+url, end().text, allowed) })
		}
	}
	p.endLoad = func() {
		for _, end := range ends {
			end()
		}
	}
}

// checkStage has the servers call each other. Then it stops this cluster's pod of "both" under the load.
func (p *primary) checkStage() {
	p.awaitPods("shop", p.context, 1)
	p.kubectl(p.t, "-n", "shop", "scale", "deployment/both", "--replicas", "0")
	p.call("shop/"+p.context, "http://"+p.other.context+":8080/shop", true)
	p.call("shop/"+p.context, "http://"+p.other.context+":8080/front", false)
	p.awaitPods("shop", "both", 0)
	p.call("front/client", "http://both.shop:8080/front", true)
	p.kubectl(p.t, "-n", "shop", "scale", "deployment/both", "--replicas", "1")
	p.awaitRollouts("shop")
	p.awaitAnswer("both", p)
}

// awaitAnswer waits until a cluster serves a request of the client.
func (p *primary) awaitAnswer(service string, by *primary) {
	eventually(p.t, by.context+" serves "+service+" to "+p.context, func() error {
		out := p.kubectl(p.t, "-n", "front", "exec", "deploy/client", "-c", "echo", "--",
			"/echo", "load", "--rps", "20", "--for", "300ms", "http://"+service+".shop:8080/front")
		var served struct{ Clusters map[string]int }
		if err := json.Unmarshal([]byte(out), &served); err != nil || served.Clusters[by.context] == 0 {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
}
