package federation

import (
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/authority"
	"isthmus.dev/isthmus/federation/checks"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/federation/observe/exchange"
	"isthmus.dev/isthmus/federation/observe/stream"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/federation/trustlink"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/trust/rotation"
)

// The types in the API of Core.
type (
	Check          = health.Check             // one result of Checks, Alarms or Verify
	Verdict        = members.Verdict          // the state of another member
	Pair           = checks.Pair              // one handshake of Verify
	Calls          = exchange.Calls           // the sources and the sink of the telemetry that members exchange
	Progress       = exchange.Progress        // how far this cluster's proxies have followed a root CA rotation
	TracePart      = exchange.TracePart       // the spans of a trace from one member
	Course         = authority.Course         // the history of a root CA rotation
	RestoreRequest = authority.RestoreRequest // the argument of Restore
	Restored       = authority.Restored       // the result of Restore
	Dropped        = authority.Dropped        // a federation document that a restore discarded
	LinkStatus     = trustlink.LinkStatus     // a trust-domain link and the state of its endpoint
)

// The thresholds that checks share with alerts.
const (
	CatalogueQuiet = checks.CatalogueQuiet // how long a catalogue may go unconfirmed (IsthmusCatalogueStale)
	ClocksApart    = checks.ClocksApart    // the tolerated clock skew (IsthmusClocksApart)
)

// Leave ends this cluster's membership, at the authority first. If the authority is unreachable nothing changes,
// unless local is set; the time is then zero.
func (c *Core) Leave(ctx context.Context, local bool) (burntUntil time.Time, err error) {
	return c.client.Leave(ctx, local)
}

// Move sets this cluster's gateway addresses (host:port) and announces them. If the authority cluster cannot list them in the
// federation document now, Run repeats the request.
func (c *Core) Move(ctx context.Context, gateways []string) error {
	return c.addresses.Set(ctx, gateways)
}

// Rotate starts a root CA rotation, which then advances by itself; see [membership.Authority.Rotate].
func (c *Core) Rotate(r rotation.Rotation) (*rotation.Rotation, error) {
	return c.RotateAs(audit.User{}, r)
}

// RotateAs is Rotate, recorded in the audit log as requested by user.
func (c *Core) RotateAs(user audit.User, r rotation.Rotation) (*rotation.Rotation, error) {
	return c.authority.Rotate(user, r)
}

// Resume continues a paused rotation.
func (c *Core) Resume(deadline time.Time) error { return c.ResumeAs(audit.User{}, deadline) }

// ResumeAs is Resume, recorded in the audit log as requested by user.
func (c *Core) ResumeAs(user audit.User, deadline time.Time) error {
	return c.authority.Resume(user, deadline)
}

// Abort rolls the rotation back, or starts to.
func (c *Core) Abort() error { return c.AbortAs(audit.User{}) }

// AbortAs is Abort, recorded in the audit log as requested by user.
func (c *Core) AbortAs(user audit.User) error { return c.authority.Abort(user) }

// Certifier manages the certificates that a corporate CA issues for the root CAs.
func (c *Core) Certifier() *authority.Certifier { return c.certifier }

// Gate returns what the current rotation phase waits for. Only the authority knows about other clusters.
func (c *Core) Gate(now time.Time) rotation.Gate { return c.authority.Gate(now) }

// Course returns the history of the latest rotation that this control plane led, or nil.
func (c *Core) Course() *Course { return c.authority.Course() }

// AwaitHolder waits until a member or a backup holds the new root CA of r, and rolls r back on timeout. It outlives ctx.
func (c *Core) AwaitHolder(ctx context.Context, r *rotation.Rotation) error {
	return c.authority.AwaitHolder(ctx, r)
}

// Holders returns the clusters that are known to hold the current recovery file.
func (c *Core) Holders() []mesh.ClusterName { return c.authority.Holders() }

// Backup creates a recovery file to store elsewhere. It takes effect when PutAway receives its hash.
func (c *Core) Backup() (*membership.Backup, error) { return c.BackupAs(audit.User{}) }

// BackupAs is Backup, recorded in the audit log as requested by user.
func (c *Core) BackupAs(user audit.User) (*membership.Backup, error) { return c.authority.Backup(user) }

// BackupWithPassphrase is BackupAs for a caller that shows a generated passphrase; see [membership.Authority.BackupWithPassphrase].
func (c *Core) BackupWithPassphrase(user audit.User) (*membership.Backup, error) {
	return c.authority.BackupWithPassphrase(user)
}

// PutAway confirms that the backup with this hash is stored.
func (c *Core) PutAway(hash []byte) error { return c.authority.PutAway(hash) }

// RenewRecovery creates a recovery secret, waits briefly for connected members to store the file, and returns its holders.
func (c *Core) RenewRecovery(ctx context.Context, passphrase string) (*membership.NewRecovery, []mesh.ClusterName, error) {
	return c.authority.RenewRecovery(ctx, passphrase)
}

// AwaitHolders waits, for a while, until the connected members hold the current recovery file.
func (c *Core) AwaitHolders(ctx context.Context) { c.authority.AwaitHolders(ctx) }

