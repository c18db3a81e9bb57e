package peers

import (
	"context"
	"reflect"
	"time"

	catpb "isthmus.dev/isthmus/api/catalogue"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/report"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/rotation"
)

// reportEvery is the shortest time between two reports. Shorter lets a phase end sooner, and costs the authority a
// verification for each cluster and report.
const reportEvery = 100 * time.Millisecond

// Progress is how far the proxies of this cluster are, and what that was reckoned for: by the time it is used, the cluster
// may have another document, or issue under another root.
type Progress struct {
	Document document.Version
	Root     mesh.RootID
	Epoch    uint64
	Proxies  rotation.Proxies
}

// ownReport is this cluster's report, and the same as it travels. It is immutable.
type ownReport struct {
	report *report.Report
	signed *catpb.SignedReport // nil on the authority, which has nobody to tell
}

// followProgress keeps this cluster's report until ctx ends.
func (c *Core) followProgress(ctx context.Context) error {
	progressed, heard, renewed := c.config.Progressed(ctx), c.publisher.Heard(ctx), c.membership.Renewed(ctx)
	documents, guarded := c.membership.Roster().Watch(ctx), c.membership.Guarded(ctx)
	for open := true; open; {
		select {
		case _, open = <-progressed:
		case _, open = <-heard:
		case _, open = <-renewed:
		case _, open = <-documents:
		case _, open = <-guarded:
		}
		c.report()
		if !backoff.Sleep(ctx, reportEvery) {
			return nil
		}
	}
	return nil
}

// report makes the report anew where it says something else.
func (c *Core) report() {
	self, member := c.membership.Self()
	if !member {
		c.own.Store(nil)
		return
	}
	p := c.config.Progress()
	nextKey, err := c.membership.NextIntermediateKey()
	if err != nil {
		c.log.Error("cannot create the next intermediate CA key; the root CA rotation is waiting for it", "err", err)
	}
	next := &ownReport{report: &report.Report{Cluster: self, Document: p.Document, Recovery: c.membership.RecoveryHeld(), Report: rotation.Report{
		Signer: p.Root, Epoch: p.Epoch, Proxies: p.Proxies, CatalogueMissing: c.publisher.Missing(), WireVersion: document.WireVersion,
		NextKey: nextKey,
	}}}
	before := c.own.Load()
	authority := c.membership.IsAuthority()
	if before != nil && (before.signed == nil) == authority && reflect.DeepEqual(before.report, next.report) {
		return
	}
	if !authority {
		signer, err := c.signer()
		if err == nil {
			next.signed, err = report.Sign(next.report, signer)
		}
		if err != nil {
			c.log.Error("cannot report this cluster's trust status to the authority", "err", err)
			return
		}
	}
	c.own.Store(next)
	c.reported.Ring()
	c.subscriber.Reported()
}

// reportTo gives what a member is to know of this cluster: the authority how far it is, the others nothing.
func (c *Core) reportTo(member mesh.ClusterName) *catpb.SignedReport {
	own, trust := c.own.Load(), c.membership.Trust()
	if own == nil || trust == nil {
		return nil
	}
	if m, ok := trust.Member(member); !ok || !m.Authority {
		return nil
	}
	return own.signed
}

// Reports are the newest reports of the members that are connected, this cluster's among them. Only the authority hears the
// others.
func (c *Core) Reports() map[mesh.ClusterName]streams.Reported {
	out := c.publisher.Reports()
	if own := c.own.Load(); own != nil {
		out[own.report.Cluster] = streams.Reported{Report: own.report, At: time.Now(), WireVersion: document.WireVersion}
	}
	return out
}
