//go:build gateways

package checks

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The namespaces of TestIngress: one with the application, and one of a team that runs its own gateway.
const ingressApp, ingressTeam = "ingress-app", "ingress-team"

// ingressBackend is nginx as one version of myapp. It responds with its version and the client's identity.
const ingressBackend = `
apiVersion: v1
kind: Namespace
metadata: {name: NS, labels: {istio-injection: enabled}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: myapp, namespace: NS}
data:
  nginx.conf: |
    daemon off; master_process off; pid /tmp/nginx.pid; error_log stderr; user root;
    events {}
    http {
      access_log off;
      client_body_temp_path /tmp/a; proxy_temp_path /tmp/b; fastcgi_temp_path /tmp/c; uwsgi_temp_path /tmp/d; scgi_temp_path /tmp/e;
      server { listen 8080; return 200 "myapp VERSION $http_x_forwarded_client_cert\n"; }
    }
---
apiVersion: v1
kind: Pod
metadata: {name: myapp, namespace: NS, labels: {app: myapp, version: VERSION}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - {name: nginx, image: "isthmus.local/apps:1", command: [/usr/sbin/nginx, -e, stderr, -c, /config/nginx.conf], volumeMounts: [{name: config, mountPath: /config}]}
  volumes: [{name: config, configMap: {name: myapp}}]
---
apiVersion: v1
kind: Service
metadata: {name: myapp, namespace: NS}
spec: {selector: {app: myapp}, ports: [{name: http, port: 80, targetPort: 8080}]}
`

// ingressSubsets routes /v1 and /v2 of the seed's host to the subsets of all clusters.
const ingressSubsets = `
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: myapp-versions, namespace: NS}
spec:
  hosts: [myapp.example.com]
  gateways: [myapp-gateway]
  http:
  - {match: [{uri: {prefix: /v1}}], route: [{destination: {host: myapp.NS.svc.clusterset.local, subset: v1}}]}
  - {match: [{uri: {prefix: /v2}}], route: [{destination: {host: myapp.NS.svc.clusterset.local, subset: v2}}]}
`

// teamGateway is a gateway in the form of Istio's gateway chart that copies the shared gateway's label. It has no Role yet.
const teamGateway = `
apiVersion: v1
kind: Namespace
metadata: {name: NS, labels: {pod-security.kubernetes.io/enforce: restricted}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: edge, namespace: NS}
---
apiVersion: v1
kind: Service
metadata: {name: edge, namespace: NS}
spec: {type: LoadBalancer, selector: {team: edge}, ports: [{name: status-port, port: 15021}, {name: https, port: 443, targetPort: 8443}]}
---
apiVersion: v1
kind: Pod
metadata:
  name: edge
  namespace: NS
  labels: {team: edge, istio: ingressgateway, sidecar.istio.io/inject: "true"}
  annotations: {inject.istio.io/templates: gateway}
spec:
  serviceAccountName: edge
  terminationGracePeriodSeconds: 1
  containers: [{name: istio-proxy, image: auto}]
`

const teamRoutes = `
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: team, namespace: NS}
spec:
  selector: {team: edge}
  servers:
  - {port: {number: 443, name: https, protocol: HTTPS}, tls: {mode: SIMPLE, credentialName: team-tls}, hosts: [team.example.com]}
  - {port: {number: 443, name: mutual, protocol: HTTPS}, tls: {mode: MUTUAL, credentialName: team-tls}, hosts: [mutual.example.com]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: team, namespace: NS}
spec:
  hosts: [team.example.com, mutual.example.com]
  gateways: [team]
  http: [{match: [{port: 443}], route: [{destination: {host: myapp.ingress-app.svc.cluster.local}}]}]
`

const teamRole = `
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: edge, namespace: NS}
rules: [{apiGroups: [""], resources: [secrets], resourceNames: [team-tls, team-tls-cacert], verbs: [list, watch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: edge, namespace: NS}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: edge}
subjects: [{kind: ServiceAccount, name: edge}]
`

// ingressPolicies are written for Istio's gateway.
const ingressPolicies = `
apiVersion: v1
kind: Namespace
metadata: {name: istio-system}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: deny-admin, namespace: istio-system}
spec: {selector: {matchLabels: {app: istio-ingressgateway}}, action: DENY, rules: [{to: [{operation: {paths: [/admin]}}]}]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: only-the-gateway, namespace: NS}
spec:
  action: DENY
  rules:
  - from: [{source: {notPrincipals: [cluster.local/ns/istio-system/sa/istio-ingressgateway-service-account]}}]
    to: [{operation: {paths: [/private]}}]
`

