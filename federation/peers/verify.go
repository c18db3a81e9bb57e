package peers

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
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

// Verify makes a real handshake with each of the members, none meaning all others, and checks every chain in use here
// against every anchor in use here.
func (c *Core) Verify(ctx context.Context, members []mesh.ClusterName) ([]Check, []Pair, error) {
	trust, d := c.membership.Trust(), c.membership.Roster().Current()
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
			pairs[i].Err = c.handshake(ctx, pairs[i].To)
			return nil
		})
	}
	_ = group.Wait()
	status := c.subscriber.Status()
	return []Check{c.checkChains(), c.checkAnchors(), c.checkCatalogues(status), c.checkBridge(d), c.checkRecovery(d), checkClock(status), c.checkAudit(d)}, pairs, nil
}

func (c *Core) handshake(ctx context.Context, to mesh.ClusterName) error {
	ctx, cancel := context.WithTimeout(ctx, handshakeWithin)
	defer cancel()
	conn, err := c.dialer.Dial(ctx, to, mesh.ALPNSync)
	if err != nil {
		return err
	}
	return conn.Close()
}

// checkChains verifies what this control plane shows.
func (c *Core) checkChains() Check {
	check := Check{ID: "chains", Status: OK, Message: "every certificate of this control plane verifies against its trust anchors"}
	for path, usage := range map[string]anchor.Usage{mesh.PathFederation: anchor.Server, mesh.PathControlPlane: anchor.Server, mesh.PathBundle: anchor.Server, mesh.PathCatalog: anchor.Signing} {
		leaf, err := c.membership.Certificate(path)
		if err == nil {
			_, err = c.membership.Verifier().VerifyDER(leaf.Certificate, usage)
		}
		if err != nil {
			check.Status, check.Message = Fail, err.Error()
			check.Hint = "this cluster missed a root CA rotation, or its data was restored from an old copy; 'isthmus trust status' shows the active root"
			return check
		}
	}
	return check
}

// checkAnchors is about what this cluster's Envoys verify by.
func (c *Core) checkAnchors() Check {
	p := c.config.Progress().Proxies
	check := Check{ID: "anchors", Status: OK, Message: fmt.Sprintf("%d of %d proxies trust the current root CAs", p.Acked, p.Total)}
	if p.Acked < p.Total {
		check.Status, check.Hint = Warn, "'isthmus proxy status' shows which proxies are stale or disconnected"
	}
	return check
}

// checkCatalogues is about what the members hold of each other.
func (c *Core) checkCatalogues(peers []streams.PeerStatus) Check {
	check := Check{ID: "catalogues", Status: OK, Message: "every member's catalogue verifies, and all members have this cluster's catalogue"}
	var wrong []string
	for _, p := range peers {
		if p.Version.Revision == 0 {
			wrong = append(wrong, fmt.Sprintf("no catalogue received from cluster %q", p.Cluster))
		}
	}
	for _, m := range c.publisher.Missing() {
		wrong = append(wrong, fmt.Sprintf("cluster %q has not acknowledged this cluster's latest catalogue", m))
	}
	if len(wrong) > 0 {
		check.Status, check.Message, check.Hint = Warn, strings.Join(wrong, "; "), "check that these clusters are running and reachable: isthmus check"
	}
	return check
}

// checkBridge has who knows one of two roots alone verify what this cluster shows while one replaces the other.
func (c *Core) checkBridge(d *document.Sealed) Check {
	check := Check{ID: "bridge", Status: OK, Message: "no bridge certificate is needed: only one root CA is trusted"}
	if len(d.Roots) < 2 {
		return check
	}
	leaf, err := c.membership.Certificate(mesh.PathFederation)
	for i := 0; err == nil && i < len(d.Roots); i++ {
		err = takes(d.Roots[i].Certificate, d.Hosts(), leaf.Certificate)
	}
	check.Message = "this cluster's certificates verify against either root CA"
	if err != nil {
		check.Status, check.Message, check.Hint = Warn, err.Error(), "this is expected until this cluster switches to the new root CA; after that, check 'isthmus trust status'"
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

// checkClock compares this clock with those of members that are connected.
func checkClock(peers []streams.PeerStatus) Check {
	check := Check{ID: "clock", Status: OK, Message: "the clocks of connected members agree"}
	var wrong []string
	for _, p := range peers {
		off, way := p.Ahead.Abs(), "ahead of"
		if p.Ahead < 0 {
			way = "behind"
		}
		if !p.Connected || off <= ClocksApart {
			continue
		}
		wrong = append(wrong, fmt.Sprintf("the clock of cluster %q is %s %s this one's", p.Cluster, off.Round(time.Second), way))
		if check.Status != Fail {
			check.Status = Warn
		}
		if off >= ca.Backdate {
			check.Status = Fail
		}
	}
	if len(wrong) > 0 {
		check.Message = strings.Join(wrong, "; ")
		check.Hint = fmt.Sprintf("synchronize both clocks with NTP (chrony, systemd-timesyncd); a skew of %s misaligns logs and traces, and at %s new certificates are rejected, so requests fail as proxies renew theirs", ClocksApart, ca.Backdate)
	}
	return check
}
