package dashboard

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/untrusted"
)

const (
	// readEvery is how often a page that somebody looks at is read anew: proxies tell as often.
	readEvery = 2 * time.Second
	// readShare is how much longer than reading all that is open the time between two readings is, up to readSeldom: pages of a large
	// federation take long, and what its clusters tell of themselves comes less often, too.
	readShare, readSeldom = 50, 30 * time.Second
	// mostAsked pages are remembered of those that nobody follows.
	mostAsked = 64
	// readLate is how long a control plane may take for one.
	readLate = 10 * time.Second
	// stillThere is how often something is sent while nothing changes, so that a browser notices a server that has gone.
	stillThere = 15 * time.Second
)

// seldom are pages for which the control plane asks all other clusters, and those of values that are noted no more often.
var seldom = map[string]time.Duration{"routes": 10 * time.Second, "charts": 10 * time.Second, serviceChangesPage: 10 * time.Second}

// feeds ask the control plane for what somebody looks at: once for all who look at the same, and not at all when nobody does.
type feeds struct {
	clients func(at time.Time) clients
	log     *slog.Logger // may be nil
	changed bell.Bell    // rung when any page has been read
	written bell.Bell    // rung when somebody here has changed what pages show

	mu    sync.Mutex // guards what follows, and in each feed what it says
	open  map[ask]*feed
	asked map[ask]*feed // pages that nobody follows, and somebody asks for again and again
}

// feed is the data of one page.
type feed struct {
	followers int           // guarded by feeds.mu
	takes     time.Duration // to read it; guarded by feeds.mu
	stop      context.CancelFunc

	mu   sync.Mutex // guards now and read
	now  event
	read time.Time // when that was
}

// event is what a page is told: its data, or why there is none. The zero value is that nothing is known yet.
type event struct {
	text  []byte       // JSON in one line
	err   error        // text says it to the page
	id    string       // another one for another text, or of another page
	parts func() parts // of text, taken apart once for all
}

// worked reports whether the control plane has spent the time of the reading on it, as it has if the page took too long.
func (e event) worked() bool { return e.err == nil || status.Code(e.err) == codes.DeadlineExceeded }

func newFeeds(c func(at time.Time) clients) *feeds {
	return &feeds{clients: c, open: map[ask]*feed{}, asked: map[ask]*feed{}}
}

// read gives the present data of a page.
func (f *feeds) read(ctx context.Context, a ask) (_ []byte, err error) {
	defer untrusted.Guard(f.log, "page "+a.page, "", &err) // net/http does not recover the goroutine of a followed page
	ctx, cancel := context.WithTimeout(ctx, readLate)
	defer cancel()
	c := f.clients(a.then()).within(a.scope)
	c.writes = c.writes && !a.readOnly
	data, err := pages[a.page](ctx, c, a)
	if err != nil {
		return nil, err
	}
	return json.Marshal(data)
}

// present gives what a page shows now. While somebody follows it, that is what they were told last; else it is read anew if that is not too
// much: a browser with many tabs has no streams for all of them, and the others ask.
func (f *feeds) present(ctx context.Context, a ask) ([]byte, error) {
	begun := time.Now()
	f.mu.Lock()
	often := f.rest(begun)
	one := f.open[a]
	followed := one != nil
	if !followed {
		one = f.asked[a]
	}
	if one == nil {
		one = &feed{read: begun}
		if len(f.asked) < mostAsked {
			f.asked[a] = one
		}
	}
	f.mu.Unlock()
	now, read := one.present()
	stale := (a.at == 0 || now.err != nil) && begun.Sub(read) >= often
	if now.text == nil || !followed && (stale || !now.worked()) {
		now = f.renew(ctx, a, one)
	}
	return now.text, now.err
}

