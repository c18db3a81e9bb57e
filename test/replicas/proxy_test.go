//go:build e2e

package replicas

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/kit/replicaset"
)

// proxy is an agent with its Envoy, on an enrolled machine.
type proxy struct {
	*replicaset.Process
	cluster             *cluster
	machine             replicaset.Machine
	namespace, instance string
	run                 string
}

// startProxy enrolls a machine with the control plane at the given addresses, and starts its proxy.
func (c *cluster) startProxy(m replicaset.Machine, kind mesh.ProxyKind, ns, instance string, addresses []string, flags ...string) *proxy {
	c.tb.Helper()
	dir := replicaset.ShortDir(c.tb)
	env := []string{"ISTHMUS_MACHINE_DIR=" + filepath.Join(dir, "machine")}
	token := c.isthmus("", "machine", "token", "create", "--role", string(kind), "-n", ns, "--control-plane", strings.Join(addresses, ","))
	check(c.tb, m.Network.Do(func() error {
		cmd := exec.CommandContext(c.tb.Context(), filepath.Join(bin, "isthmus"), "machine", "enroll", "--token", "-", "--name", instance)
		cmd.Env, cmd.Stdin = env, strings.NewReader(string(token))
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("enroll %s at %v: %w\n%s", instance, addresses, err, out)
		}
		return nil
	}))
	p := &proxy{cluster: c, machine: m, namespace: ns, instance: instance, run: filepath.Join(dir, "run")}
	p.Process = replicaset.NewProcess(c.tb, replicaset.Command{
		Name: c.name + "/" + instance, Env: env, LogFile: filepath.Join(dir, "log"), Network: m.Network,
		Argv: append([]string{
			filepath.Join(bin, "isthmus-proxy"), string(kind), "--machine", "--run", p.run, "--dir", filepath.Join(dir, "data"), "--concurrency=1",
		}, flags...),
	})
	p.Start()
	c.proxies = append(c.proxies, p)
	return p
}

func (c *cluster) startGateway() *proxy {
	c.tb.Helper()
	return c.startProxy(c.gatewayMachine, mesh.EastWest, mesh.SystemNamespace, "gateway", c.addresses)
}

// startWorkload starts an application with its sidecar, as the only workload of an exported service with the same name.
// The sidecar uses the given control-plane addresses, by default all.
func (c *cluster) startWorkload(name string, addresses ...string) *proxy {
	c.tb.Helper()
	if len(addresses) == 0 {
		addresses = c.addresses
	}
	m, served := newMachine(c.tb), make(chan error)
	go func() { served <- m.Network.Do(func() error { return loadgen.Serve(c.tb.Context(), "", name) }) }()
	c.tb.Cleanup(func() { check(c.tb, <-served) })
	return c.startProxy(m, mesh.Sidecar, namespace, name, addresses, "--service", name, "--export", "--port", fmt.Sprintf("http:%d:http", loadgen.HTTPPort))
}

func (p *proxy) awaitReady() {
	p.cluster.tb.Helper()
	socket := filepath.Join(p.run, "proxy", p.instance, "agent.sock")
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		},
	}}
	p.cluster.eventually(func() error {
		if !p.Running() {
			p.cluster.tb.Fatalf("%s has exited", p.Name)
		}
		resp, err := client.Get("http://agent/ready")
		if err != nil {
			return err
		}
		if resp.Body.Close(); resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s is not ready: %s", p.Name, resp.Status)
		}
		return nil
	})
}

// connectedTo reports whether the agent has a connection to a replica.
func (p *proxy) connectedTo(r *replicaset.Replica) bool {
	return slices.Contains(p.Peers(), r.Address(replicaset.ProxyPort))
}

// client returns an HTTP client whose DNS queries and connections start on the proxy's machine.
func (p *proxy) client() *http.Client {
	dial := func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		err = p.machine.Network.Do(func() error {
			conn, err = new(net.Dialer).DialContext(ctx, network, address)
			return err
		})
		return conn, err
	}
	resolver := &net.Resolver{PreferGo: true, Dial: dial}
	return &http.Client{Transport: &http.Transport{
		MaxIdleConnsPerHost: 200,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			host, port, _ := net.SplitHostPort(address) // net/http always adds a port
			ips, err := resolver.LookupNetIP(ctx, "ip4", host+".")
			if err != nil {
				return nil, err
			}
			return dial(ctx, network, net.JoinHostPort(ips[0].Unmap().String(), port))
		},
	}}
}

