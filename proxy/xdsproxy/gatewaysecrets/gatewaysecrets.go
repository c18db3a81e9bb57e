// Package gatewaysecrets reads the Kubernetes Secrets of an ingress or egress gateway with the gateway's own service account.
//
// The control plane names the Secrets and learns their certificates, but not their keys: the agent adds each key pair to the
// configuration on its way to Envoy. Renewals therefore take effect while the control plane is down.
package gatewaysecrets

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/credential"
	"isthmus.dev/isthmus/trust/secretwatch"
	"isthmus.dev/isthmus/trust/store"
)

const (
	// cacheFile holds the last valid credentials, so that a container restart needs neither API server nor control plane.
	cacheFile = "secrets.json"
	// saveDelay combines the writes for Secrets that change together.
	saveDelay = 200 * time.Millisecond
)

// Config of a Store.
type Config struct {
	API   secretwatch.API
	State *store.Dir
	Log   *slog.Logger
}

type states = immutable.Map[string, mesh.SecretState]

// Store follows the Secrets that the control plane names.
type Store struct {
	cfg     Config
	names   chan []string          // from the control plane to Run
	states  atomic.Pointer[states] // written by Run
	changed bell.Bell
}

// New returns a Store with the cached credentials.
func New(cfg Config) *Store {
	s := &Store{cfg: cfg, names: make(chan []string)}
	var cached map[string]*mesh.SecretState
	text, err := cfg.State.Read(cacheFile)
	if err == nil {
		err = json.Unmarshal(text, &cached)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		cfg.Log.Warn("ignoring the cached TLS Secrets", "err", err)
	}
	s.publish(immutable.From(cached))
	return s
}

// Run follows the Secrets until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	watcher := secretwatch.New(s.cfg.API)
	defer watcher.Close()
	watcher.Follow(ctx, slices.Sorted(s.states.Load().Keys()))
	var save <-chan time.Time
	for {
		before := *s.states.Load()
		next := before
		select {
		case <-ctx.Done():
			return ctx.Err()
		case names := <-s.names:
			watcher.Follow(ctx, names)
			next = only(before, names)
		case e := <-watcher.Events():
			next = s.read(before, e)
		case <-save:
			save = nil
			s.save(before)
		}
		if !next.Same(before) {
			if s.publish(next); save == nil {
				save = time.After(saveDelay)
			}
		}
	}
}

// only returns the states of some sorted names.
func only(all states, names []string) states {
	for name := range all.Keys() {
		if _, wanted := slices.BinarySearch(names, name); !wanted {
			all = all.With(nil, name)
		}
	}
	return all
}

// read returns the states after an event.
func (s *Store) read(all states, e secretwatch.Event) states {
	name := mesh.CredentialName{Namespace: s.cfg.API.Namespace, Name: e.Name}
	state := credential.NextState(all.At(e.Name), name, e.Data, e.Err)
	if reflect.DeepEqual(state, all.At(e.Name)) {
		return all
	}
	switch {
	case state.Problem == "":
		s.cfg.Log.Info("loaded a TLS Secret", "secret", name.String())
	case state.Problem != mesh.SecretMissing || state.Credential != nil: // most NAME-cacert Secrets never exist
		s.cfg.Log.Warn("cannot use a TLS Secret", "secret", name.String(), "problem", string(state.Problem), "err", state.Detail)
	}
	return all.With(map[string]*mesh.SecretState{e.Name: state})
}

func (s *Store) publish(next states) {
	s.states.Store(&next)
	s.changed.Ring()
}

func (s *Store) save(all states) {
	cached := map[string]*mesh.SecretState{}
	for name, state := range all.All() {
		if state.Credential != nil {
			cached[name] = state
		}
	}
	text, err := json.Marshal(cached)
	if err == nil {
		err = s.cfg.State.Write(cacheFile, text)
	}
	if err != nil {
		s.cfg.Log.Warn("cannot cache the TLS Secrets", "err", err)
	}
}

// Watch signals each change of a Secret, as bell.Bell.Watch does.
func (s *Store) Watch(ctx context.Context) <-chan struct{} { return s.changed.Watch(ctx) }