// follow gives what there is for each page, by its place in asks, and then what is new, until ctx ends. Who is slow gets the newest.
// Had are the IDs of events that need not be told again. A place of -1 says that there was nothing new for a while.
func (f *feeds) follow(ctx context.Context, asks []ask, had []string) iter.Seq2[int, event] {
	return func(yield func(int, event) bool) {
		all := make([]*feed, len(asks))
		for i, a := range asks {
			all[i] = f.enter(a)
			defer f.leave(a, all[i])
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		changed := f.changed.Watch(ctx)
		still := time.NewTicker(stillThere)
		defer still.Stop()
		last := make([]string, len(asks)) // IDs
		for {
			select {
			case <-ctx.Done():
				return
			case <-changed:
			case <-still.C:
				if !yield(-1, event{}) {
					return
				}
			}
			for i, one := range all {
				now, _ := one.present()
				if now.id == last[i] {
					continue
				}
				known := last[i] == "" && slices.Contains(had, now.id)
				if last[i] = now.id; !known && !yield(i, now) {
					return
				}
			}
		}
	}
}

func (one *feed) present() (now event, read time.Time) {
	one.mu.Lock()
	defer one.mu.Unlock()
	return one.now, one.read
}

func (f *feeds) enter(a ask) *feed {
	f.mu.Lock()
	defer f.mu.Unlock()
	one := f.open[a]
	if one == nil {
		ctx, stop := context.WithCancel(context.Background())
		one = &feed{stop: stop}
		f.open[a] = one
		go f.run(ctx, a, one) // ends when the last follower leaves
	}
	one.followers++
	return one
}

func (f *feeds) leave(a ask, one *feed) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if one.followers--; one.followers == 0 {
		one.stop()
		delete(f.open, a)
	}
}

// run reads a page again and again; of the past once, for that stays as it was.
func (f *feeds) run(ctx context.Context, a ask, one *feed) {
	written := f.written.Watch(ctx) // which is at once, too
	for next := time.Now(); ; {
		select {
		case _, there := <-written:
			if !there {
				return
			}
		case <-time.After(time.Until(next)):
		}
		begun := time.Now()
		now := f.renew(ctx, a, one)
		f.changed.Ring()
		if now.err == nil && a.at != 0 {
			return
		}
		f.mu.Lock()
		next = begun.Add(max(cmp.Or(seldom[a.page], readEvery), f.rest(begun)))
		f.mu.Unlock()
	}
}

// anew has all pages read again now.
func (f *feeds) anew() {
	f.mu.Lock()
	clear(f.asked)
	f.mu.Unlock()
	f.written.Ring()
}

// renew reads a page, and notes what that takes.
func (f *feeds) renew(ctx context.Context, a ask, one *feed) event {
	begun := time.Now()
	text, err := f.read(ctx, a)
	now, took := newEvent(a, text, err), time.Since(begun)
	one.mu.Lock()
	one.now, one.read = now, begun
	one.mu.Unlock()
	if now.worked() {
		f.mu.Lock()
		one.takes = min(took, 2*max(one.takes, time.Millisecond)) // waiting once, as for other clusters, is no work
		f.mu.Unlock()
	}
	return now
}

// rest is the time between two readings of a page, for what all of them take. Pages that nobody asks for any more are forgotten.
func (f *feeds) rest(now time.Time) time.Duration {
	maps.DeleteFunc(f.asked, func(_ ask, one *feed) bool { _, read := one.present(); return now.Sub(read) > readSeldom })
	var all time.Duration
	for _, pages := range []map[ask]*feed{f.open, f.asked} {
		for a, one := range pages {
			// The past is read once. Changes always wait for other clusters, which must not slow the other pages.
			if a.at == 0 && a.page != serviceChangesPage && a.page != "changes" {
				all += one.takes
			}
		}
	}
	return min(readShare*all, readSeldom)
}

// newEvent tells a page its data, or why there is none.
func newEvent(a ask, text []byte, err error) event {
	if err != nil {
		text, _ = json.Marshal(map[string]string{ // strings can always be written
			"code":    cmp.Or(hint.CodeOf(err), strings.ToLower(status.Code(err).String())),
			"message": status.Convert(rpcerror.Status(err)).Message(), "hint": hint.Of(err),
		})
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%#v %t %s", a, err != nil, text))
	return event{text, err, hex.EncodeToString(sum[:8]), sync.OnceValue(func() parts { return partsOf(text) })}
}
