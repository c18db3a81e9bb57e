//go:build linux

package capture

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"os"
	osuser "os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/machine"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
)

const (
	resolvConf       = "/etc/resolv.conf"
	controlPlaneUser = "isthmus"
)

// systemUsers run systemd-resolved and the time daemons. A sidecar needs both to start, so allUsers does not capture them.
var systemUsers = []string{"systemd-resolve", "systemd-timesync", "_chrony", "chrony", "ntp", "ntpsec"}

// errBadUser is in the chain of the error about a user that cannot be captured. The other rules do not depend on that user.
var errBadUser = errors.New("user")

// Inspect reads what the rules depend on. dir has the machine's sidecar files. If only a captured user is unusable, the rest of
// the result is valid.
func Inspect(f sidecarfile.File, dir string) (h Host, err error) {
	if h.Sidecar, err = ProxyUser(); err != nil {
		return Host{}, err
	}
	h.Gateways = knownUsers(machine.User(mesh.EastWest), machine.User(mesh.Ingress))
	h.SSHPorts, h.Nameservers = sshPorts("/etc"), Nameservers(resolvConf)
	own := slices.Concat([]uint32{h.Sidecar}, h.Gateways, knownUsers(controlPlaneUser))
	for _, name := range f.Users {
		uid, unknown := lookup(name)
		if unknown == nil && slices.Contains(own, uid) {
			unknown = hint.Wrap(fmt.Errorf("%w %s runs Isthmus itself, and cannot be captured", errBadUser, name), "specify the user that the service runs as")
		} else if unknown == nil {
			h.Users = append(h.Users, uid)
		}
		err = errors.Join(err, unknown)
	}
	if !f.AllUsers {
		return h, err
	}
	h.Exempt = append(knownUsers(controlPlaneUser), knownUsers(systemUsers...)...)
	others, _ := sidecarfile.List(dir) // a sidecar without settings does not start
	for _, other := range others {
		h.Exempt, h.IsthmusPorts = append(h.Exempt, knownUsers(other.Users...)...), append(h.IsthmusPorts, other.Listeners().All()...)
	}
	sockets, err := listeners()
	for _, s := range sockets {
		if slices.Contains(own, s.uid) && !s.address.Addr().IsLoopback() {
			h.IsthmusPorts = append(h.IsthmusPorts, s.address.Port())
		}
	}
	return h, err
}

// ProxyUser returns the ID of the user that sidecars run as.
func ProxyUser() (uint32, error) {
	name := machine.User(mesh.Sidecar)
	uid, err := lookup(name)
	if err != nil || uid == 0 {
		return 0, hint.Wrapf(fmt.Errorf("this machine has no unprivileged user %s to run sidecars as", name),
			"install the Isthmus package, or run: useradd --system --user-group %s", name)
	}
	return uid, nil
}

// lookup returns the ID of a user, given by name or ID.
func lookup(name string) (uint32, error) {
	id := name
	if u, err := osuser.Lookup(name); err == nil {
		id = u.Uid
	}
	uid, err := strconv.ParseUint(id, 10, 32)
	if err != nil || uid == math.MaxUint32 {
		return 0, hint.Wrapf(hint.Code(fmt.Errorf("unknown %w %s", errBadUser, name), "not_found"),
			"find the service's user with 'ps -eo user,comm'; for a user that is not in /etc/passwd, specify the ID that 'id -u %s' prints", name)
	}
	return uint32(uid), nil
}

func knownUsers(names ...string) (uids []uint32) {
	for _, name := range names {
		if uid, err := lookup(name); err == nil {
			uids = append(uids, uid)
		}
	}
	return uids
}

// Nameservers returns the servers in a resolv.conf(5). Like the C library, it returns 127.0.0.1 if there are none.
func Nameservers(path string) (servers []netip.Addr) {
	for _, fields := range settings(path) {
		server, err := netip.ParseAddr(fields[1])
		if server = server.Unmap(); server == netip.IPv4Unspecified() {
			server = localhost
		}
		if fields[0] == "nameserver" && err == nil && !slices.Contains(servers, server) {
			servers = append(servers, server)
		}
	}
	if len(servers) == 0 {
		return []netip.Addr{localhost}
	}
	return servers
}

// settings returns the lines of a file that have a keyword and a value, split into words. An unreadable file has none.
func settings(path string) (lines [][]string) {
	text, _ := os.ReadFile(path)
	for line := range strings.Lines(string(text)) {
		if comment := strings.IndexAny(line, "#;"); comment >= 0 {
			line = line[:comment]
		}
		if fields := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(" \t\r\n=\"", r) }); len(fields) >= 2 {
			lines = append(lines, fields)
		}
	}
	return lines
}

// maxIncludeDepth is that of sshd.
const maxIncludeDepth = 16

// sshPorts returns 22, and the ports in the configuration of sshd and of its socket unit.
func sshPorts(etc string) []uint16 {
	ports, seen := []uint16{22}, map[string]bool{}
	var read func(pattern string, depth int)
	read = func(pattern string, depth int) {
		if !filepath.IsAbs(pattern) {
			pattern = filepath.Join(etc, "ssh", pattern)
		}
		paths, _ := filepath.Glob(pattern) // sshd does not start with an invalid pattern
		for _, path := range paths {
			if seen[path] || depth > maxIncludeDepth {
				continue
			}
			seen[path] = true
			for _, fields := range settings(path) {
				switch keyword, value := strings.ToLower(fields[0]), fields[1]; keyword {
				case "include":
					for _, included := range fields[1:] {
						read(included, depth+1)
					}
				case "port", "listenaddress", "listenstream":
					_, bare := netip.ParseAddr(value) // an IPv6 address has colons but no port
					if port, err := strconv.ParseUint(value[strings.LastIndexByte(value, ':')+1:], 10, 16); err == nil && bare != nil && port > 0 {
						ports = append(ports, uint16(port))
					}
				}
			}
		}
	}
	for _, pattern := range []string{"ssh/sshd_config", "systemd/system/ssh*.socket", "systemd/system/ssh*.socket.d/*.conf"} {
		read(filepath.Join(etc, pattern), 0)
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}
