//go:build kube

package connections

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"isthmus.dev/isthmus/demo/topology"
	"isthmus.dev/isthmus/test/kit/behaviour"
)

// TestConnectionsOverIPv6 runs the table between the IPv6-only clusters of a Kubernetes lab, which make test-kube-ipv6 starts.
func TestConnectionsOverIPv6(t *testing.T) {
	l := &lab{mesh: newMesh(&demo{t: t}), bin: must(filepath.Abs("../../../bin"))(t), pods: map[string]labPod{}}
	l.install()
	for cluster := range labClusters {
		for name, app := range map[string]string{
			steady: steady, behaviour.Old: disturbed, "client": "client", "job": "client", "bare-steady": "", "bare-old": "",
		} {
			l.all.Go(func() { l.report(l.startPod(cluster, name, app)) })
		}
	}
	l.all.Wait()
	if t.Failed() {
		return
	}
	for cluster := range labClusters {
		for _, name := range []string{steady, behaviour.Old} {
			check(t, errors.Join(l.serve(cluster+"/"+name, "::", name), l.serve(cluster+"/bare-"+name, "::", name)))
		}
	}
	table, err := behaviour.New(&l.servers, l.paths(), l)
	check(t, err)
	defer table.Close()
	check(t, table.Reach(t.Context()))
	results, err := table.Run(t.Context())
	l.report(err)
	problems, explained := behaviour.Judge(results, differences)
	for _, problem := range problems {
		t.Error(problem)
	}
	t.Logf("%d cells: %d differ as the manual says, and %d are wrong", len(results), explained, len(problems))
}

func must(text string, err error) func(*testing.T) string {
	return func(t *testing.T) string {
		t.Helper()
		check(t, err)
		return text
	}
}

// labClusters has the lab's name of each member.
var labClusters = map[string]string{"east": "c1", "north": "c2"}

// lab is the counterpart of the demo. Its pods only sleep, and lend their sockets.
type lab struct {
	*mesh
	bin string
	all sync.WaitGroup
	// pods are by CLUSTER/POD. The mutex of mesh guards them.
	pods map[string]labPod
}

type labPod struct {
	address string
	pids    map[string]int // by program
}

func (l *lab) run(stdin, program string, args ...string) (string, error) {
	command := exec.Command(filepath.Join(l.bin, program), args...)
	var problems strings.Builder
	command.Dir, command.Stdin, command.Stderr = l.t.TempDir(), strings.NewReader(stdin), &problems
	out, err := command.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w\n%s%s", program, strings.Join(args, " "), err, out, &problems)
	}
	return strings.TrimSpace(string(out)), err
}

func labName() string { return "--name=" + cmp.Or(os.Getenv("KUBELAB_NAME"), "checks") }

func (l *lab) kubectl(cluster, stdin string, args ...string) (string, error) {
	return l.run(stdin, "kubelab", append([]string{"kubectl", labName(), labClusters[cluster], "--"}, args...)...)
}

func (l *lab) isthmus(cluster, stdin, command string) string {
	config := must(l.run("", "kubelab", "kubeconfig", labName(), labClusters[cluster]))(l.t)
	return must(l.run(stdin, "isthmus", append([]string{"--kubeconfig", config}, strings.Fields(command)...)...))(l.t)
}

func (l *lab) install() {
	const images = " --set image.registry=isthmus.local,image.tag=1"
	l.isthmus("east", "", "install --cluster east --federation mesh.example.com --set ingress.enabled=true,ingress.replicas=1"+images)
	l.isthmus("north", "", "install"+images)
	l.isthmus("north", l.isthmus("east", "", "cluster token create north --namespaces "+topology.Namespace), "cluster join --token -")
	for cluster := range labClusters {
		all := append([]string{"{apiVersion: v1, kind: Namespace, metadata: {name: " + topology.Namespace + "}}"}, objects(cluster)...)
		must(l.kubectl(cluster, "---\n"+strings.Join(all, "\n---\n"), "apply", "-f", "-"))(l.t)
	}
}

