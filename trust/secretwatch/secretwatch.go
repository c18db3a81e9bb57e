// Package secretwatch follows single Kubernetes Secrets by name, so that a Role with resourceNames is enough and no other Secret
// is ever received. It uses plain HTTP because the proxy binary, which runs in every pod, does not link client-go.
package secretwatch

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
)

// patience is how many reads in a row may fail without a verdict of the API server before that is reported.
const patience = 3

// Event is the result of reading one Secret. The same result can arrive repeatedly.
type Event struct {
	Name string
	Data map[string][]byte
	// Err wraps fs.ErrNotExist if the Secret does not exist, and fs.ErrPermission if RBAC denies the read.
	Err error
}

// Watcher follows a changing set of Secrets. One goroutine owns it.
type Watcher struct {
	api     API
	events  chan Event
	running map[string]func() // each stops a watch and waits for it
}

// New returns a Watcher that follows no Secret yet.
func New(api API) *Watcher {
	return &Watcher{api: api, events: make(chan Event), running: map[string]func(){}}
}

// Events delivers at least one event for each name that is followed, and none after its removal.
func (w *Watcher) Events() <-chan Event { return w.events }

// Follow replaces the set of Secrets by names, which are sorted. New watches run until ctx ends or they are removed.
func (w *Watcher) Follow(ctx context.Context, names []string) {
	for name, stop := range w.running {
		if _, wanted := slices.BinarySearch(names, name); !wanted {
			stop()
			delete(w.running, name)
		}
	}
	for _, name := range names {
		if w.running[name] != nil {
			continue
		}
		ctx, cancel := context.WithCancel(ctx)
		done := make(chan struct{})
		go func() {
			defer close(done)
			w.follow(ctx, name)
		}()
		w.running[name] = func() { cancel(); <-done }
	}
}

// Close stops all watches and waits for them.
func (w *Watcher) Close() { w.Follow(context.Background(), nil) }

// follow reads a Secret and watches it, and starts over whenever the watch ends. Without permission to watch, it thus polls.
func (w *Watcher) follow(ctx context.Context, name string) {
	emit := func(data map[string][]byte, err error) {
		select {
		case w.events <- Event{Name: name, Data: data, Err: err}:
		case <-ctx.Done():
		}
	}
	wait, failures := backoff.Backoff{Min: 200 * time.Millisecond, Max: 5 * time.Second}, 0
	for {
		found, version, err := w.api.list(ctx, name)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			if failures++; failures >= patience || errors.Is(err, fs.ErrPermission) {
				emit(nil, err)
			}
		default:
			if failures = 0; found == nil {
				emit(nil, fs.ErrNotExist)
			} else {
				emit(found.decoded(name))
			}
			w.api.watch(ctx, name, version, emit)
		}
		if !wait.Wait(ctx) {
			return
		}
	}
}
