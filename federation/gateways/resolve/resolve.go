// Package resolve finds the addresses of other members' gateways that have DNS names.
//
// Each control plane looks names up for its own cluster, for the answer may depend on who asks. Proxies are given addresses. A name keeps
// the last ones that were found, also over a restart: a name server that fails cuts no cluster off.
package resolve

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

const (
	// every is the pause between two rounds of questions, patience what each question has.
	every, patience = 10 * time.Second, 3 * time.Second
	// atOnce bounds the members that are looked up at a time. The names of one are asked in turn, within every: one whose name server hangs
	// holds up no others.
	atOnce = 32
	// maxAddresses bounds those of one member, whose name server says how many there are, and each proxy has them.
	maxAddresses = 16
	file         = "addresses"
)

// Config of a Book.
type Config struct {
	// Dir keeps what was found.
	Dir *store.Dir
	// Trust has the members as the document names them; nil while alone. Watch gives a value at the start and when it is another.
	Trust func() *mesh.Trust
	Watch func(context.Context) <-chan struct{}
	// Lookup gives the addresses of a name; nil asks the system's name servers, for one IP family: this host's if the name has it.
	Lookup func(ctx context.Context, name string) ([]netip.Addr, error)
	Log    *slog.Logger
}

// Book has the addresses of names. Its methods may be called from any goroutine.
type Book struct {
	config  Config
	changed bell.Bell

	mu     sync.Mutex              // guards below
	found  map[string][]netip.Addr // sorted
	failed map[string]error        // of the latest question
	unkept bool                    // found is not as on disk
	// resolved is what was made of the trust of and of found.
	of, resolved *mesh.Trust
}

// Open reads what was found before; [Book.Run] comes next.
func Open(c Config) *Book {
	if c.Lookup == nil {
		c.Lookup = func(ctx context.Context, name string) ([]netip.Addr, error) {
			return tunnel.LookupGateway(ctx, name+".") // no search domain: others may make names there
		}
	}
	b := &Book{config: c, found: map[string][]netip.Addr{}, failed: map[string]error{}}
	var before map[string][]netip.Addr
	text, err := c.Dir.Read(file)
	if err == nil {
		err = json.Unmarshal(text, &before)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.Log.Warn("ignoring the cached gateway addresses", "err", err)
	}
	for name, addresses := range before {
		b.found[name] = usable(addresses, true)
	}
	return b
}

// Trust is that of the Config, in which each gateway of another member has an address: one with a name is there once for each that was found.
func (b *Book) Trust() *mesh.Trust {
	t := b.config.Trust()
	if t == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if t != b.of {
		b.of, b.resolved = t, resolved(t, b.found)
	}
	return b.resolved
}

// Watch gives a value at the start and whenever a name has other addresses, until ctx ends.
func (b *Book) Watch(ctx context.Context) <-chan struct{} { return b.changed.Watch(ctx) }

// Failed says why names were not found when they were looked up last, and which addresses in the document are ignored.
func (b *Book) Failed() map[string]error {
	t := b.config.Trust()
	b.mu.Lock()
	defer b.mu.Unlock()
	failed := maps.Clone(b.failed)
	if t != nil {
		addIgnored(failed, t, onLoopback(t, b.found))
	}
	return failed
}

// Run looks names up until ctx ends; its error is then nil.
func (b *Book) Run(ctx context.Context) error {
	var last time.Time // when all names were last looked up
	var loopback bool  // whether loopback addresses were usable then
	for documents := b.config.Watch(ctx); ctx.Err() == nil; {
		select {
		case <-documents:
		case <-time.After(time.Until(last.Add(every))):
		}
		all := time.Since(last) >= every
		if t := b.config.Trust(); t != nil {
			now := b.OnLoopback()
			b.round(ctx, t, now, all || now != loopback)
			if loopback = b.OnLoopback(); loopback != now { // this cluster's own name has changed which answers are usable
				b.round(ctx, t, loopback, true)
			}
		}
		if all {
			last = time.Now()
		}
	}
	return nil
}

