//go:build long

package e2e

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/kit/testbed"
)

// TestLostPathEndsBusySessions needs root or `unshare -Ur`. ISTHMUS_PAUSE sets how long its reader pauses.
func TestLostPathEndsBusySessions(t *testing.T) {
	t.Parallel()
	pause, err := time.ParseDuration(cmp.Or(os.Getenv("ISTHMUS_PAUSE"), "150s"))
	if err != nil {
		t.Fatal(err)
	}
	d := up(t, "--clusters", "2", "--no-app")
	bed := testbed.New(t, d.dir)
	pod, outside := bed.Client(t, "east", "client"), bed.Node(t, "east").PlainPod(t)
	client := pod.Network(t)
	service := func(cluster, name string) *sessionServer {
		return serveSessions(t, bed.Replica(t, cluster, name, name).Network(t), testbed.Host(name))
	}
	db, archive := service("west", "db"), service("west", "archive")
	others := []*sessionServer{service("west", "far"), service("east", "near"), serveSessions(t, outside, outside.Addr.String())}

	const size = 256 << 20 // exceeds the buffers of all hops
	reader, writer := archive.connect(t, client)
	resume := time.After(pause)
	go func() {
		_, _ = io.CopyN(writer, endlessBytes{}, size)
		_ = writer.Close()
	}()
	var usual []*sessionEnd
	for _, s := range others {
		near, far := s.connect(t, client)
		usual = append(usual, keepSending("the client of "+s.host, near))
		if end := keepSending("the server of "+s.host, far); s.network != outside { // which has no sidecar
			usual = append(usual, end)
		}
	}
	db.connect(t, client) // loads the host before its rule changes
	for _, cluster := range []string{"west", "east"} {
		d.apply(t, cluster, "{apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: db, namespace: shop}, spec: {host: "+
			db.host+", trafficPolicy: {connectionPool: {tcp: {tcpKeepalive: {time: 10s, interval: 5s, probes: 4}}}}}}")
	}
	eventually(t, time.Minute, func() string {
		if !strings.Contains(pod.Envoy(t, "/config_dump?resource=dynamic_active_clusters"), `"keepalive_probes": 4`) {
			return "the client's sidecar lacks the rule"
		}
		return ""
	})
	// Each fault must end the sessions with the rule, and no other.
	expectOnlyTunedEnd := func(fault func()) {
		busy, _ := db.connect(t, client)
		idle, _ := db.connect(t, client)
		tuned := []*sessionEnd{keepSending("the busy client with the rule", busy), watchEnd("the idle client with the rule", idle)}
		fault()
		awaitEnds(t, tuned)
		for _, end := range usual {
			if end.ended.Load() != nil {
				t.Fatalf("%s ended as early as the sessions with the rule", end.name)
			}
		}
	}
	expectOnlyTunedEnd(func() { d.fault(t, "cut", "west") })
	d.fault(t, "restore", "west")
	expectOnlyTunedEnd(func() {
		for _, s := range append(others, db) {
			s.network.Lose(t)
		}
	})
	awaitEnds(t, usual)

	<-resume
	_ = reader.SetDeadline(time.Now().Add(3 * time.Minute))
	if n, err := io.Copy(io.Discard, reader); n != size || err != nil {
		t.Errorf("the reader that paused got %d of %d bytes: %v", n, size, err)
	}
}

type endlessBytes struct{}

func (endlessBytes) Read(p []byte) (int, error) { return len(p), nil }

// sessionServer hands the server's end of each connection to the test.
type sessionServer struct {
	network  testbed.Network
	host     string
	accepted chan net.Conn
}

func serveSessions(t *testing.T, n testbed.Network, host string) *sessionServer {
	s := &sessionServer{network: n, host: host, accepted: make(chan net.Conn, 16)}
	for _, port := range []int{loadgen.HTTPPort, loadgen.GRPCPort, loadgen.TCPPort} {
		var l net.Listener
		n.Do(t, func() (err error) {
			l, err = net.Listen("tcp4", fmt.Sprint(":", port))
			return err
		})
		t.Cleanup(func() { _ = l.Close() })
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				if _, err := io.CopyN(c, c, 1); err == nil {
					s.accepted <- c
				} else { // a readiness probe
					_ = c.Close()
				}
			}
		}()
	}
	return s
}

// dial must run in the client's network namespace.
func (s *sessionServer) dial() (net.Conn, error) {
	ip := net.ParseIP(s.host)
	if ip == nil {
		reply, err := dns.Exchange(new(dns.Msg).SetQuestion(s.host+".", dns.TypeA), "127.0.0.1:15053")
		if err != nil || len(reply.Answer) == 0 {
			return nil, cmp.Or(err, os.ErrNotExist)
		}
		ip = reply.Answer[0].(*dns.A).A
	}
	return net.Dial("tcp4", net.JoinHostPort(ip.String(), fmt.Sprint(loadgen.TCPPort)))
}

func (s *sessionServer) connect(t *testing.T, from testbed.Network) (client, server net.Conn) {
	t.Helper()
	eventually(t, 2*time.Minute, func() string {
		var err error
		from.Do(t, func() error {
			client, err = s.dial()
			return nil
		})
		if err == nil {
			_, _ = client.Write([]byte{0})
			if _, err = client.Read(make([]byte, 1)); err == nil {
				return ""
			}
			_ = client.Close()
		}
		return fmt.Sprintf("connect to %s: %v", s.host, err)
	})
	server = <-s.accepted
	t.Cleanup(func() { _, _ = client.Close(), server.Close() })
	return client, server
}

// sessionEnd is one end of a session.
type sessionEnd struct {
	name  string
	ended atomic.Pointer[time.Time]
}

func watchEnd(name string, c net.Conn) *sessionEnd {
	end := &sessionEnd{name: name}
	go func() {
		_, _ = io.Copy(io.Discard, c)
		end.ended.Store(new(time.Now()))
	}()
	return end
}

func keepSending(name string, c net.Conn) *sessionEnd {
	go func() {
		for range time.Tick(500 * time.Millisecond) {
			if _, err := c.Write([]byte{0}); err != nil {
				return
			}
		}
	}()
	return watchEnd(name, c)
}

// awaitEnds waits far less than the 15 minutes that Linux would take by itself.
func awaitEnds(t *testing.T, ends []*sessionEnd) {
	t.Helper()
	start := time.Now()
	for _, end := range ends {
		eventually(t, 4*time.Minute, func() string {
			if end.ended.Load() == nil {
				return end.name + " still waits"
			}
			return ""
		})
		t.Logf("%s ended after a wait of %v", end.name, end.ended.Load().Sub(start).Round(time.Second))
	}
}
