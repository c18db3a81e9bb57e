package adminapi

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	adminpb "isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/controlplane/past"
	"isthmus.dev/isthmus/federation/peers"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
)

// recordEvery is the longest time between two records.
const recordEvery = 10 * time.Second

// Recorder records what the admin API would report, so that it can answer about the past hour.
type Recorder struct {
	Federation *Federation
	// Proxies lists the proxies; ProxiesChanged signals when one connects, disconnects or rejects its configuration.
	Proxies        func() []*adminpb.Proxy
	ProxiesChanged func(context.Context) <-chan struct{}
	History        *past.History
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
		case <-peers:
		case <-tick.C:
		}
		if m := r.known(ctx); m.Snapshot.Ready {
			r.History.Add(m)
		}
		backoff.Sleep(ctx, past.Finest)
	}
}

// known is what is known now, as the admin API would tell it, without ages.
func (r *Recorder) known(ctx context.Context) past.Moment {
	m := past.Moment{At: time.Now(), Snapshot: r.Federation.State.Snapshot()}
	if trust := r.Federation.membership.Trust(); trust != nil {
		m.Clusters = encoded(r.Federation.clusters(trust, r.Federation.heard()))
	}
	standing := &adminpb.ProxyStatusResponse{}
	for _, p := range r.Proxies() {
		standing.Proxies = append(standing.Proxies, &adminpb.Proxy{Instance: p.GetInstance(), Kind: p.GetKind(), Version: p.GetVersion(), Connected: p.GetConnected(), Nack: p.GetNack()})
	}
	m.Proxies = encoded(standing)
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

// heard returns the verdicts on the other members.
func (o *Federation) heard() map[mesh.ClusterName]peers.Verdict {
	heard := map[mesh.ClusterName]peers.Verdict{}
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
