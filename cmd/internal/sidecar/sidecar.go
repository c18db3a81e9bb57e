// Package sidecar reads and writes the file that describes a sidecar in a machine's own network. `isthmus workload add` writes it,
// and `isthmus-proxy sidecar` and `isthmus-proxy capture` read it.
package sidecar

import (
	"bytes"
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

	"go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/textfile"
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

// Load reads and validates a file.
func Load(path string) (File, error) {
	name, err := NameOf(path)
	if err != nil {
		return File{}, err
	}
	in, err := os.Open(path)
	if err != nil {
		return File{}, fmt.Errorf("read the sidecar's file: %w", err)
	}
	defer in.Close()
	raw, err := io.ReadAll(io.LimitReader(in, maxFile+1))
	if err != nil {
		return File{}, fmt.Errorf("read the sidecar's file: %w", err)
	}
	f, err := parse(name, raw)
	if err != nil {
		return File{}, hint.Wrapf(hint.Code(fmt.Errorf("%s: %w", path, err), "invalid"), "correct the file, or run 'isthmus workload remove %s' and add the workload again", name)
	}
	return f, nil
}

var unknownField = regexp.MustCompile(`field (\S+) not found in type \S+`)

func parse(name string, raw []byte) (File, error) {
	if len(raw) > maxFile {
		return File{}, errors.New("the file is larger than 1 MiB")
	}
	text, _, err := textfile.Decode(raw)
	if err != nil {
		return File{}, err
	}
	f, decoder := File{Name: name}, yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	var mismatch *yaml.TypeError
	switch err := decoder.Decode(&f); {
	case errors.Is(err, io.EOF):
		return File{}, errors.New("the file is empty")
	case errors.As(err, &mismatch):
		return File{}, errors.New(unknownField.ReplaceAllString(strings.Join(mismatch.Errors, "; "), `unknown field "$1"`))
	case err != nil:
		return File{}, err
	}
	for {
		var more any
		if err := decoder.Decode(&more); errors.Is(err, io.EOF) {
			return f, f.Validate()
		} else if err != nil || more != nil {
			return File{}, errors.New("the file has more than one YAML document")
		}
	}
}

// List returns the valid files in dir, sorted by name. The error reports the others.
func List(dir string) ([]File, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("list this machine's sidecars: %w", err)
	}
	var files []File
	var errs []error
	for _, entry := range entries {
		if _, err := NameOf(entry.Name()); err != nil {
			continue // an editor's backup, for example
		}
		f, err := Load(filepath.Join(dir, entry.Name()))
		if err != nil {
			errs = append(errs, err)
			continue
		}
		files = append(files, f)
	}
	return files, errors.Join(errs...)
}

// Using returns the names of the sidecars in dir that use an enrollment. A sidecar with an invalid file cannot start, and is ignored.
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
	userName      = regexp.MustCompile(`^[A-Za-z0-9_][-A-Za-z0-9_.@$]{0,255}$`)
	interfaceName = regexp.MustCompile(`^[-A-Za-z0-9_.@]{1,14}[-A-Za-z0-9_.@*]?$`)
)

// Validate names the first field that is wrong. The control plane validates what is registered with it.
func (f File) Validate() error {
	switch _, badProbe := mesh.ParseProbe(f.Probe); {
	case !mesh.IsLabel(f.Enrollment):
		return fmt.Errorf("enrollment %q is not the name of an enrollment", f.Enrollment)
	case f.AllUsers == (len(f.Users) > 0):
		return errors.New("set either users or allUsers")
	case f.Service == "" && (f.Export || len(f.Ports) > 0):
		return errors.New("ports and export need a service")
	case badProbe != nil:
		return badProbe
	case f.PortOffset%OffsetStep != 0 || f.PortOffset > MaxOffset:
		return fmt.Errorf("portOffset %d is not a multiple of %d up to %d", f.PortOffset, OffsetStep, MaxOffset)
	case f.Drain < 0:
		return fmt.Errorf("drain %s is negative", f.Drain)
	case f.MetricsAddress.IsValid() && !f.MetricsAddress.Is4():
		return fmt.Errorf("metricsAddress %s is not an IPv4 address", f.MetricsAddress)
	case slices.Contains(slices.Concat(f.Declared(), f.ExcludeInboundPorts, f.ExcludeOutboundPorts), 0):
		return errors.New("a port must be between 1 and 65535")
	case f.Loopback && len(f.Declared()) == 0:
		return errors.New("loopback needs an inbound port")
	}
	for _, port := range f.Declared() {
		if slices.Contains(f.Listeners().All(), port) || slices.Contains(File{}.Listeners().All(), port) {
			return fmt.Errorf("port %d is reserved for the sidecar", port)
		}
		if slices.Contains(f.ExcludeInboundPorts, port) {
			return fmt.Errorf("inbound port %d is both captured and excluded", port)
		}
	}
	for _, user := range f.Users {
		if !userName.MatchString(user) {
			return fmt.Errorf("%q is not a user name or ID", user)
		}
	}
	for _, network := range f.ExcludeOutboundRanges {
		if !network.Addr().Is4() {
			return fmt.Errorf("excluded range %s is not an IPv4 network", network)
		}
	}
	for _, name := range f.ExcludeInterfaces {
		if !interfaceName.MatchString(name) || name == "lo" {
			return fmt.Errorf("cannot exclude interface %q: want a name other than lo, of at most 15 characters, which may end in *", name)
		}
	}
	return nil
}
