package authority

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/authority/catchup"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/httpsproxy"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
)

const (
	// firstInquiry limits how long a restored control plane waits for the members before it serves proxies.
	firstInquiry = 8 * time.Second
	// inquireMost is the longest pause between two rounds. Members allow a request every 10 s.
	inquireMost = 15 * time.Second
	// inquireAtOnce is how many members are asked at a time.
	inquireAtOnce = 64
)

// What a member has responded to an Inquiry.
const (
	reportsNothing = "reports no later change"
	rejectsUs      = "rejects this cluster"
	notReached     = "not reached"
)

// Inquiry fetches the federation documents that a backup lacks, from members that this cluster does not trust yet. That is
// safe because documents are signed. All exported fields are required.
type Inquiry struct {
	Membership *membership.Membership
	// OnLoopback reports whether gateways may have loopback addresses.
	OnLoopback func() bool
	// Take verifies and stores the documents that a member sent.
	Take func(from mesh.ClusterName, chain []*documentpb.Signed) error
	Log  *slog.Logger

	mu      sync.Mutex // guards reports
	reports map[mesh.ClusterName]string
}

// Reports returns what each member responded in the last round.
func (q *Inquiry) Reports() map[mesh.ClusterName]string {
	q.mu.Lock()
	defer q.mu.Unlock()
	return maps.Clone(q.reports)
}

// First asks once, if this cluster was restored. Call it before proxies get the trust anchors: a member whose authority
// responds then never interrupts their traffic.
func (q *Inquiry) First(ctx context.Context) {
	if m := q.Membership; m.Roster().OnHold() || m.Unconfirmed() {
		ctx, cancel := context.WithTimeout(ctx, firstInquiry)
		defer cancel()
		q.settle(ctx)
	}
}

// Run asks until this cluster holds no member any more, or ctx ends.
func (q *Inquiry) Run(ctx context.Context) error {
	pause := backoff.Backoff{Min: time.Second, Max: inquireMost}
	for q.Membership.Roster().OnHold() && pause.Wait(ctx) {
		q.settle(ctx)
	}
	return nil
}

// settle asks the members until none has a newer document. If the authority is among those that responded, it ends the hold.
func (q *Inquiry) settle(ctx context.Context) {
	m := q.Membership
	for d := m.Roster().Current(); d != nil; d = m.Roster().Current() {
		reports := q.round(ctx, d)
		if m.Roster().Current() != d {
			continue
		}
		q.mu.Lock()
		q.reports = reports
		q.mu.Unlock()
		if authority := d.Authority().Name; m.Roster().OnHold() && reports[authority] == reportsNothing {
			if err := m.Reviewed(); err != nil {
				q.Log.Error("cannot record that the authority has confirmed the members", "err", err)
				return
			}
			q.Log.Info("the authority has confirmed the members after the restore", "peer", authority, "version", d.Version.String())
		}
		return
	}
}

// round asks each other member of d once.
func (q *Inquiry) round(ctx context.Context, d *document.Sealed) map[mesh.ClusterName]string {
	self, _ := q.Membership.Self()
	verifier, err := verifierOf(d.Trusted(), d.Hosts())
	if err != nil {
		q.Log.Error("cannot verify the members of the backup", "err", err)
		return nil
	}
	trust, verifier := d.Trust(self, nil), verifier.Believing(d.Keys())
	dialer := &tunnel.Dialer{
		Trust: func() *mesh.Trust { return trust }, Verifier: func() *anchor.Verifier { return verifier },
		Certificate: func() (*tls.Certificate, error) { return q.Membership.Certificate(mesh.PathFederation) },
	}
	have := catchup.Have{Version: d.Version, Marks: q.Membership.Roster().Marks()}
	var group errgroup.Group
	group.SetLimit(inquireAtOnce)
	responses := make([]string, len(d.Members))
	for i, member := range d.Members {
		if member.Name != self {
			group.Go(func() error { responses[i] = q.ask(ctx, dialer, member.Member, have); return nil })
		}
	}
	_ = group.Wait() // no function fails
	reports := map[mesh.ClusterName]string{}
	for i, member := range d.Members {
		reports[member.Name] = responses[i]
	}
	for _, name := range q.Membership.Roster().Blocked() {
		delete(reports, name) // its word confirms nothing
	}
	return reports
}

func verifierOf(roots []*x509.Certificate, hosts []mesh.TrustDomain) (*anchor.Verifier, error) {
	pem, err := anchor.Make(roots, hosts, time.Now())
	if err != nil {
		return nil, err
	}
	return anchor.NewVerifier(pem, nil)
}

// ask takes a member's newer documents. Any server may supply those, but only the verified member can say that there are none.
func (q *Inquiry) ask(ctx context.Context, dialer *tunnel.Dialer, member mesh.Member, have catchup.Have) string {
	report := notReached
	for _, gateway := range q.addresses(ctx, member) {
		through := dialer.Through(gateway)
		conn, err := through.Dial(ctx, member.Name, mesh.ALPNCatchUp)
		verified := err == nil
		if errors.Is(err, tunnel.ErrDistrusted) {
			conn, err = through.DialAnyone(ctx, member.Name)
		}
		if err != nil {
			continue
		}
		_, err = catchup.Missed(ctx, conn, have, func(d *documentpb.Signed) error {
			return q.Take(member.Name, []*documentpb.Signed{d})
		})
		if errors.Is(err, catchup.ErrRefused) {
			report = rejectsUs
		} else if err == nil && verified {
			return reportsNothing
		}
	}
	return report
}

// addresses resolves a member's gateways. The control plane's address book has only the members that it trusts.
func (q *Inquiry) addresses(ctx context.Context, member mesh.Member) (out []mesh.Gateway) {
	for _, g := range member.Gateways {
		found := []netip.Addr{g.Address.Addr()}
		if g.Name != "" {
			found, _ = tunnel.LookupGateway(ctx, g.Name) // a failure leaves the name to the HTTP proxy
			if len(found) == 0 && httpsproxy.Proxied(g.String()) {
				out = append(out, g)
			}
		}
		for _, a := range found {
			if a = a.Unmap(); mesh.IsRemoteAddress(a, q.OnLoopback()) {
				out = append(out, mesh.Gateway{Address: netip.AddrPortFrom(a, g.Address.Port())})
			}
		}
	}
	return out
}
