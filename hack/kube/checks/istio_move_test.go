//go:build named

package checks

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// Namespaces move in the order of their names, so the servers in shop move under a client of each mesh, alpha and zulu.
// Each caller may request only the path with its own name, because by-prefix denies the other one that it is allowed.
const moveShop = `
{apiVersion: security.istio.io/v1, kind: PeerAuthentication, metadata: {name: default, namespace: istio-system},
  spec: {mtls: {mode: STRICT}}}
---
{apiVersion: v1, kind: Service, metadata: {name: db-pods, namespace: shop},
  spec: {clusterIP: None, selector: {app: db}, ports: [{name: tcp, port: 7000}]}}
---
{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: no-grpc, namespace: shop}, spec: {action: DENY,
  selector: {matchLabels: {app: db}}, rules: [{to: [{operation: {ports: ["9090"]}}],
    from: [{source: {principals: [cluster.local/ns/alpha/sa/default, cluster.local/ns/zulu/sa/default]}}]}]}}
---
{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: by-prefix, namespace: shop}, spec: {action: DENY,
  selector: {matchLabels: {app: web}}, rules: [{to: [{operation: {ports: ["8080"], paths: [/denied]}}],
    from: [{source: {principals: [cluster.local/ns/alpha/*, cluster.local/ns/zulu/*]}}]}]}}
---
{apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: pinned, namespace: shop}, spec: {host: web,
  trafficPolicy: {tls: {mode: ISTIO_MUTUAL, subjectAltNames: ["spiffe://cluster.local/ns/shop/sa/default"]}}}}
---
{apiVersion: networking.istio.io/v1, kind: Gateway, metadata: {name: site, namespace: shop},
  spec: {selector: {istio: front}, servers: [{hosts: ["*"], port: {number: 80, name: http, protocol: HTTP}}]}}
---
{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: site, namespace: shop},
  spec: {hosts: ["*"], gateways: [site], http: [{route: [{destination: {host: web, port: {number: 8080}}}]}]}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: api, namespace: door},
  spec: {gatewayClassName: istio, listeners: [{name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: api, namespace: shop},
  spec: {parentRefs: [{name: api, namespace: door}], rules: [{backendRefs: [{name: web, port: 8080}]}]}}
`

const moveNamespace = `
{apiVersion: v1, kind: Namespace, metadata: {name: NS, labels: {istio.io/rev: stable}}}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: callers, namespace: NS}
spec:
  rules:
  - {from: [{source: {principals: [cluster.local/ns/alpha/sa/default]}}], to: [{operation: {paths: [/alpha, /denied]}}]}
  - {from: [{source: {principals: [cluster.local/ns/zulu/sa/default]}}], to: [{operation: {paths: [/zulu, /denied]}}]}
  - {from: [{source: {principals: [cluster.local/ns/istio-ingress/sa/front]}}], to: [{operation: {paths: [/front]}}]}
  - {from: [{source: {principals: [cluster.local/ns/door/sa/api-istio]}}], to: [{operation: {paths: [/api]}}]}
  - from: [{source: {principals: [cluster.local/ns/alpha/sa/default, cluster.local/ns/zulu/sa/default]}}]
    to: [{operation: {ports: ["7000", "9090"]}}]
`

const moveWorkload = `
{apiVersion: v1, kind: Service, metadata: {name: $name, namespace: NS}, spec: {selector: {app: $name},
  ports: [{name: http, port: 8080}, {name: grpc, port: 9090}, {name: tcp, port: 7000}]}}
---
apiVersion: apps/v1
kind: $kind
metadata: {name: $name, namespace: NS}
spec: {$spec selector: {matchLabels: {app: $name}}, template: {metadata: {labels: {app: $name, $labels}}, spec: {containers: [{
  name: echo, image: isthmus.local/echo:1, resources: {requests: {cpu: 20m}},
  env: [{name: CLUSTER, valueFrom: {fieldRef: {fieldPath: metadata.name}}}],
  readinessProbe: {httpGet: {port: 8080}, periodSeconds: 3, timeoutSeconds: 10}, lifecycle: {preStop: {sleep: {seconds: 10}}}}]}}}
`

