package addresses

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/gateways/resolve"
	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

// The addresses in the first document, and three unused ones. No test opens a socket.
const (
	eastAt, westAt, northAt = "192.0.2.1:1", "192.0.2.2:1", "192.0.2.3:1"
	first, second, third    = "198.51.100.1:1", "198.51.100.2:1", "198.51.100.3:1"
)

// fixture is the cluster east, with a simulated network, authority cluster and store.
type fixture struct {
	*Service
	t       *testing.T
	book    *resolve.Book
	stop    func()
	changed bell.Bell

	mu        sync.Mutex // guards what follows
	doc       *mesh.Trust
	listening map[string]mesh.ClusterName
	dialled   []string
	names     map[string]string
	down      []mesh.ClusterName
	said      gossip.Meta // by west
	authority error       // its response; nil: it accepts
	requests  []string
	files     map[string][]byte
	storeDown bool
}

func simulate(t *testing.T, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{
			t: t, doc: &mesh.Trust{Federation: "mesh.test", Self: "east", Seq: 1}, files: map[string][]byte{}, names: map[string]string{},
			listening: map[string]mesh.ClusterName{eastAt: "east", westAt: "west", northAt: "north"},
		}
		for at, name := range f.listening {
			f.doc.Members = append(f.doc.Members, mesh.Member{Name: name, Gateways: f.gateways(at)})
		}
		f.start()
		defer func() { f.stop() }()
		test(t, f)
	})
}

// start runs a control plane on an empty disk, as a new leader does.
func (f *fixture) start() {
	log := slog.New(slog.DiscardHandler)
	kept, err := store.OpenKept(f.t.TempDir()+"/addresses", f)
	f.must(err)
	cache, err := store.Open(f.t.TempDir() + "/gateways")
	f.must(err)
	table := OpenTable(kept, func() *mesh.Trust { return locked(f, func() *mesh.Trust { return f.doc }) }, log)
	f.book = resolve.Open(resolve.Config{Dir: cache, Trust: table.Trust, Watch: table.Watch, Lookup: f.lookup, Log: log})
	f.Service = New(Config{
		Table: table, Documents: f.changed.Watch, OnLoopback: f.book.OnLoopback, Resolve: f.book.Resolve, Handshake: f.handshake,
		Publish: f.request, Contacts: members.New(members.Config{Streams: f.streams}).Contacts, Redial: func(mesh.ClusterName) {}, Log: log,
		Subscribe: func(mesh.ClusterName) {}, Discarded: func(document.Version) bool { return false },
		Gossip: func() []gossip.Peer {
			return []gossip.Peer{{Name: "west", Said: locked(f, func() gossip.Meta { return f.said })}}
		},
	})
	ctx, cancel := context.WithCancel(f.t.Context())
	var work sync.WaitGroup
	work.Go(func() { _ = f.Run(ctx) })
	work.Go(func() { _ = f.book.Run(ctx) })
	f.stop = func() {
		cancel()
		work.Wait()
	}
	synctest.Wait()
}

func (f *fixture) restart() {
	f.stop()
	f.start()
}

func locked[T any](f *fixture, read func() T) T {
	f.mu.Lock()
	defer f.mu.Unlock()
	return read()
}

func (f *fixture) set(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) gateways(list string) []mesh.Gateway {
	gateways, err := split(list)
	f.must(err)
	return gateways
}

func (f *fixture) lookup(_ context.Context, name string) ([]netip.Addr, error) {
	address, err := netip.ParseAddr(locked(f, func() string { return f.names[name] }))
	return []netip.Addr{address}, err
}

func (f *fixture) handshake(_ context.Context, member mesh.ClusterName, at mesh.Gateway) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.dialled = append(f.dialled, at.Address.String())
	if f.listening[at.Address.String()] != member {
		return errors.New("no response")
	}
	return nil
}

func (f *fixture) request(_ context.Context, gateways []string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requests = append(f.requests, strings.Join(gateways, ","))
	return f.authority
}

func (f *fixture) streams() []streams.PeerStatus {
	f.mu.Lock()
	defer f.mu.Unlock()
	return []streams.PeerStatus{{Cluster: "west", Connected: !slices.Contains(f.down, "west")}, {Cluster: "north", Connected: true}}
}

// listen makes a member respond at these addresses only.
func (f *fixture) listen(name mesh.ClusterName, addresses ...string) {
	f.set(func() {
		for at, who := range f.listening {
			if who == name {
				delete(f.listening, at)
			}
		}
		for _, at := range addresses {
			f.listening[at] = name
		}
	})
}

// list makes a new document, in which a member has these gateways. An empty list evicts it.
func (f *fixture) list(name mesh.ClusterName, list string) {
	f.set(func() {
		doc := *f.doc
		doc.Seq++
		doc.Members = slices.DeleteFunc(slices.Clone(doc.Members), func(m mesh.Member) bool { return m.Name == name })
		if list != "" {
			doc.Members = append(doc.Members, mesh.Member{Name: name, Gateways: f.gateways(list)})
		}
		f.doc = &doc
	})
	f.changed.Ring()
	synctest.Wait()
}

// announcement returns what west sends now if it has this cluster's document.
func (f *fixture) announcement(list string) *peerrpc.AnnounceRequest {
	time.Sleep(time.Millisecond)
	doc := f.table.document()
	r := &peerrpc.AnnounceRequest{Gateways: list, Seq: doc.Seq, SentUnixNano: time.Now().UnixNano()}
	if west, ok := doc.Member("west"); ok {
		r.Listed = join(west.Gateways)
	}
	return r
}

func (f *fixture) announce(list string) {
	f.t.Helper()
	f.must(f.receive("west", f.announcement(list)))
}

// expect checks the addresses that proxies have for a member after the slowest retry.
func (f *fixture) expect(why string, name mesh.ClusterName, want string) {
	f.t.Helper()
	time.Sleep(changeEvery + fastRetry)
	synctest.Wait()
	m, _ := f.book.Trust().Member(name)
	var got []string
	for _, g := range m.Gateways {
		got = append(got, g.Address.String())
	}
	if strings.Join(got, ",") != want {
		f.t.Fatalf("%s: %s is at %v, want %s", why, name, got, want)
	}
}

func (f *fixture) checks() string {
	var ids []string
	for _, c := range f.Checks() {
		ids = append(ids, c.ID)
	}
	return strings.Join(ids, ",")
}

// Files, Keep and Forget implement store.Keeper.
func (f *fixture) Files(string) (map[string][]byte, error) {
	return locked(f, func() map[string][]byte { return f.files }), nil
}

func (f *fixture) Keep(_, name string, data []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.storeDown {
		return errors.New("the store is down")
	}
	f.files[name] = data
	return nil
}

func (f *fixture) Forget(_, name string) error {
	f.set(func() { delete(f.files, name) })
	return nil
}
