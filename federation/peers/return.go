package peers

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	docpb "isthmus.dev/isthmus/api/document"
	"isthmus.dev/isthmus/federation/catchup"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
)

// lost is what this cluster knows of members that it reaches, and where one side refuses the other's certificate: it may have
// slept through a rotation of the root. A network that is down says nothing of that kind.
type lost struct {
	news bell.Bell // rung when a member has refused

	mu    sync.Mutex    // guards what follows
	turns catchup.Turns // of those that have refused since their streams were up
	// helpless are those that were asked for the documents this cluster missed, in vain, and why.
	helpless map[mesh.ClusterName]error
}

func (l *lost) refused(by mesh.ClusterName) {
	l.mu.Lock()
	l.turns.Refused(by)
	l.mu.Unlock()
	l.news.Ring()
}

// answered notes that a member's stream is up: what it refused before does not matter any more.
func (l *lost) answered(member mesh.ClusterName) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.turns.Answered(member)
	delete(l.helpless, member)
}

// due gives a member that is to be asked now. The others wait: they may be up by then.
func (l *lost) due(now time.Time) (member mesh.ClusterName, some bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := l.turns.Due(now)
	if len(all) == 0 {
		return "", false
	}
	l.turns.Refused(all[1:]...)
	return all[0], true
}

// next rings when another member is due; nil: nobody waits.
func (l *lost) next() <-chan time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if next, some := l.turns.Next(); some {
		return time.After(time.Until(next))
	}
	return nil
}

// asked notes whether a member had new documents, and why it could not help; nil: it could, or is silent.
func (l *lost) asked(member mesh.ClusterName, brought bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.turns.Asked(member, time.Now(), brought)
	if err == nil {
		delete(l.helpless, member)
		return
	}
	if l.helpless == nil {
		l.helpless = map[mesh.ClusterName]error{}
	}
	l.helpless[member] = err
}

// dial connects to a member, and notices if this cluster does not take its certificate.
func (c *Core) dial(ctx context.Context, member mesh.ClusterName, protocol string) (net.Conn, error) {
	conn, err := c.dialer.Dial(ctx, member, protocol)
	if errors.Is(err, tunnel.ErrDistrusted) {
		c.lost.refused(member)
	}
	return conn, err
}

// dialStream is dial for a stream of catalogues; it notices, too, if the member does not take this cluster's certificate.
func (c *Core) dialStream(ctx context.Context, member mesh.ClusterName) (net.Conn, error) {
	conn, err := c.dial(ctx, member, mesh.ALPNSync)
	if err != nil {
		return nil, err
	}
	return tunnel.Watch(conn, func() { c.lost.refused(member) }), nil
}

// lateMember says why a member may not catch up here.
func (c *Core) lateMember(chain []*x509.Certificate) error {
	_, err := c.believer.Verify(chain)
	return err
}

// followRefusals asks members that refuse this cluster, or are refused, for documents that it may have missed, whatever other
// streams are up: several may have slept together. What comes is followed as any other document, to the end: new anchors, then
// a new intermediate, then the streams.
func (c *Core) followRefusals(ctx context.Context) error {
	news, renewed := c.lost.news.Watch(ctx), c.membership.Renewed(ctx)
	var due <-chan time.Time
	for open := true; open; {
		select {
		case _, open = <-news:
		case <-due:
		case _, open = <-renewed:
			c.nudgeAll() // whoever has refused the old certificate
			continue
		}
		for ctx.Err() == nil {
			member, some := c.lost.due(time.Now())
			if !some {
				break
			}
			c.followRefusal(ctx, member)
		}
		due = c.lost.next()
	}
	return nil
}

// followRefusal asks a member that refuses for documents.
func (c *Core) followRefusal(ctx context.Context, member mesh.ClusterName) {
	before := c.document()
	err := c.catchUp(ctx, member)
	brought := c.document() != before
	if brought {
		c.nudgeAll()
	}
	if ctx.Err() == nil {
		c.lost.asked(member, brought, err)
	}
	if !brought && c.membership.Issuing().Root == (mesh.RootID{}) {
		c.membership.RenewSoon() // the authority may be back
	}
}

