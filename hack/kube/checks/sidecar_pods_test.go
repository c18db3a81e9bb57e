//go:build mesh

package checks

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/hack/kube/pki"
)

// podsUnderStrict is nginx with a sidecar under STRICT mTLS, and a pod without a sidecar that is also a DNS server of sorts.
// nginx outlives SIGTERM, so that its log stays readable after the preStop hook.
const podsUnderStrict = `
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: default, namespace: NS}
spec: {mtls: {mode: STRICT}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: nginx, namespace: NS}
data:
  nginx.conf: |
    user root; daemon off; pid /tmp/pid; error_log stderr; events {}
    http {
      access_log /dev/stdout;
      client_body_temp_path /tmp/a; proxy_temp_path /tmp/b; fastcgi_temp_path /tmp/c; uwsgi_temp_path /tmp/d; scgi_temp_path /tmp/e;
      server {
        listen 8080;
        location / { return 200 "nginx\n"; }
        location /metrics { return 200 "orders_total 7\n"; }
        location /moved { return 302 /broken; }
        location /broken { return 500; }
      }
    }
---
apiVersion: v1
kind: Pod
metadata:
  name: web
  namespace: NS
  labels: {app: web}
  annotations: {prometheus.io/scrape: "true", prometheus.io/port: http}
spec:
  terminationGracePeriodSeconds: 120
  containers:
  - name: nginx
    image: isthmus.local/apps:1
    command: [sh, -c, "nginx -e stderr -c /config/nginx.conf & wait"]
    ports: [{name: http, containerPort: 8080}]
    readinessProbe: {httpGet: {port: http}, periodSeconds: 2, timeoutSeconds: 5}
    livenessProbe: {httpGet: {port: http, path: /moved}, initialDelaySeconds: 3600, timeoutSeconds: 5}
    lifecycle: {preStop: {httpGet: {port: http, path: /prestop}}}
    volumeMounts: [{name: config, mountPath: /config}]
  volumes: [{name: config, configMap: {name: nginx}}]
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: NS}
spec: {selector: {app: web}, ports: [{name: http, port: 80, targetPort: http}]}
---
apiVersion: v1
kind: Service
metadata: {name: bypassed, namespace: NS}
spec: {selector: {app: web}, ports: [{name: http, port: 80, targetPort: http}]}
---
apiVersion: v1
kind: Pod
metadata: {name: plain, namespace: NS, labels: {isthmus.dev/inject: disabled}}
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: tools, image: "isthmus.local/tools:1", command: [socat, "UDP4-RECVFROM:53,fork", "SYSTEM:read query; echo other-server"]}]
`

// podsClient uses Istio's annotations. Its readiness probe reacts at once.
const podsClient = `
apiVersion: v1
kind: Pod
metadata:
  name: NAME
  namespace: NS
  annotations:
    traffic.sidecar.istio.io/excludeOutboundIPRanges: BYPASSED/32
    proxy.istio.io/config: "concurrency: 2"
    sidecar.istio.io/logLevel: info
    readiness.status.sidecar.istio.io/periodSeconds: "1"
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: tools, image: "isthmus.local/tools:1", command: [sleep, infinity]}]
`

// TestPods runs pods as people write them, in a cluster where Istio's labels belong to Istio.
func TestPods(t *testing.T) {
	c := clusters[0]
	c.installed(t, "--set", "controlPlane.replicas=1,gateway.replicas=1,edge.enabled=false,injection.istioLabel=false")
	l := podsLab{cluster: c, ns: injectedNamespace(t, c), client: "client"}
	t.Cleanup(func() { l.kill("web") })
	c.diagnoseOnFailure(t)
	c.apply(t, l.ns, podsUnderStrict)
	c.apply(t, l.ns, podsClient, "NAME", l.client, "BYPASSED", c.kubectl(t, "-n", l.ns, "get", "service", "bypassed", "-o", "jsonpath={.spec.clusterIP}"))
	l.web = c.ready(t, l.ns, "web")

	t.Run("traffic", l.traffic)
	t.Run("long-name", l.longName)
	t.Run("scrape-and-probe", l.scrapeAndProbe)
	t.Run("resources", l.resources)
	t.Run("selection", l.selection)
	t.Run("later-webhook", l.laterWebhook)
	t.Run("waiting-sidecar", l.waitingSidecar)
	t.Run("root-map", l.rootMap)
	t.Run("jobs", l.jobs)
	t.Run("job-data", l.jobData)
	t.Run("sentinel", l.sentinel)
	t.Run("control-plane-outage", l.outage)
	t.Run("pre-stop", l.preStop)
}