const moveCronJob = `
{apiVersion: batch/v1, kind: CronJob, metadata: {name: report, namespace: alpha}, spec: {schedule: "@yearly", suspend: true,
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [
    {name: echo, image: isthmus.local/echo:1, command: [/echo, load, --rps, "2", --for, 2s, "http://web.shop:8080/alpha"]}]}}}}}}
`

// outsider has opted out of injection, so no step may restart it. It calls the gateways.
const outsider = "shop/outside"

// moveCalls says, for each client and URL, whether the call is allowed.
func moveCalls(client string) map[string]bool {
	if client == outsider {
		return map[string]bool{
			"http://front.istio-ingress/front": true, "http://front.istio-ingress/api": false,
			"http://api-istio.door/api": true, "http://api-istio.door/front": false, "tcp://db.shop:7000": false,
		}
	}
	return map[string]bool{
		"http://web.shop:8080/" + filepath.Dir(client): true, "grpc://web.shop:9090": true, "tcp://db.shop:7000": true,
		"http://web.shop:8080/api": false, "grpc://db.shop:9090": false, "http://web.shop:8080/denied": false,
	}
}

type moveStep struct {
	ID, Namespace, Purpose string
	Commands, Undo         []string
}

// move is a cluster with real Istio and steady traffic, and the shell of its administrator.
type move struct {
	*cluster
	t        *testing.T
	dir      string
	env      []string
	loads    map[string]func() // ends the load of a client
	gateways string
	commands int
}

// TestRealIstioMove runs only the commands that isthmus migrate prints, until it prints no more.
func TestRealIstioMove(t *testing.T) {
	m := startMove(t)
	m.follow(func(moveStep) bool { return true })
	t.Logf("figure: %d commands", m.commands)
	m.checkBalancersAreInternal(t)
	m.finish("isthmus.local/proxy:1", "isthmus.local/proxyv2", "isthmus.local/pilot")
	m.sh("isthmus --context east migrate | grep 'has no Istio'; isthmus --context east check --no-canary")
	left := m.sh("isthmus --context east trust status; kubectl --context east get meshsettings -A -o yaml")
	if strings.Contains(left, "trustIstio") || strings.Contains(left, "O=Istio") {
		t.Errorf("the trust in Istio's CA remains:\n%s", left)
	}
}

// TestRealIstioMoveBack moves everything but zulu, and then runs the commands that were printed for going back.
func TestRealIstioMoveBack(t *testing.T) {
	m := startMove(t)
	done := m.follow(func(s moveStep) bool {
		return s.Namespace != "zulu" && !slices.Contains([]string{"take-over", "remove-istio", "wait", "distrust"}, s.ID)
	})
	for _, step := range slices.Backward(done) {
		m.run(step, step.Undo)
	}
	m.finish("isthmus.local/proxyv2", "isthmus.local/proxy:1", "isthmus.local/controlplane")
}

func startMove(t *testing.T) *move {
	m := &move{cluster: clusters[0], t: t, dir: t.TempDir(), loads: map[string]func(){}}
	bin := writePageCommands(t, filepath.Join(m.dir, "bin"), "")
	if err := os.Symlink(helmProgram(t), filepath.Join(bin, "helm")); err != nil {
		t.Fatal(err)
	}
	m.env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "KUBECONFIG="+writeContexts(t, filepath.Join(m.dir, "config")),
		"KUBECACHEDIR="+m.dir, "CLUSTER=east", "FEDERATION=mesh.example.com", "ISTHMUS_REGISTRY=isthmus.local", "ISTHMUS_TAG=1")
	m.kubectl(t, "apply", "--server-side", "--force-conflicts", "-f", inRepository(t, "deploy/chart/charts/crds/files/gatewayAPI.yaml"))
	t.Cleanup(func() {
		m.kubectl(t, "delete", "namespace", "alpha", "shop", "zulu", "late", "door", "istio-ingress", "istio-system", "--ignore-not-found")
		m.removeReplaced(t)
		m.kubectl(t, "delete", "gatewayclass", "istio", "--ignore-not-found")
	})
	m.env = append(m.env, m.productionIstio(t, m.dir, "--set", "meshConfig.defaultConfig.terminationDrainDuration=10s")...)
	m.istioGateway(t, "istio-ingress", "front", internalGateway...)
	m.diagnoseOnFailure(t)
	for _, namespace := range []string{"alpha", "shop", "zulu"} {
		m.apply(t, namespace, moveNamespace)
	}
	m.kubectl(t, "create", "namespace", "door")
	m.kubectl(t, "label", "namespace", "door", "istio.io/rev="+istioTag) // which its Gateway follows
	m.sh("kubectl --context east apply -f - <<'END'\n---" + moveShop + "---" + moveCronJob + "END")
	m.deploy("StatefulSet", "shop/db", "replicas: 2, serviceName: db-pods, minReadySeconds: 5,", "")
	m.deploy("Deployment", outsider, "", `sidecar.istio.io/inject: "false"`)
	for _, name := range []string{"shop/web", "alpha/client", "zulu/client"} {
		m.deploy("Deployment", name, "", "")
	}
	m.awaitRollouts("shop", "alpha", "zulu", "door")
	m.job("before")
	m.gateways = m.gatewayIdentities()
	for _, client := range []string{"alpha/client", "zulu/client", outsider} {
		m.startLoad(client)
	}
	return m
}