// egressRoutes send a host through the egress gateway by Istio's name for it. The gateway originates mutual TLS to the team's gateway.
const egressRoutes = `
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: partner, namespace: NS}
spec:
  hosts: [mutual.example.com]
  ports: [{number: 80, name: http, protocol: HTTP}, {number: 443, name: https, protocol: HTTPS}]
  resolution: STATIC
  endpoints: [{address: ADDRESS}]
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: egress, namespace: NS}
spec: {selector: {istio: egressgateway}, servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: [mutual.example.com]}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: partner, namespace: NS}
spec:
  hosts: [mutual.example.com]
  gateways: [egress, mesh]
  http:
  - {match: [{gateways: [mesh], port: 80}], route: [{destination: {host: istio-egressgateway.istio-system.svc.cluster.local, port: {number: 80}}}]}
  - {match: [{gateways: [egress], port: 80}], route: [{destination: {host: mutual.example.com, port: {number: 443}}}]}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: partner, namespace: isthmus-system}
spec:
  host: mutual.example.com
  workloadSelector: {matchLabels: {istio: egressgateway}}
  trafficPolicy: {portLevelSettings: [{port: {number: 443}, tls: {mode: MUTUAL, credentialName: partner-client}}]}
`

// TestIngress serves the seed's Gateway to a client outside two clusters, then adds a team's gateway and an egress gateway.
func TestIngress(t *testing.T) {
	east, west := clusters[0], clusters[1]
	const small = "controlPlane.replicas=1,gateway.replicas=1,edge.enabled=false"
	east.installed(t, "--set", small, "--set", "ingress.enabled=true,ingress.replicas=1,ingress.minReadySeconds=0,ingress.deregistrationDelay=3s",
		"--set", "egress.enabled=true,egress.replicas=1,egress.deregistrationDelay=0s")
	t.Cleanup(func() {
		if _, err := west.tryIsthmus(t, "", "uninstall", "--purge", "--yes", "--timeout", "2m"); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		east.kubectl(t, "-n", system, "delete", "--ignore-not-found", "secret/myapp-tls", "secret/partner-client", "destinationrule/partner")
		for _, c := range []*cluster{east, west} {
			c.kubectl(t, "delete", "namespace", "--ignore-not-found", ingressApp, ingressTeam, "istio-system")
		}
	})
	east.diagnoseOnFailure(t)
	west.isthmus(t, "", slices.Concat([]string{"install", "--set", small}, images)...)
	west.isthmus(t, east.isthmus(t, "", "cluster", "token", "create", "west", "--namespaces", ingressApp), "cluster", "join", "--token", "-")
	for c, version := range map[*cluster]string{east: "v1", west: "v2"} {
		c.apply(t, ingressApp, ingressBackend, "VERSION", version)
		c.isthmus(t, "", "service", "export", "myapp", "-n", ingressApp)
	}
	east.apply(t, ingressTeam, teamGateway)

	e := &edgeTest{east: east, dir: t.TempDir()}
	e.newCA(t)
	e.shared, e.team = east.balancerAddress(t, system, "isthmus-ingressgateway"), east.balancerAddress(t, ingressTeam, "edge")
	if !t.Run("seed", func(t *testing.T) { e.seed(t, west) }) {
		return
	}
	t.Run("renewal and rollout under load", e.renewal)
	t.Run("team gateway", e.teamGateway)
	t.Run("Istio's names", e.istioNames)
	t.Run("egress", e.egress)
	t.Run("bad input", e.badInput)
}

func (e *edgeTest) seed(t *testing.T, west *cluster) {
	apply := func(c *cluster, name string) {
		c.kubectl(t, "-n", ingressApp, "apply", "-f", seedFile(t, name))
	}
	for _, name := range []string{"gateway-ingress", "virtualservice-ingress", "destinationrule", "virtualservice-canary"} {
		apply(e.east, name)
	}
	apply(west, "destinationrule")
	e.east.apply(t, ingressApp, ingressSubsets)
	e.status(t, ingressApp, "myapp-gateway", "Secret isthmus-system/myapp-tls does not exist")

	e.issue(t, "server", 1, false, "myapp.example.com")
	e.east.isthmus(t, "", "secret", "create", "tls", "myapp-tls", "--cert", e.file("server.crt"), "--key", e.file("server.key"))
	e.responds(t, e.shared, "myapp.example.com/", "myapp v1 ")
	e.responds(t, e.shared, "myapp.example.com/v1", "myapp v1 ")
	e.responds(t, e.shared, "myapp.example.com/v2", "myapp v2 ")
	eventually(t, "the Gateway has no finding", func() error {
		if status := e.east.gatewayStatus(t, ingressApp, "myapp-gateway"); strings.Contains(status, "ISM0") {
			return errors.New(status)
		}
		return nil
	})
	if out := e.east.isthmus(t, "", "secret", "list"); !strings.Contains(out, "myapp-tls") {
		t.Errorf("secret list lacks myapp-tls:\n%s", out)
	}
}

