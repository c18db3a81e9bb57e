// Package checks holds what real clusters must do, as tests against labs that it starts and takes away itself. It needs
// root. KUBELAB names the program; `make test-kube` builds it.
package checks

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/remotecommand"

	"isthmus.dev/isthmus/hack/kube/bins"
	"isthmus.dev/isthmus/hack/kube/keeper"
)

// patience is ten times what the slowest of these takes on an idle machine.
const patience = 2 * time.Minute

// labName is that of the lab most tests share. With different values of KUBELAB_NAME, two runs can share a machine.
var labName = cmp.Or(os.Getenv("KUBELAB_NAME"), "checks")

// keepLab leaves the shared lab running, and uses it as it is if it runs already.
var keepLab = os.Getenv("KUBELAB_KEEP") != ""

// A smaller lab starts sooner. It serves when -run selects only tests that need no more.
var (
	clusterCount = flag.String("clusters", "3", "number of clusters in the shared lab")
	nodeCount    = flag.String("nodes", "2", "number of nodes in each cluster of the shared lab")
	restrictive  = flag.Bool("restrictive", false, "start the shared lab in restrictive mode, as TestRestrictive needs")
	preloaded    = flag.Bool("load-images", true, "load the images onto the nodes of the shared lab")
	families     = flag.String("families", "", "IP families of the clusters of the shared lab, as for kubelab up")
	overlap      = flag.Bool("overlap", true, "give the clusters of the shared lab the same pod, Service and node networks")
)

// clusters are those of the shared lab.
var clusters []*cluster

type cluster struct {
	keeper.ClusterStatus
	lab     string
	config  *rest.Config
	typed   kubernetes.Interface
	dynamic dynamic.Interface
}

func TestMain(m *testing.M) {
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "checks:", err)
		code = 1
	}
	os.Exit(code)
}

// run starts the shared lab, runs the tests and takes the lab away; that nothing of it is left is a check, too.
func run(m *testing.M) (code int, err error) {
	flag.Parse()
	if flag.Lookup("test.run").Value.String() == "^$" {
		return m.Run(), nil // benchmarks make labs of their own
	}
	if keepLab {
		if s, err := labStatus(); err == nil && len(s.Clusters) > 0 {
			if clusters, err = connect(labName, s); err != nil {
				return 1, err
			}
			return m.Run(), nil
		}
	}
	before, err := inventory()
	if err != nil {
		return 1, err
	}
	s, err := up(labName, "--clusters", *clusterCount, "--nodes", *nodeCount, "--families", *families,
		fmt.Sprint("--overlap=", *overlap), fmt.Sprint("--restrictive=", *restrictive))
	if err != nil {
		return 1, err
	}
	defer func() {
		if keepLab {
			return
		}
		// Listed only now, because another lab may have got the numbers of the namespaces that have ended during the tests.
		owned, listErr := namespaces(labName)
		last := latest()
		if err = errors.Join(err, listErr, down(labName)); err == nil {
			err = compare(labName, before, owned, last)
		}
	}()
	if clusters, err = connect(labName, s); err != nil {
		return 1, err
	}
	if *preloaded {
		if err := loadImages(labName, clusters); err != nil {
			return 1, err
		}
	}
	return m.Run(), nil
}

// connect makes clients for the clusters of a lab.
func connect(lab string, s keeper.Status) (out []*cluster, err error) {
	for _, c := range s.Clusters {
		config, err := clientcmd.BuildConfigFromFlags("", c.Kubeconfig)
		if err != nil {
			return nil, err
		}
		config.QPS, config.Burst = 1000, 1000
		out = append(out, &cluster{ClusterStatus: c, lab: lab, config: config, typed: kubernetes.NewForConfigOrDie(config), dynamic: dynamic.NewForConfigOrDie(config)})
	}
	return out, nil
}

