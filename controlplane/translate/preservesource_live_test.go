package translate_test

import (
	"bufio"
	"fmt"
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
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/redirect"
)

// inOwnNetwork reports whether the test runs in a network namespace of its own. If not, it has rerun the test in one.
func inOwnNetwork(t *testing.T) bool {
	const marker = "ISTHMUS_TEST_IN_NAMESPACE"
	if os.Getenv(marker) != "" {
		if err := netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}}); err != nil {
			t.Fatal(err)
		}
		return true
	}
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), marker+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("in its own network namespace: %v\n%s", err, output)
	}
	return false
}

// servePeerAddress sends each client of an address the IP address that the server sees.
func servePeerAddress(t *testing.T, address string) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			fmt.Fprintln(conn, conn.RemoteAddr().(*net.TCPAddr).IP)
			conn.Close()
		}
	}()
}

func TestApplicationSeesClientAddressWithoutCapability(t *testing.T) {
	parallel(t)
	if !inOwnNetwork(t) {
		return
	}
	// All pods share this namespace, so one rule stands in for the server pod's inbound redirect.
	inbound := redirect.Plan{Table: "lab", Chains: []redirect.Chain{{Name: "output", Hook: redirect.Output, Priority: -100, Rules: []redirect.Rule{
		{From: netip.MustParseAddr(mesh.ApplicationSource)}, {Protocol: redirect.TCP, DestPort: tcpPort, RedirectTo: translate.InboundPort},
	}}}}
	for _, err := range []error{redirect.Apply(inbound), redirect.PreserveSource(redirect.Config{})} {
		if err != nil {
			t.Fatal(err)
		}
	}
	runtime.LockOSThread() // Envoy is started by this thread, and gets no capability from it
	for capability := range uintptr(unix.CAP_LAST_CAP + 1) {
		_ = unix.Prctl(unix.PR_CAPBSET_DROP, capability, 0, 0, 0) // an older kernel lacks the last ones
	}

	l, pod := newLab(t), mesh.WorkloadName{Namespace: "shop", Name: "east-0"}
	east := l.cluster("east", l.podIP(1))
	east.Workloads[pod].PreserveSource = true
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.LocalHost(), reviews.ClusterSetHost()})
	// Only the server is PERMISSIVE, or the client's sidecar would also listen on the inbound port.
	east.Config.Rules = compiled(t, security("PeerAuthentication", "shop", "both", "{selector: {matchLabels: {app: reviews}}, mtls: {mode: PERMISSIVE}}"))
	application := fmt.Sprintf("%s:%d", l.podIP(1), tcpPort)
	servePeerAddress(t, application)
	id := mesh.WorkloadID(mesh.TrustDomainOf("east", testFederation), "shop", "reviews").String()
	resources := ResourcesOf(east, mesh.ProxyID{Kind: mesh.Sidecar, Namespace: pod.Namespace, Instance: pod.Name}, testOptions)
	server := bootstrap(t, resources, l.ca, l.ca.leaf(t, id))
	l.opened(server)
	l.envoy(pod.Name, server)
	if status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", l.proxies[pod.Name].pid)); !strings.Contains(string(status), "CapEff:\t0000000000000000") {
		t.Fatalf("Envoy has capabilities:\n%s", status)
	}

	for _, test := range []struct{ why, from, to, want string }{
		{"a client without a sidecar", l.podIP(7), application, l.podIP(7)},
		{"another one", l.podIP(8), application, l.podIP(8)},
		{"a client's sidecar, which connects from 127.0.0.1", "127.0.0.1", l.client(east)[translate.RouteName(reviews.LocalHost(), 7000)], "127.0.0.1"},
	} {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(test.from)}}
		conn, err := dialer.Dial("tcp", test.to)
		if err != nil {
			t.Fatalf("%s: %v", test.why, err)
		}
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		if got, err := bufio.NewReader(conn).ReadString('\n'); strings.TrimSpace(got) != test.want {
			t.Errorf("%s: the application sees %q (%v), want %s\n%s", test.why, got, err, test.want, l.said(pod.Name))
		}
		conn.Close()
	}
}
