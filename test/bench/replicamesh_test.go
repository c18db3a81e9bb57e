package bench

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/discovery/etcd"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/test/kit/replicaset"
	"isthmus.dev/isthmus/test/kit/simsidecar"
)

var replicaFleet = flag.Int("replica-proxies", 3000, "sidecars in the benchmarks of replicas; at least 120")

const (
	replicaCluster = "bench"
	// podsPerService makes the number of services follow from the number of sidecars.
	podsPerService = 10
	// changeEvery is the interval between two changes of a pod's readiness.
	changeEvery = 500 * time.Millisecond
)

// sharedService has one endpoint without a sidecar. Every sidecar loads it.
var sharedService = mesh.ServiceName{Namespace: "ns0", Name: "shared"}

// replicatedMesh is a cluster in which every pod has a simulated sidecar, and whose control plane has three replicas.
type replicatedMesh struct {
	*replicaset.Set
	b          *testing.B
	size       size
	registry   *etcd.Store
	identities []*simsidecar.Identity // by service, then by pod
	moves      int                    // of the shared endpoint

	sidecars []*simsidecar.Sidecar
	cancel   context.CancelFunc // ends running
	running  sync.WaitGroup
}

// newReplicatedMesh creates a federation, fills the registry and issues the sidecars' certificates. No replica runs afterwards.
func newReplicatedMesh(b *testing.B, proxies int) *replicatedMesh {
	b.Helper()
	m := &replicatedMesh{b: b, size: size{proxies / podsPerService, podsPerService}, cancel: func() {}}
	if m.size.services <= usedHosts+1 {
		b.Fatalf("%d sidecars make only %d services, and each uses %d others", proxies, m.size.services, usedHosts)
	}
	m.Set = replicaset.New(b, replicaset.Config{Args: []string{"--agent-return", "1h", "--allow-tap"}})
	for range 3 {
		m.Add(replicaset.Loopback())
	}
	b.Cleanup(m.disconnect)
	leader := m.start(1)[0]
	admin := meshtest.Attach(b, replicaCluster, leader.Run)
	admin.Found()
	client, err := etcd.External(b.Context(), etcd.ExternalConfig{Endpoints: m.Etcd.Endpoints, Cert: m.Etcd.Cert, Key: m.Etcd.Key, CA: m.Etcd.CA})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = client.Close() })
	m.registry = etcd.NewStore(client)
	const etcdMaxTxnOps = 128
	service := size{services: 1}.objects(func(int) mesh.ServiceName { return sharedService }, false)
	commit(b, m.registry, append(m.size.ops(), service...), etcdMaxTxnOps/4)
	m.moveSharedEndpoint()
	m.issueCertificates(admin, m.address(leader))
	leader.Stop()
	return m
}