// kubelab runs the program and returns what it printed.
func kubelab(args ...string) (string, error) {
	program := os.Getenv("KUBELAB")
	if program == "" {
		return "", errors.New("KUBELAB does not name the kubelab program; run make test-kube")
	}
	command := exec.Command(program, args...)
	var out, problems bytes.Buffer
	command.Stdout, command.Stderr = &out, &problems
	if err := command.Run(); err != nil {
		return out.String(), fmt.Errorf("kubelab %s: %w: %s", strings.Join(args, " "), err, problems.String())
	}
	return out.String(), nil
}

func up(name string, args ...string) (keeper.Status, error) {
	var s keeper.Status
	out, err := kubelab(append([]string{"up", "--name", name, "-o", "json", "--source", ".."}, args...)...)
	if err != nil {
		return s, err
	}
	return s, json.Unmarshal([]byte(out), &s)
}

func labStatus() (keeper.Status, error) {
	var s keeper.Status
	out, err := kubelab("status", "--name", labName, "-o", "json")
	if err != nil {
		return s, err
	}
	return s, json.Unmarshal([]byte(out), &s)
}

func down(name string) error {
	_, err := kubelab("down", "--name", name)
	return err
}

// loadImages makes the images of the tests, as a person would, and gives them to every cluster of a lab.
func loadImages(lab string, clusters []*cluster) error {
	cache, err := bins.CacheDir()
	if err != nil {
		return err
	}
	work := filepath.Join(cache, "images")
	names := []string{"echo", "tools", "webhook", "proxy", "controlplane"}
	if !testing.Short() { // it is large, and the tests of make test-kube-short do not use it
		names = append(names, "apps")
	}
	for _, name := range names {
		file := filepath.Join(work, lab+"-"+name+".tar")
		command := exec.Command("go", "run", "-C", filepath.Join("..", "..", "images"), "./cmd/images", "make", name, "-o", file, "--work", work)
		if out, err := command.CombinedOutput(); err != nil {
			return fmt.Errorf("make the image %s: %w: %s", name, err, out)
		}
		for _, c := range clusters {
			if _, err := kubelab("load-image", "--name", lab, c.Name, file); err != nil {
				return err
			}
		}
		if err := os.Remove(file); err != nil {
			return err
		}
	}
	return nil
}

// kubectl runs it against the cluster, and returns what it printed.
func (c *cluster) kubectl(t testing.TB, args ...string) string {
	t.Helper()
	out, err := kubelab(append([]string{"kubectl", "--name", c.lab, c.Name, "--"}, args...)...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// namespace makes one for a test and takes it away afterwards.
func (c *cluster) namespace(t *testing.T) string {
	t.Helper()
	n, err := c.typed.CoreV1().Namespaces().Create(t.Context(), &core.Namespace{ObjectMeta: metav1.ObjectMeta{
		GenerateName: strings.ToLower(strings.NewReplacer("/", "-", "_", "-").Replace(t.Name())) + "-"}}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.typed.CoreV1().Namespaces().Delete(context.Background(), n.Name, metav1.DeleteOptions{}) // goes with the lab otherwise
	})
	return n.Name
}

// apply applies YAML documents server side; NS and CLUSTERNAME in the text stand for the namespace and the cluster,
// IPFAMILY for its primary family, and values are further pairs of placeholder and text.
func (c *cluster) apply(t testing.TB, ns, text string, values ...string) {
	t.Helper()
	// In one pass: a value, such as a certificate in base64, may contain another one's placeholder.
	text = strings.NewReplacer(append([]string{"NS", ns, "CLUSTERNAME", c.Name, "IPFAMILY", string(c.family())}, values...)...).Replace(text)
	decoder := yaml.NewYAMLOrJSONDecoder(strings.NewReader(text), 4096)
	for {
		object := &unstructured.Unstructured{}
		if err := decoder.Decode(object); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			t.Fatalf("decode: %v\n%s", err, text)
		}
		resource, _ := meta.UnsafeGuessKindToResource(object.GroupVersionKind())
		var client dynamic.ResourceInterface = c.dynamic.Resource(resource)
		if object.GetNamespace() != "" {
			client = c.dynamic.Resource(resource).Namespace(object.GetNamespace())
		}
		eventually(t, "apply "+object.GetKind()+" "+object.GetName(), func() error {
			stored, err := client.Apply(t.Context(), object.GetName(), object, metav1.ApplyOptions{FieldManager: "checks", Force: true})
			if err == nil && stored.GetKind() == "Namespace" && stored.GetDeletionTimestamp() != nil {
				return errors.New("an earlier test's namespace of this name is still terminating")
			}
			return err
		})
	}
}

