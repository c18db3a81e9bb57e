//go:build e2e

package replicas

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/test/kit/replicaset"
)

var (
	kills = flag.Int("kills", 100, "replicas that TestSurvivesRandomKills kills")
	seed  = flag.Uint64("seed", 1, "seed for its victims, its pauses and its clients")
)

// registerYAML is an object that holds a value in a label.
const registerYAML = `apiVersion: networking.istio.io/v1
kind: WorkloadGroup
metadata: {name: %s, namespace: history, labels: {value: %s}}
spec: {template: {serviceAccount: default}}
`

var registerNames = []string{"x", "y", "z"}

// clients use the admin API of random replicas, and record what it acknowledges.
type clients struct {
	t       *testing.T
	sockets []string
	start   time.Time

	mu      sync.Mutex // guards the fields below
	history []operation
	tokens  map[string]string // by cluster
	exports []string
	vips    map[string]string // by service
	audit   map[uint64]string // hashes, by sequence number
}

// step is one request, or a few. Its name is unique.
type step func(ctx context.Context, conn *grpc.ClientConn, random *rand.Rand, name string)

// repeat runs a step with random pauses until ctx ends. Like the CLI, it opens a connection each time.
func (c *clients) repeat(ctx context.Context, id int, pause time.Duration, do step) {
	random := rand.New(rand.NewPCG(*seed, uint64(id)))
	for n := 0; backoff.Sleep(ctx, time.Duration(random.Int64N(int64(2*pause)))); n++ {
		conn, err := control.DialAdmin(c.sockets[random.IntN(len(c.sockets))])
		if err != nil {
			c.t.Error(err)
			return
		}
		request, cancel := context.WithTimeout(ctx, 5*time.Second)
		do(request, conn, random, fmt.Sprintf("c%d-%d", id, n))
		cancel()
		_ = conn.Close()
	}
}

func (c *clients) record(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *clients) write(ctx context.Context, conn *grpc.ClientConn, random *rand.Rand, name string) {
	o := operation{object: registerNames[random.IntN(len(registerNames))], value: name, write: true, start: time.Since(c.start)}
	o.unknown = apply(ctx, conn, fmt.Sprintf(registerYAML, o.object, o.value)) != nil
	o.end = time.Since(c.start)
	c.record(func() { c.history = append(c.history, o) })
}

// read gets all registers in one request. A get that fails has no effect, so it is not recorded.
func (c *clients) read(ctx context.Context, conn *grpc.ClientConn) error {
	start := time.Since(c.start)
	response, err := adminrpc.NewConfigClient(conn).Get(ctx, &adminpb.GetRequest{Kind: "WorkloadGroup", Namespace: "history"})
	end := time.Since(c.start)
	if err != nil {
		return err
	}
	values := map[string]string{}
	for _, o := range response.GetObjects() {
		var object struct {
			Metadata struct{ Labels struct{ Value string } }
		}
		if err := json.Unmarshal(o.GetJson(), &object); err != nil {
			c.t.Errorf("decode %s: %v", o.GetJson(), err)
		}
		values[o.GetName()] = object.Metadata.Labels.Value
	}
	c.record(func() {
		for _, name := range registerNames {
			c.history = append(c.history, operation{object: name, value: values[name], start: start, end: end})
		}
	})
	return nil
}

func (c *clients) createToken(ctx context.Context, conn *grpc.ClientConn, _ *rand.Rand, name string) {
	response, err := adminrpc.NewFederationClient(conn).CreateToken(ctx, &adminpb.CreateTokenRequest{Cluster: name, TtlSeconds: 3600})
	if err == nil {
		c.record(func() { c.tokens[name] = response.GetToken() })
	}
}

// grant makes the leader sign a federation document.
func (c *clients) grant(ctx context.Context, conn *grpc.ClientConn, random *rand.Rand, _ string) {
	request := &adminpb.GrantNamespacesRequest{Cluster: "west", Namespaces: []string{"extra"}, TakeBack: random.IntN(2) == 0}
	_, _ = adminrpc.NewFederationClient(conn).GrantNamespaces(ctx, request) // checkConsistent judges the documents
}

func (c *clients) export(ctx context.Context, conn *grpc.ClientConn, _ *rand.Rand, name string) {
	if apply(ctx, conn, exportYAML(name)) == nil {
		c.record(func() { c.exports = append(c.exports, name) })
	}
}

// observe fails the test if a VIP or an audit entry differs from what a replica reported earlier.
func (c *clients) observe(ctx context.Context, conn *grpc.ClientConn) error {
	services, err := adminrpc.NewMeshClient(conn).ListServices(ctx, &adminpb.ListServicesRequest{})
	if err != nil {
		return err
	}
	log, err := adminrpc.NewTrustClient(conn).Audit(ctx, &adminpb.AuditRequest{})
	c.record(func() {
		for _, s := range services.GetServices() {
			remember(c.t, "the VIP of", c.vips, s.GetName(), s.GetVip())
		}
		for _, e := range log.GetItems() {
			remember(c.t, "the hash of audit entry", c.audit, e.GetSeq(), e.GetHash())
		}
	})
	return err
}

func remember[K comparable](t *testing.T, what string, known map[K]string, key K, value string) {
	if value == "" {
		return
	}
	if before, ok := known[key]; ok && before != value {
		t.Errorf("%s %v changed from %s to %s", what, key, before, value)
	}
	known[key] = value
}

