package admin

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry/history"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

// recordEvery is the longest time between two records.
const recordEvery = 10 * time.Second

// Recorder records what the admin API would report, so that it can answer about the past hour.
type Recorder struct {
	Federation *Membership
	// Proxies lists the proxies; ProxiesChanged signals when one connects, disconnects or rejects its configuration.
	Proxies        func() []*adminpb.Proxy
	ProxiesChanged func(context.Context) <-chan struct{}
	History        *history.History

	// Owned by Run: the last result of proxyList, and its state. listedIn is nil if the list may be outdated.
	listed   []byte
	listedIn *world.Snapshot
}

// Run keeps how it is until ctx ends, whenever something has changed: once a second, for people ask about seconds.
func (r *Recorder) Run(ctx context.Context) error {
	tick := time.NewTicker(recordEvery)
	defer tick.Stop()
	state, peers, proxies := r.Federation.State.Watch(ctx), r.Federation.Peers.Watch(ctx), r.ProxiesChanged(ctx)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-state:
		case <-proxies:
			r.listedIn = nil
		case <-peers:
		case <-tick.C:
			r.listedIn = nil
		}
		if len(proxies) > 0 { // select has chosen another case
			r.listedIn = nil
		}
		if m := r.known(ctx); m.Snapshot.Ready {
			r.History.Add(m)
		}
		backoff.Sleep(ctx, history.Finest)
	}
}

// known is what is known now, as the admin API would tell it, without ages.
func (r *Recorder) known(ctx context.Context) history.Moment {
	m := history.Moment{At: time.Now(), Snapshot: r.Federation.State.Snapshot()}
	if trust := r.Federation.membership.Trust(); trust != nil {
		m.Clusters = encoded(r.Federation.clusters(trust, r.Federation.heard()))
	}
	m.Proxies = r.proxyList(m.Snapshot)
	if t, err := (Trust{r.Federation.Peers}).TrustStatus(ctx, nil); err == nil { // else this cluster is in no federation
		for _, c := range t.GetClusters() {
			c.ReportedSecondsAgo = min(c.GetReportedSecondsAgo(), 0)
		}
		for _, l := range t.GetLinks() {
			l.RefreshedSecondsAgo = -1
		}
		if t.Gate != nil {
			t.Gate.WaitedSeconds = 0
		}
		m.Trust = encoded(t)
	}
	return m
}

// proxyList visits every proxy, unless only the state has changed, and has the same workloads.
func (r *Recorder) proxyList(s *world.Snapshot) []byte {
	current := r.listedIn != nil
	if current {
		for name := range immutable.Diff(r.listedIn.Workloads, s.Workloads) {
			current = current && r.listedIn.Workloads.At(name) != nil && s.Workloads.At(name) != nil
		}
	}
	if !current {
		standing := &adminpb.ProxyStatusResponse{}
		for _, p := range r.Proxies() {
			standing.Proxies = append(standing.Proxies, &adminpb.Proxy{Instance: p.GetInstance(), Kind: p.GetKind(), Version: p.GetVersion(), Connected: p.GetConnected(), Nack: p.GetNack()})
		}
		r.listed = encoded(standing)
	}
	r.listedIn = s
	return r.listed
}

// heard returns the verdicts on the other members.
func (o *Membership) heard() map[mesh.ClusterName]federation.Verdict {
	heard := map[mesh.ClusterName]federation.Verdict{}
	for _, p := range o.Peers.Verdicts() {
		heard[p.Name] = p
	}
	return heard
}

// encoded gives the same bytes for the same message.
func encoded(m proto.Message) []byte {
	out, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		panic("a message of ours cannot be encoded: " + err.Error()) // text that is no UTF-8, which nothing lets in
	}
	return out
}
