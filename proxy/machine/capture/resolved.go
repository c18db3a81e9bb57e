//go:build linux

package capture

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"time"

	"github.com/vishvananda/netlink"

	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
)

const (
	// resolvedSocket is the one that nss-resolve uses. systemd-resolved creates it at each start.
	resolvedSocket    = "/run/systemd/resolve/io.systemd.Resolve"
	resolvectlTimeout = 10 * time.Second
	// noIPv6Address is IN6_ADDR_GEN_MODE_NONE.
	noIPv6Address = 1
)

// linkName returns the name of the interface that carries a sidecar's settings for systemd-resolved. Its peer's name has one more
// character, which reaches the limit of 15.
func linkName(sidecarName string) string {
	return fmt.Sprintf("isthdns%x", sha256.Sum256([]byte(sidecarName)))[:14]
}

// linkAddress is that interface's address, and its DNS server: the table redirects port 53 there to the agent.
func linkAddress(f sidecarfile.File) netip.Addr {
	return netip.AddrFrom4([4]byte{169, 254, 150, byte(53 + f.PortOffset/sidecarfile.OffsetStep)})
}

// resolved makes systemd-resolved send the mesh's names to the agent.
type resolved struct {
	file sidecarfile.File
	// started and index identify the process and the interface that were configured last.
	started time.Time
	index   int
}

// UsesResolved reports whether a sidecar's names are also served through systemd-resolved.
func UsesResolved(f sidecarfile.File) bool {
	conn, err := net.DialTimeout("unix", resolvedSocket, time.Second)
	if err != nil {
		return false
	}
	conn.Close()
	return capturesDNS(f)
}

// configure applies the settings if systemd-resolved runs and may have lost them.
func (r *resolved) configure(ctx context.Context) error {
	name := linkName(r.file.Name)
	if !capturesDNS(r.file) {
		return removeLink(r.file.Name)
	}
	socket, err := os.Stat(resolvedSocket)
	if err != nil {
		return nil
	}
	if link, err := netlink.LinkByName(name); err == nil && link.Attrs().Index == r.index && socket.ModTime().Equal(r.started) {
		return nil
	}
	if !UsesResolved(r.file) { // resolvectl would start it
		return nil
	}
	index, err := addLink(r.file)
	if err != nil {
		return explain(fmt.Errorf("create interface %s: %w", name, err))
	}
	ctx, cancel := context.WithTimeout(ctx, resolvectlTimeout)
	defer cancel()
	// The server comes last, so that it never receives other names.
	for _, args := range [][]string{
		{"default-route", name, "no"}, {"llmnr", name, "no"}, {"mdns", name, "no"}, {"dnssec", name, "no"}, {"dnsovertls", name, "no"},
		{"domain", name, "~svc.cluster.local", "~svc.clusterset.local"}, {"dns", name, linkAddress(r.file).String()},
	} {
		if out, err := exec.CommandContext(ctx, "resolvectl", args...).CombinedOutput(); err != nil {
			return fmt.Errorf("resolvectl %s: %w: %s", args[0], err, bytes.TrimSpace(out))
		}
	}
	r.started, r.index = socket.ModTime(), index
	return nil
}

// ResolvedReady reports whether systemd-resolved has a sidecar's settings, or needs none.
func ResolvedReady(ctx context.Context, f sidecarfile.File) bool {
	if !UsesResolved(f) {
		return true
	}
	out, _ := exec.CommandContext(ctx, "resolvectl", "dns", linkName(f.Name)).Output() // fails until the interface exists
	return bytes.Contains(out, []byte(linkAddress(f).String()))
}

// addLink creates or completes the interface. systemd-resolved uses only one that has a carrier and an address of global scope.
// It is a veth pair because some kernels have no dummy driver.
func addLink(f sidecarfile.File) (index int, err error) {
	name := linkName(f.Name)
	if err := netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: name}, PeerName: name + "p"}); err != nil && !errors.Is(err, os.ErrExist) {
		return 0, err
	}
	var link netlink.Link
	for _, end := range []string{name + "p", name} {
		if link, err = netlink.LinkByName(end); err != nil {
			return 0, err
		}
		_ = netlink.LinkSetIP6AddrGenMode(link, noIPv6Address) // fails without IPv6
		if err := errors.Join(netlink.LinkSetAlias(link, "DNS of Isthmus sidecar "+f.Name), netlink.LinkSetUp(link)); err != nil {
			return 0, err
		}
	}
	want := netlink.Addr{IPNet: netlink.NewIPNet(linkAddress(f).AsSlice())}
	existing, err := netlink.AddrList(link, netlink.FAMILY_V4)
	for _, address := range existing {
		if !address.Equal(want) { // the port offset was edited
			err = errors.Join(err, netlink.AddrDel(link, &address))
		}
	}
	return link.Attrs().Index, errors.Join(err, netlink.AddrReplace(link, &want))
}

// removeLink deletes the interface, and with it the settings of systemd-resolved.
func removeLink(sidecarName string) error {
	link, err := netlink.LinkByName(linkName(sidecarName))
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil
	}
	if err == nil {
		err = netlink.LinkDel(link)
	}
	if err != nil {
		return explain(fmt.Errorf("delete interface %s: %w", linkName(sidecarName), err))
	}
	return nil
}
