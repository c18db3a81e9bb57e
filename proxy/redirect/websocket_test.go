package redirect

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"

	"isthmus.dev/isthmus/mesh/ipstack"
)

// namespace is set in the test binary that runs in its own network namespace: to "user" if it has a user namespace too.
const namespace = "ISTHMUS_TEST_IN_NAMESPACE"

// TestMain runs the tests in a user namespace, where the kernel may forbid rewriting packets. Root also runs them without one.
func TestMain(m *testing.M) {
	if os.Getenv(namespace) != "" {
		os.Exit(m.Run())
	}
	runs := map[string]*syscall.SysProcAttr{"user": {
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}}
	if ids, _ := os.ReadFile("/proc/self/uid_map"); os.Geteuid() == 0 && strings.Contains(string(ids), "4294967295") {
		runs["network"] = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	}
	runtime.LockOSThread() // Pdeathsig is per thread
	for name, attributes := range runs {
		cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
		cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), namespace+"="+name), os.Stdout, os.Stderr
		cmd.SysProcAttr, attributes.Pdeathsig = attributes, syscall.SIGKILL
		if err := cmd.Run(); err != nil {
			fmt.Fprintf(os.Stderr, "tests in a %s namespace: %v\n", name, err)
			os.Exit(1)
		}
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// install replaces the ruleset with one table that has the rules.
func install(t *testing.T, family nftables.TableFamily) {
	lo, conn := must(netlink.LinkByName("lo")), must(nftables.New())
	conn.FlushRuleset()
	table := conn.AddTable(&nftables.Table{Family: family, Name: "test"})
	err := errors.Join(netlink.LinkSetUp(lo), netlink.AddrReplace(lo, must(netlink.ParseAddr("::6/128"))), conn.Flush(),
		HoldWebSocketFIN(table))
	if err != nil {
		t.Fatal(err)
	}
}

const (
	accepted     = "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n\r\n"
	message      = "\x81\x05hello"
	serverClose  = "\x88\x02\x03\xe8"
	clientPing   = "\x89\x80mask"
	clientClose  = "\x88\x82mask\x6e\x89"
	closeTimeout = closeHold / 2
)

// session is a connection from a sidecar to its application.
type session struct{ sidecar, application *net.TCPConn }

func connect(t *testing.T, from, to string, priority int) session {
	return connectPorts(t, &net.TCPAddr{IP: net.ParseIP(from)}, &net.TCPAddr{IP: net.ParseIP(to)}, priority)
}

func connectPorts(t *testing.T, from, to *net.TCPAddr, priority int) session {
	listener := must(net.ListenTCP("tcp", to))
	defer listener.Close()
	s := session{must(net.DialTCP("tcp", from, listener.Addr().(*net.TCPAddr))), must(listener.AcceptTCP())}
	setOption(s.sidecar, syscall.SOL_SOCKET, syscall.SO_PRIORITY, priority)
	t.Cleanup(func() { _, _ = s.sidecar.Close(), s.application.Close() })
	return s
}

func setOption(c *net.TCPConn, level, name, value int) {
	_ = must(c.SyscallConn()).Control(func(fd uintptr) { must(0, syscall.SetsockoptInt(int(fd), level, name, value)) })
}

// pass writes data at one end, and reads it at the other. Each call therefore makes its own segments.
func pass(from, to *net.TCPConn, data string) {
	must(io.WriteString(from, data))
	must(io.ReadFull(to, make([]byte, len(data))))
}

func (s session) sidecarSeesFIN(within time.Duration) bool {
	_ = s.sidecar.SetReadDeadline(time.Now().Add(within))
	_, err := s.sidecar.Read(make([]byte, 1))
	return errors.Is(err, io.EOF)
}

