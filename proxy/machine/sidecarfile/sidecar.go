// Package sidecarfile reads and writes the file that describes a sidecar in a machine's own network. `isthmus workload add` writes it,
// and `isthmus-proxy sidecar` and `isthmus-proxy capture` read it.
package sidecarfile

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

const (
	// OffsetStep separates the ports of a machine's sidecars. MaxOffset is the agent's limit.
	OffsetStep, MaxOffset = 100, 1300
	// IngressOffset moves the resolver of a machine's ingress gateway away from every sidecar's.
	IngressOffset = 10

	extension = ".yaml"
	maxFile   = 1 << 20
)

// File is one sidecar's settings. file.tmpl documents the fields.
type File struct {
	Name       string `yaml:"-"` // from the file's name
	Enrollment string `yaml:"enrollment"`

	Users    []string `yaml:"users"`
	AllUsers bool     `yaml:"allUsers"`

	Service string            `yaml:"service"`
	Ports   []Port            `yaml:"ports"`
	Export  bool              `yaml:"export"`
	Labels  map[string]string `yaml:"labels"`
	Zone    string            `yaml:"zone"`
	Probe   string            `yaml:"probe"`

	InboundPorts []uint16 `yaml:"inboundPorts"`
	Loopback     bool     `yaml:"loopback"`

	ExcludeInboundPorts   []uint16       `yaml:"excludeInboundPorts"`
	ExcludeOutboundPorts  []uint16       `yaml:"excludeOutboundPorts"`
	ExcludeOutboundRanges []netip.Prefix `yaml:"excludeOutboundRanges"`
	ExcludeInterfaces     []string       `yaml:"excludeInterfaces"`

	MetricsAddress         netip.Addr    `yaml:"metricsAddress"`
	ApplicationMetricsPort uint16        `yaml:"applicationMetricsPort"`
	ApplicationMetricsPath string        `yaml:"applicationMetricsPath"`
	Drain                  time.Duration `yaml:"drain"`
	PortOffset             uint16        `yaml:"portOffset"`
}

// Port is a port of the workload's Service.
type Port struct {
	Name     string `yaml:"name"`
	Port     uint16 `yaml:"port"`
	Protocol string `yaml:"protocol"`
}

// Listeners are the ports on which a sidecar listens.
type Listeners struct{ Outbound, Inbound, Metrics, DNS, Resolver uint16 }

// Listeners returns the usual ports plus the offset.
func (f File) Listeners() Listeners {
	n := f.PortOffset
	return Listeners{Outbound: 15001 + n, Inbound: 15006 + n, Metrics: 15020 + n, DNS: 15053 + n, Resolver: 15054 + n}
}

// All lists the ports.
func (l Listeners) All() []uint16 {
	return []uint16{l.Outbound, l.Inbound, l.Metrics, l.DNS, l.Resolver}
}

