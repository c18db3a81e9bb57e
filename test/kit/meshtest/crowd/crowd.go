// Package crowd makes a federation large for tests: up to a thousand members of which each publishes a catalogue and tells of the calls to
// its services over real streams, with certificates of its own, and has nothing else. They are in this process, behind one port.
//
// The control plane under test finds them in its federation document, as it finds any other member: it connects to each, verifies what
// that has signed, and asks it for counts (federation/streams, federation/observe). With [Config].Importing they also
// subscribe to it and gossip with it. They never stream with each other.
package crowd

import (
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/federation/observe/stream"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
)

// Namespace has all services of a crowd.
const Namespace = "shop"

// Shared is the service that several members export.
var Shared = mesh.ServiceName{Namespace: Namespace, Name: "shared"}

// regions are those of the members, in turn.
var regions = []string{
	"af-south-1", "ap-east-1", "ap-northeast-1", "ap-northeast-2", "ap-south-1", "ap-southeast-1", "ap-southeast-2", "ca-central-1", "eu-central-1", "eu-north-1",
	"eu-south-1", "eu-west-1", "eu-west-2", "eu-west-3", "me-south-1", "sa-east-1", "us-east-1", "us-east-2", "us-west-1", "us-west-2",
}

// Config says how large a crowd is.
type Config struct {
	// Dir is the data folder of the control plane that is the authority. It does not run while New does.
	Dir string
	// Members of the crowd, beside the authority, and how many services each exports.
	Members, Services int
	// Callers is how many other members call each service.
	Callers int
	// Failing is one in how many pairs of clusters between which calls fail; 0: none.
	Failing int
	// Importing makes every member import from the authority.
	Importing bool
	// Sharing is how many members also export the service Shared.
	Sharing int
}

// Crowd is the members. Its methods must not be called concurrently.
type Crowd struct {
	config    Config
	members   []*member
	trust     *mesh.Trust
	verifier  *anchor.Verifier
	chooses   *rand.Rand
	address   netip.AddrPort // of the port
	dir       string
	dials     *semaphore.Weighted
	documents documents
	// group runs the members until ctx ends.
	group *errgroup.Group
	ctx   context.Context

	mu        sync.Mutex         // guards the maps
	of        map[string]*member // by the server name under which it is reached
	gossipers map[mesh.ClusterName]*gossip.List
}

// member is one of them.
type member struct {
	name        mesh.ClusterName
	trust       *mesh.Trust // as of its start
	held        atomic.Pointer[document.Sealed]
	issuer      *ca.Issuer
	certificate *tls.Certificate
	signer      catalog.Signer
	served      *observe.Tally
	publisher   *streams.Publisher
	subscriber  *streams.Subscriber // nil unless it imports
	exporter    *stream.Exporter
	view        catalog.View
}

// handshakes are begun each second. Members have machines of their own; here a thousand at once would take so long that all are given up.
const handshakes = 60

// dialsAtOnce limits the handshakes in the other direction.
const dialsAtOnce = 4