func (m *move) deploy(kind, name, spec, labels string) {
	m.apply(m.t, filepath.Dir(name), moveWorkload, "$kind", kind, "$name", filepath.Base(name), "$spec", spec, "$labels", labels)
}

func (m *move) awaitRollouts(namespaces ...string) {
	for _, namespace := range namespaces {
		m.kubectl(m.t, "-n", namespace, "rollout", "status", "deployment,statefulset", "--timeout", "5m")
	}
}

func (m *move) sh(line string) string {
	m.t.Helper()
	command := exec.CommandContext(m.t.Context(), "sh", "-ec", line)
	command.Dir, command.Env = m.dir, m.env
	return output(m.t, command)
}

// follow plans and runs the first wanted step, until none is left. It returns the steps that ran.
func (m *move) follow(wanted func(moveStep) bool) (done []moveStep) {
	for {
		var next *moveStep
		eventually(m.t, "a step with commands is next", func() error {
			var plan struct {
				Steps    []moveStep
				Warnings []any
				Blockers []struct{ Object, Path, Fix string }
				Next     string
			}
			out := m.sh("isthmus --context east migrate --timeout 2m -o json || [ $? = 79 ]")
			err := json.NewDecoder(strings.NewReader(out)).Decode(&plan)
			if len(plan.Steps) == 0 && len(plan.Blockers) > 0 {
				for _, b := range plan.Blockers {
					m.addTwin(b.Object, b.Path, b.Fix)
				}
				return errors.New(plan.Next)
			}
			if err != nil || len(plan.Steps) == 0 && !strings.HasPrefix(plan.Next, "None") {
				m.t.Fatalf("%v: %s", err, out)
			}
			if len(plan.Warnings) > 0 {
				m.t.Errorf("warnings about what works: %v", plan.Warnings)
			}
			if i := slices.IndexFunc(plan.Steps, wanted); i >= 0 {
				if next = &plan.Steps[i]; len(next.Commands) == 0 {
					time.Sleep(3 * time.Second)
					return errors.New(next.Purpose)
				}
			}
			return nil
		})
		if next == nil {
			return done
		}
		if slices.ContainsFunc(done, func(s moveStep) bool { return s.ID == next.ID && s.Namespace == next.Namespace }) {
			m.t.Fatalf("the step is printed again: %+v", *next)
		}
		m.run(*next, next.Commands)
		done = append(done, *next)
	}
}

// addTwin edits an object as a blocker says.
func (m *move) addTwin(object, path, fix string) {
	twin := regexp.MustCompile(`^add ("[^"]+") to that list$`).FindStringSubmatch(fix)
	if twin == nil {
		m.t.Fatalf("%s blocks the move: %s", object, fix)
	}
	kind, name, _ := strings.Cut(object, " ")
	m.t.Logf("%s %s: %s", object, path, fix)
	m.kubectl(m.t, "-n", filepath.Dir(name), "patch", kind, filepath.Base(name), "--type", "json", "-p",
		`[{"op": "add", "path": "/`+strings.NewReplacer(".", "/", "[", "/", "]", "").Replace(path)+`/-", "value": `+twin[1]+`}]`)
}

