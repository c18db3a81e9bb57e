package exchange

import (
	"cmp"
	"context"
	"log/slog"
	"reflect"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/federation/streams/streamplan"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/rotation"
)

// reportEvery is the shortest time between two reports. Shorter lets a phase end sooner, and costs the authority a
// verification for each cluster and report.
const reportEvery = 100 * time.Millisecond

// returnWithin is how long a rotation waits for a member that has no stream of this cluster's catalogue, by any route. That
// outlasts a restart. After it the two are not connected, and no request depends on the catalogue that the member holds.
const returnWithin = 30 * time.Second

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
	report *streams.Report
	signed *cataloguepb.SignedReport // nil on the authority, which has nobody to tell
}

// ReporterConfig configures a Reporter. All fields but Plan are required.
type ReporterConfig struct {
	Membership  *membership.Membership
	Subscribers Subscribers
	// Progress returns the state of this cluster's proxies. Progressed signals at the start and after each change, until ctx ends.
	Progress   func() Progress
	Progressed func(ctx context.Context) <-chan struct{}
	// Signer returns the key that signs catalogues and reports.
	Signer func() (catalog.Signer, error)
	// Plan is nil in a federation that is always a full mesh.
	Plan *streamplan.Plan
	Log  *slog.Logger
}

// Subscribers describes the members that subscribe to this cluster's catalogue; see [streams.Publisher].
type Subscribers interface {
	Reports() map[mesh.ClusterName]streams.Reported
	Heard(ctx context.Context) <-chan struct{}
	Missing() []mesh.ClusterName
	Gone(mesh.ClusterName) time.Time
}

// Reporter maintains the report of how far this cluster has followed a root CA rotation. It is safe for concurrent use.
type Reporter struct {
	config   ReporterConfig
	started  time.Time
	own      atomic.Pointer[ownReport] // written by Run
	reported bell.Bell                 // rung when own is another
}

// NewReporter returns a Reporter. It has a report only after [Reporter.Run] starts.
func NewReporter(config ReporterConfig) *Reporter {
	return &Reporter{config: config, started: time.Now()}
}

// Watch signals at the start and whenever this cluster's report changes, until ctx ends.
func (r *Reporter) Watch(ctx context.Context) <-chan struct{} { return r.reported.Watch(ctx) }

// Run keeps this cluster's report until ctx ends. It calls send after each change.
func (r *Reporter) Run(ctx context.Context, send func()) error {
	progressed, heard, renewed := r.config.Progressed(ctx), r.config.Subscribers.Heard(ctx), r.config.Membership.Renewed(ctx)
	documents, guarded := r.config.Membership.Roster().Watch(ctx), r.config.Membership.Guarded(ctx)
	var expired <-chan time.Time
	for open := true; open; {
		select {
		case <-expired:
		case _, open = <-progressed:
		case _, open = <-heard:
		case _, open = <-renewed:
		case _, open = <-documents:
		case _, open = <-guarded:
		}
		missing, until := r.awaited(time.Now())
		if expired = nil; !until.IsZero() {
			expired = time.After(time.Until(until))
		}
		r.report(missing, send)
		if !backoff.Sleep(ctx, r.pause()) {
			return nil
		}
	}
	return nil
}

// pause returns the time between two reports. The authority cluster gets at most 200 a second from all members.
func (r *Reporter) pause() time.Duration {
	pause := reportEvery
	if own := r.own.Load(); own != nil { // making a report visits every proxy
		pause = max(pause, time.Duration(own.report.Proxies.Total)*time.Second/5000)
	}
	if r.config.Plan == nil {
		return pause
	}
	return max(pause, time.Duration(r.config.Plan.Size())*time.Second/200)
}

// awaited returns the members that lack this cluster's current catalogue and may still get it, and when the wait for one of
// them ends next; zero if it does not.
func (r *Reporter) awaited(now time.Time) (members []mesh.ClusterName, until time.Time) {
	missing, connected := r.config.Subscribers.Missing(), r.config.Subscribers.Reports()
	var settled time.Time // a member without a stream has until then to fetch the catalogue
	if plan := r.config.Plan; plan != nil && plan.Size() > 0 {
		settled = plan.Settled().Add(returnWithin)
	}
	for _, m := range missing {
		if _, ok := connected[m]; !ok {
			end := cmp.Or(r.config.Subscribers.Gone(m), r.started).Add(returnWithin)
			if end.Before(settled) {
				end = settled
			}
			if !now.Before(end) {
				continue
			}
			if until.IsZero() || end.Before(until) {
				until = end
			}
		}
		members = append(members, m)
	}
	return members, until
}

// report makes the report anew where it says something else.
func (r *Reporter) report(missing []mesh.ClusterName, send func()) {
	self, member := r.config.Membership.Self()
	if !member {
		r.own.Store(nil)
		return
	}
	p := r.config.Progress()
	nextKey, err := r.config.Membership.NextIntermediateKey()
	if err != nil {
		r.config.Log.Error("cannot create the next intermediate CA key; the root CA rotation is waiting for it", "err", err)
	}
	next := &ownReport{report: &streams.Report{Cluster: self, Document: p.Document, Recovery: r.config.Membership.RecoveryHeld(), Report: rotation.Report{
		Signer: p.Root, Epoch: p.Epoch, Proxies: p.Proxies, CatalogueMissing: missing, WireVersion: document.WireVersion,
		NextKey: nextKey,
	}}}
	before := r.own.Load()
	authority := r.config.Membership.IsAuthority()
	if before != nil && (before.signed == nil) == authority && reflect.DeepEqual(before.report, next.report) {
		return
	}
	if !authority {
		signer, err := r.config.Signer()
		if err == nil {
			next.signed, err = streams.SignReport(next.report, signer)
		}
		if err != nil {
			r.config.Log.Error("cannot report this cluster's trust status to the authority", "err", err)
			return
		}
	}
	r.own.Store(next)
	r.reported.Ring()
	send()
}

// ReportTo gives what a member is to know of this cluster: the authority how far it is, the others nothing.
func (r *Reporter) ReportTo(member mesh.ClusterName) *cataloguepb.SignedReport {
	own, trust := r.own.Load(), r.config.Membership.Trust()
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
func (r *Reporter) Reports() map[mesh.ClusterName]streams.Reported {
	out := r.config.Subscribers.Reports()
	if own := r.own.Load(); own != nil {
		out[own.report.Cluster] = streams.Reported{Report: own.report, At: time.Now(), WireVersion: document.WireVersion}
	}
	return out
}
