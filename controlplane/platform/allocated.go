package platform

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

const (
	addressesFile = "addresses"
	// slotsFile and a namespace name the file with the slots of its services.
	slotsFile = "slots."
	// slotsEvery is the pause between two writes of a namespace's slots.
	slotsEvery = 2 * time.Second
	// Leap is more generations than a slot goes through before they are written; see allocate/commit's Config.
	Leap = 1024
)

// Allocated keeps what is given out. It implements allocate/commit's Store, for one committer: the keeper refuses a second writer, so versions
// are all 0. An address is written before it is used. Slots are written behind, so that no endpoint waits for the keeper.
type Allocated struct {
	behind
	folder string
	keeper store.Keeper
	vips   map[mesh.Host]netip.Addr // as written; owned by the committer

	mu    sync.Mutex                           // guards below
	slots map[string]map[string]mesh.Placement // by namespace and service
	due   map[string]bool                      // namespaces whose slots are not as written
}

// OpenAllocated reads what was given out by those who had the folder root before.
func OpenAllocated(root string, keeper store.Keeper) (*Allocated, error) {
	a := &Allocated{folder: filepath.Join(root, "allocated"), keeper: keeper, slots: map[string]map[string]mesh.Placement{}, due: map[string]bool{}}
	files, err := keeper.Files(a.folder)
	if err != nil {
		return nil, err
	}
	for name, text := range files {
		if namespace, ok := strings.CutPrefix(name, slotsFile); ok {
			var of map[string]mesh.Placement
			err = json.Unmarshal(text, &of)
			a.slots[namespace] = of
		} else if name == addressesFile {
			err = json.Unmarshal(text, &a.vips)
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", filepath.Join(a.folder, name), err)
		}
	}
	return a, nil
}

// LoadAllocated gives all of it.
func (a *Allocated) LoadAllocated(context.Context) (mesh.Allocated, int64, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	out := mesh.Allocated{VIPs: maps.Clone(a.vips), Slots: map[mesh.ServiceName]mesh.Placement{}}
	for namespace, of := range a.slots {
		for name, placement := range of {
			out.Slots[mesh.ServiceName{Namespace: namespace, Name: name}] = placement
		}
	}
	return out, 0, nil
}

// CommitAllocated takes a piece, and returns when its addresses are written.
func (a *Allocated) CommitAllocated(_ context.Context, _ int64, p mesh.Allocated) (int64, error) {
	a.place(p.Slots) // they count also where the addresses fail: the committer then loads everything
	if len(p.VIPs) == 0 {
		return 0, nil
	}
	next := map[mesh.Host]netip.Addr{}
	maps.Copy(next, a.vips)
	maps.Copy(next, p.VIPs)
	maps.DeleteFunc(next, func(_ mesh.Host, at netip.Addr) bool { return !at.IsValid() })
	if err := keep(a, addressesFile, next); err != nil {
		return 0, err
	}
	a.vips = next
	return 0, nil
}

func (a *Allocated) place(slots map[mesh.ServiceName]mesh.Placement) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for name, placement := range slots {
		of := a.slots[name.Namespace]
		if of == nil {
			of = map[string]mesh.Placement{}
		}
		if of[name.Name] = placement; len(placement.Slots) == 0 && !placement.Served {
			delete(of, name.Name)
		}
		if a.slots[name.Namespace], a.due[name.Namespace] = of, true; len(of) == 0 {
			delete(a.slots, name.Namespace)
		}
	}
}

// Run writes slots that change until ctx ends, and then those that have changed since.
func (a *Allocated) Run(ctx context.Context, log *slog.Logger) { a.run(ctx, slotsEvery, log, a.write) }

func (a *Allocated) write(ctx context.Context) error {
	a.mu.Lock()
	due := slices.Collect(maps.Keys(a.due))
	a.mu.Unlock()
	for _, namespace := range due {
		if ctx.Err() != nil {
			break
		}
		a.mu.Lock()
		of := maps.Clone(a.slots[namespace])
		delete(a.due, namespace)
		a.mu.Unlock()
		if err := keep(a, slotsFile+namespace, of); err != nil {
			a.mu.Lock()
			a.due[namespace] = true
			a.mu.Unlock()
			return err
		}
	}
	return nil
}

// keep writes a map to a file; an empty one has none.
func keep[K comparable, V any](a *Allocated, file string, all map[K]V) error {
	if len(all) == 0 {
		return a.keeper.Forget(a.folder, file)
	}
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return a.keeper.Keep(a.folder, file, text)
}
