package cni

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/proxy/redirect"
)

const (
	// probePort is the destination of the test connection. Nothing listens on it before the sidecar starts.
	probePort     = redirect.DefaultOutboundPort
	probeInterval = 250 * time.Millisecond
	probeTimeout  = time.Second
)

// errNoAgent is the reason for waiting until an agent has responded.
var errNoAgent = hint.Wrap(errors.New("the CNI node agent has not reached this pod"),
	"check this node's pod in 'kubectl get pods -A -o wide -l app.kubernetes.io/name=isthmus,app.kubernetes.io/component=cni'; the pod starts by itself once the DaemonSet "+
		mesh.CNIDaemonSet+" runs there. If the Helm value cni.enabled is false, recreate the pod. Sandboxed runtimes such as Kata Containers cannot use the plugin")

// await returns when the pod's traffic is redirected, and fails if ctx ends first. It must run as the sidecar's user.
func await(ctx context.Context, self request, log *slog.Logger) error {
	if redirected() == nil {
		return nil
	}
	listener, err := net.ListenUnix(network, &net.UnixAddr{Name: waitingSocket})
	if err != nil {
		return fmt.Errorf("listen for the CNI node agent: %w", err)
	}
	defer listener.Close()
	var reasons errorLog
	for reason := errNoAgent; ; {
		reasons.report(log, "waiting for the traffic redirect", reason)
		if ctx.Err() != nil {
			return fmt.Errorf("the pod cannot start, because its traffic is not redirected to the sidecar: %w", reason)
		}
		answer, responded := meetAgent(listener, self)
		err := redirected()
		switch {
		case err == nil:
			return nil
		case answer.Error != "":
			reason = fmt.Errorf("the CNI node agent reports: %w", answer.err())
		case responded:
			reason = fmt.Errorf("the rules are installed but have no effect: %w", err)
		}
	}
}

// meetAgent waits briefly for the node agent to connect, and sends it the request.
func meetAgent(listener *net.UnixListener, self request) (answer response, responded bool) {
	_ = listener.SetDeadline(time.Now().Add(probeInterval)) // fails only on a closed listener
	conn, err := listener.AcceptUnix()
	if err != nil {
		return response{}, false
	}
	defer conn.Close()
	answer, err = exchange(conn, self)
	return answer, err == nil
}

// redirected tests the rules without any capability, and without sending a packet out of the pod. They redirect a
// connection from the sidecar's user to the pod's own address to the inbound port. They are installed in one
// transaction, after the pod's other tables, so this rule stands for all.
func redirected() error {
	addresses, err := podAddresses()
	if err != nil {
		return err
	}
	if len(addresses) == 0 {
		return errors.New("the pod has no IP address")
	}
	family := "tcp4"
	if addresses[0].Is6() {
		family = "tcp6"
	}
	inbound, err := net.ListenTCP(family, &net.TCPAddr{Port: redirect.DefaultInboundPort})
	if err != nil {
		return err
	}
	defer inbound.Close()
	sent, err := net.DialTimeout(family, netip.AddrPortFrom(addresses[0], probePort).String(), probeTimeout)
	if err != nil {
		return err
	}
	defer sent.Close()
	_ = inbound.SetDeadline(time.Now().Add(probeTimeout)) // fails only on a closed listener
	for {
		received, err := inbound.Accept()
		if err != nil {
			return err
		}
		received.Close()
		if received.RemoteAddr().String() == sent.LocalAddr().String() {
			return nil
		}
	}
}

// podAddresses returns the addresses by which others reach the calling thread's network namespace, those of IPv4 first.
func podAddresses() ([]netip.Addr, error) {
	all, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("list the pod's addresses: %w", err)
	}
	var addresses []netip.Addr
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil && !ipstack.IsOwn(p.Addr()) && (p.Addr().Is4() || p.Addr().IsGlobalUnicast()) {
			addresses = append(addresses, p.Addr())
		}
	}
	slices.SortStableFunc(addresses, func(a, b netip.Addr) int { return a.BitLen() - b.BitLen() })
	return addresses, nil
}

// CheckKernel returns an error if the process runs in gVisor.
func CheckKernel() error {
	version, _ := os.ReadFile("/proc/version") // gVisor always has the file
	return checkKernel(string(version))
}

// checkKernel recognizes gVisor by its name or by the fixed build date that it reports.
func checkKernel(version string) error {
	if !strings.Contains(version, "gvisor") && !strings.Contains(version, "#1 SMP Sun Jan 10 15:06:54 PST 2016") {
		return nil
	}
	return hint.Wrap(errors.New("the pod runs in gVisor, whose network stack does not apply the nftables rules that redirect traffic to the sidecar"),
		"use another runtimeClassName, or disable injection with the pod label isthmus.dev/inject=disabled")
}