// startPod adds a pod that can be selected as app=APP. Without an app it has no sidecar.
func (l *lab) startPod(cluster, name, app string) error {
	inject := map[bool]string{true: "enabled", false: "disabled"}[app != ""]
	_, err := l.kubectl(cluster, "", "-n", topology.Namespace, "run", name, "--image=isthmus.local/tools:1", "--restart=Never",
		"--labels=app="+cmp.Or(app, "bare")+",isthmus.dev/inject="+inject, "--command", "--", "sleep", "infinity")
	if err == nil {
		_, err = l.kubectl(cluster, "", "-n", topology.Namespace, "wait", "pod/"+name, "--for=condition=Ready", "--timeout=3m")
	}
	if err != nil {
		return err
	}
	status, noStatus := l.kubectl(cluster, "", "-n", topology.Namespace, "get", "pod/"+name, "-o=jsonpath={.metadata.uid} {.status.podIP}")
	resolver, noResolver := l.kubectl(cluster, "", "-n", topology.Namespace, "exec", name, "-c", name, "--",
		"sed", "-n", "s/^nameserver //p", "/etc/resolv.conf")
	if err := errors.Join(noStatus, noResolver); err != nil {
		return err
	}
	uid, address, _ := strings.Cut(status, " ")
	pod := labPod{address, processesOf(uid)}
	n, err := l.borrow(func(argv []string) (func() error, error) {
		command := exec.Command("nsenter", append([]string{"--net", "--target", fmt.Sprint(pod.pids["sleep"])}, argv...)...)
		return command.Wait, command.Start()
	})
	if err != nil {
		return err
	}
	n.ipv6Resolver = resolver
	l.mu.Lock()
	defer l.mu.Unlock()
	l.networks[cluster+"/"+name], l.pods[cluster+"/"+name] = n, pod
	return nil
}

// processesOf returns those of a pod, whose UID is in the name of their cgroups.
func processesOf(uid string) map[string]int {
	pids := map[string]int{}
	dirs, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, dir := range dirs {
		name, _ := os.ReadFile(dir + "/comm") // other processes come and go
		if groups, _ := os.ReadFile(dir + "/cgroup"); strings.Contains(string(groups), "pod"+uid) {
			pids[strings.TrimSpace(string(name))], _ = strconv.Atoi(filepath.Base(dir))
		}
	}
	return pids
}

func (l *lab) pod(name string) labPod {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.pods[name]
}

func (l *lab) paths() []behaviour.Path {
	toService := func(name, suffix string) behaviour.Path {
		return behaviour.Path{
			Name: name, Steady: l.serviceRoute("north/client", steady+suffix), Disturbed: l.serviceRoute("north/client", disturbed+suffix),
			Job: l.serviceRoute("north/job", disturbed+suffix),
		}
	}
	toExternal := func(name, cluster string) behaviour.Path {
		route := func(from, role string) behaviour.Route {
			return l.externalRouteTo(cluster+"/"+from, role, l.pod(cluster+"/bare-steady").address, l.pod(cluster+"/bare-old").address)
		}
		return behaviour.Path{Name: name, Steady: route("client", steady), Disturbed: route("client", disturbed), Job: route("job", disturbed)}
	}
	gateway := strings.Fields(must(l.kubectl("east", "", "-n", "isthmus-system", "get", "endpointslices",
		"-l", "kubernetes.io/service-name=isthmus-ingressgateway",
		`-o=jsonpath={.items[0].endpoints[0].addresses[0]} {.items[0].ports[?(@.name=="http2")].port}`))(l.t))
	throughIngress := func(role string) behaviour.Route {
		return l.route("east/bare-steady", func(p behaviour.Protocol) (string, string, int) {
			host, port := ingressPort(role, p)
			if port == 80 {
				port, _ = strconv.Atoi(gateway[1])
			}
			return host, gateway[0], port
		})
	}
	return []behaviour.Path{
		toService(local, "-north"+localDomain), toService(across, "-east"+globalDomain),
		toExternal(external, "north"), toExternal(externalByHost, "east"),
		{Name: ingress, Steady: throughIngress(steady), Disturbed: throughIngress(disturbed)},
	}
}

func (l *lab) eachCluster(f func(cluster string) error) {
	for cluster := range labClusters {
		l.all.Go(func() { l.report(f(cluster)) })
	}
	l.all.Wait()
}

func (l *lab) signal(signal syscall.Signal, pod string, programs ...string) {
	for cluster := range labClusters {
		for _, program := range programs {
			pid, found := l.pod(cluster + "/" + pod).pids[program]
			if !found {
				l.t.Errorf("pod %s/%s has no process %s", cluster, pod, program)
				continue
			}
			l.report(syscall.Kill(pid, signal))
		}
	}
}

func (l *lab) Freeze() { l.signal(syscall.SIGSTOP, behaviour.Old, "envoy", "isthmus-proxy") }
func (l *lab) Thaw()   { l.signal(syscall.SIGCONT, behaviour.Old, "envoy", "isthmus-proxy") }

// EndJobs ends the pods' only container, so that the kubelet stops their sidecars.
func (l *lab) EndJobs() { l.signal(syscall.SIGKILL, "job", "sleep") }

func (l *lab) Move() {
	l.eachCluster(func(cluster string) error {
		if err := l.startPod(cluster, "new", disturbed); err != nil {
			return err
		}
		return l.serve(cluster+"/new", "::", "new")
	})
	l.moved.Store(true)
	l.stopServers(behaviour.Old)
	l.signal(syscall.SIGKILL, behaviour.Old, "sleep")
	l.eachCluster(func(cluster string) error {
		_, err := l.kubectl(cluster, "", "-n", topology.Namespace, "delete", "pod", behaviour.Old)
		return err
	})
}