// run pauses the load of a client whose own pod the commands replace.
func (m *move) run(step moveStep, commands []string) {
	client := step.Namespace + "/client"
	end := m.loads[client]
	if end != nil {
		end()
	}
	for _, line := range commands {
		m.commands++
		m.t.Logf("%s $ %s", time.Now().UTC().Format(time.TimeOnly), line)
		m.sh(line)
	}
	if end != nil {
		eventually(m.t, "the old client is gone", func() error {
			if pods := m.kubectl(m.t, "-n", step.Namespace, "get", "pods", "-l", "app=client", "-o", "name"); len(strings.Fields(pods)) > 1 {
				time.Sleep(time.Second)
				return errors.New(pods)
			}
			return nil
		})
		m.startLoad(client)
		m.call(client, "tcp://db-0.db-pods.shop:7000", true)
	}
}

func (m *move) startLoad(client string) {
	calls, ends := moveCalls(client), map[string]func() load{}
	for url, allowed := range calls {
		log, rate := io.Discard, 1
		if allowed {
			log, rate = os.Stderr, 2
		}
		ends[url] = m.loggedLoad(m.t, log, client, rate, "--for", "60m", url)
	}
	m.loads[client] = func() {
		for url, end := range ends {
			m.expect(client+" to "+url, end().text, calls[url])
		}
	}
}

// expect checks what echo load has printed.
func (m *move) expect(what, printed string, allowed bool) {
	m.t.Helper()
	var l load
	err := json.Unmarshal([]byte(printed), &l)
	m.t.Logf("figure: %s, allowed %t: %d of %d served", what, allowed, l.Sent-l.Failed, l.Sent)
	if err != nil || l.Sent == 0 || allowed && l.Failed > 0 || !allowed && l.Failed < l.Sent {
		m.t.Errorf("%s: %.1000s %v", what, printed, err)
	}
}

func (m *move) call(client, url string, allowed bool) {
	m.expect(client+" to "+url, m.kubectl(m.t, "-n", filepath.Dir(client), "exec", "deploy/"+filepath.Base(client), "-c", "echo", "--",
		"/echo", "load", "--rps", "10", "--for", "1s", url), allowed)
}

func (m *move) job(name string) {
	m.kubectl(m.t, "-n", "alpha", "create", "job", name, "--from", "cronjob/report")
	m.kubectl(m.t, "-n", "alpha", "wait", "job/"+name, "--for", "condition=Complete", "--timeout", "5m")
	m.expect("the Job "+name, m.kubectl(m.t, "-n", "alpha", "logs", "job/"+name, "-c", "echo"), true)
}

func (m *move) gatewayIdentities() (out string) {
	for _, namespace := range []string{"door", "istio-ingress"} {
		out += m.kubectl(m.t, "-n", namespace, "get", "services,serviceaccounts", "-o",
			"jsonpath={range .items[*]}{.metadata.name} {.metadata.uid} {.spec.ports[*].port} {.status.loadBalancer}; {end}")
	}
	return out
}

// finish checks workloads that are created afterwards, also in a new namespace with Istio's label, and which images run.
func (m *move) finish(image string, gone ...string) {
	m.apply(m.t, "late", moveNamespace)
	m.deploy("Deployment", "late/new", "", "")
	m.deploy("Deployment", "shop/new", "", "")
	m.awaitRollouts("late", "shop")
	m.job("after")
	for _, host := range []string{"new.late", "new.shop"} {
		m.call("alpha/client", "http://"+host+":8080/alpha", true)
		m.call("alpha/client", "http://"+host+":8080/zulu", false)
		m.call(outsider, "http://"+host+":8080/alpha", false)
	}
	for _, end := range m.loads {
		end()
	}
	if now := m.gatewayIdentities(); now != m.gateways {
		m.t.Errorf("the gateways were %s\nand are %s", m.gateways, now)
	}
	images := m.kubectl(m.t, "get", "pods", "-A", "--field-selector", "status.phase=Running", "-o", "jsonpath={.items[*].spec..image}")
	if !strings.Contains(images, image) || slices.ContainsFunc(gone, func(name string) bool { return strings.Contains(images, name) }) {
		m.t.Errorf("want %s and none of %v: %s", image, gone, images)
	}
}
