package checks

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/client-go/transport/spdy"
)

// Helpers for a federated lab and its workloads.

// quickValues make Isthmus' pods stop quickly.
const quickValues = "controlPlane.replicas=1,gateway.deregistrationDelay=0s,gateway.terminationDrainDuration=1s," +
	"edge.deregistrationDelay=0s,edge.terminationDrainDuration=1s"

// federate installs Isthmus in two clusters, as east and west, and lets west export from some namespaces.
func federate(t testing.TB, east, west *cluster, granted, eastValues, westValues string) {
	t.Helper()
	flags := slices.Concat(images, meetingPoint(east, west))
	installs := []*exec.Cmd{
		east.command(t, "", slices.Concat([]string{"install", "--cluster", "east", "--federation", "mesh.example.com", "--set", eastValues}, flags)...),
		west.command(t, "", slices.Concat([]string{"install", "--set", westValues}, flags)...),
	}
	var running sync.WaitGroup
	for _, install := range installs {
		running.Go(func() {
			if out, err := install.CombinedOutput(); err != nil {
				t.Errorf("%v: %v\n%s", install.Args, err, out)
			}
		})
	}
	if running.Wait(); t.Failed() {
		t.FailNow()
	}
	west.isthmus(t, east.isthmus(t, "", "cluster", "token", "create", "west", "--namespaces", granted), "cluster", "join", "--token", "-")
}

// purgeAfter uninstalls Isthmus from the clusters when the test ends.
func purgeAfter(t *testing.T, from ...*cluster) {
	t.Cleanup(func() {
		var running sync.WaitGroup
		for _, c := range from {
			running.Go(func() {
				if _, err := c.tryIsthmus(t, "", "uninstall", "--purge", "--yes", "--timeout", "2m"); err != nil {
					t.Error(err)
				}
			})
		}
		running.Wait()
	})
}

// mcsLab is a namespace without the injection label in two federated clusters. West has the echo servers db-0, without a
// sidecar, and db-1, with one. East has a db-0 without a sidecar. Each subtest has Services of its own.
type mcsLab struct {
	east, west mcsNamespace
	// plain and meshed are in east, and only meshed has a sidecar. plainWest has none.
	plain, meshed, plainWest mcsClient
}

const mcsShared, mcsLate = "mcs", "mcs-late"

// newMCSLab starts the pods. The clusters must be federated.
func newMCSLab(t testing.TB, east, west *cluster) *mcsLab {
	l := &mcsLab{east: mcsNamespace{east, mcsShared}, west: mcsNamespace{west, mcsShared}}
	for _, n := range []mcsNamespace{l.east, l.west} {
		n.create(t)
		n.green(t)
		n.startServer(t, "db-0", "db", injectOff)
	}
	l.west.startServer(t, "db-1", "db", injectOn)
	l.plain, l.meshed = l.east.startClient(t, "plain", injectOff), l.east.startClient(t, "meshed", injectOn)
	l.plainWest = l.west.startClient(t, "plain", injectOff)
	for n, pods := range map[mcsNamespace]string{l.east: "db-0 plain meshed", l.west: "db-0 db-1 plain"} {
		for _, pod := range strings.Fields(pods) {
			n.started(t, pod)
		}
	}
	return l
}

// clients are those in east.
func (l *mcsLab) clients() []mcsClient { return []mcsClient{l.plain, l.meshed} }

// pinned is a pod whose sidecar connects to one replica instead of the Service.
const pinned = `
apiVersion: v1
kind: Pod
metadata: {name: POD, namespace: shop}
spec:
  terminationGracePeriodSeconds: 0
  hostAliases: [{ip: ADDRESS, hostnames: [isthmus-controlplane.isthmus-system.svc]}]
  containers: [{name: tools, image: "isthmus.local/tools:1", command: [sleep, infinity]}]
`

// serverService is one more Service in front of the server of upgraded.
const serverService = `
apiVersion: v1
kind: Service
metadata: {name: SERVICE, namespace: shop}
spec: {selector: {app: server}, ports: [{name: http, port: 80, targetPort: 8080}]}
`

func importURL(service string) string { return "http://" + service + ".shop.svc.clusterset.local/" }