// round looks up all names, or only those that have no address yet.
func (b *Book) round(ctx context.Context, t *mesh.Trust, allowLoopback, all bool) {
	var asking errgroup.Group
	asking.SetLimit(atOnce)
	wanted := map[string]bool{}
	for _, m := range t.Members {
		var names []string
		for _, g := range m.Gateways {
			if g.Name != "" {
				names, wanted[g.Name] = append(names, g.Name), true
			}
		}
		if len(names) > 0 && (all || slices.ContainsFunc(names, b.unknown)) {
			asking.Go(func() error { b.ask(ctx, names, m.Name == t.Self, allowLoopback); return nil })
		}
	}
	_ = asking.Wait() // failures are noted by name
	if err := b.keep(wanted); err != nil {
		b.config.Log.Warn("cannot cache gateway addresses for the next start", "err", err)
	}
}

func (b *Book) unknown(name string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.found[name] == nil
}

// ask looks up the names of one member. This cluster's own are only needed for [Book.OnLoopback], and may fail.
func (b *Book) ask(ctx context.Context, names []string, own, allowLoopback bool) {
	for _, name := range names {
		within, cancel := context.WithTimeout(ctx, min(patience, every/time.Duration(len(names))))
		addresses, err := b.config.Lookup(within, name)
		cancel()
		if addresses = usable(addresses, own || allowLoopback); err == nil && len(addresses) == 0 {
			err = fmt.Errorf("the name has no usable gateway address: %w", errLocal)
		}
		if err == nil || !own {
			b.note(name, addresses, err)
		}
	}
}

func (b *Book) note(name string, addresses []netip.Addr, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err != nil {
		b.failed[name] = err
		return
	}
	delete(b.failed, name)
	if !slices.Equal(addresses, b.found[name]) {
		b.found[name], b.of, b.unkept = addresses, nil, true
		b.changed.Ring()
	}
}

// keep forgets names that are not wanted, and writes the others if any has changed.
func (b *Book) keep(wanted map[string]bool) error {
	b.mu.Lock()
	maps.DeleteFunc(b.found, func(name string, _ []netip.Addr) bool { return !wanted[name] })
	maps.DeleteFunc(b.failed, func(name string, _ error) bool { return !wanted[name] })
	found, due := maps.Clone(b.found), b.unkept
	b.unkept = false
	b.mu.Unlock()
	if !due {
		return nil
	}
	text, err := json.Marshal(found)
	if err != nil {
		return err
	}
	return b.config.Dir.Write(file, text)
}

// usable are the addresses of an answer that count, sorted: name servers shuffle them.
func usable(answer []netip.Addr, allowLoopback bool) []netip.Addr {
	var out []netip.Addr
	for _, a := range answer {
		if a = a.Unmap(); mesh.IsRemoteAddress(a, allowLoopback) {
			out = append(out, a)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	out = slices.Compact(out)
	return out[:min(len(out), maxAddresses)]
}

// resolved is t with addresses for names, and without addresses that must not be dialled; t itself if that changes nothing.
func resolved(t *mesh.Trust, found map[string][]netip.Addr) *mesh.Trust {
	loopback := onLoopback(t, found)
	named := func(m mesh.Member) bool {
		return m.Name != t.Self && slices.ContainsFunc(m.Gateways, func(g mesh.Gateway) bool { return g.Name != "" || isLocal(g, loopback) })
	}
	if !slices.ContainsFunc(t.Members, named) {
		return t
	}
	out := *t
	out.Members = slices.Clone(t.Members)
	for i, m := range t.Members {
		if named(m) {
			out.Members[i].Gateways = addressed(m.Gateways, found, loopback)
		}
	}
	return &out
}

// addressed are the gateways of one member, each address once.
func addressed(gateways []mesh.Gateway, found map[string][]netip.Addr, allowLoopback bool) (out []mesh.Gateway) {
	for _, g := range gateways {
		addresses := found[g.Name]
		if g.Name == "" {
			addresses = []netip.Addr{g.Address.Addr()}
		}
		for _, a := range usable(addresses, allowLoopback) {
			g.Address = netip.AddrPortFrom(a, g.Address.Port())
			if len(out) < maxAddresses && !slices.ContainsFunc(out, func(o mesh.Gateway) bool { return o.Address == g.Address }) {
				out = append(out, g)
			}
		}
	}
	return out
}
