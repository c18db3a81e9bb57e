package replica

import (
	"context"
	"crypto/tls"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/proxies/proxyserver"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/identity"
)

const (
	// resendFor is how long a reported certificate is reported to each new leader again. A leader stores its ledger once a minute.
	resendFor = 3 * time.Minute
	// maxIssued and maxSeries limit the certificates and the metric series that wait for a leader.
	maxIssued, maxSeries = 1 << 16, 100_000
)

// backend implements proxyserver.Backend on a follower. It holds what must reach a leader, whichever that will be.
type backend struct {
	// relay returns the connection to the leader, and waits for one.
	relay     func(context.Context) (*grpc.ClientConn, error)
	authority atomic.Pointer[authority]
	heard     atomic.Pointer[time.Time] // when this replica sent the last report that a leader has confirmed
	nearLimit atomic.Bool               // update.LedgerNearLimit
	pending   chan struct{}             // of capacity 1; signals that something should be sent at once

	mu sync.Mutex // guards the following, and changes of authority
	// issued are the recent certificates. The current leader has been sent the first reported.
	issued   []issuedCertificate
	reported int
	// applied is the goal to report, if any.
	applied *goal
	counts  counts
	since   time.Time // the start of counts
	// successor is set once this replica leads, and closed once it has sent its goodbye.
	successor *proxyserver.Leader
	closed    bool
}

type issuedCertificate struct {
	identity.Issued
	sent time.Time
}

func newBackend(relay func(context.Context) (*grpc.ClientConn, error)) *backend {
	b := &backend{relay: relay, pending: make(chan struct{}, 1)}
	b.authority.Store(&authority{})
	b.heard.Store(&time.Time{})
	return b
}

func (b *backend) Authority() proxyserver.Authority { return b.authority.Load() }
func (b *backend) Basis() identity.Basis            { return b.authority.Load().data.Basis }
func (b *backend) Revoked(uid string) bool          { return b.authority.Load().data.Machines.Revoked(uid) }

// Outdated keeps a proxy from returning to root CAs that may be retired by now. Contact with the leader is no exception:
// the leader could count the proxy's last report, and miss a renewal here.
func (b *backend) Outdated(epoch uint64) bool { return epoch > b.Basis().Epoch }

// Delegate returns nil, because Issue relays the requests that a SPIRE server signs.
func (b *backend) Delegate() identity.Signer { return nil }

func (b *backend) EnrollmentTLS() (*tls.Config, error) {
	return b.authority.Load().data.Machines.ServerTLS()
}

func (b *backend) Call(method string, stream grpc.ServerStream) error {
	leader, err := b.relay(stream.Context())
	if err != nil {
		return err
	}
	return relay(leader, method, stream)
}

// Issue signs here, except that only the leader has the bootstrap tokens, the SPIRE server and the shares.
func (b *backend) Issue(ctx context.Context, r *workloadpb.IssueRequest, local workloadrpc.IdentityServer) (*workloadpb.IssueResponse, error) {
	mayExceedShare := r.GetServiceAccountToken() != "" && b.nearLimit.Load() && time.Since(*b.heard.Load()) <= contactTimeout
	if mayExceedShare || len(r.GetTokenId())+len(r.GetTokenSecret()) > 0 || b.authority.Load().data.Delegated || longExpired(r) {
		leader, err := b.relay(ctx)
		if err != nil {
			return nil, err
		}
		response, err := workloadrpc.NewIdentityClient(leader).Issue(onBehalf(ctx), r)
		return response, relayError(err)
	}
	response, err := local.Issue(ctx, r)
	// A leader waits only so long for a silent replica, and does not know a proxy that gets its first certificate later.
	if err == nil && r.GetServiceAccountToken() != "" && time.Since(*b.heard.Load()) > contactTimeout {
		return nil, status.Error(codes.Unavailable, "this control plane replica has lost contact with the leader")
	}
	return response, err
}

