//go:build linux

package capture

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
)

const (
	machineIP, peerIP = "10.9.0.1", "10.9.0.2"
	patience          = 30 * time.Second
	// The namespace has only one user, so each test gives it a role in the plan.
	me, somebody = 0, 1000
)

// TestMain runs the tests in a user and a network namespace of their own.
func TestMain(m *testing.M) {
	const inside = "ISTHMUS_TEST_IN_NAMESPACE"
	if os.Getenv(inside) != "" {
		os.Exit(m.Run())
	}
	runtime.LockOSThread() // Pdeathsig is per thread
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), inside+"=1"), os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}, GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	if err := cmd.Run(); err != nil {
		fmt.Fprintln(os.Stderr, "tests in a user namespace:", err)
		os.Exit(1)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// lab is the machine, which is the test's own network namespace, and a peer at the other end of its eth0.
type lab struct {
	*testing.T
	peer netns.NsHandle
}

func newLab(t *testing.T) *lab {
	l := &lab{T: t}
	onThread(func() {
		var err error
		if l.peer, err = netns.New(); err != nil {
			t.Error(err)
		}
	})
	check(t, netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "eth0"}, PeerName: "eth0", PeerNamespace: netlink.NsFd(l.peer)}))
	t.Cleanup(func() {
		l.nft(func(c *nftables.Conn) { c.FlushRuleset() })
		check(t, netlink.LinkDel(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "eth0"}}))
		l.peer.Close()
	})
	peer, err := netlink.NewHandleAt(l.peer)
	check(t, err)
	defer peer.Close()
	for h, addresses := range map[*netlink.Handle][]string{{}: {machineIP + "/24", "fd00::1/64", "169.254.7.1/24"}, peer: {peerIP + "/24", "fd00::2/64", "169.254.7.2/24"}} {
		var link netlink.Link
		for _, name := range []string{"lo", "eth0"} {
			link, err = h.LinkByName(name)
			check(t, err)
			check(t, h.LinkSetUp(link))
		}
		for _, text := range addresses {
			address, err := netlink.ParseAddr(text)
			check(t, err)
			address.Flags = syscall.IFA_F_NODAD
			check(t, h.AddrAdd(link, address))
		}
	}
	return l
}

// onThread runs f on a thread that ends with it.
func onThread(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread()
		f()
	}()
	<-done
}

func (l *lab) onPeer(f func()) {
	onThread(func() {
		if err := netns.Set(l.peer); err != nil {
			l.Error(err)
			return
		}
		f()
	})
}

func (l *lab) nft(change func(*nftables.Conn)) {
	l.Helper()
	conn, err := nftables.New()
	check(l.T, err)
	change(conn)
	check(l.T, conn.Flush())
}

// serve greets each connection with name and the client's address, and then echoes.
func (l *lab) serve(name string, addresses ...string) {
	for _, address := range addresses {
		listener, err := net.Listen("tcp", address)
		if err != nil {
			l.Error(err)
			return
		}
		l.Cleanup(func() { listener.Close() })
		go func() {
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				go func() {
					defer conn.Close()
					fmt.Fprintf(conn, "%s %s", name, conn.RemoteAddr().(*net.TCPAddr).IP)
					io.Copy(conn, conn)
				}()
			}
		}()
	}
}

// serveUDP responds to each datagram with name.
func (l *lab) serveUDP(name, address string) {
	conn, err := net.ListenPacket("udp4", address)
	if err != nil {
		l.Error(err)
		return
	}
	l.Cleanup(func() { conn.Close() })
	go func() {
		for _, from, err := conn.ReadFrom(make([]byte, 512)); err == nil; _, from, err = conn.ReadFrom(make([]byte, 512)) {
			conn.WriteTo([]byte(name), from)
		}
	}()
}

// sidecar listens on a file's ports.
func (l *lab) sidecar(f sidecarfile.File) {
	ports := f.Listeners()
	l.serve(f.Name+"-in", fmt.Sprintf("0.0.0.0:%d", ports.Inbound))
	l.serve(f.Name+"-out", fmt.Sprintf("127.0.0.1:%d", ports.Outbound))
	l.serve(f.Name+"-dns", fmt.Sprintf("127.0.0.1:%d", ports.DNS))
	l.serveUDP(f.Name+"-dns", fmt.Sprintf("127.0.0.1:%d", ports.DNS))
}

func (l *lab) apply(f sidecarfile.File, h Host) {
	l.Helper()
	h.SSHPorts, h.Nameservers = []uint16{22}, []netip.Addr{netip.MustParseAddr(peerIP)}
	check(l.T, NewPlan(f, h).apply())
}

func read(conn net.Conn) string {
	conn.SetDeadline(time.Now().Add(patience))
	text := make([]byte, 256)
	n, err := conn.Read(text)
	if err != nil {
		return "failed: " + err.Error()
	}
	return string(text[:n])
}

// greeting returns who responds at an address. local may be nil.
func greeting(network string, local net.Addr, address string) string {
	conn, err := (&net.Dialer{Timeout: patience, LocalAddr: local}).Dial(network, address)
	if err != nil {
		return "failed: " + err.Error()
	}
	defer conn.Close()
	if network == "udp" {
		conn.Write([]byte("query"))
	}
	return read(conn)
}

// reaches checks who responds to the calling thread at each address. "refused" stands for a reset.
func (l *lab) reaches(who string, want map[string]string) {
	l.Helper()
	for address, name := range want {
		if got := greeting("tcp", nil, address); !strings.HasPrefix(got, name+" ") && !(name == "refused" && strings.HasSuffix(got, name)) {
			l.Errorf("%s to %s: got %q, want %s", who, address, got, name)
		}
	}
}

func (l *lab) await(what string, done func() bool) {
	l.Helper()
	for ticks, deadline := time.Tick(5*time.Millisecond), time.After(patience); !done(); {
		select {
		case <-ticks:
		case <-deadline:
			l.Fatalf("timed out waiting for %s", what)
		}
	}
}