// renewal replaces the certificate in three ways, and then the gateway's pod, while one client reuses its connection and another does not.
func (e *edgeTest) renewal(t *testing.T) {
	var clients sync.WaitGroup
	done := make(chan struct{})
	stop := sync.OnceFunc(func() { close(done); clients.Wait() })
	defer stop()
	for name, flags := range map[string][]string{"one connection": nil, "new connections": {"--http1.1", "-H", "Connection: close"}} {
		clients.Go(func() {
			const batch = 50
			for sent := batch; ; sent += batch {
				out, err := e.curl(e.shared, fmt.Sprintf("myapp.example.com/v[1-2]?[1-%d]", batch/2), append([]string{"--rate", "25/s"}, flags...)...)
				if ok := strings.Count(out, " status=200"); err != nil || ok != batch {
					t.Errorf("%s: %d of %d requests failed: %v\n%s", name, batch-ok, batch, err, out)
				}
				select {
				case <-done:
					t.Logf("figure: %s: %d requests", name, sent)
					return
				default:
				}
			}
		})
	}
	for serial, schedule := int64(2), time.Tick(3*time.Second); serial <= 4; serial++ {
		<-schedule
		if serial == 4 {
			e.east.isthmus(t, "", "secret", "delete", "myapp-tls")
			e.status(t, ingressApp, "myapp-gateway", "does not exist: the gateway uses its last valid content")
		}
		if data := e.issue(t, "server", serial, serial == 3, "myapp.example.com"); serial == 2 {
			e.east.isthmus(t, "", "secret", "create", "tls", "myapp-tls", "--cert", e.file("server.crt"), "--key", e.file("server.key"))
		} else {
			e.east.putSecret(t, system, "myapp-tls", data)
		}
		e.presents(t, e.shared, "myapp.example.com", serial)
	}
	e.east.kubectl(t, "-n", system, "rollout", "restart", "deployment/isthmus-ingressgateway")
	e.east.kubectl(t, "-n", system, "rollout", "status", "deployment/isthmus-ingressgateway", "--timeout=2m")
	eventually(t, "the old gateway has exited", func() error {
		pods, err := e.east.typed.CoreV1().Pods(system).List(t.Context(), metav1.ListOptions{LabelSelector: "istio=ingressgateway"})
		if err == nil && len(pods.Items) != 1 {
			err = fmt.Errorf("%d pods", len(pods.Items))
		}
		return err
	})
}

func (e *edgeTest) teamGateway(t *testing.T) {
	e.east.ready(t, ingressTeam, "edge")
	e.east.applyGateways(t, ingressTeam, teamRoutes)
	e.status(t, ingressTeam, "team", "service account edge is not allowed to read Secret ingress-team/team-tls")
	e.east.apply(t, ingressTeam, teamRole)
	for serial := range int64(2) {
		data := e.issue(t, "team", 10+serial, false, "team.example.com", "mutual.example.com")
		e.east.putSecret(t, ingressTeam, "team-tls", map[string][]byte{"cert": data["tls.crt"], "key": data["tls.key"]})
		e.presents(t, e.team, "team.example.com", 10+serial)
	}
	e.responds(t, e.team, "team.example.com/", "/ns/ingress-team/sa/edge")

	e.east.putSecret(t, ingressTeam, "team-tls-cacert", map[string][]byte{"cacert": certificatePEM(e.ca.Raw)})
	e.issue(t, "client", 20, false, "client")
	e.responds(t, e.team, "mutual.example.com/", "myapp v1 ", "--cert", e.file("client.crt"), "--key", e.file("client.key"))
	for _, host := range []string{"mutual.example.com", "myapp.example.com"} {
		if out, err := e.curl(e.team, host+"/", "--insecure"); err == nil {
			t.Errorf("the team's gateway served %s to an anonymous client: %s", host, out)
		}
	}
}

func (e *edgeTest) istioNames(t *testing.T) {
	e.east.apply(t, ingressApp, ingressPolicies)
	e.responds(t, e.shared, "myapp.example.com/admin", "status=403")
	e.responds(t, e.team, "team.example.com/private", "status=403")
	e.responds(t, e.team, "team.example.com/admin", "status=200")
	e.responds(t, e.shared, "myapp.example.com/private", "status=200")
}

func (e *edgeTest) egress(t *testing.T) {
	e.east.putSecret(t, system, "partner-client", e.issue(t, "client", 21, false, "client"))
	e.east.applyGateways(t, ingressApp, egressRoutes, "ADDRESS", e.team)
	e.east.shell(t, ingressApp, "myapp/nginx", "curl -sS -m 5 http://mutual.example.com/", "/ns/ingress-team/sa/edge")
}

