package kubecost

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"testing"
	"time"
)

// The ports of every server.
const declaredHTTP, undeclaredHTTP, declaredTCP, undeclaredTCP = 8080, 8081, 9000, 9001

const (
	// A TCP client's first byte requests a reply of one of these sizes.
	small, bulk           = 's', 'b'
	smallBytes, bulkBytes = 256, 16 << 20
	// Zeros follow up to requestBytes, because Istio's inspectors would wait for them.
	requestBytes = 16
)

var pathRows = []string{"tcp", "bulk", "http", "undeclared", "external"}

// flow is one kind of traffic. A batch is some calls of send, each of which does some units of work.
type flow struct {
	row, name    string
	remote       bool
	calls, units int
	send         func() error
}

// dataPath is one mesh's proxies, with the gateway first, and the traffic through them.
type dataPath struct {
	processes
	mesh  string
	flows []flow
}

func pathService(c *cluster, name string, number, pods int) service {
	ports := fmt.Sprintf("{name: http, port: %d}, {name: a, port: %d}, {name: tcp, port: %d}, {name: b, port: %d}",
		declaredHTTP, undeclaredHTTP, declaredTCP, undeclaredTCP)
	s := service{"shop", name, fmt.Sprint("172.20.98.", number), ports, nil}
	for k := range pods {
		s.addPod(c.ip(10*number + k))
		s.pods[k].labels = map[string]string{networkLabel: c.name}
	}
	return s
}

// paths measures the CPU of all proxies of each mesh, while short batches of the same traffic alternate between the meshes.
func (all trials) paths() {
	b := all[0].B
	outside, err := net.Listen("tcp4", fmt.Sprint(bridge, ":", declaredHTTP))
	check(b, err)
	all[0].serve(outside, true)
	var paths []dataPath
	everyone := processes{os.Getpid()} // which is the clients and the servers
	for _, t := range all {
		p := t.startPath(newCluster(b, t.east.etcd, "west", t.east.number+1))
		paths, everyone = append(paths, p), append(everyone, p.processes...)
	}
	defer everyone.monopolize(b)()
	for k, f := range paths[0].flows {
		if !selected(f.row) {
			continue
		}
		var before []float64
		for _, p := range paths {
			await(b, f.row+": "+f.name, p.flows[k].send)
			before = append(before, p.gatewayBytes(b))
		}
		row := fmt.Sprintf("%s: proxies' CPU µs per %s", f.row, f.name)
		all.alternate(*batches, func(i, _ int) { all[i].recordRepeating(paths[i].batch(b, paths[i].flows[k]), proxyTolerance, row) })
		for i, p := range paths {
			if each := (p.gatewayBytes(b) - before[i]) / float64(*batches*f.calls*f.units); (each > smallBytes) != f.remote {
				b.Fatalf("%s: %s: the gateway of %s received %.0f bytes for each", f.row, f.name, all[i].mesh.name(), each)
			}
		}
	}
}

func (p dataPath) gatewayBytes(b *testing.B) float64 {
	return p.processes[:1].read(b, "net/dev", "eth0")
}

// batch returns the µs of CPU for each unit of a flow.
func (p dataPath) batch(b *testing.B, f flow) float64 {
	begun := time.Now()
	send := func(calls int) (used float64) {
		for range calls {
			if err := f.send(); err != nil {
				b.Fatalf("%s: %s: %s: %v", p.mesh, f.row, f.name, err)
			}
		}
		time.Sleep(time.Millisecond) // for the proxies to close connections and write logs
		return p.cpu(b)
	}
	warm := send(1 + f.calls/10)
	used := send(f.calls) - warm
	time.Sleep(time.Since(begun) / 8) // the kernel throttles real-time processes that leave no time to others
	return 1000 * used / float64(f.calls*f.units)
}

// startPath starts a mesh's proxies, and the servers behind them.
func (t trial) startPath(west *cluster) dataPath {
	client := pod{namespace: "front", app: "client", name: "client", ip: t.east.ip(10), labels: map[string]string{networkLabel: "east"}}
	near, far, trio := pathService(t.east, "near", 2, 1), pathService(west, "far", 3, 1), pathService(west, "trio", 4, 3)
	t.mesh.controlPlane(t.B, t.east)
	vips, proxies := t.mesh.remote(t.B, t.east, west, far, trio)
	t.east.store(t.B, t.east.objects(near)...)
	t.mesh.scope(t.B, t.east, client.namespace, []string{near.host(), far.host(), trio.host()})
	proxies = append(proxies, t.mesh.sidecar(t.B, t.east, near.pods[0]), t.mesh.sidecar(t.B, t.east, client))
	for _, p := range slices.Concat(near.pods, far.pods, trio.pods) {
		for _, port := range []int{declaredHTTP, undeclaredHTTP, declaredTCP, undeclaredTCP} {
			listener, err := inside(p, func() (net.Listener, error) { return net.Listen("tcp4", fmt.Sprint(":", port)) })
			check(t.B, err)
			t.serve(listener, port < declaredTCP)
		}
	}
	at := func(address string, port int) caller {
		return caller{t.B, client, fmt.Sprint(address, ":", port), near.host()}
	}
	unused := at(t.east.ip(99), declaredHTTP)
	await(t.B, "a request to an unused address follows its Host", unused.once(unused.request))
	external, remote, undeclared := at(bridge, declaredHTTP), at(vips[0], declaredHTTP), at(near.vip, undeclaredHTTP)
	external.host, remote.host = "www.example.com", far.host()
	p := dataPath{mesh: t.mesh.name(), flows: []flow{
		{"tcp", "connection, one remote pod", true, 4, 1, at(vips[0], declaredTCP).once(download(small))},
		{"tcp", "connection, three remote pods", true, 6, 1, at(vips[1], declaredTCP).once(download(small))},
		{"tcp", "connection, local", false, 4, 1, at(near.vip, declaredTCP).once(download(small))},
		{"bulk", "MiB, remote, declared", true, 1, bulkBytes >> 20, at(vips[0], declaredTCP).once(download(bulk))},
		{"bulk", "MiB, remote, undeclared", true, 1, bulkBytes >> 20, at(vips[0], undeclaredTCP).once(download(bulk))},
		{"http", "request, remote, 1 connection", true, 20, 1, remote.kept(1, remote.request)},
		{"http", "request, remote, 16 connections", true, 4, 16, remote.kept(16, remote.request)},
		{"undeclared", "request, local", false, 20, 1, undeclared.kept(1, undeclared.request)},
		{"undeclared", "HTTP connection, local", false, 10, 1, undeclared.once(undeclared.request)},
		{"external", "request", false, 40, 1, external.kept(1, external.request)},
		{"external", "HTTP connection", false, 20, 1, external.once(external.request)},
	}}
	for _, proxy := range proxies {
		p.processes = append(p.processes, proxy.family()...)
	}
	return p
}

func (t trial) serve(listener net.Listener, isHTTP bool) {
	reply := make([]byte, bulkBytes)
	background(t.B, func() {
		if isHTTP {
			server := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(reply[:smallBytes]) })}
			_ = server.Serve(listener) // until the listener closes
			return
		}
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go func() {
				defer conn.Close()
				kind := make([]byte, requestBytes)
				for _, err := io.ReadFull(conn, kind); err == nil; _, err = io.ReadFull(conn, kind) { // the client closes first
					_, _ = conn.Write(reply[:replyBytes(kind[0])]) // the next read fails too
				}
			}()
		}
	})
	t.Cleanup(func() { _ = listener.Close() })
}

func replyBytes(kind byte) int {
	if kind == bulk {
		return bulkBytes
	}
	return smallBytes
}
