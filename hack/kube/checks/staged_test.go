//go:build named

package checks

import (
	"slices"
	"testing"
)

const stagedGateway = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: front, namespace: staging, annotations: {networking.istio.io/service-type: ClusterIP}}
spec: {gatewayClassName: isthmus, listeners: [{name: http, port: 80, protocol: HTTP}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: front, namespace: staging}
spec: {parentRefs: [{name: front}], rules: [{backendRefs: [{name: CLUSTERNAME, port: 80}]}]}
`

// stagedOrigination makes the pod probe verify a TLS server, the lab's API server, with the CA in a Secret.
const stagedOrigination = `
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: ca, namespace: staging}
rules: [{apiGroups: [""], resources: [secrets], verbs: [get, list, watch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: ca, namespace: staging}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ca}
subjects: [{kind: ServiceAccount, name: default, namespace: staging}]
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: secure, namespace: staging}
spec:
  hosts: [secure.test]
  resolution: STATIC
  ports: [{name: http, number: 80, targetPort: PORT, protocol: HTTP}]
  endpoints: [{address: ADDRESS}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: secure, namespace: staging}
spec:
  host: secure.test
  workloadSelector: {matchLabels: {run: probe}}
  trafficPolicy: {tls: {mode: SIMPLE, credentialName: ca, subjectAltNames: [kubernetes.default.svc]}}
`

const stagedSettings = `
apiVersion: isthmus.dev/v1alpha1
kind: MeshSettings
metadata: {name: default, namespace: isthmus-system}
spec: {routeByHost: true, outboundTrafficPolicy: {mode: REGISTRY_ONLY}}
`

// TestStagedUpgrade runs the manual's page on a federation of the previous release, under load. West has the CNI plugin.
func TestStagedUpgrade(t *testing.T) {
	east, west := clusters[0], clusters[1]
	released, _ := releaseBefore(t, 1)
	command, _ := pageCommand(t, stagedPage, "")
	provideHelm(t, command)
	command.Env = append(command.Env, "OLD_TAG="+released)
	installStaged(t, released, east, west)
	loads := map[string]func() load{}
	for url, from := range map[string]*cluster{
		importURL(west.Name): east, importURL(east.Name): west,
		"http://" + east.Name + ".staging.svc.clusterset.local/": west, "http://front-isthmus.staging/": east,
	} {
		from.reaches(t, url)
		loads["figure: POST "+url] = from.load(t, "client", "POST", url, natRate)
	}
	at := runWithCheckpoints(t, command)
	at("pinned", func() {
		for _, c := range clusters[:2] {
			c.onlyTag(t, system, "", "1")
			c.kubectl(t, "-n", "shop", "rollout", "restart", "deployment/server")
		}
		east.onlyTag(t, "shop", "", released)
		west.onlyTag(t, "shop", "", released)
		east.onlyTag(t, "staging", "", released)
	})
	at("released", func() {
		east.onlyTag(t, "staging", "", "1")
		east.onlyTag(t, "shop", "", released)
		t.Run("new_sidecar_reads_Secret", func(t *testing.T) {
			east.originateWithSecret(t)
			east.probeGets(t, "http://secure.test/livez", "200")
		})
		east.kubectl(t, "-n", "staging", "delete", "pod", "probe", "--now")
	})
	at("pinned-again", func() { east.onlyTag(t, "staging", "", released) })
	at("rotated", func() {
		noneFailed(t, loads)
		t.Run("pinned_sidecar_routes_by_host_and_reads_Secret", func(t *testing.T) {
			east.applyGateways(t, system, stagedSettings)
			defer east.kubectl(t, "-n", system, "delete", "meshsettings", "default")
			east.startProbe(t)
			east.probeGets(t, "http://"+east.Name+"/", "200")
			east.probeGets(t, "http://secure.test/livez", "200")
		})
	})
	at("finished", func() {})
}

// installStaged creates what the page requires.
func installStaged(t *testing.T, released string, east, west *cluster) {
	t.Helper()
	old := buildRelease(t, released, east, west)
	for _, c := range clusters[:2] {
		t.Cleanup(func() {
			c.kubectl(t, "delete", "namespace", "staging", "shop", "--ignore-not-found")
			c.removeReplaced(t)
		})
		c.diagnoseOnFailure(t)
	}
	values := []string{"--timeout", "5m", "--set", "image.registry=isthmus.local,image.tag=" + released +
		",edge.enabled=false,gateway.minReadySeconds=2,gatewayAPI.replicas=1,gatewayAPI.minReadySeconds=2"}
	west.helm(t, slices.Concat([]string{"install", "isthmus", old.chart, "--create-namespace", "--set", "cni.enabled=true"}, values)...)
	founding := []string{"install", "--cluster", "east", "--federation", "mesh.example.com", "--set", "crds.gatewayAPI=true"}
	old.isthmus(t, east, "", slices.Concat(founding, values)...)
	west.kubectl(t, "-n", system, "rollout", "status", "deployment/isthmus-controlplane", "--timeout", patience.String())
	token := old.isthmus(t, east, "", "cluster", "token", "create", "west", "--namespaces", "shop")
	old.isthmus(t, west, token, "cluster", "join", "--token", "-")
	for _, c := range clusters[:2] {
		c.apply(t, "shop", upgraded+"---"+exportOwnService)
	}
	west.kubectl(t, "create", "namespace", "staging")
	east.apply(t, "staging", upgraded+"---"+exportOwnService, "shop", "staging")
	east.applyGateways(t, "staging", stagedGateway, "CLUSTERNAME", east.Name)
}

func (c *cluster) originateWithSecret(t *testing.T) {
	t.Helper()
	field := func(object, path string) string {
		return c.kubectl(t, "-n", "default", "get", object, "-o", "jsonpath={"+path+"}")
	}
	ca := field("configmap/kube-root-ca.crt", `.data.ca\.crt`)
	c.kubectl(t, "-n", "staging", "create", "secret", "generic", "ca", "--from-literal=ca.crt="+ca)
	c.apply(t, "staging", stagedOrigination,
		"ADDRESS", field("endpointslice/kubernetes", ".endpoints[0].addresses[0]"), "PORT", field("endpointslice/kubernetes", ".ports[0].port"))
	c.startProbe(t)
}

func (c *cluster) startProbe(t *testing.T) {
	t.Helper()
	c.kubectl(t, "-n", "staging", "run", "probe", "--image=isthmus.local/tools:1",
		`--overrides={"spec":{"terminationGracePeriodSeconds":1}}`, "--command", "--", "sleep", "infinity")
}

func (c *cluster) probeGets(t *testing.T, url, status string) {
	t.Helper()
	c.shell(t, "staging", "probe/probe", "curl -s -m 5 -w ' status %{http_code}' "+url, "status "+status)
}
