// Package jwks fetches the public keys of those who sign tokens, so that no proxy has to: they get them with their configuration.
//
// schedule.go decides when which issuer is asked and what its answer changes; it reads no clock. fetch.go asks, within bounds. The
// [Keeper] ties them, and keeps on disk what it got: an issuer that is away costs nothing but new keys, over restarts too.
package jwks

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/trust/store"
)

// Config of a Keeper.
type Config struct {
	// Dir keeps the keys that were fetched.
	Dir *store.Dir
	// Snapshot, Watch and Send are those of [world.Owner].
	Snapshot func() *world.Snapshot
	Watch    func(context.Context) <-chan struct{}
	Send     func(context.Context, ...mesh.Update) error
	// Refused tells from which addresses nothing is fetched, see [Refused].
	Refused func(netip.Addr) bool
	// ClusterDNS is set where the system's DNS resolves the cluster's services, as in a pod. Services that are not in the mesh are
	// then reached by it.
	ClusterDNS bool
	// Roots are who may certify servers; nil: those of the system.
	Roots  *x509.CertPool
	Logger *slog.Logger
}

// Keeper has the keys of all issuers that objects name.
type Keeper struct {
	config  Config
	fetcher fetcher
}

// New makes a keeper.
func New(c Config) *Keeper {
	return &Keeper{config: c, fetcher: newFetcher(c.Refused, c.Roots).with(services{c.Snapshot, c.ClusterDNS})}
}

type answer struct{ at, keys, problem string }

// kept is a file of one source.
type kept struct {
	At   string `json:"at"`
	Keys string `json:"keys"`
}

// Run tells what is on disk, then asks issuers until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	sources := schedule{}
	var first []mesh.Update
	for _, had := range k.load() {
		sources[had.At] = &source{told: mesh.Keys{Set: had.Keys}}
		first = append(first, mesh.SetKeys{At: had.At, Keys: &mesh.Keys{Set: had.Keys}})
	}
	if err := k.config.Send(ctx, append(first, mesh.Synced{Source: mesh.SourceKeys})...); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	changes, answers := k.config.Watch(ctx), make(chan answer)
	timer := time.NewTimer(0)
	defer timer.Stop()
	var seen immutable.Map[string, rule.Gate]
	looked, waiting := false, 0
	defer func() {
		cancel()
		for ; waiting > 0; waiting-- {
			<-answers
		}
	}()
	for {
		if s := k.config.Snapshot(); s.Ready && (!looked || !s.Access.Same(seen)) {
			seen, looked = s.Access, true
			if err := k.reschedule(ctx, sources, s); err != nil {
				return err
			}
		}
		if looked {
			ask, next := sources.due(time.Now())
			for _, at := range ask {
				waiting++
				go func(timeout time.Duration) {
					keys, problem := k.fetcher.fetch(ctx, at, timeout)
					answers <- answer{at, keys, problem}
				}(sources[at].timeout)
			}
			timer.Reset(time.Until(next))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changes:
		case <-timer.C:
		case a := <-answers:
			waiting--
			if err := k.take(ctx, sources, a); err != nil {
				return err
			}
		}
	}
}

// take writes new keys down, then tells them.
func (k *Keeper) take(ctx context.Context, sources schedule, a answer) error {
	told, changed := sources.answered(a.at, a.keys, a.problem, time.Now())
	if !changed || ctx.Err() != nil {
		return nil
	}
	if a.problem != "" {
		k.config.Logger.Warn("cannot fetch the JWKS of a JWT issuer", "at", a.at, "err", a.problem)
	} else if raw, err := json.Marshal(kept{a.at, a.keys}); err == nil {
		if err := k.config.Dir.Write(file(a.at), raw); err != nil {
			k.config.Logger.Warn("cannot store the JWKS of a JWT issuer for use after a control plane restart", "at", a.at, "err", err)
		}
	}
	return k.config.Send(ctx, mesh.SetKeys{At: a.at, Keys: &told})
}

// reschedule makes the sources those that a snapshot's objects name. It withdraws the keys of all other addresses, and reports those
// that are beyond their namespace's share.
func (k *Keeper) reschedule(ctx context.Context, sources schedule, s *world.Snapshot) error {
	gone, over := sources.share(requests(s))
	for _, at := range gone {
		_ = k.config.Dir.Remove(file(at)) // or it is there at the next start, when nobody wants it either
	}
	var updates []mesh.Update
	for at, keys := range s.Keys.All() {
		if _, stillOver := slices.BinarySearch(over, at); !stillOver && (sources[at] == nil || keys.Problem == overShare) {
			updates = append(updates, mesh.SetKeys{At: at})
		}
	}
	for _, at := range over {
		updates = append(updates, mesh.SetKeys{At: at, Keys: &mesh.Keys{Problem: overShare}})
	}
	if len(updates) == 0 {
		return nil
	}
	return k.config.Send(ctx, updates...)
}

// file is where the keys of a source are kept.
func file(at string) string {
	sum := sha256.Sum256([]byte(at))
	return hex.EncodeToString(sum[:]) + ".json"
}

// load gives what was kept; a file that cannot be read is as good as none.
func (k *Keeper) load() []kept {
	names, _ := k.config.Dir.List()
	var out []kept
	for _, name := range names[:min(len(names), MostSources)] {
		var one kept
		if raw, err := k.config.Dir.Read(name); err == nil && json.Unmarshal(raw, &one) == nil && file(one.At) == name {
			out = append(out, one)
		}
	}
	return out
}
