// Package clusterdrain implements `isthmus cluster drain` and `isthmus service drain` in the leader. This file stores the cluster's
// flag, preview.go predicts where traffic goes, and status.go compares that with the traffic that arrives. A service's flag is an
// annotation of its ServiceExport. Where a function takes a service, the zero name means the whole cluster.
//
// A flag itself moves the traffic: it is part of the mesh state and of the catalogue, so every cluster ranks this one last.
package clusterdrain

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"
	"time"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/store"
)

// The cluster is drained while the file exists in this directory of the data directory. It holds the time, for people.
const directory, file = "federation/drain", "drained"

// Federation is the part of federation.Core that a drain uses.
type Federation interface {
	DrainAcknowledged(service mesh.ServiceName, drained bool) (map[mesh.ClusterName]bool, time.Duration)
	PreviewDrain(context.Context, mesh.ServiceName) map[mesh.ClusterName]*peerrpc.PreviewDrainResponse
	Record(context.Context, audit.Entry) error
}

// Config configures a Controller.
type Config struct {
	// Dir is the data directory. Keeper may be nil.
	Dir    string
	Keeper store.Keeper
	// Declared drains the cluster whatever is stored. It is the control plane's flag --drain.
	Declared   bool
	Send       func(context.Context, ...mesh.Update) error
	Previewer  Previewer
	Federation Federation
	// Window returns the traffic that proxies have reported.
	Window func(now time.Time, d time.Duration) telemetry.Window
}

// Previewer predicts the effect of a drain from the mesh state and its translation.
type Previewer struct {
	Folded func() world.Folded
	Plan   func() build.Plan
	// Window is that of [Config]. Without it, no denials are seen.
	Window func(now time.Time, d time.Duration) telemetry.Window
}

// Controller owns the drain flag. Use Open.
type Controller struct {
	config Config
	dir    *store.Dir

	mu      sync.Mutex // guards drained, and orders changes
	drained bool
}

// Open sends the stored flag to the mesh state. The leader calls it before it publishes a catalogue.
func Open(ctx context.Context, config Config) (*Controller, error) {
	dir, err := store.OpenKept(filepath.Join(config.Dir, directory), config.Keeper)
	if err != nil {
		return nil, err
	}
	_, err = dir.Read(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("find out whether the cluster is drained: %w", err)
	}
	c := &Controller{config: config, dir: dir, drained: config.Declared || err == nil}
	return c, config.Send(ctx, mesh.SetDrained{Drained: c.drained})
}

// Set drains the cluster or ends the drain. It does nothing if the cluster is already in that state.
func (c *Controller) Set(ctx context.Context, drained bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	trust := c.config.Previewer.Folded().Snapshot().Trust
	switch {
	case drained && trust == nil:
		return errAlone
	case drained == c.drained:
		return nil
	case c.config.Declared:
		return hint.Wrap(hint.Code(errors.New("the control plane's flag --drain keeps this cluster drained"), "drain_declared"),
			"set the Helm value federation.drain=false, or restart the control plane without --drain")
	}
	entry, write := audit.Entry{Action: audit.Undrained}, func() error { return c.dir.Remove(file) }
	if drained {
		entry.Action = audit.Drained
		write = func() error { return c.dir.Write(file, []byte(time.Now().UTC().Format(time.RFC3339)+"\n")) }
	}
	if trust != nil {
		entry.Object = string(trust.Self)
	}
	if err := c.config.Federation.Record(ctx, entry); err != nil {
		return err
	}
	if err := write(); err != nil {
		return fmt.Errorf("store the drain flag: %w", err)
	}
	c.drained = drained
	return c.config.Send(context.WithoutCancel(ctx), mesh.SetDrained{Drained: drained}) // what is stored must take effect
}

// Members returns the drained members in document order.
func Members(s *world.Snapshot) (names []string) {
	if s.Trust == nil {
		return nil
	}
	for _, m := range s.Trust.Members {
		if c := s.Remote.At(m.Name); c != nil && c.Drained || m.Name == s.Trust.Self && s.Drained {
			names = append(names, string(m.Name))
		}
	}
	return names
}

// Checks warns while a member is drained, because a forgotten drain leaves the federation with less capacity.
func Checks(s *world.Snapshot) []health.Check {
	names := Members(s)
	if len(names) == 0 {
		return nil
	}
	return []health.Check{{
		ID: "drain", Status: health.Warn,
		Message: "drained, so used only where no other cluster can serve: " + hint.Several(names, 20),
		Hint:    "when the maintenance is over, run 'isthmus cluster undrain' in the drained cluster, or unset its Helm value federation.drain",
	}}
}
