package bench

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	bootstrapv3 "github.com/envoyproxy/go-control-plane/envoy/config/bootstrap/v3"
	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/envoy/bootstrap"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/xds"
)

const (
	bulkConnections = 4
	bulkRounds      = 9
	bulkRound       = 2 * time.Second
	bulkChunk       = 1 << 20
)

// BenchmarkGatewayWorkers sends bulk data on a few long-lived connections through the listener of an east-west gateway,
// with one Envoy worker and with two. A third variant leaves the choice of the worker to the kernel. Neither the client nor
// the server copies the data, so that the gateway is the bottleneck although it shares the CPUs with them.
func BenchmarkGatewayWorkers(b *testing.B) {
	before, sink := load(), startBulkSink(b)
	name := mesh.SlotSNI(0, 8080, "", "bulk"+domain)
	hello, payload := clientHello(b, name), filepath.Join(b.TempDir(), "payload")
	if err := os.WriteFile(payload, make([]byte, bulkChunk), 0o600); err != nil {
		b.Fatal(err)
	}
	variants := []*bulkGateway{{name: "one", workers: 1}, {name: "two", workers: 2}, {name: "two-unbalanced", workers: 2, unbalanced: true}}
	for _, g := range variants {
		g.start(b, name, sink.port)
	}
	for round := range bulkRounds {
		rates := make([]float64, len(variants))
		for i := range variants {
			i = (i + round) % len(variants)
			rates[i] = variants[i].measure(b, sink, hello, payload)
		}
		for i, g := range variants[1:] {
			g.figures.add("times one", rates[i+1]/rates[0])
		}
	}
	for _, g := range variants {
		b.Run(g.name, func(b *testing.B) { g.figures.report(b, before) })
	}
}

// bulkGateway is an Envoy with a gateway's translated listener and one slot, as static configuration.
type bulkGateway struct {
	name       string
	workers    int
	unbalanced bool
	address    string
	pid        int
	figures    figures
}

func (g *bulkGateway) start(b *testing.B, slot string, upstream uint32) {
	b.Helper()
	free, port := listenOnLoopback(b)
	g.address, g.figures = free.Addr().String(), figures{}
	_ = free.Close()
	trust := &mesh.Trust{Federation: meshtest.Federation, Self: "bench", Members: []mesh.Member{{Name: "bench"}}}
	resources, listener := translate.Gateway(trust, false, translate.Options{}), &listenerv3.Listener{}
	cluster := &clusterv3.Cluster{}
	if err := errors.Join(resources[xds.ListenerType][0].Body.UnmarshalTo(listener), translate.SlotCluster(slot).Body.UnmarshalTo(cluster)); err != nil {
		b.Fatal(err)
	}
	if listener.Address = loopbackAddress(port); g.unbalanced {
		listener.ConnectionBalanceConfig = nil
	}
	cluster.ClusterDiscoveryType, cluster.EdsClusterConfig = nil, nil
	cluster.LoadAssignment = &endpointv3.ClusterLoadAssignment{ClusterName: slot, Endpoints: []*endpointv3.LocalityLbEndpoints{{
		LbEndpoints: []*endpointv3.LbEndpoint{{HostIdentifier: &endpointv3.LbEndpoint_Endpoint{Endpoint: &endpointv3.Endpoint{Address: loopbackAddress(upstream)}}}},
	}}}
	config := filepath.Join(b.TempDir(), "envoy.json")
	if err := os.WriteFile(config, meshtest.JSON(b, &bootstrapv3.Bootstrap{StaticResources: &bootstrapv3.Bootstrap_StaticResources{
		Listeners: []*listenerv3.Listener{listener}, Clusters: []*clusterv3.Cluster{cluster},
	}}), 0o600); err != nil {
		b.Fatal(err)
	}
	var log strings.Builder
	cmd := exec.Command(envoyPath(b), bootstrap.Args(config, g.workers)...)
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		_, _ = cmd.Process.Kill(), cmd.Wait()
		if b.Failed() {
			b.Logf("log of Envoy %s:\n%s", g.name, log.String())
		}
	})
	g.pid = cmd.Process.Pid
	eventually(b, func() string {
		time.Sleep(pause)
		if n := len(workerTimes(b, g.pid)); n != g.workers {
			return fmt.Sprintf("Envoy has %d workers, want %d", n, g.workers)
		}
		conn, err := net.Dial("tcp", g.address)
		if err != nil {
			return err.Error()
		}
		_ = conn.Close()
		return ""
	})
}

