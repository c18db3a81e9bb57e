package mcs

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/quota"
)

const (
	// DefaultRange is the default of the edge ports.
	DefaultRange = "20000-29999"
	// A range lies above the proxy's own ports, and below Linux's ephemeral ports.
	lowestPort, highestPort = 16000, 32767
	// quarantine is how long a released port stays unused, so that kube-proxy has stopped sending its old import's traffic there.
	quarantine = 10 * time.Second
	portsFile  = "edge-ports"
)

// Files is the leader's stored state.
type Files interface {
	Read(name string) ([]byte, error)
	Write(name string, data []byte) error
}

// storedPorts is the content of portsFile.
type storedPorts struct {
	// Next is where the search for a free port begins, so that a port is reused as late as possible.
	Next    uint32                    `json:"next"`
	Imports map[string]mesh.EdgePorts `json:"imports"` // by "namespace/name"
}

// Ports allocates the edge proxy's ports, and stores them before they are used. They are not kept in the objects of an import,
// where a namespace's users could claim those of another. After Load, only the Controller's follow uses it.
type Ports struct {
	files       Files
	first, last uint32
	next        uint32
	// byImport has 0 for a port that could not be allocated.
	byImport map[mesh.ServiceName]mesh.EdgePorts
	// held includes the released ports, so that an exporter cannot exceed its share by changing its ports.
	held     *quota.Table[uint32]
	released map[uint32]time.Time
	// waiting are the imports that lack a port, and unstored those that have changed since the last write.
	waiting, unstored nameSet
	retried           time.Time // when waiting was last tried
}

// Load reads the stored ports. Those outside the range, "FIRST-LAST" or "" for DefaultRange, are allocated again.
func Load(files Files, portRange string) (*Ports, error) {
	p := &Ports{
		files: files, byImport: map[mesh.ServiceName]mesh.EdgePorts{}, released: map[uint32]time.Time{},
		waiting: nameSet{}, unstored: nameSet{},
	}
	portRange = cmp.Or(portRange, DefaultRange)
	_, err := fmt.Sscanf(portRange, "%d-%d", &p.first, &p.last)
	if err != nil || portRange != fmt.Sprint(p.first, "-", p.last) || p.first < lowestPort || p.first > p.last || p.last > highestPort {
		return nil, hint.Wrapf(fmt.Errorf("the edge ports %q are not a range within %d-%d", portRange, lowestPort, highestPort), "set the Helm value edge.ports, for example to %s", DefaultRange)
	}
	var stored storedPorts
	data, err := files.Read(portsFile)
	if err == nil {
		err = json.Unmarshal(data, &stored)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the stored edge ports: %w", err)
	}
	p.next = stored.Next
	p.held = quota.NewTable[uint32](portPool.Sized(int(p.last - p.first + 1)))
	for key, ports := range stored.Imports {
		maps.DeleteFunc(ports, func(_, at uint32) bool { return at < p.first || at > p.last })
		namespace, name, _ := strings.Cut(key, "/")
		p.byImport[mesh.ServiceName{Namespace: namespace, Name: name}] = ports
		for _, at := range ports {
			p.held.Charge(at, quota.Administrator) // until its exporters are known
		}
	}
	return p, nil
}

// Stored returns the update that publishes the loaded ports, and withdraws the published ones of all other imports.
func (p *Ports) Stored(published iter.Seq[mesh.ServiceName]) mesh.Update {
	ports := maps.Clone(p.byImport)
	for name := range published {
		ports[name] = p.byImport[name]
	}
	return mesh.SetEdgePorts{Ports: ports}
}

// need is a port of an import, with the parties that export it.
type need struct {
	number  uint32
	parties []quota.Party
}

// assign gives some imports, and those that still lack one, the ports that they need. It returns the changes once they are stored.
// An import keeps ports that it does not need until its needs are complete.
func (p *Ports) assign(names nameSet, needs func(mesh.ServiceName) (ports []need, complete bool), now time.Time) (map[mesh.ServiceName]mesh.EdgePorts, error) {
	retry := now.Sub(p.retried) >= quarantine
	for at, since := range p.released {
		if now.Sub(since) >= quarantine {
			delete(p.released, at)
			p.held.Release(at)
			retry = true
		}
	}
	all := slices.Collect(maps.Keys(names))
	for _, name := range all { // existing ports count before new ones are admitted
		wanted, _ := needs(name)
		for _, n := range wanted {
			if at := p.byImport[name][n.number]; at != 0 {
				p.held.Charge(at, n.parties...)
			}
		}
	}
	if retry {
		all, p.retried = slices.AppendSeq(all, maps.Keys(p.waiting)), now
	}
	slices.SortFunc(all, mesh.ServiceName.Compare)
	for _, name := range all {
		wanted, complete := needs(name)
		p.assignOne(name, wanted, complete, now)
	}
	if len(p.unstored) == 0 {
		return nil, nil
	}
	stored := storedPorts{Next: p.next, Imports: make(map[string]mesh.EdgePorts, len(p.byImport))}
	for name, ports := range p.byImport {
		ports = maps.Clone(ports)
		maps.DeleteFunc(ports, func(_, at uint32) bool { return at == 0 }) // refused ports must not fill the file
		if len(ports) > 0 {
			stored.Imports[name.String()] = ports
		}
	}
	data, err := json.Marshal(stored)
	if err == nil {
		err = p.files.Write(portsFile, data)
	}
	if err != nil {
		return nil, err
	}
	changed := map[mesh.ServiceName]mesh.EdgePorts{}
	for name := range p.unstored {
		changed[name] = p.byImport[name]
	}
	clear(p.unstored)
	return changed, nil
}

func (p *Ports) assignOne(name mesh.ServiceName, wanted []need, complete bool, now time.Time) {
	had, next := p.byImport[name], mesh.EdgePorts{}
	for number, at := range had {
		if at != 0 && (!complete || slices.ContainsFunc(wanted, func(n need) bool { return n.number == number })) {
			next[number] = at
		} else if at != 0 {
			p.released[at] = now
		}
	}
	delete(p.waiting, name)
	for _, n := range wanted {
		if next[n.number] == 0 {
			next[n.number] = p.take(n.parties)
		}
		if next[n.number] == 0 {
			p.waiting[name] = true
		}
	}
	if !maps.Equal(had, next) {
		p.unstored[name] = true
	}
	if p.byImport[name] = next; len(next) == 0 {
		delete(p.byImport, name)
	}
}

// take returns a free port from the share of one of the parties, or 0.
func (p *Ports) take(parties []quota.Party) uint32 {
	for p.held.Allows(parties...) {
		if p.next < p.first || p.next > p.last {
			p.next = p.first
		}
		at := p.next
		p.next++
		if !p.held.Has(at) {
			p.held.Charge(at, parties...)
			return at
		}
	}
	return 0
}