func TestOnlyTheFINAfterAnUnansweredCloseFrameIsHidden(t *testing.T) {
	type row struct {
		name string
		// writes are the server's, except for clientPing and clientClose.
		writes []string
		hidden bool
	}
	rows := []row{
		{"a close frame in its own segment", []string{accepted, message, serverClose}, true},
		{"a close frame after a large message", []string{accepted, strings.Repeat(message, 9000) + serverClose}, true},
		{"a whole session in one segment", []string{accepted + message + serverClose}, true},
		{"a close frame without a status", []string{accepted, "\x88\x00"}, true},
		{"a client that has only pinged", []string{accepted, serverClose, clientPing}, true},
		{"a client's message that only looked like a close frame", []string{accepted, clientClose, clientPing, serverClose}, true},
		{"a crash", []string{accepted, message}, false},
		{"a crash after a message that only looked like a close frame", []string{accepted, serverClose, message}, false},
		{"a crash after bytes with an invalid status", []string{accepted, "\x88\x02\x03\xe7"}, false},
		{"a client that has replied", []string{accepted, serverClose, clientClose}, false},
		{"a client that closed first", []string{accepted, clientPing + clientClose, serverClose}, false},
		{"a response that ends by a close", []string{"HTTP/1.1 200 OK\r\n\r\n", serverClose}, false},
		{"a declined handshake", []string{"HTTP/1.1 403 Forbidden\r\n\r\n" + serverClose}, false},
		{"an idle connection", nil, false},
	}
	for n := 3; n <= 125; n++ {
		frame := string([]byte{0x88, byte(n), 0x13, 0x87}) + strings.Repeat("r", n-2)
		rows = append(rows, row{fmt.Sprintf("a close frame of %d bytes", n), []string{accepted, frame}, true})
	}
	for _, network := range []struct {
		table    nftables.TableFamily
		from, to string
	}{
		{nftables.TableFamilyIPv4, "127.0.0.6", "127.0.0.1"},
		{nftables.TableFamilyINet, "127.0.0.6", "127.0.0.1"},
		{nftables.TableFamilyIPv6, "::6", "::1"},
	} {
		install(t, network.table)
		var running sync.WaitGroup
		play := func(r row, s session) {
			for _, data := range r.writes {
				if strings.Contains(data, "mask") {
					pass(s.sidecar, s.application, data)
				} else {
					pass(s.application, s.sidecar, data)
				}
			}
			_ = s.application.CloseWrite()
			if r.hidden {
				if s.sidecarSeesFIN(300 * time.Millisecond) { // the first retransmission is at 200 ms
					t.Errorf("table family %d: %s: the FIN passed", network.table, r.name)
				}
				pass(s.sidecar, s.application, clientClose)
			}
			if !s.sidecarSeesFIN(closeTimeout) {
				t.Errorf("table family %d: %s: no FIN arrived", network.table, r.name)
			}
		}
		for _, r := range rows {
			running.Go(func() { play(r, connect(t, network.from, network.to, ipstack.HTTPPriority)) })
		}
		closing := []string{accepted, serverClose}
		play(row{"another program's WebSocket", closing, false}, connect(t, network.to, network.to, ipstack.HTTPPriority))
		play(row{"a WebSocket on a TCP port", closing, false}, connect(t, network.from, network.to, 0))
		running.Wait()
	}
}

// A bare FIN has 32 bytes of TCP header. With these ports, it reads as a close frame of 30 bytes with a valid status.
func TestATCPHeaderIsNoCloseFrame(t *testing.T) {
	install(t, nftables.TableFamilyIPv4)
	for i, last := range []string{message, serverClose} {
		sidecar := &net.TCPAddr{IP: net.ParseIP("127.0.0.6"), Port: 2000 + i}
		s := connectPorts(t, sidecar, &net.TCPAddr{IP: net.ParseIP("127.0.0.1"), Port: 0x8800 | 30}, ipstack.HTTPPriority)
		pass(s.application, s.sidecar, accepted+last)
		_ = s.application.CloseWrite()
		if last == message && !s.sidecarSeesFIN(closeTimeout) {
			t.Error("no FIN arrived after a crash")
		}
		if last == serverClose && s.sidecarSeesFIN(300*time.Millisecond) {
			t.Error("the FIN after a close frame passed")
		}
		_, _ = s.sidecar.SetLinger(0), s.sidecar.Close() // frees the ports
	}
}

// A FIN joins the data that is still unsent at the close.
func TestDataThatSharesASegmentWithTheFINArrives(t *testing.T) {
	install(t, nftables.TableFamilyIPv4)
	s := connect(t, "127.0.0.6", "127.0.0.1", ipstack.HTTPPriority)
	pass(s.application, s.sidecar, accepted)
	setOption(s.application, syscall.IPPROTO_TCP, syscall.TCP_CORK, 1)
	must(io.WriteString(s.application, message+serverClose))
	_ = s.application.Close()
	_ = s.sidecar.SetReadDeadline(time.Now().Add(closeTimeout))
	if _, err := io.ReadFull(s.sidecar, make([]byte, len(message+serverClose))); err != nil {
		t.Fatal(err)
	}
	if s.sidecarSeesFIN(time.Second) && os.Getenv(namespace) != "user" {
		t.Error("the FIN passed with the data")
	}
}

func TestEndedConnectionsLeaveTheSets(t *testing.T) {
	install(t, nftables.TableFamilyIPv4)
	for _, end := range []func(session){
		func(s session) { _ = s.sidecar.Close() },
		func(s session) { _, _ = s.application.SetLinger(0), s.application.Close() },
	} {
		s := connect(t, "127.0.0.6", "127.0.0.1", ipstack.HTTPPriority)
		pass(s.application, s.sidecar, accepted+serverClose)
		pass(s.sidecar, s.application, clientClose)
		end(s)
	}
	conn := must(nftables.New())
	for _, set := range must(conn.GetSets(must(conn.ListTable("test")))) {
		for deadline := time.Now().Add(closeTimeout); len(must(conn.GetSetElements(set))) > 0; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("set %s still has elements", set.Name)
			}
		}
	}
}

func TestASavedRulesetCanBeLoaded(t *testing.T) {
	install(t, nftables.TableFamilyINet)
	s := connect(t, "127.0.0.6", "127.0.0.1", ipstack.HTTPPriority)
	pass(s.application, s.sidecar, accepted+serverClose)
	const script = `PATH=$PATH:/usr/sbin; saved=$(nft list ruleset); nft flush ruleset; echo "$saved" | nft -f -`
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
