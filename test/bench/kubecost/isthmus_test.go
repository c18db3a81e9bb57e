package kubecost

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/simsidecar"
)

// current names the build of this checkout.
const current = "current"

// isthmus is a build of Isthmus, which runs with the chart's arguments.
type isthmus struct{ build, bin string }

func (m isthmus) name() string { return m.build }

func systemPod(c *cluster, component string, host int) pod {
	name := "isthmus-" + component
	return pod{namespace: mesh.SystemNamespace, app: name, name: name + "-" + c.name, ip: c.ip(host), labels: map[string]string{
		"app.kubernetes.io/name": "isthmus", "app.kubernetes.io/component": component, "isthmus.dev/serves-proxies": "true",
	}}
}

func planePod(c *cluster) pod   { return systemPod(c, "controlplane", 2) }
func gatewayPod(c *cluster) pod { return systemPod(c, "gateway", 4) }

func (m isthmus) cli(c *cluster) string {
	return m.bin + "/isthmus --timeout 2m --admin " + planePod(c).dir() + "/run/admin.sock"
}

func (m isthmus) controlPlane(b *testing.B, c *cluster) *process {
	p := m.start(b, c, "--federation=mesh.test --cluster="+c.name)
	c.configMap(b, mesh.SystemNamespace, mesh.RootMap)
	return p
}

func (m isthmus) start(b *testing.B, c *cluster, flags string) *process {
	p := planePod(c)
	c.store(b, c.pod(p))
	running := c.runWithAccount(b, p, fmt.Sprintf(`%s/isthmus-controlplane --kubernetes --dir=$PWD/state --run=$PWD/run --pod=%s \
		--pod-ip=%s --proxy-image=registry.example.com/isthmus/proxy:1 --require-admin-permission=false %s`, m.bin, p.name, p.ip, flags))
	running.awaitReady(b, direct, "http://"+p.ip+":15014/ready")
	return running
}

func (isthmus) scope(*testing.B, *cluster, string, []string) {}

func (m isthmus) sidecar(b *testing.B, c *cluster, p pod) *proxy {
	c.add(b, p)
	capture := m.bin + "/isthmus-proxy redirect --user=1337 --exclude-inbound=15020,15021"
	return m.proxy(b, c, p, capture, "sidecar --workload-api-socket=$PWD/spiffe.sock --namespace="+p.namespace)
}

func (m isthmus) gateway(b *testing.B, c *cluster) *proxy {
	c.store(b, c.pod(gatewayPod(c)))
	return m.proxy(b, c, gatewayPod(c), "", "gateway --metrics=:15020")
}

func (m isthmus) proxy(b *testing.B, c *cluster, p pod, capture, args string) *proxy {
	files := map[string]string{"identity/token": c.token(b, p, mesh.TokenAudience)}
	for name, text := range c.configMap(b, p.namespace, mesh.RootMap) {
		files["identity/"+name] = text
	}
	running := p.run(b, files, "chown -R 1337:1337 .\n"+capture, asProxyUser+fmt.Sprintf(`%s/isthmus-proxy %s --kubernetes=$PWD/identity \
		--control-plane=%s:15012 --run=$PWD --dir=$PWD/state --name=%s --envoy=%s`, m.bin, args, planePod(c).ip, p.name, envoyPath))
	running.awaitReady(b, direct, "http://"+p.ip+":15021/healthz/ready")
	return &proxy{running, clientOf(func(_, _ string) (net.Conn, error) { return net.Dial("unix", p.dir()+"/proxy/"+p.name+"/envoy.sock") })}
}

func (isthmus) simulate(b *testing.B, c *cluster, p pod, hosts []string, observe observer) {
	at, err := transport.Parse(planePod(c).ip + ":15012")
	check(b, err)
	config := simsidecar.Config{ControlPlane: at, Observe: observe}
	for _, host := range hosts {
		config.Hosts = append(config.Hosts, mesh.Host(host))
	}
	trust, token := c.configMap(b, mesh.SystemNamespace, mesh.RootMap), c.token(b, p, mesh.TokenAudience)
	await(b, "request a certificate", func() (err error) {
		config.Identity, err = simsidecar.Enroll(b.Context(), at, []byte(trust["anchors.pem"]), strings.TrimSpace(trust["control-plane"]), token)
		return err
	})
	background(b, func() { simsidecar.New(config).Run(b.Context()) })
}

func (m isthmus) remote(b *testing.B, east, west *cluster, services ...service) (vips []string, proxies []*proxy) {
	m.start(b, west, "")
	m.gateway(b, east)
	shared := services[0].namespace
	sh(b, "%s cluster token create west --namespaces %s | %s cluster join --token -", m.cli(east), shared, m.cli(west))
	settings := service{namespace: mesh.SystemNamespace, name: "default"}
	east.store(b, namespace(shared), settings.object("isthmus.dev/v1alpha1", "MeshSettings", "spec: {routeByHost: true}"))
	proxies = append(proxies, m.gateway(b, west))
	for _, s := range services {
		west.store(b, append(west.objects(s), namespace(shared), s.export())...)
		for _, p := range s.pods {
			proxies = append(proxies, m.sidecar(b, west, p))
		}
		vips = append(vips, east.importAddress(b, s))
	}
	return vips, proxies
}

// importAddress waits for the address of a ServiceImport.
func (c *cluster) importAddress(b *testing.B, s service) string {
	var imported struct{ Spec struct{ IPs []string } }
	await(b, "import the Service", func() error {
		err := c.request("GET", "/apis/multicluster.x-k8s.io/v1alpha1/namespaces/"+s.namespace+"/serviceimports/"+s.name, nil, &imported)
		if err == nil && len(imported.Spec.IPs) == 0 {
			return errors.New("it has no address")
		}
		return err
	})
	return imported.Spec.IPs[0]
}

// profile starts to save a profile of this build's control plane, if -profiles is set. It may be called before the control plane runs.
func (t trial) profile(row, kind string, length time.Duration) (wait func()) {
	if _, ours := t.mesh.(isthmus); *profiles == "" || !ours {
		return func() {}
	}
	p := spawn(t.B, "pprof", fmt.Sprintf(`for i in $(seq 3000); do [ -S %s/run/admin.sock ] && break; sleep 0.02; done
		mkdir -p '%[2]s'; file='%[2]s/%s-%d.%[5]s'; rm -f "$file"; %[6]s pprof %[5]s --seconds %[7]d --file "$file"`,
		planePod(t.east).dir(), *profiles+"/"+t.mesh.name(), row,
		t.east.services, kind, t.mesh.(isthmus).cli(t.east), min(int(length.Seconds())+1, 60)))
	return func() {
		if <-p.exited; !p.ProcessState.Success() {
			t.Errorf("cannot profile the row %s; the logs are in .cache/kubecost", row)
		}
	}
}