// startClients runs the clients until stop is called.
func startClients(t *testing.T, set *replicaset.Set) (c *clients, stop func()) {
	c = &clients{t: t, start: time.Now(), tokens: map[string]string{}, vips: map[string]string{}, audit: map[uint64]string{}}
	for _, r := range set.Replicas {
		c.sockets = append(c.sockets, r.Admin())
	}
	read := func(ctx context.Context, conn *grpc.ClientConn, _ *rand.Rand, _ string) { _ = c.read(ctx, conn) }
	observe := func(ctx context.Context, conn *grpc.ClientConn, _ *rand.Rand, _ string) { _ = c.observe(ctx, conn) }
	const often, seldom = 40 * time.Millisecond, time.Second
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	for id, client := range []struct {
		do    step
		pause time.Duration
	}{{c.write, often}, {c.write, often}, {read, often}, {read, often}, {c.createToken, seldom}, {c.grant, seldom}, {c.export, seldom}, {observe, seldom / 2}} {
		running.Go(func() { c.repeat(ctx, id+1, client.pause, client.do) })
	}
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return c, stop
}

// killAtRandom kills and restarts replicas. A quarter of the kills do not wait for the previous recovery, so they hit
// replicas that are starting or being promoted. It returns how many victims were leading.
func killAtRandom(t *testing.T, set *replicaset.Set) (leaders int) {
	random := rand.New(rand.NewPCG(*seed, 0))
	for range *kills {
		if random.IntN(4) > 0 {
			set.AwaitServing()
		}
		backoff.Sleep(t.Context(), time.Duration(random.Int64N(int64(1500*time.Millisecond)))) // the random point
		victim := set.Replicas[random.IntN(len(set.Replicas))]
		if victim.Leading() {
			leaders++
		}
		if !victim.Running() {
			t.Fatalf("%s has exited by itself", victim.Name)
		}
		victim.Kill()
		victim.Start()
	}
	set.AwaitServing()
	return leaders
}

// TestSurvivesRandomKills checks that nothing that a replica acknowledged is lost. To repeat it with other victims:
//
//	go test ./test/replicas -tags e2e -run RandomKills -v -timeout 30m -seed 2
func TestSurvivesRandomKills(t *testing.T) {
	f := newFederation(t)
	within, outbound, inbound := f.startLoads(faultRate)
	c, stop := startClients(t, f.east.set)
	leaders := killAtRandom(t, f.east.set)
	stop()
	t.Logf("seed %d: %d kills in %v, %d of a leader", *seed, *kills, time.Since(c.start).Round(time.Second), leaders)
	f.checkConsistent("after")
	t.Log(finish(t, within, outbound, inbound))

	conn := dialAdmin(t, f.east.set.Leader())
	check(t, c.read(t.Context(), conn))
	check(t, c.observe(t.Context(), conn))
	c.checkLinearizable()
	c.checkKept(f)
}

func (c *clients) checkLinearizable() {
	counts := map[string]int{}
	for _, o := range c.history {
		switch {
		case o.unknown:
			counts["applies with unknown outcome"]++
		case o.write:
			counts["applies"]++
		default:
			counts["objects read"]++
		}
	}
	if c.t.Logf("history: %v", counts); len(counts) < 3 {
		c.t.Fatal("the history lacks a kind of operation")
	}
	if got := checkHistory(c.history); got != porcupine.Ok {
		c.t.Errorf("the linearizability check of the history returned %s", got)
	}
	if got := checkHistory(withStaleRead(c.history)); got != porcupine.Illegal {
		c.t.Errorf("the linearizability check of a history with a stale read returned %s", got)
	}
}

// checkKept checks the acknowledged exports and join tokens, and the VIPs and audit entries that were seen.
func (c *clients) checkKept(f federation) {
	t := c.t
	t.Logf("%d exports, %d VIPs, %d join tokens, %d audit entries, %d documents", len(c.exports), len(c.vips), len(c.tokens), len(c.audit), f.east.trust().Seq)
	if len(c.exports) == 0 || len(c.tokens) == 0 {
		t.Fatal("no export or no join token was acknowledged")
	}
	for _, member := range []*cluster{f.east, f.west} {
		var list struct{ Items []service }
		member.decode(&list, "service", "list", "-n", namespace)
		for _, name := range c.exports {
			if !slices.ContainsFunc(list.Items, func(s service) bool { return s.Name == name }) {
				t.Errorf("%s lacks the exported service %s", member.name, name)
			}
		}
	}
	if distinct := slices.Compact(slices.Sorted(maps.Values(c.vips))); len(distinct) != len(c.vips) {
		t.Errorf("%d services share %d VIPs: %v", len(c.vips), len(distinct), c.vips)
	}
	log := f.east.audit()
	if len(log) != len(c.audit) {
		t.Errorf("the audit log has %d entries, but replicas have shown %d", len(log), len(c.audit))
	}
	type token struct{ Cluster, State string }
	var tokens struct{ Items []token }
	f.east.decode(&tokens, "cluster", "token", "list")
	names := slices.Sorted(maps.Keys(c.tokens))
	for _, name := range names {
		if !slices.Contains(tokens.Items, token{name, "open"}) {
			t.Errorf("the join token for %s is lost", name)
		}
		if !slices.ContainsFunc(log, func(e auditEntry) bool { return e.Action == "token_created" && e.Object == name }) {
			t.Errorf("the audit log lacks the join token for %s", name)
		}
	}
	newSingle(t, names[0]).join(c.tokens[names[0]])
}