// connected tells whether any stream is up.
func (c *Core) connected() bool {
	return slices.ContainsFunc(c.subscriber.Status(), func(p streams.PeerStatus) bool { return p.Connected })
}

// catchUp takes all documents over that a member has and this cluster has not. The error is why it never will: because that
// one refuses this cluster, or because its documents do not follow those held. A network that fails is none.
func (c *Core) catchUp(ctx context.Context, member mesh.ClusterName) (useless error) {
	first := c.document()
	take := func(d *docpb.Signed) error {
		useless = c.takeDocuments(member, []*docpb.Signed{d})
		return useless
	}
	for {
		held := c.document()
		conn, err := c.dialer.DialAnyone(ctx, member)
		if err == nil {
			have := catchup.Have{Version: document.Version{Term: held.Term, Seq: held.Seq}, Marks: c.membership.Roster().Marks()}
			_, err = catchup.Missed(ctx, conn, have, take)
		}
		if errors.Is(err, catchup.ErrRefused) {
			useless = err
		}
		now := c.document()
		if err == nil && now != held {
			continue // there may be more
		}
		if now != first {
			c.log.Info("caught up with the federation document", "peer", member, "from", first.Seq, "version", now.Seq)
		}
		if err != nil {
			c.log.Debug("cannot get missed federation documents from a member", "peer", member, "err", err)
		}
		return useless
	}
}

// checkCertificate is about this cluster's own certificate: whether it has a way back.
func (c *Core) checkCertificate(now time.Time) Check {
	check := Check{ID: "certificate", Status: OK, Message: "the other members accept this cluster's certificate"}
	issuer, d := c.membership.Issuer(), c.membership.Roster().Current()
	if issuer == nil || d == nil {
		check.Message = "none"
		return check
	}
	self, _ := c.membership.Self()
	authority := d.Authority().Name
	if self == authority {
		check.Message = "this cluster is the authority and renews its own certificate"
		return check
	}
	again := fmt.Sprintf("rejoin this cluster to the federation, which keeps the cluster's name and data; on the authority cluster (%s): isthmus cluster token create %s --rejoin; then on %s: isthmus cluster join --token -",
		authority, self, self)
	if end := issuer.Certificate.NotAfter; now.After(end) {
		check.Status, check.Hint = Fail, again
		check.Message = fmt.Sprintf("the intermediate CA certificate of cluster %q expired at %s, before it could be renewed", self, end.UTC().Format(time.RFC3339))
		return check
	}
	if me, ok := d.Member(self); ok && d.Certified(me) == [32]byte{} {
		check.Status, check.Hint = Fail, again
		check.Message = fmt.Sprintf("cluster %q was unreachable when a forced rotation replaced the intermediate CA keys, so the other members will reject it when the rotation completes", self)
		return check
	}
	connected := c.connected()
	c.lost.mu.Lock()
	defer c.lost.mu.Unlock()
	var said []string
	for _, m := range d.Members {
		if err := c.lost.helpless[m.Name]; err != nil && (m.Authority || !connected) {
			said = append(said, fmt.Sprintf("cluster %q: %v", m.Name, err))
		}
	}
	switch {
	case len(said) > 0:
		// Any other may be the one that is behind; the authority is not.
		check.Status, check.Hint = Warn, "wait until the authority cluster is reachable; if it also rejects this cluster, "+again
		if c.lost.helpless[authority] != nil {
			check.Status, check.Hint = Fail, again
		}
		check.Message = "this cluster is cut off and cannot fetch the federation documents that it missed: " + strings.Join(said, "; ")
	case c.membership.Issuing().Root == (mesh.RootID{}):
		check.Status, check.Hint = Warn, fmt.Sprintf("renewal is retried automatically; check that the control plane of cluster %q is running", authority)
		check.Message = "the root CA of this cluster's certificate was retired, and the authority cluster has not renewed the certificate yet"
	}
	return check
}
