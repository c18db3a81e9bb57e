package hostrun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/netns"
)

const (
	// repairEvery is how soon a new interface of the host, or a new port of the workload, is noticed.
	repairEvery = 500 * time.Millisecond
	// repairPause limits the cost of a rule set that changes constantly.
	repairPause = 20 * time.Millisecond
)

// network keeps a pod connected to the host.
type network struct {
	claim   *claim
	pod     *netns.Namespace
	outside *hostNetwork
	servers *servers
	// mu guards rules after attach.
	mu    sync.Mutex
	rules hostRules
}

// attach connects the pod. Without a valid address, the workload gets that of its veth, which only this machine reaches.
func (n *network) attach(address netip.Addr) error {
	return n.claim.state.locked(func() (err error) {
		if n.rules.veth, err = addVeth(n.claim.id, n.pod); err != nil {
			return err
		}
		n.rules.address = cmp.Or(address, n.rules.veth.pod)
		if n.outside.relayed() {
			n.rules.relayPort, err = n.servers.relayOutbound(n.rules.veth.host, n.outside)
		} else {
			n.rules.behindNAT = address.IsValid() && owner(address) == ""
		}
		if err == nil {
			err = n.pod.Do(func() error { return podTable.replace(podChains(n.rules.address, n.rules.veth.pod)) })
		}
		if err != nil {
			return err
		}
		return n.install()
	})
}

// install writes the host's rules, and then enables forwarding. It needs the state directory's lock.
func (n *network) install() error {
	enable, restrict, err := n.claim.state.planForwarding(n.rules.veth.name)
	if err != nil {
		return err
	}
	next := n.rules
	next.restricted = restrict
	if err := hostTable(n.claim.id).replace(next.chains()); err != nil {
		return err
	}
	n.rules = next
	return n.claim.state.enableForwarding(enable, restrict)
}

// repair installs the rules again after a firewall has flushed them, or the host's interfaces have changed.
func (n *network) repair() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	enable, restrict, err := n.claim.state.planForwarding(n.rules.veth.name)
	if err != nil || len(enable) == 0 && slices.Equal(restrict, n.rules.restricted) && hostTable(n.claim.id).hasRules(forwardChain) {
		return err
	}
	return n.claim.state.locked(n.install)
}

// keep calls repair after each change of the host's rule set, and periodically, until ctx is done.
func (n *network) keep(ctx context.Context, report func(error)) {
	changes, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{Groups: 1 << (unix.NFNLGRP_NFTABLES - 1)})
	if err != nil {
		report(fmt.Errorf("watch the machine's nftables rules: %w", err))
		return
	}
	defer changes.Close()
	defer context.AfterFunc(ctx, func() { changes.Close() })()
	for ctx.Err() == nil {
		report(n.repair())
		backoff.Sleep(ctx, repairPause)
		_ = changes.SetReadDeadline(time.Now().Add(repairEvery))
		_, _ = changes.Receive() // a timeout and an overflow are also reasons to check
	}
}

// publish makes a port of the pod reachable at the machine's address.
func (n *network) publish(port uint16) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if slices.Contains(n.rules.ports, port) {
		return nil
	}
	if n.outside.relayed() && n.rules.address == n.rules.veth.pod {
		return hint.Wrap(fmt.Errorf("publish port %d: this machine has no IPv4 address other than loopback", port), "connect it to a network, or run the command with sudo")
	}
	// The listener holds the port. NAT takes the connections to the machine's address before they get here.
	l, err := n.outside.listen(port)
	if errors.Is(err, syscall.EADDRINUSE) {
		return hint.Wrapf(hint.Code(fmt.Errorf("port %d is already in use on this machine", port), "in_use"),
			"choose another port, or stop the process that this shows: sudo ss -ltnp 'sport = :%d'", port)
	} else if errors.Is(err, syscall.EACCES) {
		return hint.Wrap(fmt.Errorf("publish port %d: %w", port, err), "choose a port above 1023, or run the command with sudo")
	} else if err != nil {
		return fmt.Errorf("publish port %d: %w", port, err)
	}
	target := netip.AddrPortFrom(n.rules.veth.pod, port).String()
	n.servers.relay(l, func(ctx context.Context, client net.Conn) (net.Conn, error) {
		// Relaying hides the client's address from policies, so only local clients get it where NAT is available.
		if !n.outside.relayed() && !client.RemoteAddr().(*net.TCPAddr).IP.IsLoopback() {
			return nil, errors.ErrUnsupported
		}
		return (&net.Dialer{}).DialContext(ctx, "tcp4", target)
	})
	n.rules.ports = append(n.rules.ports, port)
	return n.claim.state.locked(n.install)
}
