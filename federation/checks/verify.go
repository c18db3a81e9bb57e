package checks

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/rotation"
)

const (
	// handshakes is how many members are dialled at a time, and handshakeWithin how long each may take.
	handshakes      = 16
	handshakeWithin = 5 * time.Second
)

// ClocksApart is how far clocks may be apart before somebody should look: the alert IsthmusClocksApart has it, too. Beyond ca.Backdate
// new certificates are refused.
const ClocksApart = 5 * time.Second

// Pair is one handshake from here to a member; a nil Err: it was made.
type Pair struct {
	From, To mesh.ClusterName
	Err      error
}

// Verifier runs the checks of `isthmus trust verify`. All fields are required.
type Verifier struct {
	Membership *membership.Membership
	Audit      *audit.Log
	// Dial opens a verified connection to a member.
	Dial     func(ctx context.Context, member mesh.ClusterName, protocol string) (net.Conn, error)
	Contacts func() []members.Contact
	Proxies  func() rotation.Proxies
	// Missing returns the members that lack this cluster's latest catalogue, and Holders those that have the recovery file.
	Missing, Holders func() []mesh.ClusterName
}

// Verify makes a real handshake with each of the members, none meaning all others, and checks every chain in use here
// against every anchor in use here.
func (v *Verifier) Verify(ctx context.Context, members []mesh.ClusterName) ([]health.Check, []Pair, error) {
	trust, d := v.Membership.Trust(), v.Membership.Roster().Current()
	if trust == nil || d == nil {
		return nil, nil, membership.Alone()
	}
	for _, m := range members {
		if _, ok := trust.Member(m); !ok || m == trust.Self {
			err := fmt.Errorf("verify trust between this cluster and %q: it is not another member", m)
			return nil, nil, hint.Code(hint.Wrap(err, "isthmus cluster list shows the members"), "not_a_member")
		}
	}
	var pairs []Pair
	for _, m := range trust.Members {
		if m.Name != trust.Self && (len(members) == 0 || slices.Contains(members, m.Name)) {
			pairs = append(pairs, Pair{From: trust.Self, To: m.Name})
		}
	}
	var group errgroup.Group
	group.SetLimit(handshakes)
	for i := range pairs {
		group.Go(func() error {
			pairs[i].Err = v.handshake(ctx, pairs[i].To)
			return nil
		})
	}
	_ = group.Wait()
	status := v.Contacts()
	return []health.Check{v.checkChains(), v.checkAnchors(), v.checkCatalogues(status), v.checkBridge(d), v.checkRecovery(d), checkClock(status), v.checkAudit(d)}, pairs, nil
}

func (v *Verifier) handshake(ctx context.Context, to mesh.ClusterName) error {
	ctx, cancel := context.WithTimeout(ctx, handshakeWithin)
	defer cancel()
	conn, err := v.Dial(ctx, to, mesh.ALPNSync)
	if err != nil {
		return err
	}
	return conn.Close()
}

// checkChains verifies what this control plane shows.
func (v *Verifier) checkChains() health.Check {
	check := health.Check{ID: "chains", Status: health.OK, Message: "every certificate of this control plane verifies against its trust anchors"}
	for path, usage := range map[string]anchor.Usage{mesh.PathFederation: anchor.Server, mesh.PathControlPlane: anchor.Server, mesh.PathBundle: anchor.Server, mesh.PathCatalog: anchor.Signing} {
		leaf, err := v.Membership.Certificate(path)
		if err == nil {
			_, err = v.Membership.Verifier().VerifyDER(leaf.Certificate, usage)
		}
		if err != nil {
			check.Status, check.Message = health.Fail, err.Error()
			check.Hint = "this cluster missed a root CA rotation, or its data was restored from an old copy; 'isthmus trust status' shows the active root"
			return check
		}
	}
	return check
}

// checkAnchors is about what this cluster's Envoys verify by.
func (v *Verifier) checkAnchors() health.Check {
	p := v.Proxies()
	check := health.Check{ID: "anchors", Status: health.OK, Message: fmt.Sprintf("%d of %d proxies trust the current root CAs", p.Acked, p.Total)}
	if p.Acked < p.Total {
		check.Status, check.Hint = health.Warn, "'isthmus proxy status' shows which proxies are stale or disconnected"
	}
	return check
}

// checkCatalogues is about what the members hold of each other.
func (v *Verifier) checkCatalogues(peers []members.Contact) health.Check {
	check := health.Check{ID: "catalogues", Status: health.OK, Message: "every member's catalogue verifies, and all members have this cluster's catalogue"}
	var wrong []string
	for _, p := range peers {
		if p.Version.Revision == 0 {
			wrong = append(wrong, fmt.Sprintf("no catalogue received from cluster %q", p.Cluster))
		}
	}
	for _, m := range v.Missing() {
		wrong = append(wrong, fmt.Sprintf("cluster %q has not acknowledged this cluster's latest catalogue", m))
	}
	if len(wrong) > 0 {
		check.Status, check.Message, check.Hint = health.Warn, strings.Join(wrong, "; "), "check that these clusters are running and reachable: isthmus check"
	}
	return check
}

