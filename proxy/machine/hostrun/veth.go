package hostrun

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/netns"
)

const (
	vethPrefix   = "isth"
	podInterface = "eth0"
	subnetBits   = 30
)

// pools supply the pods' subnets. A default route hides which private networks are in use, so the first pool is from the
// range for benchmarks (RFC 2544), which real networks rarely use.
var pools = []netip.Prefix{
	netip.MustParsePrefix("198.19.240.0/20"), netip.MustParsePrefix("172.30.240.0/20"),
	netip.MustParsePrefix("10.253.240.0/20"), netip.MustParsePrefix("192.168.240.0/20"),
}

// podSysctls are below /proc/sys/net.
var podSysctls = map[string]string{
	"ipv4/ip_unprivileged_port_start": "0",
	// Envoy connects from 127.0.0.6 to the machine's address, and the kernel routes that before it is translated.
	"ipv4/conf/default/route_localnet": "1",
}

// veth is a pod's link to the host.
type veth struct {
	name      string // on the host
	host, pod netip.Addr
}

func isVeth(name string) bool {
	return strings.HasPrefix(name, vethPrefix) && len(name) == len(vethPrefix)+idLength
}

// freeSubnet returns a subnet that overlaps no route. Routes shorter than /8 are default routes, which a VPN may split.
func freeSubnet(routes []netip.Prefix) (netip.Prefix, error) {
	for _, pool := range pools {
		for first := pool.Addr(); pool.Contains(first); first = first.Next().Next().Next().Next() {
			subnet := netip.PrefixFrom(first, subnetBits)
			if !slices.ContainsFunc(routes, func(r netip.Prefix) bool { return r.Bits() >= 8 && r.Overlaps(subnet) }) {
				return subnet, nil
			}
		}
	}
	return netip.Prefix{}, hint.Wrap(fmt.Errorf("this machine has routes to all of %v, so no subnet is free for the workload", pools),
		"remove one of these routes, or use 'isthmus workload add', which needs no subnet")
}

// hostRoutes returns the destinations in all routing tables, which include the host's addresses.
func hostRoutes() ([]netip.Prefix, error) {
	list := func() ([]netlink.Route, error) {
		return netlink.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	}
	routes, err := list()
	for errors.Is(err, netlink.ErrDumpInterrupted) {
		routes, err = list()
	}
	if err != nil {
		return nil, fmt.Errorf("list the routes: %w", err)
	}
	var out []netip.Prefix
	for _, r := range routes {
		if p, err := netip.ParsePrefix(r.Dst.String()); err == nil {
			out = append(out, p)
		}
	}
	return out, nil
}

// addVeth connects a pod. It needs the state directory's lock.
func addVeth(id string, pod *netns.Namespace) (veth, error) {
	routes, err := hostRoutes()
	if err != nil {
		return veth{}, err
	}
	subnet, err := freeSubnet(routes)
	if err != nil {
		return veth{}, err
	}
	v := veth{name: vethPrefix + id, host: subnet.Addr().Next(), pod: subnet.Addr().Next().Next()}
	attributes := netlink.NewLinkAttrs()
	// udev replaces a random MAC address, possibly after the pod has learned it.
	attributes.Name, attributes.HardwareAddr = v.name, append(net.HardwareAddr{0x02, 0}, v.host.AsSlice()...)
	link := netlink.NewVeth(attributes)
	link.PeerName, link.PeerNamespace = podInterface, netlink.NsFd(pod.FD())
	if err := netlink.LinkAdd(link); err != nil {
		return veth{}, hint.Wrap(fmt.Errorf("create the veth %s: %w", v.name, err), "the kernel needs the module veth; as root: modprobe veth")
	}
	if err := configure(v.name, v.host); err != nil {
		return veth{}, err
	}
	return v, pod.Do(func() error {
		if err := configure(podInterface, v.pod); err != nil {
			return err
		}
		if err := netlink.RouteAdd(&netlink.Route{Gw: v.host.AsSlice()}); err != nil {
			return fmt.Errorf("add the workload's default route: %w", err)
		}
		return nil
	})
}

// configure brings an interface up with one IPv4 address. It turns IPv6 off, which would bypass the sidecar.
func configure(name string, address netip.Addr) error {
	err := writeSysctl(filepath.Join("/proc/sys/net/ipv6/conf", name, "disable_ipv6"), "1")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	link, err := netlink.LinkByName(name)
	if err == nil {
		err = netlink.AddrAdd(link, &netlink.Addr{IPNet: &net.IPNet{IP: address.AsSlice(), Mask: net.CIDRMask(subnetBits, 32)}})
	}
	if err == nil {
		err = netlink.LinkSetUp(link)
	}
	if err != nil {
		return fmt.Errorf("configure the interface %s: %w", name, err)
	}
	return nil
}

func writeSysctl(path, value string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteString(value)
		f.Close()
	}
	if errors.Is(err, unix.EROFS) {
		return hint.Wrap(err, "/proc/sys must be writable; in a systemd unit, remove ProtectKernelTunables=")
	}
	return err
}

// detach removes a workload's veth and rules from the host. Forwarding is restored first, because the rules restrict it. It
// needs the state directory's lock.
func (s stateDir) detach(id string) error {
	link, err := netlink.LinkByName(vethPrefix + id)
	if err == nil {
		err = netlink.LinkDel(link)
	}
	if _, gone := errors.AsType[netlink.LinkNotFoundError](err); err != nil && !gone && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("remove the veth %s: %w", vethPrefix+id, err)
	}
	if err := s.restoreForwarding(); err != nil {
		return err
	}
	return hostTable(id).remove()
}

// owner returns the name of the interface that has an address, or "".
func owner(address netip.Addr) string {
	interfaces, _ := net.Interfaces()
	for _, i := range interfaces {
		addresses, _ := i.Addrs()
		for _, a := range addresses {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr() == address {
				return i.Name
			}
		}
	}
	return ""
}

// publishable returns address if ports can be published there, else the zero Addr. Another workload's veth may vanish.
func publishable(address netip.Addr) netip.Addr {
	if !address.Is4() || address.IsLoopback() || isVeth(owner(address)) {
		return netip.Addr{}
	}
	return address
}
