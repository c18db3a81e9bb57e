// Package external remembers which external name each virtual IP stands for, and that name's real address.
//
// A ServiceEntry replaces a name's address, but describes only some TCP ports. This package lets all other traffic reach
// the real address, also after the entry is deleted. docs/design/routing.md#external-services gives the reasons.
package external

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

// Config configures Hosts.
type Config struct {
	// Lookup queries the upstream DNS servers for a name's addresses of one family.
	Lookup func(ctx context.Context, name string) Answer
	// Translate is redirect.VIPNAT.Set.
	Translate func(virtual, actual netip.Addr, replace bool) error
	// Store retains the names across restarts, because the application may cache their addresses.
	Store interface {
		Read(name string) ([]byte, error)
		Write(name string, data []byte) error
	}
	Log *slog.Logger
}

// Entry is a host of a ServiceEntry. It is immutable.
type Entry struct {
	Host string
	VIP  netip.Addr
	// Ports are empty if a stored configuration lacks them. Any port may then be listed.
	Ports []uint32
	// Resolves is set if the sidecar sends the host's traffic to the address that DNS gives.
	Resolves bool
}

// Wildcard reports whether the host has the form *.DOMAIN.
func (e *Entry) Wildcard() bool { return strings.HasPrefix(e.Host, "*.") }

// Lists reports whether the mesh handles a port. e may be nil.
func (e *Entry) Lists(port uint16) bool {
	return e != nil && (len(e.Ports) == 0 || slices.Contains(e.Ports, uint32(port)))
}

// Hosts is the external names of one sidecar. Names are in lower case, without the final dot.
type Hosts struct {
	cfg     Config
	warn    rate.Sometimes
	unsaved chan struct{}
	retries chan netip.Addr // bindings whose lookup has failed

	mu      sync.Mutex // guards the rest
	state   xds.State  // as of the last Update
	entries map[string]*Entry
	// reserved are the addresses in hostload.AliasRange that the control plane has assigned.
	reserved   map[netip.Addr]bool
	shortNames hostload.ShortNames
	bindings   map[netip.Addr]*binding
	aliases    map[string]netip.Addr // the bindings whose address this agent has assigned
}

// New returns Hosts that know the stored names.
func New(cfg Config) *Hosts {
	h := &Hosts{
		cfg: cfg, warn: rate.Sometimes{Interval: time.Hour},
		unsaved: make(chan struct{}, 1), retries: make(chan netip.Addr, maxRetries),
		entries: map[string]*Entry{}, reserved: map[netip.Addr]bool{},
		bindings: map[netip.Addr]*binding{}, aliases: map[string]netip.Addr{},
	}
	if err := h.restore(); err != nil {
		cfg.Log.Warn("ignoring the stored addresses of external names", "err", err)
	}
	return h
}

// Update takes the control plane's resources. It skips invalid ones, which the DNS server and the loader report.
func (h *Hosts) Update(state xds.State) {
	h.mu.Lock()
	defer h.mu.Unlock()
	changed, removed := xds.Diff(h.state, state, xds.NameTableType)
	for _, host := range removed {
		delete(h.entries, host)
	}
	for _, host := range changed {
		delete(h.entries, host)
		r, _ := state.Get(xds.NameTableType, host)
		var table workloadpb.NameTable
		if r.Body.UnmarshalTo(&table) != nil {
			continue
		}
		for _, text := range table.Addresses {
			h.reserve(text)
		}
		_, _, isService := mesh.ParseHost(mesh.Host(host))
		if vip, err := netip.ParseAddr(table.Addresses[host]); err == nil && !isService {
			h.entries[host] = &Entry{Host: host, VIP: vip, Ports: table.EntryPorts, Resolves: table.EntryResolves}
		}
	}
	if m, ok := h.changed(state, xds.OnDemandIndex); ok {
		for _, text := range m.GetIndex().GetReserved() {
			h.reserve(text)
		}
	}
	if m, ok := h.changed(state, hostload.ShortNamesKey); ok {
		h.shortNames = m.GetShortNames()
	}
	h.state = state
}

// changed decodes an OnDemand resource if it differs from that of the last Update. It is nil if it is missing.
func (h *Hosts) changed(state xds.State, key string) (*workloadpb.OnDemand, bool) {
	before, _ := h.state.Get(xds.OnDemandType, key)
	r, exists := state.Get(xds.OnDemandType, key)
	if r.Version == before.Version {
		return nil, false
	}
	m := &workloadpb.OnDemand{}
	if !exists || r.Body.UnmarshalTo(m) != nil {
		return nil, true
	}
	return m, true
}

func (h *Hosts) reserve(text string) {
	address, err := netip.ParseAddr(text)
	if err != nil || !hostload.AliasRange.Contains(address) {
		return
	}
	h.reserved[address] = true
	if b := h.bindings[address]; b != nil && b.Alias {
		h.unbind(address)
	}
}

// Entry returns the entry of a name, or of the nearest wildcard that covers it, or nil.
func (h *Hosts) Entry(name string) *Entry {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.entry(name)
}

func (h *Hosts) entry(name string) *Entry {
	e := h.entries[name]
	for e == nil && name != "" {
		_, name, _ = strings.Cut(name, ".")
		e = h.entries["*."+name]
	}
	return e
}

// MayForward reports whether the short name of a host that cannot be loaded may be resolved as an external name. That would
// send the requests for a Service such as reviews.shop to the owner of the public domain.
func (h *Hosts) MayForward(host string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.shortNames.Excludes(host)
}
