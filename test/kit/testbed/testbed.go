// Package testbed runs the mixed load of package traffic in a demo and injects faults under it.
//
// The applications and the client are copies of the test binary, so its TestMain must call Main first. Faults reach
// only the processes and network namespaces of the demo that the test started.
package testbed

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/demo/host"
	"isthmus.dev/isthmus/demo/topology"
	"isthmus.dev/isthmus/proxy/machine/workload"
	"isthmus.dev/isthmus/test/kit/loadgen"
)

// The environment variables that turn the test binary into a program in a pod.
const (
	serverEnv = "ISTHMUS_TESTBED_SERVER" // the server's name
	clientEnv = "ISTHMUS_TESTBED_CLIENT" // a loadgen.Config as JSON
)

// Main runs the application or the client and exits, if the process was started as one. Otherwise it returns.
func Main() {
	_ = os.Setenv("KUBECONFIG", os.DevNull) // isthmus would fall back to the developer's current context
	var err error
	switch name, config := os.Getenv(serverEnv), os.Getenv(clientEnv); {
	case name != "":
		err = loadgen.ServeWithFaults(context.Background(), name)
	case os.Getenv(limitedEnv) != "":
		err = loadgen.ServeLimited(os.Getenv(limitedEnv))
	case config != "":
		err = runClient(config)
	case os.Getenv(responderEnv) != "":
		err = runResponder(os.Getenv(responderEnv))
	case os.Getenv(callerEnv) != "":
		err = runCaller()
	default:
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// runClient sends a load until standard input ends, and prints its events.
func runClient(config string) error {
	var cfg loadgen.Config
	if err := json.Unmarshal([]byte(config), &cfg); err != nil {
		return fmt.Errorf("decode %s: %w", clientEnv, err)
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	var mu sync.Mutex // guards out
	out := json.NewEncoder(os.Stdout)
	return loadgen.Run(ctx, cfg, func(e loadgen.Event) {
		mu.Lock()
		defer mu.Unlock()
		_ = out.Encode(e) // a closed pipe ends the process with SIGPIPE
	})
}

// Bed is a running demo.
type Bed struct {
	home    host.Home
	control control.Client
}

// New connects to the demo in dir.
func New(tb testing.TB, dir string) *Bed {
	tb.Helper()
	home, err := host.Locate(dir)
	check(tb, err)
	c, err := home.Client()
	check(tb, err)
	return &Bed{home: home, control: c}
}

// Host returns the name of a service in every cluster.
func Host(service string) string { return topology.Service{Name: service}.Host() }

// Pod is a workload with a sidecar. It is removed when the test that made it ends.
type Pod struct {
	Cluster, Name string

	bed  *Bed
	life context.Context // of the test that made the pod; its end kills the application
	app  *control.Running
}

// String returns CLUSTER/NAME, which is also the name that the pod's application responds with.
func (p *Pod) String() string { return p.Cluster + "/" + p.Name }

// Sidecar returns the fault target of the pod's sidecar.
func (p *Pod) Sidecar() string { return p.Cluster + "/" + topology.SidecarOf(p.Name).Name }

// Client adds a pod to send loads from.
func (b *Bed) Client(tb testing.TB, cluster, name string) *Pod {
	tb.Helper()
	return b.pod(tb, workload.Request{Cluster: cluster, Name: name})
}

// Server adds a replica of an exported service and starts its application.
func (b *Bed) Server(tb testing.TB, cluster, service, name string) *Pod {
	tb.Helper()
	p := b.Replica(tb, cluster, service, name)
	p.startApp(tb)
	return p
}

// Replica is Server without an application.
func (b *Bed) Replica(tb testing.TB, cluster, service, name string) *Pod {
	tb.Helper()
	return b.pod(tb, workload.Request{Cluster: cluster, Name: name, Service: service, Export: true, Ports: []workload.Port{
		{Name: "http", Number: loadgen.HTTPPort, Protocol: "http"},
		{Name: "grpc", Number: loadgen.GRPCPort, Protocol: "grpc"},
		{Name: "tcp", Number: loadgen.TCPPort, Protocol: "tcp"},
	}})
}

func (b *Bed) pod(tb testing.TB, r workload.Request) *Pod {
	tb.Helper()
	r.Namespace = topology.Namespace
	w, err := b.control.NewWorkload(tb.Context(), r)
	check(tb, err)
	tb.Cleanup(func() {
		if err := w.Release(); err != nil {
			tb.Errorf("remove %s/%s: %v", r.Cluster, r.Name, err)
		}
	})
	return &Pod{Cluster: r.Cluster, Name: w.Pod, bed: b, life: tb.Context()}
}

func (p *Pod) startApp(tb testing.TB) {
	tb.Helper()
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	check(tb, err)
	defer null.Close()
	p.app = p.exec(p.life, tb, serverEnv+"="+p.String(), null, null)
}

// Envoy returns a page of the admin API of the pod's Envoy, which the agent passes on.
func (p *Pod) Envoy(tb testing.TB, path string) string {
	tb.Helper()
	admin, err := p.bed.home.AdminSocket(p.Cluster)
	check(tb, err)
	socket := filepath.Join(filepath.Dir(admin), "proxy", p.Name, "agent.sock")
	client := http.Client{Timeout: waitLimit, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		},
	}}
	resp, err := client.Get("http://agent" + path)
	check(tb, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	check(tb, err)
	return string(text)
}

// exec starts the test binary in the pod. The end of ctx kills it.
func (p *Pod) exec(ctx context.Context, tb testing.TB, env string, stdin, stdout *os.File) *control.Running {
	tb.Helper()
	self, err := os.Executable()
	check(tb, err)
	running, err := p.bed.control.Start(ctx, control.Exec{
		ExecRequest: control.ExecRequest{Cluster: p.Cluster, Pod: p.Name, Argv: []string{self}, Env: append(os.Environ(), env)},
		Files:       []*os.File{stdin, stdout, os.Stderr},
	})
	check(tb, err)
	return running
}

// pid returns the process ID of a component, which target names as CLUSTER/COMPONENT. For a proxy it is the agent's.
func (b *Bed) pid(tb testing.TB, target string) int {
	tb.Helper()
	doc, err := b.control.Status(tb.Context())
	check(tb, err)
	for _, c := range doc.Clusters {
		for _, co := range c.Components {
			if c.Name+"/"+co.Name == target && co.PID > 0 {
				return co.PID
			}
		}
	}
	tb.Fatalf("%s is not running", target)
	return 0
}

func check(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}