func injectedNamespace(t *testing.T, c *cluster) string {
	ns := c.namespace(t)
	c.kubectl(t, "label", "namespace", ns, "isthmus.dev/inject=enabled")
	return ns
}

// dryRun returns what the API server makes of a pod.
func (l podsLab) dryRun(t *testing.T, ns, metadata, spec string) (*core.Pod, error) {
	t.Helper()
	var p core.Pod
	if err := yaml.UnmarshalStrict([]byte("{metadata: {name: asked, "+metadata+"}, spec: {"+spec+"}}"), &p); err != nil {
		t.Fatal(err)
	}
	return l.typed.CoreV1().Pods(ns).Create(t.Context(), &p, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
}

// admits waits until a dry run gives a pod whose container names, QoS class and annotations contain want.
func (l podsLab) admits(t *testing.T, ns, metadata, spec, want string) {
	t.Helper()
	eventually(t, fmt.Sprintf("dry run of {%s} {%s}", metadata, spec), func() error {
		p, err := l.dryRun(t, ns, metadata, spec)
		if err != nil {
			return err
		}
		names := "containers:"
		for _, c := range append(p.Spec.InitContainers, p.Spec.Containers...) {
			names += " " + c.Name
		}
		return wants(fmt.Sprintf("%s; %s; %v", names, p.Status.QOSClass, p.Annotations), nil, want)
	})
}

const (
	oneContainer             = "containers: [{name: app, image: app}]"
	withSidecar, withoutOurs = "containers: isthmus-init isthmus-proxy app;", "containers: app"
)

func (l podsLab) traffic(t *testing.T) {
	l.ready(t, l.ns, l.client)
	client := l.client + "/tools"
	l.shell(t, l.ns, client, "curl -sSf -m 5 http://web/", "nginx")
	l.shell(t, l.ns, client, "curl -sSf -m 5 http://bypassed/ || echo rejected $?", "rejected 5") // 52 or 56: STRICT closes the plaintext connection
	l.shell(t, l.ns, client, "echo query | nc -u -w 2 "+l.ready(t, l.ns, "plain").Status.PodIP+" 53", "other-server")
	if log := l.kubectl(t, "-n", l.ns, "logs", l.client, "-c", "isthmus-proxy"); !strings.Contains(log, "envoy info") {
		t.Errorf("Envoy does not log at level info:\n%s", log)
	}
}

// longName uses a name that is too long for a DNS label and for a socket's path. The kubelet's log paths allow little more.
func (l podsLab) longName(t *testing.T) {
	name := strings.Repeat("long-name-", 12) + "pod"
	l.apply(t, l.ns, strings.Replace(toolbox, "name: tools, namespace", "name: "+name+", namespace", 1))
	t.Cleanup(func() { l.kill(name) })
	l.diagnoseOnFailure(t)
	l.ready(t, l.ns, name)
	l.shell(t, l.ns, name+"/tools", "curl -sSf -m 5 http://web/", "nginx")
}

func (l podsLab) scrapeAndProbe(t *testing.T) {
	at := "curl -s -m 8 http://" + l.web.Status.PodIP + ":"
	page := l.shell(t, l.ns, "plain", at+l.web.Annotations["prometheus.io/port"]+l.web.Annotations["prometheus.io/path"], "orders_total 7")
	if !strings.Contains(page, "isthmus_agent_connected") {
		t.Errorf("the sidecar's metrics are missing:\n%s", page)
	}
	l.shell(t, l.ns, "plain", at+"15021"+l.web.Spec.Containers[0].LivenessProbe.HTTPGet.Path, "the application returned HTTP 500")
}

func (l podsLab) resources(t *testing.T) {
	const limited = "containers: [{name: app, image: app, resources: {limits: {cpu: 100m, memory: 128Mi}}}]"
	ns := injectedNamespace(t, l.cluster)
	l.kubectl(t, "-n", ns, "create", "quota", "team", "--hard=limits.cpu=8,limits.memory=8Gi")
	eventually(t, "the quota is enforced", func() error {
		_, err := l.dryRun(t, ns, "labels: {isthmus.dev/inject: disabled}", oneContainer)
		return wants(fmt.Sprint(err), nil, "failed quota")
	})
	l.admits(t, ns, "", limited, withSidecar)
	l.admits(t, ns, "annotations: {sidecar.istio.io/proxyCPULimit: 10m, sidecar.istio.io/proxyMemoryLimit: 64Mi}", limited, withSidecar+" Guaranteed")
	l.admits(t, ns, "", "resources: {limits: {cpu: 100m, memory: 128Mi}}, "+oneContainer, withSidecar+" Guaranteed")
	l.apply(t, ns, `
apiVersion: v1
kind: LimitRange
metadata: {name: team, namespace: NS}
spec: {limits: [{type: Container, min: {cpu: 50m, memory: 100Mi}, max: {cpu: 200m, memory: 200Mi}}]}
`)
	l.admits(t, ns, "", oneContainer, withSidecar)
}

func (l podsLab) selection(t *testing.T) {
	const notIstio = `sidecar.istio.io/inject: "false"`
	istio := l.namespace(t)
	l.kubectl(t, "label", "namespace", istio, "istio-injection=enabled")
	l.admits(t, istio, "", oneContainer, withoutOurs)
	l.admits(t, istio, "labels: {isthmus.dev/inject: enabled, "+notIstio+"}", oneContainer, withSidecar)
	l.admits(t, l.ns, "labels: {"+notIstio+"}", oneContainer, withSidecar)
	l.admits(t, l.ns, "annotations: {sidecar.istio.io/proxyImage: other}", oneContainer, "proxyImage has no effect")
	l.apply(t, l.ns, `
apiVersion: v1
kind: Pod
metadata: {name: of-istio, namespace: NS}
spec: {terminationGracePeriodSeconds: 0, containers: [{name: istio-proxy, image: "isthmus.local/tools:1", command: [sleep, infinity]}]}
`)
	defer l.kill("of-istio")
	eventually(t, "check names the skipped pod", func() error { return l.says(t, "skips: "+l.ns+"/of-istio (the pod has Istio's proxy") })
}

// laterWebhook registers a webhook that the API server calls after ours, because its name sorts later.
func (l podsLab) laterWebhook(t *testing.T) {
	ca, err := pki.NewAuthority("webhook")
	if err != nil {
		t.Fatal(err)
	}
	pair, err := ca.Issue(pki.Subject{Name: "webhook", Hosts: []string{"hook." + l.ns + ".svc"}})
	if err != nil {
		t.Fatal(err)
	}
	l.apply(t, l.ns, `
apiVersion: v1
kind: Pod
metadata: {name: hook, namespace: NS, labels: {app: hook, isthmus.dev/inject: disabled}}
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: hook, image: "isthmus.local/webhook:1", env: [{name: CERT, value: CERT_PEM}, {name: KEY, value: KEY_PEM}]}]
---
apiVersion: v1
kind: Service
metadata: {name: hook, namespace: NS}
spec: {selector: {app: hook}, ports: [{port: 443, targetPort: 8443}]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: later}
webhooks:
- name: later.example.org
  clientConfig: {service: {name: hook, namespace: NS, path: /patch}, caBundle: BUNDLE}
  rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  objectSelector: {matchLabels: {later: patch}}
  sideEffects: None
  admissionReviewVersions: [v1]
`, "CERT_PEM", quote(t, string(pair.Cert)), "KEY_PEM", quote(t, string(pair.Key)), "BUNDLE", base64.StdEncoding.EncodeToString(ca.Cert))
	defer l.kill("hook")
	defer l.kubectl(t, "delete", "mutatingwebhookconfiguration", "later")
	patch := func(operations string) string {
		return "labels: {later: patch}, annotations: {patch: " + quote(t, "["+operations+"]") + "}"
	}
	l.admits(t, l.ns, patch(`{"op": "add", "path": "/spec/containers/-", "value": {"name": "linkerd-proxy", "image": "proxy"}}`), oneContainer, "containers: app linkerd-proxy;")

	l.apply(t, l.ns, `
apiVersion: v1
kind: Pod
metadata: {name: extended, namespace: NS, METADATA}
spec: {terminationGracePeriodSeconds: 0, containers: [{name: app, image: "isthmus.local/tools:1", command: [sleep, infinity]}]}
`, "METADATA", patch(`
		{"op": "add", "path": "/spec/initContainers/0", "value": {"name": "first", "image": "isthmus.local/tools:1", "command": ["curl", "-sSf", "-m", "20", "http://web/"]}},
		{"op": "add", "path": "/spec/containers/-", "value": {"name": "added", "image": "isthmus.local/echo:1", "readinessProbe": {"httpGet": {"port": 8080}, "periodSeconds": 1}}}`))
	defer l.kill("extended")
	if p := l.ready(t, l.ns, "extended"); len(p.Spec.InitContainers) != 3 || len(p.Spec.Containers) != 2 {
		t.Errorf("the later webhook's containers are missing: %+v", p.Spec)
	}
}

// waitingSidecar cuts a pod off from the control plane, by resolving its name to the pod's own loopback address.
func (l podsLab) waitingSidecar(t *testing.T) {
	l.apply(t, l.ns, `
apiVersion: v1
kind: Pod
metadata: {name: waiting, namespace: NS}
spec:
  terminationGracePeriodSeconds: 600
  hostAliases: [{ip: 127.0.0.1, hostnames: [isthmus-controlplane.isthmus-system.svc]}]
  containers: [{name: app, image: "isthmus.local/echo:1"}]
`)
	defer l.kill("waiting")
	pods := l.typed.CoreV1().Pods(l.ns)
	eventually(t, "the sidecar's log", func() error {
		log, err := pods.GetLogs("waiting", &core.PodLogOptions{Container: "isthmus-proxy"}).DoRaw(t.Context())
		return wants(string(log), err, "cannot get a certificate yet")
	})
	if p, err := pods.Get(t.Context(), "waiting", metav1.GetOptions{}); err != nil || p.Status.Phase != core.PodPending {
		t.Errorf("the application has not waited for its sidecar: %v, %+v", err, p.Status)
	}
	l.kubectl(t, "-n", l.ns, "delete", "pod", "waiting", "--wait=false")
	eventually(t, "the pod ends before its grace period", func() error {
		if _, err := pods.Get(t.Context(), "waiting", metav1.GetOptions{}); !apierrors.IsNotFound(err) {
			return fmt.Errorf("it still exists (error: %v)", err)
		}
		return nil
	})
}

func (l podsLab) rootMap(t *testing.T) {
	for _, ns := range []string{system, l.ns} {
		maps := l.typed.CoreV1().ConfigMaps(ns)
		if err := maps.Delete(t.Context(), "isthmus-root", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		if p, err := l.dryRun(t, l.ns, "", oneContainer); err != nil || len(p.Spec.InitContainers) != 2 {
			t.Errorf("a pod gets no sidecar after the deletion in %s: %v", ns, err)
		}
		eventually(t, "the ConfigMap returns in "+ns, func() error {
			_, err := maps.Get(t.Context(), "isthmus-root", metav1.GetOptions{})
			return err
		})
	}
}

// jobs runs short-lived pods, whose first request must succeed under STRICT, and waits for the ledger to drop their certificates.
func (l podsLab) jobs(t *testing.T) {
	const pods = 12
	l.apply(t, l.ns, `
apiVersion: batch/v1
kind: Job
metadata: {name: burst, namespace: NS}
spec:
  completions: COUNT
  parallelism: 4
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers: [{name: call, image: "isthmus.local/tools:1", command: [curl, -sSf, -m, "20", "http://web/"]}]
`, "COUNT", fmt.Sprint(pods))
	for done := int32(4); done <= pods; done += 4 {
		eventually(t, fmt.Sprint(done, " pods succeed"), func() error {
			job, err := l.typed.BatchV1().Jobs(l.ns).Get(t.Context(), "burst", metav1.GetOptions{})
			if err == nil && job.Status.Failed > 0 {
				t.Fatalf("a pod has failed: %+v", job.Status)
			} else if err == nil && job.Status.Succeeded < done {
				err = fmt.Errorf("%d have", job.Status.Succeeded)
			}
			return err
		})
	}
	eventually(t, "the ledger drops their certificates", func() error {
		// A canary pod would add a certificate with each attempt.
		out, _ := l.tryIsthmus(t, "", "check", "--no-canary") // a failed check prints the others too
		_, line, _ := strings.Cut(out, " ledger: ")
		var certificates int
		if _, err := fmt.Sscan(line, &certificates); err != nil || certificates >= pods {
			return fmt.Errorf("check prints %s", out)
		}
		return nil
	})
}

func (l podsLab) outage(t *testing.T) {
	l.kubectl(t, "-n", system, "scale", "deployment/isthmus-controlplane", "--replicas=0")
	defer l.kubectl(t, "-n", system, "rollout", "status", "deployment/isthmus-controlplane", "--timeout", patience.String())
	defer l.kubectl(t, "-n", system, "scale", "deployment/isthmus-controlplane", "--replicas=1")
	client := l.ready(t, l.ns, l.client)
	at := "curl -sSf -m 8 'http://" + client.Status.PodIP
	l.shell(t, l.ns, "plain", at+":15020/metrics'", "isthmus_agent_connected 0")
	if out, err := l.exec(t, spdyStreams, l.ns, "plain", "", "sh", "-c", at+":15021"+client.Spec.InitContainers[1].ReadinessProbe.HTTPGet.Path+"'"); err != nil {
		t.Errorf("the sidecar fails its readiness probe: %s, %v", out, err)
	}
}

func (l podsLab) preStop(t *testing.T) {
	l.kubectl(t, "-n", l.ns, "delete", "pod", "web", "--wait=false")
	eventually(t, "nginx receives the hook", func() error {
		return wants(l.kubectl(t, "-n", l.ns, "logs", "web", "-c", "nginx"), nil, `"GET /prestop HTTP/1.1" 200`)
	})
}

// jobData fills every buffer between a pod and a server that does not read yet. The pod's application then exits.
func (l podsLab) jobData(t *testing.T) {
	l.apply(t, l.ns, `
apiVersion: v1
kind: Pod
metadata: {name: sink, namespace: NS, labels: {app: sink}}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: tools
    image: isthmus.local/tools:1
    command: [socat, "TCP-LISTEN:7000,fork", "SYSTEM:echo hello && read line && sleep 18 && wc -c >&2,nofork"]
---
apiVersion: v1
kind: Service
metadata: {name: sink, namespace: NS}
spec: {selector: {app: sink}, ports: [{name: tcp, port: 7000}]}
`)
	l.ready(t, l.ns, l.client)
	l.shell(t, l.ns, l.client+"/tools", "socat -t 5 - TCP:sink:7000 </dev/null", "hello")
	l.apply(t, l.ns, `
apiVersion: v1
kind: Pod
metadata: {name: sender, namespace: NS}
spec:
  restartPolicy: Never
  containers:
  - name: tools
    image: isthmus.local/tools:1
    command: [socat, "TCP:sink:7000", "SYSTEM:read line && echo && timeout -s INT 3 dd if=/dev/zero bs=1k,nofork"]
`)
	var sent, arrived int
	eventually(t, "the server reads to the end", func() error {
		_, err := fmt.Sscan(l.kubectl(t, "-n", l.ns, "logs", "sink", "-c", "tools"), &arrived)
		return err
	})
	log := l.kubectl(t, "-n", l.ns, "logs", "sender", "-c", "tools")
	_, summary, _ := strings.Cut(log, "records out")
	if _, err := fmt.Sscan(summary, &sent); err != nil || sent == 0 || arrived < sent {
		t.Errorf("%d bytes arrived; the sender printed %s", arrived, log)
	}
}