func (p *proxy) url() string {
	return fmt.Sprintf("http://%s:%d", mesh.ServiceName{Namespace: namespace, Name: p.instance}.ClusterSetHost(), loadgen.HTTPPort)
}

// awaitReaches waits until a request from p to another workload's service succeeds.
func (p *proxy) awaitReaches(to *proxy) {
	p.cluster.tb.Helper()
	p.awaitReady()
	to.awaitReady()
	client := p.client()
	defer client.CloseIdleConnections()
	p.cluster.eventually(func() error {
		if r := loadgen.Send(client, to.url(), loadgen.Request{Method: http.MethodGet, Due: time.Now()}); r.Server != to.instance {
			return fmt.Errorf("%s does not reach %s: %+v", p.Name, to.Name, r)
		}
		return nil
	})
}

// load is requests on a fixed schedule from one workload to another.
type load struct {
	from, to *proxy
	rate     int // per second
	stop     func()

	mu       sync.Mutex // guards finished
	finished loadgen.Requests
}

// startLoad starts a load as soon as a request succeeds.
func (p *proxy) startLoad(to *proxy, rate int) *load {
	p.cluster.tb.Helper()
	p.awaitReaches(to)
	ctx, cancel := context.WithCancel(p.cluster.tb.Context())
	var sender sync.WaitGroup
	l, client := &load{from: p, to: to, rate: rate}, p.client()
	l.stop = func() {
		cancel()
		sender.Wait()
		client.CloseIdleConnections()
	}
	sender.Go(func() {
		loadgen.SendRequests(ctx, client, to.url(), rate, func(r loadgen.Request) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.finished = append(l.finished, r)
		})
	})
	p.cluster.tb.Cleanup(l.stop)
	return l
}

func (l *load) requests() loadgen.Requests {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.finished)
}

// hold returns when the load has finished the requests of so many more seconds. Meanwhile it keeps calling invariant.
func (l *load) hold(seconds int, invariant func()) {
	l.from.cluster.tb.Helper()
	want := len(l.requests()) + seconds*l.rate
	l.from.cluster.eventually(func() error {
		invariant()
		if got := len(l.requests()); got < want {
			return fmt.Errorf("%d requests have finished, want %d", got, want)
		}
		return nil
	})
}

// finish stops loads and returns their requests. The test fails if any request did.
func finish(tb testing.TB, loads ...*load) (all loadgen.Requests) {
	tb.Helper()
	for _, l := range loads {
		l.stop()
		requests := l.requests()
		if failed := requests.Failed(); len(failed) > 0 || len(requests) == 0 {
			tb.Errorf("from %s to %s: %v%s", l.from.Name, l.to.Name, requests, period(failed))
		}
		all = append(all, requests...)
	}
	return all
}

// period says when requests were due, for comparison with the logs.
func period(requests loadgen.Requests) string {
	if len(requests) == 0 {
		return ""
	}
	byDue := func(a, b loadgen.Request) int { return a.Due.Compare(b.Due) }
	return fmt.Sprintf(", due from %s to %s", slices.MinFunc(requests, byDue).Due.Format(time.StampMilli), slices.MaxFunc(requests, byDue).Due.Format(time.StampMilli))
}

// startLoads starts two workloads in east and one in west. It sends rate requests per second within east, and as many
// between the clusters, half in each direction.
func (f federation) startLoads(rate int) (within, outbound, inbound *load) {
	f.east.tb.Helper()
	a, b, remote := f.east.startWorkload("a"), f.east.startWorkload("b"), f.west.startWorkload("remote")
	// A sidecar's first request to a host loads its configuration, so each pair is ready before any schedule starts.
	a.awaitReaches(b)
	b.awaitReaches(remote)
	remote.awaitReaches(a)
	return a.startLoad(b, rate), b.startLoad(remote, rate/2), remote.startLoad(a, rate/2)
}