// Restore makes this cluster the authority in place of a lost one. A failure changes nothing.
func (c *Core) Restore(ctx context.Context, r RestoreRequest) (*Restored, error) {
	defer c.plan.Hurry()() // a restore waits for a heartbeat from each connected member
	return c.authority.Restore(ctx, r)
}

// RestoreReports returns what each member has responded since this cluster was restored from a backup.
func (c *Core) RestoreReports() map[mesh.ClusterName]string { return c.inquiry.Reports() }

// Dropped returns the documents that a restore discarded, oldest first.
func (c *Core) Dropped() ([]Dropped, error) { return c.authority.Dropped() }

// Audit returns the federation's audit log.
func (c *Core) Audit() *audit.Log { return c.records.Audit }

// OwnAudit returns the log of this cluster's local actions and alarms.
func (c *Core) OwnAudit() *audit.Log { return c.records.OwnAudit }

// Record appends e to the federation's audit log on the authority, and to the local one on other clusters.
func (c *Core) Record(ctx context.Context, e audit.Entry) error { return c.records.Record(ctx, e) }

// Links returns the trust-domain links in document order. Only the authority knows the state of their endpoints.
func (c *Core) Links() []LinkStatus { return c.links.Links() }

// Link creates a trust-domain link. Its root CAs are trusted once its endpoint confirms them.
func (c *Core) Link(ctx context.Context, l document.Link) error { return c.links.Link(ctx, l) }

// Unlink removes a link.
func (c *Core) Unlink(name mesh.ClusterName) error { return c.UnlinkAs(audit.User{}, name) }

// UnlinkAs is Unlink, recorded in the audit log as requested by user.
func (c *Core) UnlinkAs(user audit.User, name mesh.ClusterName) error {
	return c.links.Unlink(user, name)
}

// AcceptLink trusts the root CAs of a link that its endpoint could not confirm.
func (c *Core) AcceptLink(name mesh.ClusterName) error { return c.AcceptLinkAs(audit.User{}, name) }

// AcceptLinkAs is AcceptLink, recorded in the audit log as requested by user.
func (c *Core) AcceptLinkAs(user audit.User, name mesh.ClusterName) error {
	return c.links.AcceptLink(user, name)
}

// ServeBundle publishes this cluster's SPIFFE bundle as s specifies. The zero value stops publishing.
func (c *Core) ServeBundle(ctx context.Context, s trustlink.Serving) error {
	return c.links.ServeBundle(ctx, s)
}

// Reports returns the latest trust status of this cluster and, on the authority, of each connected member.
func (c *Core) Reports() map[mesh.ClusterName]streams.Reported { return c.reporter.Reports() }

// Look requests metrics from the other members more often for 30 s. It returns when they are current or ctx ends.
func (c *Core) Look(ctx context.Context) {
	c.members.HoldAll()
	c.telemetry.Look(ctx)
	if c.plan.Size() > 0 {
		c.members.Connect(ctx, c.members.Names()...)
		c.telemetry.Look(ctx)
	}
}

// Scraped keeps the health summaries of idle members arriving for a minute, unless there are more than [observe.Few] others.
func (c *Core) Scraped() { c.members.HoldDirect(observe.Few) }

// Telling returns the state of the metrics stream from each member that this cluster streams with, or has lost.
func (c *Core) Telling() map[mesh.ClusterName]stream.Status {
	all := c.telemetry.Telling()
	maps.DeleteFunc(all, func(member mesh.ClusterName, _ stream.Status) bool { return c.members.Resting(member) })
	return all
}

// Trace requests the spans of a trace from the other members. In lists those known to have some; missing did not respond.
func (c *Core) Trace(ctx context.Context, id traffic.TraceID, in []mesh.ClusterName) (parts map[mesh.ClusterName]TracePart, missing []mesh.ClusterName) {
	return c.telemetry.Trace(ctx, id, in)
}

// Connection returns the open, verified connection to a member, or nil. It waits briefly if it has to open one.
func (c *Core) Connection(member mesh.ClusterName) grpc.ClientConnInterface {
	return c.members.Conn(context.Background(), member)
}

// AskRules asks the other members what they made of the rules of this cluster, as [streams.Publisher.AskRules].
func (c *Core) AskRules(ctx context.Context) map[mesh.ClusterName]streams.Answer {
	answers := c.publisher.AskRules(ctx)
	for member := range c.members.Bystanders() {
		if _, answered := answers[member]; !answered {
			answers[member] = streams.Answer{Unused: true}
		}
	}
	return answers
}

// Checks returns the federation's part of `isthmus check`.
func (c *Core) Checks() []Check {
	return slices.Concat(c.checker.Checks(), c.addresses.Checks(), c.checkFollowers())
}

// Alarms returns the checks of root CAs and documents that need an operator's attention.
func (c *Core) Alarms() []Check { return c.checker.Alarms() }

// Verify makes a TLS handshake with the given members, or with all, and verifies this cluster's certificates.
func (c *Core) Verify(ctx context.Context, members []mesh.ClusterName) ([]Check, []Pair, error) {
	return c.verifier.Verify(ctx, members)
}

// VerifyGateways makes a TLS handshake with every other member through each of its gateway addresses.
func (c *Core) VerifyGateways(ctx context.Context) []Pair { return checks.Gateways(ctx, c.dialer) }