// longExpired reports whether a request renews a certificate that only an outage of the cluster can excuse.
func longExpired(r *workloadpb.IssueRequest) bool {
	chain, err := anchor.ParseChain(r.GetExpired())
	return err == nil && len(chain) > 0 && time.Since(chain[0].NotAfter) > identity.MaxLate
}

// Keep queues a certificate for the leader's ledger.
func (b *backend) Keep(ctx context.Context, e identity.Issued) error {
	b.mu.Lock()
	if successor := b.successor; successor != nil {
		b.mu.Unlock()
		return successor.Keep(ctx, e)
	}
	defer b.mu.Unlock()
	switch data := &b.authority.Load().data; {
	case b.closed:
		return status.Error(codes.Unavailable, "the control plane is stopping")
	case e.Basis != data.Basis || data.Delegated: // the leader may have been told that there are no more of these
		return status.Error(codes.Unavailable, "the CA changed while the certificate was signed")
	case len(b.issued) >= maxIssued:
		return status.Errorf(codes.Unavailable, "%d certificates wait for the control plane's leader", len(b.issued))
	}
	b.issued = append(b.issued, issuedCertificate{Issued: e})
	wake(b.pending)
	return nil
}

func (b *backend) setAuthority(a *authority) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.authority.Store(a)
	b.applied = a.goal()
	wake(b.pending)
}

// restart prepares for a new stream, on which the recent certificates are reported again.
func (b *backend) restart() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reported, b.applied = 0, nil
}

// fill moves the unreported certificates and the goal to a report. With r.Goodbye, no certificate follows.
func (b *backend) fill(r *report) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now, old := time.Now(), 0
	for old < b.reported && now.Sub(b.issued[old].sent) > resendFor {
		old++
	}
	b.issued, b.reported = slices.Delete(b.issued, 0, old), b.reported-old
	for ; b.reported < len(b.issued); b.reported++ {
		b.issued[b.reported].sent = now
		r.Issued = append(r.Issued, b.issued[b.reported].Issued)
	}
	r.Applied, b.applied, b.closed = b.applied, nil, b.closed || r.Goodbye
}

func (b *backend) Heard(now time.Time, from mesh.ClusterName) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hear(now, from)
}

// hear needs mu.
func (b *backend) hear(now time.Time, from mesh.ClusterName) {
	if b.counts.Cluster = from; b.since.IsZero() || now.Before(b.since) {
		b.since = now
	}
}

func (b *backend) Add(now time.Time, from mesh.ClusterName, series traffic.Series, n traffic.Counts) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.successor != nil {
		b.successor.Add(now, from, series, n)
		return
	}
	b.hear(now, from)
	sum, known := b.counts.Rows[series]
	if !known && len(b.counts.Rows) >= maxSeries {
		b.counts.Lost++
		return
	}
	if sum.Add(n); b.counts.Rows == nil {
		b.counts.Rows = map[traffic.Series]traffic.Counts{}
	}
	b.counts.Rows[series] = sum
}

func (b *backend) SetOpen(_ time.Time, r telemetry.OpenReport) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(r.Open) <= maxSeries {
		b.counts.Open = &r
	}
}

// takeCounts returns the metrics since the last call.
func (b *backend) takeCounts() *counts {
	b.mu.Lock()
	defer b.mu.Unlock()
	taken := b.counts
	if !b.since.IsZero() {
		taken.Period = time.Since(b.since)
	}
	b.counts, b.since = counts{}, time.Time{}
	return &taken
}

// handOver gives everything that waits to this replica's own leader.
func (b *backend) handOver(ctx context.Context, l *proxyserver.Leader) {
	b.mu.Lock()
	var issued []identity.Issued
	for _, e := range b.issued {
		issued = append(issued, e.Issued)
	}
	b.successor, b.issued, b.reported = l, nil, 0
	b.mu.Unlock()
	b.takeCounts().addTo(l)
	record(ctx, l, issued)
}