// reaches waits until the client of upgraded gets responses from a URL.
func (c *cluster) reaches(t testing.TB, url string) {
	t.Helper()
	eventually(t, url+" responds in "+c.Name, func() error {
		out, err := kubelab("kubectl", "--name", c.lab, c.Name, "--", "-n", "shop", "exec", "deploy/client", "-c", "echo", "--", "/echo", "load", "--for", "1s", "--rps", "20", url)
		return wants(out, err, `"failed":0`)
	})
}

// replicas are the control plane's pods that are not being deleted.
func (c *cluster) replicas(t testing.TB) []core.Pod {
	t.Helper()
	pods, err := c.typed.CoreV1().Pods(system).List(t.Context(), metav1.ListOptions{LabelSelector: controlPlanes})
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(pods.Items, func(p core.Pod) bool { return p.DeletionTimestamp != nil })
}

// routesTo waits until the EndpointSlices of the control plane's Service list exactly some pods, each once and as ready.
func (c *cluster) routesTo(t testing.TB, pods func() []core.Pod) {
	t.Helper()
	eventually(t, "the Service of "+c.Name+" leads to the replicas that serve", func() error {
		list, err := c.typed.DiscoveryV1().EndpointSlices(system).List(t.Context(), metav1.ListOptions{LabelSelector: discovery.LabelServiceName + "=isthmus-controlplane"})
		if err != nil {
			return err
		}
		var got, want []string
		for _, slice := range list.Items {
			for _, e := range slice.Endpoints {
				got = append(got, fmt.Sprint(e.TargetRef.Name, " ", *e.Conditions.Ready))
			}
		}
		for _, p := range pods() {
			want = append(want, p.Name+" true")
		}
		slices.Sort(got)
		if slices.Sort(want); !slices.Equal(got, want) {
			return fmt.Errorf("it has %q, want %q", got, want)
		}
		return nil
	})
}

func (c *cluster) routesToReplicas(t testing.TB) {
	t.Helper()
	c.routesTo(t, func() []core.Pod { return c.replicas(t) })
}

// echoWithTools is an echo server beside the programs of the apps image. All such pods share a node.
const echoWithTools = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: PROGRAM, namespace: shop}
spec:
  selector: {matchLabels: {app: PROGRAM}}
  template:
    metadata: {labels: {app: PROGRAM, role: ROLE, isthmus.dev/inject: INJECT}}
    spec:
      nodeName: CLUSTERNAME-n1
      terminationGracePeriodSeconds: 0
      containers:
      - {name: echo, image: "isthmus.local/echo:1", env: [{name: POD, value: PROGRAM}]}
      - {name: app, image: "isthmus.local/apps:1", command: [sleep, infinity]}
