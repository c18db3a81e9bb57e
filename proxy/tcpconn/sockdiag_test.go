package tcpconn

import (
	"errors"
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

	"github.com/vishvananda/netlink"
)

// inside marks the test binary that runs in its own network namespace.
const inside = "ISTHMUS_TEST_IN_NAMESPACE"

// TestInNamespace runs the tests named TestKernel… in a user and a network namespace of their own, so that they need no
// root.
func TestInNamespace(t *testing.T) {
	if os.Getenv(inside) != "" {
		return
	}
	run := func(attributes *syscall.SysProcAttr) (string, error) {
		attributes.Pdeathsig = syscall.SIGKILL
		cmd := exec.Command("/proc/self/exe", "-test.run=^TestKernel", "-test.v", "-test.count=1")
		cmd.Env = append(os.Environ(), inside+"=1")
		cmd.SysProcAttr = attributes
		output, err := cmd.CombinedOutput()
		return string(output), err
	}
	runtime.LockOSThread() // Pdeathsig is per thread
	defer runtime.UnlockOSThread()
	output, err := run(&syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}},
	})
	if err != nil && output == "" && os.Geteuid() == 0 { // root may be forbidden user namespaces, and needs none
		output, err = run(&syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET})
	}
	if err != nil || !strings.Contains(output, "--- PASS: TestKernelClose") {
		t.Fatalf("in namespaces of its own: %v (user namespaces must be allowed, or run as root)\n%s", err, output)
	}
}

// TestKernelClose: exactly the one connection ends, at once and at both ends; another to the same listener lives on.
func TestKernelClose(t *testing.T) {
	if os.Getenv(inside) == "" {
		return // TestInNamespace runs it
	}
	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.LinkSetUp(lo)
	}
	if err != nil {
		t.Fatal(err)
	}
	var config net.ListenConfig
	config.SetMultipathTCP(false) // Envoy's is none
	l, err := config.Listen(t.Context(), "tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	connect := func() (client, server net.Conn) {
		t.Helper()
		client, err := net.Dial("tcp4", l.Addr().String())
		if err == nil {
			server, err = l.Accept()
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []net.Conn{client, server} {
			t.Cleanup(func() { c.Close() })
			c.SetDeadline(time.Now().Add(30 * time.Second))
		}
		return client, server
	}
	client, server := connect()
	other, otherServer := connect()
	local, remote := netip.MustParseAddrPort(server.LocalAddr().String()), netip.MustParseAddrPort(server.RemoteAddr().String())
	if err := Close(local, remote); err != nil {
		t.Fatal(err)
	}
	for end, c := range map[string]net.Conn{"client": client, "server": server} {
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.ECONNABORTED) {
			t.Errorf("the %s reads: %v, want that the connection was reset", end, err)
		}
	}
	// Where there is no connection the kernel finds the listener.
	if err := Close(local, remote); !errors.Is(err, ErrGone) {
		t.Errorf("closed again: %v, want ErrGone", err)
	}
	connect()
	if _, err := otherServer.Write([]byte("x")); err != nil {
		t.Error(err)
	}
	if _, err := io.ReadFull(other, make([]byte, 1)); err != nil {
		t.Errorf("the other connection: %v", err)
	}
}

func TestAddresses(t *testing.T) {
	four, six := netip.MustParseAddrPort("10.0.0.1:1"), netip.MustParseAddrPort("[2001:db8::1]:1")
	for _, test := range []struct {
		why           string
		local, remote netip.AddrPort
		ok            bool
	}{
		{"IPv4", four, four, true},
		{"IPv4 as a socket of IPv6 shows it", netip.MustParseAddrPort("[::ffff:10.0.0.1]:1"), four, true},
		{"IPv6", six, six, true},
		{"two families", four, six, false},
		{"no address", four, netip.AddrPort{}, false},
	} {
		// No such connection exists, so valid addresses get as far as the kernel's lookup.
		if err := Close(test.local, test.remote); err == nil || errors.Is(err, ErrGone) != test.ok {
			t.Errorf("%s: error %v", test.why, err)
		}
	}
}