// measure runs one round on new connections, and returns the throughput in MB/s.
func (g *bulkGateway) measure(b *testing.B, sink *bulkSink, hello []byte, payload string) float64 {
	b.Helper()
	var senders sync.WaitGroup
	defer senders.Wait()
	var connections []net.Conn
	for range bulkConnections {
		conn, err := net.Dial("tcp", g.address)
		if err != nil {
			b.Fatal(err)
		}
		defer conn.Close()
		if _, err := conn.Write(hello); err != nil {
			b.Fatal(err)
		}
		connections = append(connections, conn)
	}
	sink.await(b, bulkConnections)
	for _, conn := range connections {
		senders.Go(func() {
			if err := sendForever(conn, payload); !errors.Is(err, net.ErrClosed) {
				b.Errorf("send through %s: %v", g.name, err)
			}
		})
	}
	times, own, received, began := workerTimes(b, g.pid), used(b, os.Getpid()), sink.bytes.Load(), time.Now()
	time.Sleep(bulkRound)
	seconds := time.Since(began).Seconds()
	rate := float64(sink.bytes.Load()-received) / 1e6 / seconds
	g.figures.add("MB/s", rate)
	g.figures.add("client and server CPUs", (used(b, os.Getpid())-own).Seconds()/seconds)
	total := time.Duration(0)
	for i, now := range workerTimes(b, g.pid) {
		times[i] = now - times[i]
		total += times[i]
	}
	g.figures.add("gateway CPUs", total.Seconds()/seconds)
	slices.Sort(times)
	slices.Reverse(times) // the busiest first
	for i, t := range times {
		g.figures.add(fmt.Sprintf("worker%d %%", i+1), 100*t.Seconds()/total.Seconds())
	}
	for _, conn := range connections {
		_ = conn.Close()
	}
	sink.await(b, 0)
	return rate
}

// sendForever sends a file again and again, until an error. io.Copy uses sendfile(2) for it.
func sendForever(conn net.Conn, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	for err == nil {
		if _, err = io.Copy(conn, file); err == nil {
			_, err = file.Seek(0, io.SeekStart)
		}
	}
	return err
}

// workerTimes returns the CPU time of each of an Envoy's worker threads, from the first field of its schedstat file.
func workerTimes(b *testing.B, pid int) (times []time.Duration) {
	b.Helper()
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid))
	for _, thread := range threads {
		if !strings.HasPrefix(line(thread+"/comm"), "wrk:") {
			continue
		}
		first, _, _ := strings.Cut(line(thread+"/schedstat"), " ")
		ns, err := strconv.ParseInt(first, 10, 64)
		if err != nil {
			b.Fatalf("%s/schedstat: %v", thread, err)
		}
		times = append(times, time.Duration(ns))
	}
	return times
}

// clientHello returns the start of a TLS handshake for HTTP/2. A gateway reads nothing after it.
func clientHello(b *testing.B, name string) []byte {
	b.Helper()
	client, server := net.Pipe()
	var handshake sync.WaitGroup
	defer handshake.Wait()
	defer server.Close()
	handshake.Go(func() { _ = tls.Client(client, &tls.Config{ServerName: name, NextProtos: []string{"h2"}}).Handshake() })
	hello := make([]byte, 16<<10)
	n, err := server.Read(hello)
	if err != nil {
		b.Fatal(err)
	}
	return hello[:n]
}

// bulkSink is a server that counts and discards what it receives.
type bulkSink struct {
	port        uint32
	open, bytes atomic.Int64
}

func startBulkSink(b *testing.B) *bulkSink {
	b.Helper()
	listener, port := listenOnLoopback(b)
	s := &bulkSink{port: port}
	var group sync.WaitGroup
	b.Cleanup(func() { _ = listener.Close(); group.Wait() })
	group.Go(func() {
		for {
			conn, err := listener.AcceptTCP()
			if err != nil {
				return
			}
			group.Go(func() { s.discard(conn) })
		}
	})
	return s
}

// discard reads until the connection ends. With MSG_TRUNC the kernel drops the data without copying it (tcp(7)).
func (s *bulkSink) discard(conn *net.TCPConn) {
	s.open.Add(1)
	defer s.open.Add(-1)
	defer conn.Close()
	raw, err := conn.SyscallConn()
	if err != nil {
		return
	}
	// The low-water mark saves wakeups.
	_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVLOWAT, bulkChunk/2) })
	buffer := make([]byte, 4*bulkChunk)
	_ = raw.Read(func(fd uintptr) (done bool) {
		for {
			n, _, err := unix.Recvfrom(int(fd), buffer, unix.MSG_TRUNC)
			if n <= 0 {
				return err != unix.EAGAIN
			}
			s.bytes.Add(int64(n))
		}
	})
}

func (s *bulkSink) await(b *testing.B, want int64) {
	b.Helper()
	eventually(b, func() string {
		if n := s.open.Load(); n != want {
			time.Sleep(pause)
			return fmt.Sprintf("the server has %d connections, want %d", n, want)
		}
		return ""
	})
}

func listenOnLoopback(b *testing.B) (*net.TCPListener, uint32) {
	b.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		b.Fatal(err)
	}
	return listener, uint32(listener.Addr().(*net.TCPAddr).Port)
}

func loopbackAddress(port uint32) *corev3.Address {
	return &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
		Address: "127.0.0.1", PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: port},
	}}}
}