`

// strictLab is the namespace shop under STRICT in two clusters. Each has the Deployments client, with a sidecar, and
// visitor, without one. The servers are in west, and the ingress gateway is in east.
type strictLab struct{ east, west mcsNamespace }

func (n mcsNamespace) deployEcho(t *testing.T, name, role, inject string) {
	n.apply(t, n.ns, echoWithTools, "PROGRAM", name, "ROLE", role, "INJECT", inject)
}

// script runs shell commands in a Deployment's container app, until one fails.
func (n mcsNamespace) script(deployment, commands string) (string, error) {
	return kubelab("kubectl", "--name", n.lab, n.Name, "--", "-n", n.ns, "exec", "deploy/"+deployment, "-c", "app", "--",
		"sh", "-ec", commands)
}

// awaitOutput repeats a script until its output contains a text.
func (n mcsNamespace) awaitOutput(t *testing.T, deployment, commands, want string) {
	t.Helper()
	eventually(t, commands+" in "+n.Name, func() error {
		out, err := n.script(deployment, commands)
		return wants(out, err, want)
	})
}

// podField returns a field of a Deployment's only pod.
func (n mcsNamespace) podField(t *testing.T, deployment, path string) string {
	return n.run(t, "get", "pods", "-l", "app="+deployment, "-o", "jsonpath={.items[0]."+path+"}")
}

// noneFailed ends some loads.
func noneFailed(t *testing.T, loads map[string]func() load) {
	t.Helper()
	for name, end := range loads {
		result := end()
		t.Logf("%s: %s", name, result.text)
		if result.Failed > 0 {
			t.Errorf("%s: %d of %d requests failed", name, result.Failed, result.Sent)
		}
	}
}

func psql(host string) string {
	return "PGCONNECT_TIMEOUT=10 psql -v ON_ERROR_STOP=1 -At -U nobody -d postgres -h " + host
}

// podsLab is the state that the subtests of TestPods share.
type podsLab struct {
	*cluster
	ns, client string
	web        *core.Pod
}

func (l podsLab) kill(pod string) {
	l.typed.CoreV1().Pods(l.ns).Delete(context.Background(), pod, *metav1.NewDeleteOptions(0)) // it may be gone
}

// toolbox is a pod to look around from.
const toolbox = `
apiVersion: v1
kind: Pod
metadata: {name: tools, namespace: NS, labels: {app: tools}}
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: tools, image: "isthmus.local/tools:1", command: [sleep, infinity]}]
`

// fromLink fetches a URL from a host on the link that is in no cluster.
func fromLink(url string) error {
	_, err := kubelab("exec", "--name", labName, "link", "--", "curl", "-sSf", "-m", "3", url)
	return err
}

// forward forwards a port of this machine to each of a pod's, until the test ends.
func (c *cluster) forward(t *testing.T, ns, pod string, remote ...int) map[int]int {
	t.Helper()
	round, upgrader, err := spdy.RoundTripperFor(c.config)
	if err != nil {
		t.Fatal(err)
	}
	url := c.typed.CoreV1().RESTClient().Post().Resource("pods").Namespace(ns).Name(pod).SubResource("portforward").URL()
	var pairs []string
	for _, port := range remote {
		pairs = append(pairs, fmt.Sprintf("0:%d", port))
	}
	stop, ready, failed := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	forwarder, err := portforward.New(spdy.NewDialer(upgrader, &http.Client{Transport: round}, "POST", url), pairs, stop, ready, io.Discard, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { close(stop) })
	go func() { failed <- forwarder.ForwardPorts() }()
	select {
	case <-ready:
	case err := <-failed:
		t.Fatal(err)
	}
	forwarded, err := forwarder.GetPorts()
	if err != nil {
		t.Fatal(err)
	}
	local := map[int]int{}
	for _, p := range forwarded {
		local[int(p.Remote)] = int(p.Local)
	}
	return local
}

// background runs a command in a node or on the link, until the test ends or stop is called.
func (c *cluster) background(t *testing.T, where string, args ...string) (stop func()) {
	t.Helper()
	command := exec.Command(os.Getenv("KUBELAB"), append([]string{"exec", "--name", c.lab, where, "--", "sh", "-c", `"$@" & read _; kill $!; wait`, "sh"}, args...)...)
	var out bytes.Buffer
	command.Stdout, command.Stderr = &out, &out
	input, err := command.StdinPipe()
	if err == nil {
		err = command.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	stop = sync.OnceFunc(func() {
		input.Close()
		if err := command.Wait(); err != nil || t.Failed() {
			t.Logf("%v: %v\n%s", args, err, &out)
		}
	})
	t.Cleanup(stop)
	return stop
}

var (
	soakFor = flag.Duration("soak", 0, "duration of TestSoak")
	soakDir = flag.String("soak-dir", "", "directory for the samples, heap profiles and logs of TestSoak")
)

const (
	// soakPeriod is the lifetime of leaf certificates, the renewal interval of intermediate CAs, which live for three
	// periods, and the retention of the mesh's history. It divides 40 minutes, so minutes 20 and 60 have the same phase.
	soakPeriod = 4 * time.Minute
	// soakRate is in requests per second, for each load.
	soakRate = 3
)

// soakPod is an echo server. It closes its connections on SIGTERM, so it needs Kubernetes' usual preStop delay.
const soakPod = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: PROGRAM, namespace: shop}
spec:
  selector: {matchLabels: {app: PROGRAM}}
  template:
    metadata: {labels: {app: PROGRAM, role: ROLE, isthmus.dev/inject: INJECT}}
    spec:
      containers:
      - name: echo
        image: isthmus.local/echo:1
        env: [{name: CLUSTER, value: CLUSTERNAME}]
        readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 5}
        lifecycle: {preStop: {sleep: {seconds: 5}}}
`

const soakService = "selector: {role: server}, ports: [{name: http, port: 80, targetPort: 8080}]"

func (n mcsNamespace) deploySoakPod(t *testing.T, name, role, inject string) {
	n.apply(t, n.ns, soakPod, "PROGRAM", name, "ROLE", role, "INJECT", inject)
}
