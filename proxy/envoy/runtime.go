package envoy

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Keys of Envoy's runtime are what can be switched while it runs, without a change of its configuration.

// Switches are the keys of Envoy's runtime that somebody wants to have a value.
type Switches map[string]uint32

// Runtime owns the keys that can be changed: no other part of the agent sets one. Each who wants something says all that it wants; a
// new Envoy knows nothing and is told again.
type Runtime struct {
	changed bell.Bell // rung when wanted changes, and when an Envoy is started

	mu     sync.Mutex // guards wanted
	wanted map[string]Switches
}

// Set replaces what owner wants; nil is nothing. It returns at once.
func (k *Runtime) Set(owner string, values Switches) {
	k.mu.Lock()
	same := maps.Equal(k.wanted[owner], values)
	if !same {
		if k.wanted == nil {
			k.wanted = map[string]Switches{}
		}
		k.wanted[owner] = maps.Clone(values)
	}
	k.mu.Unlock()
	if !same {
		k.changed.Ring()
	}
}

// Merged are the values that give everybody what they want: of a threshold the lowest counts, of anything else the highest.
func (k *Runtime) Merged() Switches {
	k.mu.Lock()
	defer k.mu.Unlock()
	out := Switches{}
	for _, values := range k.wanted {
		for key, value := range values {
			if now, there := out[key]; !there || (value > now) != traffic.IsThreshold(key) {
				out[key] = value
			}
		}
	}
	return out
}

// run keeps Envoy's keys as they are wanted until ctx ends.
func (k *Runtime) run(ctx context.Context, admin *Admin, pid func() int64) error {
	var (
		told    Switches // what the process has
		process int64
	)
	for range k.changed.Watch(ctx) {
		wait := backoff.Backoff{Min: 20 * time.Millisecond, Max: time.Second}
		for {
			now, want := pid(), k.Merged()
			if now != process {
				told, process = Switches{}, now
			}
			query := difference(told, want)
			if now == 0 || query == "" {
				break
			}
			err := admin.Post(ctx, "/runtime_modify?"+query)
			if err == nil {
				told = want
				continue // it may have been another Envoy that answered
			}
			if !wait.Wait(ctx) { // Envoy is only just beginning, or ending
				return ctx.Err()
			}
		}
	}
	return ctx.Err()
}

// SamplingKey has the share of requests that begin a trace, in hundredths of a percent.
const SamplingKey = "tracing.random_sampling"

// spelled writes SamplingKey's value as a fraction, because Envoy reads a plain number there as whole percent.
func spelled(key string, value uint32) string {
	if key == SamplingKey {
		return fmt.Sprintf(`{"numerator":%d,"denominator":"TEN_THOUSAND"}`, value)
	}
	return fmt.Sprint(value)
}

// difference is the query by which Envoy changes its keys from one state to another; a key without a value has its default again.
func difference(from, to Switches) string {
	var changes []string
	for _, key := range slices.Sorted(maps.Keys(to)) {
		if was, there := from[key]; !there || was != to[key] {
			changes = append(changes, url.QueryEscape(key)+"="+url.QueryEscape(spelled(key, to[key])))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(from)) {
		if _, there := to[key]; !there {
			changes = append(changes, url.QueryEscape(key)+"=")
		}
	}
	return strings.Join(changes, "&")
}