// badInput checks that one tenant's mistakes neither stop the shared gateway nor expose the control plane's Secrets.
func (e *edgeTest) badInput(t *testing.T) {
	e.east.applyGateways(t, ingressApp, `
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: bad, namespace: NS}
spec:
  selector: {istio: ingressgateway}
  servers:
  - {port: {number: 443, name: https, protocol: HTTPS}, tls: {mode: SIMPLE, credentialName: isthmus-state.trust.root.key}, hosts: [bad.example.com]}
  - {port: {number: 15021, name: http, protocol: HTTP}, hosts: [bad.example.com]}
`)
	e.status(t, ingressApp, "bad", "reserved for the control plane")
	e.status(t, ingressApp, "bad", "port 15021 is used by the gateway's agent")
	e.east.putSecret(t, system, "myapp-tls", map[string][]byte{"tls.crt": []byte("none"), "tls.key": []byte("none")})
	e.status(t, ingressApp, "myapp-gateway", "Secret isthmus-system/myapp-tls is invalid")
	e.east.kubectl(t, "-n", system, "rollout", "restart", "deployment/isthmus-ingressgateway")
	e.east.kubectl(t, "-n", system, "rollout", "status", "deployment/isthmus-ingressgateway", "--timeout=2m")
	e.presents(t, e.shared, "myapp.example.com", 4)
	if _, err := e.east.tryIsthmus(t, "", "secret", "delete", "myapp-tls"); err == nil || !strings.Contains(err.Error(), "has type Opaque") {
		t.Errorf("secret delete of a Secret of another type: %v", err)
	}
	for _, account := range []string{"ingress", "egress"} {
		out, _ := kubelab("kubectl", "--name", e.east.lab, e.east.Name, "--", "-n", system, "auth", "can-i", "get", "secrets", "--as", "system:serviceaccount:"+system+":"+account)
		if strings.TrimSpace(out) != "no" {
			t.Errorf("may service account %s read Secrets? %q", account, out)
		}
	}
}

func seedFile(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("..", "..", "..", "test", "e2e", "testdata", name+".yaml"))
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// putSecret replaces the data of a Secret, or creates it.
func (c *cluster) putSecret(t *testing.T, ns, name string, data map[string][]byte) {
	t.Helper()
	secrets := c.typed.CoreV1().Secrets(ns)
	secret, err := secrets.Get(t.Context(), name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		_, err = secrets.Create(t.Context(), &core.Secret{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: data}, metav1.CreateOptions{})
	} else if err == nil {
		secret.Data = data
		_, err = secrets.Update(t.Context(), secret, metav1.UpdateOptions{})
	}
	if err != nil {
		t.Fatal(err)
	}
}

func (c *cluster) gatewayStatus(t *testing.T, ns, name string) string {
	return c.kubectl(t, "-n", ns, "get", "gateways.networking.istio.io", name, "-o", "jsonpath={.status}")
}

// status waits until a Gateway's status contains a text.
func (e *edgeTest) status(t *testing.T, ns, name, want string) {
	t.Helper()
	eventually(t, "the status of Gateway "+name, func() error { return wants(e.east.gatewayStatus(t, ns, name), nil, want) })
}

// curl requests https://TARGET from a gateway's address, as a client outside the clusters. Each response ends with its status.
func (e *edgeTest) curl(address, target string, flags ...string) (string, error) {
	return kubelab(slices.Concat([]string{
		"exec", "--name", e.east.lab, "link", "--", "curl", "-sS", "-m", "15", "--cacert", e.file("ca.crt"), "--connect-to", "::" + address + ":", "-w", ` status=%{http_code}\n`,
	}, flags, []string{"https://" + target})...)
}

func (e *edgeTest) responds(t *testing.T, address, target, want string, flags ...string) {
	t.Helper()
	eventually(t, "GET "+target, func() error {
		out, err := e.curl(address, target, flags...)
		return wants(out, err, want)
	})
}

// presents waits until a host has the certificate with a serial number.
func (e *edgeTest) presents(t *testing.T, address, host string, serial int64) {
	t.Helper()
	eventually(t, fmt.Sprintf("%s presents certificate %d", host, serial), func() error {
		out, err := e.curl(address, host+"/", "-w", "%{certs}")
		if err != nil {
			return err
		}
		block, _ := pem.Decode([]byte(out))
		if block == nil {
			return fmt.Errorf("no certificate in %q", out)
		}
		leaf, err := x509.ParseCertificate(block.Bytes)
		if err == nil && leaf.SerialNumber.Int64() != serial {
			err = fmt.Errorf("it presents %d", leaf.SerialNumber)
		}
		return err
	})
}