// quote makes a text a value for apply: a JSON string is a YAML string.
func quote(t *testing.T, text string) string {
	t.Helper()
	quoted, err := json.Marshal(text)
	if err != nil {
		t.Fatal(err)
	}
	return string(quoted)
}

// eventually tries until try returns nil. A try that takes long is followed by a longer pause: it takes its processor from what is waited for.
func eventually(t testing.TB, what string, try func() error) {
	t.Helper()
	deadline := time.Now().Add(patience)
	for {
		begin := time.Now()
		err := try()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: not within %v: %v\nrerun: make kubelab && cd hack/kube && KUBELAB=$PWD/../../bin/kubelab ISTHMUS=$PWD/../../bin/isthmus go test ./checks -tags $(cat ../tiers.txt) -run '%s'", what, patience, err, t.Name())
		}
		time.Sleep(min(max(3*time.Since(begin), 200*time.Millisecond), time.Second))
	}
}

// ready waits for a pod to be ready and returns it.
func (c *cluster) ready(t testing.TB, ns, pod string) *core.Pod {
	t.Helper()
	var p *core.Pod
	eventually(t, "pod "+pod+" is ready", func() (err error) {
		if p, err = c.typed.CoreV1().Pods(ns).Get(t.Context(), pod, metav1.GetOptions{}); err != nil {
			return err
		}
		return podReady(p)
	})
	return p
}

func podReady(p *core.Pod) error {
	for _, condition := range p.Status.Conditions {
		if condition.Type == core.PodReady && condition.Status == core.ConditionTrue {
			return nil
		}
	}
	return fmt.Errorf("pod %s is %s: %+v", p.Name, p.Status.Phase, p.Status.ContainerStatuses)
}

// transport is how a command's streams travel.
type transport func(config *rest.Config, method string, request *rest.Request) (remotecommand.Executor, error)

func spdyStreams(config *rest.Config, method string, request *rest.Request) (remotecommand.Executor, error) {
	return remotecommand.NewSPDYExecutor(config, method, request.URL())
}

func websocket(config *rest.Config, _ string, request *rest.Request) (remotecommand.Executor, error) {
	return remotecommand.NewWebSocketExecutor(config, "GET", request.URL().String())
}

// exec runs a command in a pod, or in one of several containers: POD/CONTAINER.
func (c *cluster) exec(t testing.TB, how transport, ns, pod, input string, args ...string) (string, error) {
	t.Helper()
	name, container, _ := strings.Cut(pod, "/")
	request := c.typed.CoreV1().RESTClient().Post().Resource("pods").Namespace(ns).Name(name).SubResource("exec").
		VersionedParams(&core.PodExecOptions{Container: container, Command: args, Stdin: input != "", Stdout: true, Stderr: true}, scheme.ParameterCodec)
	executor, err := how(c.config, "POST", request)
	if err != nil {
		return "", err
	}
	var out, problems bytes.Buffer
	options := remotecommand.StreamOptions{Stdout: &out, Stderr: &problems}
	if input != "" {
		options.Stdin = strings.NewReader(input)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if err := executor.StreamWithContext(ctx, options); err != nil {
		return out.String(), fmt.Errorf("exec %v in %s: %w: %s", args, pod, err, problems.String())
	}
	return out.String(), nil
}

// shell runs a shell line in a pod until it succeeds and its output contains want.
func (c *cluster) shell(t testing.TB, ns, pod, line, want string) string {
	t.Helper()
	var out string
	eventually(t, line, func() (err error) {
		if out, err = c.exec(t, spdyStreams, ns, pod, "", "sh", "-c", line); err == nil && !strings.Contains(out, want) {
			err = fmt.Errorf("got %q, want %q in it", out, want)
		}
		return err
	})
	return out
}
