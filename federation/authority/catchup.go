package authority

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"sync"
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/authority/catchup"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
)

// CatchUpConfig configures a CatchUp. All fields but Offer are required.
type CatchUpConfig struct {
	Membership *membership.Membership
	Dialer     Dialer
	// Document returns the version of the current federation document.
	Document func() streams.DocumentVersion
	// Take verifies and stores the documents that a member sent.
	Take func(from mesh.ClusterName, chain []*documentpb.Signed) error
	// Offer, if not nil, offers the documents to a member that had no newer ones.
	Offer func(context.Context, mesh.ClusterName)
	Log   *slog.Logger
}

// Dialer connects to members; see [tunnel.Dialer].
type Dialer interface {
	Dial(ctx context.Context, member mesh.ClusterName, protocol string) (net.Conn, error)
	DialAnyone(ctx context.Context, member mesh.ClusterName) (net.Conn, error)
}

// CatchUp tracks the reachable members where one side rejects the other's certificate: this cluster may have missed a root CA
// rotation. A network failure is no such evidence.
type CatchUp struct {
	config CatchUpConfig
	news   bell.Bell // rung when a member has refused

	mu    sync.Mutex    // guards what follows
	turns catchup.Turns // of those that have refused since their streams were up
	// helpless are those that were asked for the documents this cluster missed, in vain, and why.
	helpless map[mesh.ClusterName]error
}

// NewCatchUp returns a CatchUp. It fetches documents only while [CatchUp.Run] runs.
func NewCatchUp(config CatchUpConfig) *CatchUp {
	return &CatchUp{config: config, helpless: map[mesh.ClusterName]error{}}
}

// Failures returns the members that could not supply the missed documents, with the reasons.
func (c *CatchUp) Failures() map[mesh.ClusterName]error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.helpless)
}

func (c *CatchUp) refused(by mesh.ClusterName) {
	c.mu.Lock()
	c.turns.Refused(by)
	c.mu.Unlock()
	c.news.Ring()
}

// Answered notes that a member's stream is up: what it refused before does not matter any more.
func (c *CatchUp) Answered(member mesh.ClusterName) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.turns.Answered(member)
	delete(c.helpless, member)
	if d := c.config.Membership.Roster().Current(); d != nil && d.Authority().Name == member {
		c.config.Membership.RenewSoon() // a renewal may be overdue
	}
}

// due gives a member that is to be asked now. The others wait: they may be up by then.
func (c *CatchUp) due(now time.Time) (member mesh.ClusterName, some bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.turns.Due(now)
	if len(all) == 0 {
		return "", false
	}
	c.turns.Refused(all[1:]...)
	return all[0], true
}

// next rings when another member is due; nil: nobody waits.
func (c *CatchUp) next() <-chan time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if next, some := c.turns.Next(); some {
		return time.After(time.Until(next))
	}
	return nil
}

// asked notes whether a member had new documents, and why it could not help; nil: it could, or is silent.
func (c *CatchUp) asked(member mesh.ClusterName, brought bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.turns.Asked(member, time.Now(), brought)
	if err == nil {
		delete(c.helpless, member)
		return
	}
	c.helpless[member] = err
}

// Dial connects to a member, and notices if this cluster does not take its certificate.
func (c *CatchUp) Dial(ctx context.Context, member mesh.ClusterName, protocol string) (net.Conn, error) {
	conn, err := c.config.Dialer.Dial(ctx, member, protocol)
	if errors.Is(err, tunnel.ErrDistrusted) {
		c.refused(member)
	}
	return conn, err
}

// DialStream is Dial for a stream of catalogues; it notices, too, if the member does not take this cluster's certificate.
func (c *CatchUp) DialStream(ctx context.Context, member mesh.ClusterName) (net.Conn, error) {
	conn, err := c.Dial(ctx, member, mesh.ALPNSync)
	if err != nil {
		return nil, err
	}
	return tunnel.Watch(conn, func() { c.refused(member) }), nil
}

// Run asks members that refuse this cluster, or are refused, for documents that it may have missed, whatever other
// streams are up: several may have slept together. What comes is followed as any other document, to the end: new anchors, then
// a new intermediate, then the streams.
func (c *CatchUp) Run(ctx context.Context, s Members) error {
	news, renewed := c.news.Watch(ctx), c.config.Membership.Renewed(ctx)
	var due <-chan time.Time
	for open := true; open; {
		select {
		case _, open = <-news:
		case <-due:
		case _, open = <-renewed:
			s.Redial() // whoever has refused the old certificate
			continue
		}
		for ctx.Err() == nil {
			member, some := c.due(time.Now())
			if !some {
				break
			}
			c.followRefusal(ctx, s, member)
		}
		due = c.next()
	}
	return nil
}

// followRefusal asks a member that refuses for documents.
func (c *CatchUp) followRefusal(ctx context.Context, s Members, member mesh.ClusterName) {
	before := c.config.Document()
	err := c.catchUp(ctx, member)
	brought := c.config.Document() != before
	if brought {
		s.Redial()
	} else {
		s.CompareClocks(ctx, member, errors.Is(err, catchup.ErrRefused))
		if c.config.Offer != nil {
			c.config.Offer(ctx, member)
		}
	}
	if ctx.Err() == nil {
		c.asked(member, brought, err)
	}
	if !brought && c.config.Membership.Issuing().Root == (mesh.RootID{}) {
		c.config.Membership.RenewSoon() // the authority may be back
	}
}

// catchUp takes all documents over that a member has and this cluster has not. The error is why it never will: because that
// one refuses this cluster, or because its documents do not follow those held. A network that fails is none.
func (c *CatchUp) catchUp(ctx context.Context, member mesh.ClusterName) (useless error) {
	first := c.config.Document()
	take := func(d *documentpb.Signed) error {
		useless = c.config.Take(member, []*documentpb.Signed{d})
		return useless
	}
	for refusedOnce := false; ; {
		held := c.config.Document()
		conn, err := c.config.Dialer.DialAnyone(ctx, member)
		if err == nil {
			have := catchup.Have{Version: document.Version{Term: held.Term, Seq: held.Seq}, Marks: c.config.Membership.Roster().Marks()}
			_, err = catchup.Missed(ctx, conn, have, take)
		}
		if errors.Is(err, catchup.ErrRefused) {
			if !refusedOnce { // a control plane that is stopping also closes a connection after the handshake
				refusedOnce = true
				continue
			}
			useless = err
		}
		now := c.config.Document()
		if err == nil && now != held {
			continue // there may be more
		}
		if now != first {
			c.config.Log.Info("caught up with the federation document", "peer", member, "from", first.Seq, "version", now.Seq)
		}
		if err != nil {
			c.config.Log.Debug("cannot get missed federation documents from a member", "peer", member, "err", err)
		}
		return useless
	}
}