// checkBridge has who knows one of two roots alone verify what this cluster shows while one replaces the other.
func (v *Verifier) checkBridge(d *document.Sealed) health.Check {
	check := health.Check{ID: "bridge", Status: health.OK, Message: "no bridge certificate is needed: only one root CA is trusted"}
	if len(d.Roots) < 2 {
		return check
	}
	leaf, err := v.Membership.Certificate(mesh.PathFederation)
	for i := 0; err == nil && i < len(d.Roots); i++ {
		err = takes(d.Roots[i].Certificate, d.Hosts(), leaf.Certificate)
	}
	check.Message = "this cluster's certificates verify against either root CA"
	if err != nil {
		check.Status, check.Message, check.Hint = health.Warn, err.Error(), "this is expected until this cluster switches to the new root CA; after that, check 'isthmus trust status'"
	}
	return check
}

// takes tells whether somebody who trusts one root alone takes a chain.
func takes(root *x509.Certificate, hosts []mesh.TrustDomain, chain [][]byte) error {
	pem, err := anchor.Make([]*x509.Certificate{root}, hosts, time.Now())
	if err != nil {
		return err
	}
	v, err := anchor.NewVerifier(pem, nil)
	if err != nil {
		return err
	}
	if _, err = v.VerifyDER(chain, anchor.Server); err != nil {
		return fmt.Errorf("verify against root %q only: %w", root.Subject.CommonName, err)
	}
	return nil
}

// checkClock compares this clock with those of the members that are connected, or that the difference cuts off.
func checkClock(peers []members.Contact) health.Check {
	check := health.Check{ID: "clock", Status: health.OK, Message: "the clocks of connected members agree"}
	var wrong []string
	for _, p := range peers {
		off := p.Ahead.Abs()
		if off <= ClocksApart {
			continue
		}
		wrong = append(wrong, fmt.Sprintf("the clock of cluster %q is %s", p.Cluster, p.Offset()))
		if check.Status != health.Fail {
			check.Status = health.Warn
		}
		if off >= ca.Backdate || p.Skewed {
			check.Status = health.Fail
		}
	}
	if len(wrong) > 0 {
		check.Message = strings.Join(wrong, "; ")
		check.Hint = fmt.Sprintf("synchronize both clocks with NTP (chrony, systemd-timesyncd); a skew of %s misaligns logs and traces, and at %s new certificates are rejected, so requests fail as proxies renew theirs", ClocksApart, ca.Backdate)
	}
	return check
}

// checkRecovery is about what another authority could be made of, if the present one were lost.
func (v *Verifier) checkRecovery(d *document.Sealed) health.Check {
	check, held := health.Check{ID: "recovery", Status: health.OK}, d.Notes.Recovery
	authority := v.Membership.Authority()
	switch {
	case authority == nil && held == [32]byte{}:
		check.Message = "the authority cluster can be restored only from a backup"
	case authority == nil && v.Membership.RecoveryHeld() == held:
		check.Message = "this cluster can replace the authority cluster"
	case authority == nil:
		check.Status, check.Message = health.Warn, "this cluster does not have the current recovery file"
		check.Hint = "the authority cluster sends the recovery file over the same connection as its catalogue; run 'isthmus check' to check that connection and the available disk space"
	default:
		if others := len(v.Holders()) - 1; held != [32]byte{} && others > 0 {
			check.Message = fmt.Sprintf("members that can replace this authority cluster: %d", others)
		} else if authority.BackedUp(d.Order().Signer()) {
			check.Message = "a backup contains the active root CA"
		} else {
			check.Status, check.Message = health.Warn, "this authority cluster cannot be replaced if it is lost: no member has the recovery file, and no backup contains the active root CA"
			check.Hint = "create a backup: isthmus trust authority backup --out FILE"
		}
	}
	return check
}

// checkAudit reads the log of what the authority did, and compares it with the document.
func (v *Verifier) checkAudit(d *document.Sealed) health.Check {
	status, spoken := health.Fail, audit.Head(d.Notes.Audit)
	_, err := v.Audit.Verify()
	if err == nil && spoken != (audit.Head{}) && !v.Audit.Has(spoken) {
		err = hint.Wrap(errors.New("the local audit log lacks entries that the federation document refers to"), "the authority cluster sends the entries over the same connection as its catalogue; run 'isthmus check' to check that connection")
		status = health.Warn
	}
	return health.Unless(err, "audit", status, "the audit log is intact and matches the federation document")
}