func (m *replicatedMesh) issueCertificates(admin *meshtest.Cluster, leader transport.Address) {
	m.b.Helper()
	m.identities = make([]*simsidecar.Identity, m.size.services*m.size.pods)
	group, ctx := errgroup.WithContext(m.b.Context())
	group.SetLimit(32)
	for i := range m.identities {
		group.Go(func() error {
			pod := podAt(i/m.size.pods, i%m.size.pods)
			response, err := admin.Mesh().RegisterWorkload(ctx, &adminpb.RegisterWorkloadRequest{Namespace: pod.Namespace, Name: pod.Name, TokenOnly: true})
			if err == nil {
				m.identities[i], err = simsidecar.Redeem(ctx, leader, response.GetToken())
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		m.b.Fatal(err)
	}
}

// moveSharedEndpoint gives the shared service's endpoint a new address, directly in the registry.
func (m *replicatedMesh) moveSharedEndpoint() {
	m.b.Helper()
	m.moves++
	commit(m.b, m.registry, []config.Change{{
		Name: mesh.ObjectName{Kind: "WorkloadEntry", Namespace: sharedService.Namespace, Name: "shared-0"}, Expect: config.AnyVersion,
		JSON: fmt.Appendf(nil, `{"apiVersion":"networking.istio.io/v1","kind":"WorkloadEntry","metadata":{"name":"shared-0","namespace":%q},`+
			`"spec":{"address":"10.200.0.%d","labels":{"app":%q}}}`, sharedService.Namespace, m.moves, sharedService.Name),
	}}, 1)
}

func (m *replicatedMesh) address(replicas ...*replicaset.Replica) transport.Address {
	m.b.Helper()
	address, err := transport.Parse(replicaset.Addresses(replicas...))
	if err != nil {
		m.b.Fatal(err)
	}
	return address
}

// start starts the first n replicas, and returns them when they are idle. The first one leads.
func (m *replicatedMesh) start(n int) []*replicaset.Replica {
	m.b.Helper()
	ctx, cancel := within(m.b)
	defer cancel()
	for _, r := range m.Replicas[:n] {
		r.Start()
		m.awaitServing(r)
		m.Leader()
	}
	for _, r := range m.Replicas[:n] {
		quiet(m.b, ctx, r.PID())
	}
	return m.Replicas[:n]
}

func (m *replicatedMesh) awaitServing(r *replicaset.Replica) {
	m.b.Helper()
	replicaset.Eventually(m.b, func() error {
		if !r.Running() {
			m.b.Fatalf("%s has exited", r.Name)
		}
		if !r.Serving() {
			return fmt.Errorf("%s does not accept proxies", r.Name)
		}
		return nil
	})
}

// stop disconnects the sidecars and stops the replicas, the leader last.
func (m *replicatedMesh) stop() {
	m.b.Helper()
	m.disconnect()
	for _, r := range slices.Backward(m.Replicas) {
		if r.Running() {
			r.Stop()
		}
	}
}

// peer describes the workload of service i, for requests to service to.
func (m *replicatedMesh) peer(i, to int) simsidecar.Peer {
	name := serviceAt(i % m.size.services)
	id := mesh.WorkloadID(mesh.TrustDomainOf(replicaCluster, meshtest.Federation), name.Namespace, "default")
	return simsidecar.Peer{Service: serviceAt(to % m.size.services).LocalHost(), Party: traffic.Party{
		Cluster: replicaCluster, Namespace: name.Namespace, Workload: name.Name, App: name.Name, Version: "latest", Principal: strings.TrimPrefix(id.String(), "spiffe://"),
	}}
}

// connect starts all sidecars at once, with the addresses of all replicas. Each calls the ten services after its own.
// It returns the seconds that each took to get its configuration, once all are connected.
func (m *replicatedMesh) connect() (seconds []float64) {
	m.b.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	m.sidecars, m.cancel = nil, cancel
	for i, id := range m.identities {
		own := i / m.size.pods
		c := simsidecar.Config{ControlPlane: m.address(m.Replicas...), Identity: id, Watched: sharedService.LocalHost()}
		for k := 1; k <= usedHosts; k++ {
			server := m.peer(own+k, own+k)
			c.Hosts, c.Servers, c.Clients = append(c.Hosts, server.Service), append(c.Servers, server), append(c.Clients, m.peer(own+m.size.services-k, own))
		}
		c.Hosts = append(c.Hosts, c.Watched)
		m.sidecars = append(m.sidecars, simsidecar.New(c))
	}
	start := time.Now()
	for _, s := range m.sidecars {
		m.running.Go(func() { s.Run(ctx) })
	}
	for _, s := range m.await("are not configured", func(_ int, s simsidecar.Status) bool { return !s.Configured.IsZero() && s.Reports > 0 }) {
		seconds = append(seconds, s.Configured.Sub(start).Seconds())
	}
	return seconds
}

func (m *replicatedMesh) disconnect() {
	m.cancel()
	m.running.Wait()
}

func (m *replicatedMesh) statuses() []simsidecar.Status {
	all := make([]simsidecar.Status, len(m.sidecars))
	for i, s := range m.sidecars {
		all[i] = s.Status()
	}
	return all
}

// await returns the sidecars' statuses when ok holds for all.
func (m *replicatedMesh) await(otherwise string, ok func(i int, s simsidecar.Status) bool) (all []simsidecar.Status) {
	m.b.Helper()
	replicaset.Eventually(m.b, func() error {
		all = m.statuses()
		for i, s := range all {
			if !ok(i, s) {
				return fmt.Errorf("sidecars %s, such as number %d: %+v", otherwise, i, s)
			}
		}
		return nil
	})
	return all
}

// served returns how many xDS streams each replica has.
func (m *replicatedMesh) served() []int {
	streams := map[string]int{}
	for _, s := range m.statuses() {
		streams[s.Replica]++
	}
	var counts []int
	for _, r := range m.Replicas {
		counts = append(counts, streams[replicaset.Addresses(r)])
	}
	return counts
}

// churn makes one pod after another unready and ready again for the period, and calls sample after each change.
func (m *replicatedMesh) churn(period time.Duration, sample func()) {
	ctx, cancel := context.WithTimeout(m.b.Context(), period)
	defer cancel()
	pods := rand.New(rand.NewPCG(1, 2)) // the same in every run
	for ctx.Err() == nil {
		s := m.sidecars[pods.IntN(len(m.sidecars))]
		for _, ready := range []bool{false, true} {
			s.SetReady(ready)
			backoff.Sleep(ctx, changeEvery)
			sample()
		}
	}
}

// checkTelemetry fails the benchmark if the leader has rejected telemetry, which would make the sidecars cheaper than real ones.
func (m *replicatedMesh) checkTelemetry() {
	m.b.Helper()
	for line := range strings.Lines(m.Leader().Log()) {
		if strings.Contains(line, "from a proxy were dropped") {
			m.b.Fatal(line)
		}
	}
}