// New admits the members and runs them until the test ends. The control plane may be started then.
func New(t testing.TB, config Config) *Crowd {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := &Crowd{
		config: config, address: netip.MustParseAddrPort(listener.Addr().String()), dir: t.TempDir(),
		of: map[string]*member{}, gossipers: map[mesh.ClusterName]*gossip.List{}, dials: semaphore.NewWeighted(dialsAtOnce),
		chooses: rand.New(rand.NewPCG(1, 2)), // the same crowd each time
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	c.group, c.ctx = errgroup.WithContext(ctx)
	server := c.newServer()
	t.Cleanup(func() {
		cancel()
		server.Stop()
		if err := c.group.Wait(); err != nil && !errors.Is(err, context.Canceled) {
			t.Errorf("the crowd ended: %v", err)
		}
	})
	if err := c.admit(t.Context()); err != nil {
		t.Fatal(err, listener.Close())
	}
	c.group.Go(func() error { return server.Serve(listener) })
	return c
}

func nameOf(i int) mesh.ClusterName { return mesh.ClusterName(fmt.Sprintf("c%03d", i+1)) }

// admit has the authority admit all of them, as it does when they ask for it, and starts them.
func (c *Crowd) admit(ctx context.Context) error {
	authority, err := membership.Open(membership.Config{Dir: c.config.Dir})
	if err != nil {
		return err
	}
	var issuers []*ca.Issuer
	for i := range c.config.Members {
		key, err := ca.NewKey()
		if err != nil {
			return err
		}
		admitted, err := authority.Authority().Admit(ctx, join.Admission{
			Cluster: nameOf(i), Region: regions[i%len(regions)], Namespaces: []string{Namespace},
			Gateways: []mesh.Gateway{{Address: c.address}}, Key: key.Public(),
		})
		if err != nil {
			return err
		}
		issuers = append(issuers, &ca.Issuer{Certificate: admitted.Chain[0], Chain: admitted.Chain[:1], Signer: key})
	}
	current := authority.Roster().Current()
	if err := c.forget(current.Version); err != nil {
		return err
	}
	c.trust = authority.Trust()
	if c.verifier, err = anchor.NewVerifier(c.trust.AnchorPEM, nil); err != nil {
		return err
	}
	for _, issuer := range issuers {
		if err := c.add(issuer, *c.trust, current); err != nil {
			return err
		}
	}
	return nil
}

// Join adds one member through the running authority. token returns a join token for a name.
func (c *Crowd) Join(ctx context.Context, token func(mesh.ClusterName) string) error {
	key, err := ca.NewKey()
	if err != nil {
		return err
	}
	name := nameOf(len(c.members))
	joined, err := join.Join(ctx, join.Config{
		Token: token(name), Region: regions[0], Gateways: []string{c.address.String()},
		Key: func() (crypto.Signer, error) { return key, nil },
	})
	if err != nil {
		return err
	}
	current := joined.Documents[len(joined.Documents)-1]
	issuer := &ca.Issuer{Certificate: joined.Chain[0], Chain: joined.Chain[:1], Signer: key}
	return c.add(issuer, *current.Trust(name, c.trust.AnchorPEM), current)
}

// forget leaves the authority with its last document alone, as it is after years: a start verifies all of them.
func (c *Crowd) forget(last document.Version) error {
	files, err := filepath.Glob(filepath.Join(c.config.Dir, "federation", "documents", "*.document"))
	if err != nil {
		return err
	}
	for _, f := range files {
		if !strings.HasSuffix(f, fmt.Sprintf("%020d-%020d.document", last.Term, last.Seq)) {
			err = errors.Join(err, os.Remove(f))
		}
	}
	return err
}

// add starts the next member.
func (c *Crowd) add(issuer *ca.Issuer, trust mesh.Trust, current *document.Sealed) (err error) {
	m := &member{name: nameOf(len(c.members)), issuer: issuer, trust: &trust}
	trust.Self = m.name
	m.held.Store(current)
	if m.certificate, err = m.leaf(mesh.PathFederation, ca.UsageBoth); err != nil {
		return err
	}
	verifier := c.verifier
	if _, known := c.trust.Member(m.name); !known { // a publisher verifies its own catalogue
		pem, err := anchor.Make(current.Trusted(), current.Hosts(), time.Now())
		if err != nil {
			return err
		}
		if verifier, err = anchor.NewVerifier(pem, nil); err != nil {
			return err
		}
	}
	if err := m.start(filepath.Join(c.dir, string(m.name)), c, verifier); err != nil {
		return err
	}
	c.group.Go(func() error { return m.exporter.Run(c.ctx) })
	c.members = append(c.members, m)
	c.mu.Lock()
	c.of[mesh.FederationSNI(m.name, trust.Federation)] = m
	c.mu.Unlock()
	if !c.config.Importing {
		return nil
	}
	return c.subscribe(m)
}

// leaf is a new certificate of a member, with what is above it.
func (m *member) leaf(path string, usage []x509.ExtKeyUsage) (*tls.Certificate, error) {
	key, err := ca.NewKey()
	if err != nil {
		return nil, err
	}
	leaf, err := m.issuer.NewLeaf(ca.Leaf{ID: mesh.SPIFFEID{TrustDomain: mesh.TrustDomainOf(m.name, m.trust.Federation), Path: path}, Key: key.Public(), Usage: usage, Life: 12 * time.Hour}, time.Now())
	if err != nil {
		return nil, err
	}
	return &tls.Certificate{Certificate: [][]byte{leaf.Raw, m.issuer.Certificate.Raw}, PrivateKey: key, Leaf: leaf}, nil
}

// start makes both ends of a member that others speak to, and publishes its services.
func (m *member) start(dir string, c *Crowd, verifier *anchor.Verifier) (err error) {
	signer, err := m.leaf(mesh.PathCatalog, ca.UsageSigning)
	if err != nil {
		return err
	}
	m.signer = catalog.Signer{Key: signer.PrivateKey.(crypto.Signer), Chain: signer.Certificate}
	m.publisher, err = streams.NewPublisher(streams.PublisherConfig{
		Dir: dir, Trust: func() *mesh.Trust { return m.trust }, Verifier: func() *anchor.Verifier { return verifier },
		Signer:     func() (catalog.Signer, error) { return m.signer, nil },
		Document:   m.document,
		ChainAfter: func(streams.DocumentVersion, [][32]byte) []*documentpb.Signed { return nil },
	})
	if err != nil {
		return err
	}
	if err := m.publisher.Load(); err != nil {
		return err
	}
	m.view = c.services(m)
	if err := m.publisher.Publish(catalog.From(m.view)); err != nil {
		return err
	}
	m.served = observe.NewTally(time.Now())
	names := observe.NamesOf(m.publisher.Published().Names())
	self, _ := m.trust.Member(m.name)
	m.exporter = stream.NewExporter(stream.ExporterConfig{
		Tally: m.served,
		Exporter: func() *observe.Exporter {
			return &observe.Exporter{Self: self, Services: m.view.Services, Catalogue: names, Observers: []*mesh.Observers{
				{Clusters: []mesh.ClusterName{c.trust.Self}, Namespaces: []string{"*"}, Callers: true},
			}}
		},
		Pulse:  func() *observe.Pulse { return &observe.Pulse{At: time.Now()} },
		Member: func(other mesh.ClusterName) bool { return other == c.trust.Self },
	})
	return nil
}

// services are those of a member: two pods each, of which one in fifty is not ready.
func (c *Crowd) services(m *member) catalog.View {
	v := catalog.View{Trust: m.trust}
	services, standing := map[mesh.ServiceName]*mesh.Service{}, map[mesh.ServiceName]*mesh.Backends{}
	var names []mesh.ServiceName
	for i := range c.config.Services {
		names = append(names, ServiceOf(m.name, i))
	}
	if len(c.members) < c.config.Sharing {
		names = append(names, Shared)
	}
	for _, name := range names {
		services[name] = &mesh.Service{Name: name, Ports: []mesh.Port{{Name: "http", Number: 80, TargetPort: 8080, Protocol: mesh.HTTP}}, Export: &mesh.Export{}}
		healthy := uint32(1)
		if c.chooses.IntN(50) == 0 {
			healthy = 0
		}
		standing[name] = &mesh.Backends{Service: name, Accounts: []string{Namespace + "/default"}, Served: true, Slots: []mesh.SlotPods{
			{Slot: mesh.Slot{Zone: "a", Healthy: 1, Total: 1}}, {Slot: mesh.Slot{Index: 1, Zone: "b", Healthy: healthy, Total: 1}},
		}}
	}
	v.Services, v.Backends = immutable.From(services), immutable.From(standing)
	return v
}

// ServiceOf is the name of the service of that number in a member.
func ServiceOf(member mesh.ClusterName, number int) mesh.ServiceName {
	return mesh.ServiceName{Namespace: Namespace, Name: fmt.Sprintf("%s-%s", words[number%len(words)], member) + suffix(number/len(words))}
}

func suffix(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("-%d", n)
}

var words = []string{"cart", "checkout", "inventory", "orders", "payments", "pricing", "ratings", "reviews", "search", "shipping"}

// Call has every service called for so long by as many other members as the configuration says, each the same ones each time.
func (c *Crowd) Call(now time.Time, during time.Duration) {
	for at, m := range c.members {
		for i := range c.config.Services {
			name := ServiceOf(m.name, i)
			for k := range c.config.Callers {
				from := (at*7 + k*k*31 + i*(k+1)) % len(c.members)
				s := traffic.Series{
					Reporter: traffic.Destination, Source: traffic.Party{Cluster: c.members[from].name}, Destination: traffic.Party{Cluster: m.name, Namespace: Namespace, Workload: name.Name},
					Service: name.ClusterSetHost(), Protocol: mesh.HTTP, Code: 200,
				}
				n := uint64(float64(1+(at*13+i*5+k*3)%40) * during.Seconds())
				if c.config.Failing > 0 && (at*31+from)%c.config.Failing == 0 {
					s.Code = 503
				}
				counts := traffic.Counts{Requests: n}
				counts.Buckets[2+k%4] = n
				m.served.Add(now, &s, &counts)
			}
		}
	}
}

// Members are their names.
func (c *Crowd) Members() (names []mesh.ClusterName) {
	for _, m := range c.members {
		names = append(names, m.name)
	}
	slices.Sort(names)
	return names
}