// Declared returns the inbound ports that the file names, sorted.
func (f File) Declared() []uint16 {
	ports := slices.Clone(f.InboundPorts)
	for _, p := range f.Ports {
		ports = append(ports, p.Port)
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// Path returns the path of a sidecar's file.
func Path(dir, name string) string { return filepath.Join(dir, name+extension) }

// NameOf returns the name of the sidecar that a path belongs to.
func NameOf(path string) (string, error) {
	name, ok := strings.CutSuffix(filepath.Base(path), extension)
	if !ok || !mesh.IsLabel(name) {
		return "", hint.Wrap(fmt.Errorf("%s is not the name of a sidecar's file", path), "name it NAME.yaml, where NAME is a DNS-1123 label")
	}
	return name, nil
}

// CheckFile validates a file of any name.
func CheckFile(path string) error {
	text, err := read(path)
	if err != nil {
		return fmt.Errorf("read the sidecar's file: %w", err)
	}
	if _, err := parse("", text); err != nil {
		return hint.Code(fmt.Errorf("%s: %w", path, err), "invalid")
	}
	return nil
}

func load(path string) (f File, text []byte, err error) {
	name, err := NameOf(path)
	if err != nil {
		return File{}, nil, err
	}
	fix := fmt.Sprintf("restore the file, or run 'isthmus workload remove %s' and add the workload again", name)
	if last := LastValidPath(path); last != "" {
		if _, err := os.Stat(last); err == nil {
			fix = fmt.Sprintf("restore the file from %s, or run: isthmus workload remove %s", last, name)
		}
	}
	if text, err = read(path); errors.Is(err, os.ErrPermission) {
		fix = "make it readable for all users: chmod 644 " + path
	}
	if err != nil {
		return File{}, nil, hint.Wrap(fmt.Errorf("read the sidecar's file: %w", err), fix)
	}
	if f, err = parse(name, text); err != nil {
		return File{}, nil, hint.Wrap(hint.Code(fmt.Errorf("%s: %w", path, err), "invalid"), cmp.Or(hint.Of(err), fix))
	}
	return f, text, nil
}

func read(path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // opening a pipe would block
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	in, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	return io.ReadAll(io.LimitReader(in, maxFile+1))
}

// List returns the settings of the sidecars in dir as [Open] does, sorted by name. The error reports those that have none.
func List(dir string) ([]File, error) {
	names, err := Names(dir)
	var files []File
	for _, name := range names {
		s, unusable := Open(Path(dir, name))
		if err = errors.Join(err, unusable); unusable == nil {
			files = append(files, s.File)
		}
	}
	return files, err
}

// Using returns the names of the sidecars in dir that use an enrollment. A sidecar without settings cannot start, and is ignored.
func Using(dir, enrollment string) (names []string) {
	files, _ := List(dir)
	for _, f := range files {
		if f.Enrollment == enrollment {
			names = append(names, f.Name)
		}
	}
	return names
}

var (
	userName      = regexp.MustCompile(`^[A-Za-z0-9_][-A-Za-z0-9_.@$]*$`) // a counted repetition would take 250 kB in every sidecar
	interfaceName = regexp.MustCompile(`^[-A-Za-z0-9_.@]{1,14}[-A-Za-z0-9_.@*]?$`)
)

// fieldError is a mistake in the first of some fields that the file sets.
type fieldError struct {
	fields       []string
	problem, fix string
}

func (e *fieldError) Error() string { return e.problem }

func invalid(fields, fix, format string, args ...any) error {
	return &fieldError{strings.Fields(fields), fmt.Sprintf(format, args...), fix}
}

// Validate names the first field that is wrong. The control plane validates what is registered with it.
func (f File) Validate() error {
	switch _, badProbe := mesh.ParseProbe(f.Probe); {
	case !mesh.IsLabel(f.Enrollment):
		return invalid("enrollment", "use the name of a file in /var/lib/isthmus-machine, without .json",
			"enrollment %q is not the name of an enrollment", f.Enrollment)
	case f.AllUsers == (len(f.Users) > 0):
		return invalid("allUsers users", "for example, for Debian's nginx: users: [www-data]", "set either users or allUsers")
	case f.Service == "" && (f.Export || len(f.Ports) > 0):
		return invalid("service ports export", "set service, or list the ports in inboundPorts", "ports and export need a service")
	case badProbe != nil:
		return invalid("probe", "write it like this: http:/healthz", "%v", badProbe)
	case f.PortOffset%OffsetStep != 0 || f.PortOffset > MaxOffset:
		return invalid("portOffset", "choose one that no other sidecar of this machine has",
			"portOffset %d is not a multiple of %d up to %d", f.PortOffset, OffsetStep, MaxOffset)
	case f.Drain < 0:
		return invalid("drain", "write it like this: 30s", "drain %s is negative", f.Drain)
	case f.MetricsAddress.IsValid() && !f.MetricsAddress.Is4():
		return invalid("metricsAddress", "use 127.0.0.1 or an address of this machine", "metricsAddress %s is not an IPv4 address", f.MetricsAddress)
	case f.Loopback && len(f.Declared()) == 0:
		return invalid("loopback", "list the port in ports or inboundPorts", "loopback needs an inbound port")
	}
	for _, user := range f.Users {
		if !userName.MatchString(user) || len(user) > 256 {
			return invalid("users", "separate the users with commas", "%q is not a user name or ID", user)
		}
	}
	for _, network := range f.ExcludeOutboundRanges {
		if !network.Addr().Is4() {
			return invalid("excludeOutboundRanges", "remove it; only ports and interfaces can be excluded for IPv6", "excluded range %s is not an IPv4 network", network)
		}
	}
	for _, name := range f.ExcludeInterfaces {
		if !interfaceName.MatchString(name) || name == "lo" {
			return invalid("excludeInterfaces", "use a name that 'ip link' shows",
				"cannot exclude interface %q: want a name other than lo, of at most 15 characters, which may end in *", name)
		}
	}
	return f.validatePorts()
}

func (f File) validatePorts() error {
	for _, list := range []struct {
		field    string
		ports    []uint16
		captured bool
	}{
		{"ports", File{Ports: f.Ports}.Declared(), true}, {"inboundPorts", f.InboundPorts, true},
		{"excludeInboundPorts", f.ExcludeInboundPorts, false}, {"excludeOutboundPorts", f.ExcludeOutboundPorts, false},
	} {
		for _, port := range list.ports {
			switch {
			case port == 0:
				return invalid(list.field, "give each item a port number", "a port must be between 1 and 65535")
			case list.captured && slices.Contains(append(f.Listeners().All(), File{}.Listeners().All()...), port):
				return invalid(list.field, "give the service another port", "port %d is reserved for the sidecar", port)
			case list.captured && slices.Contains(f.ExcludeInboundPorts, port):
				return invalid("excludeInboundPorts", "remove it from one of the two lists", "inbound port %d is both captured and excluded", port)
			}
		}
	}
	return nil
}
