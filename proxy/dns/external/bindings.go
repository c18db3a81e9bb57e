package external

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"
	"io/fs"
	"net/netip"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds/hostload"
)

const (
	// maxBindings limits the names of wildcards and of deleted entries. At the limit, a new name displaces the least
	// recently used one, if that has been idle for minIdle.
	maxBindings = 4096
	minIdle     = 10 * time.Minute
	storeFile   = "external-names.json"
)

// binding is an address that the application has been given for a name. Its exported fields are stored.
type binding struct {
	Name string `json:"name"`
	// Alias is set if this agent has assigned the address, because the names of a wildcard share one VIP.
	Alias bool       `json:"alias,omitzero"`
	Real  netip.Addr `json:"real,omitzero"`

	used time.Time
	// outcome is that of the last lookup, which is valid until expires.
	outcome Outcome
	expires time.Time
}

// Destination is what a virtual IP stands for.
type Destination struct {
	Name  string
	Alias bool
	// Entry is nil if no ServiceEntry covers the name any more.
	Entry *Entry
	// Real is the name's last known address, if it has one.
	Real netip.Addr
}

// At returns the destination at an address, and marks it as used. h may be nil.
func (h *Hosts) At(address netip.Addr) (Destination, bool) {
	if h == nil {
		return Destination{}, false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	b := h.bindings[address]
	if b == nil {
		return Destination{}, false
	}
	b.used = time.Now()
	return Destination{Name: b.Name, Alias: b.Alias, Entry: h.entry(b.Name), Real: b.Real}, true
}

// bound returns the address that a name has under an entry, and its binding; nil if it has none yet.
func (h *Hosts) bound(name string, e *Entry) (netip.Addr, *binding) {
	address := e.VIP
	if e.Wildcard() {
		address = h.aliases[name]
	}
	if b := h.bindings[address]; b != nil && b.Name == name {
		b.used = time.Now()
		return address, b
	}
	return e.VIP, nil
}

// bind is bound, but adds the binding if there is room.
func (h *Hosts) bind(name string, e *Entry) (netip.Addr, *binding) {
	address, b := h.bound(name, e)
	if b != nil {
		return address, b
	}
	room := h.makeRoom()
	if e.Wildcard() {
		if !room {
			return e.VIP, nil
		}
		address = h.freeAlias(name)
		if !address.IsValid() {
			return e.VIP, nil
		}
		h.aliases[name] = address
	}
	b = &binding{Name: name, Alias: e.Wildcard(), used: time.Now()}
	h.bindings[address] = b
	h.saveSoon()
	return address, b
}

func (h *Hosts) unbind(address netip.Addr) {
	if b := h.bindings[address]; b.Alias {
		delete(h.aliases, b.Name)
	}
	delete(h.bindings, address)
	h.saveSoon()
}

func (h *Hosts) makeRoom() bool {
	if len(h.bindings) < maxBindings {
		return true
	}
	oldest, since := netip.Addr{}, time.Now().Add(-minIdle)
	for address, b := range h.bindings {
		if b.used.Before(since) {
			oldest, since = address, b.used
		}
	}
	if oldest.IsValid() {
		h.unbind(oldest)
	}
	return oldest.IsValid()
}

// freeAlias starts at the name's hash, so that a displaced name's address is unlikely to be reused soon.
func (h *Hosts) freeAlias(name string) netip.Addr {
	raw := hostload.AliasRange.Addr().As4()
	base := binary.BigEndian.Uint32(raw[:])
	size := uint32(1)<<(32-hostload.AliasRange.Bits()) - 1 // without the broadcast address
	start := crc32.ChecksumIEEE([]byte(name)) % size
	for i := range size {
		binary.BigEndian.PutUint32(raw[:], base+(start+i)%size)
		if address := netip.AddrFrom4(raw); h.bindings[address] == nil && !h.reserved[address] {
			return address
		}
	}
	return netip.Addr{}
}

func (h *Hosts) saveSoon() {
	select {
	case h.unsaved <- struct{}{}:
	default:
	}
}

func (h *Hosts) save() {
	h.mu.Lock()
	data, err := json.Marshal(h.bindings)
	h.mu.Unlock()
	if err == nil {
		err = h.cfg.Store.Write(storeFile, data)
	}
	if err != nil {
		h.cfg.Log.Warn("cannot store the addresses of external names; after a restart the application must resolve them again",
			"err", err)
	}
}

func (h *Hosts) restore() error {
	data, err := h.cfg.Store.Read(storeFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var stored map[netip.Addr]binding
	if err := json.Unmarshal(data, &stored); err != nil {
		return err
	}
	for address, b := range stored {
		if !mesh.Virtual.Contains(address) {
			continue
		}
		b.used = time.Now()
		h.bindings[address] = &b
		if b.Alias {
			h.aliases[b.Name] = address
		}
	}
	return nil
}
