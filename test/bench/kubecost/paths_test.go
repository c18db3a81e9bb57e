package kubecost

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

// The ports of every server.
const declaredHTTP, undeclaredHTTP, declaredTCP, undeclaredTCP = 8080, 8081, 9000, 9001

const (
	// A TCP client's first byte requests a reply of one of these sizes.
	small, bulk           = 's', 'b'
	smallBytes, bulkBytes = 256, 64 << 20
	// Zeros follow up to requestBytes, because Istio's inspectors would wait for them.
	requestBytes = 16
)

var pathRows = []string{"tcp", "bulk", "http", "undeclared", "external"}

// flow is one kind of traffic. A round calls send, which does units of work.
type flow struct {
	row, name string
	remote    bool
	units     int
	send      func() error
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

// paths measures the CPU of all proxies together while a client sends one kind of traffic after another.
func (t trial) paths(west *cluster) {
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
	outside, err := net.Listen("tcp4", fmt.Sprint(bridge, ":", declaredHTTP))
	check(t.B, err)
	t.serve(outside, true)

	at := func(address string, port int) caller {
		return caller{client, fmt.Sprint(address, ":", port), near.host()}
	}
	await(t.B, "a request to an unused address follows its Host", at(t.east.ip(99), declaredHTTP).requests(1, 1, 1))
	external, remoteHTTP := at(bridge, declaredHTTP), at(vips[0], declaredHTTP)
	external.host, remoteHTTP.host = "www.example.com", far.host()
	t.measurePaths(proxies, []flow{
		{"tcp", "connection, one remote pod", true, 200, at(vips[0], declaredTCP).downloads(200, small)},
		{"tcp", "connection, three remote pods", true, 200, at(vips[1], declaredTCP).downloads(200, small)},
		{"tcp", "connection, local", false, 200, at(near.vip, declaredTCP).downloads(200, small)},
		{"bulk", "MiB, remote, declared", true, 4 * bulkBytes >> 20, at(vips[0], declaredTCP).downloads(4, bulk)},
		{"bulk", "MiB, remote, undeclared", true, 4 * bulkBytes >> 20, at(vips[0], undeclaredTCP).downloads(4, bulk)},
		{"http", "request, remote, 1 connection", true, 2000, remoteHTTP.requests(1, 1, 2000)},
		{"http", "request, remote, 16 connections", true, 4000, remoteHTTP.requests(16, 1, 250)},
		{"undeclared", "request, local", false, 2000, at(near.vip, undeclaredHTTP).requests(1, 1, 2000)},
		{"undeclared", "HTTP connection, local", false, 1000, at(near.vip, undeclaredHTTP).requests(1, 1000, 1)},
		{"external", "request", false, 5000, external.requests(1, 1, 5000)},
		{"external", "HTTP connection", false, 2000, external.requests(1, 2000, 1)},
	})
}

// measurePaths fails unless the first proxy, which is the gateway, carries exactly the remote paths.
func (t trial) measurePaths(proxies []*proxy, paths []flow) {
	var all processes
	for _, p := range proxies {
		all = append(all, p.family()...)
	}
	paths = slices.DeleteFunc(paths, func(p flow) bool { return !selected(p.row) })
	for _, p := range paths {
		await(t.B, p.row+": "+p.name, p.send)
	}
	m := newMeter(t.B, all, time.Second, 3)
	gatewayBytes := func() float64 { return all[:1].read(t.B, "net/dev", "eth0") }
	for _, p := range paths {
		before := gatewayBytes()
		costs := m.costs(t.B, *rounds, func(int) { check(t.B, p.send()) })
		if each := (gatewayBytes() - before) / float64(*rounds*p.units); (each > smallBytes) != p.remote {
			t.Fatalf("%s: %s: the gateway received %.0f bytes for each", p.row, p.name, each)
		}
		t.record(1000*median(costs)/float64(p.units), "%s: proxies' CPU µs per %s", p.row, p.name)
	}
}

func (t trial) serve(listener net.Listener, isHTTP bool) {
	reply := make([]byte, 1<<20)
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
				_, err := io.ReadFull(conn, kind)
				for left := replyBytes(kind[0]); left > 0 && err == nil; left -= len(reply) {
					_, err = conn.Write(reply[:min(left, len(reply))])
				}
				_, _ = conn.Read(kind) // the client closes first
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

type caller struct {
	from          pod
	address, host string
}

// each opens connections one after another.
func (c caller) each(connections int, use func(net.Conn) error) error {
	for range connections {
		conn, err := c.from.dial("tcp", c.address)
		if err != nil {
			return err
		}
		if err := errors.Join(conn.SetDeadline(time.Now().Add(time.Minute)), use(conn), conn.Close()); err != nil {
			return err
		}
	}
	return nil
}

func (c caller) downloads(connections int, kind byte) func() error {
	buffer := make([]byte, 1<<20)
	return func() error {
		return c.each(connections, func(conn net.Conn) error {
			_, err := conn.Write(append([]byte{kind}, make([]byte, requestBytes-1)...))
			for left := replyBytes(kind); left > 0 && err == nil; left -= len(buffer) {
				_, err = io.ReadFull(conn, buffer[:min(left, len(buffer))])
			}
			return err
		})
	}
}

// requests has some clients at once, each of which sends some requests on each of its connections.
func (c caller) requests(clients, connections, requests int) func() error {
	use := func(conn net.Conn) error {
		in := bufio.NewReader(conn)
		for range requests {
			if _, err := fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: %s\r\n\r\n", c.host); err != nil {
				return err
			}
			request, _ := http.NewRequest(http.MethodGet, "http://"+c.host, nil) // for bodyOf's error
			if _, err := bodyOf(http.ReadResponse(in, request)); err != nil {
				return err
			}
		}
		return nil
	}
	return func() error {
		var all sync.WaitGroup
		errs := make([]error, clients)
		for i := range errs {
			all.Go(func() { errs[i] = c.each(connections, use) })
		}
		all.Wait()
		return errors.Join(errs...)
	}
}
