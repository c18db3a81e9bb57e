package peers

import (
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"path/filepath"
	"sync"
	"time"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/link"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

// links are the answers of links' endpoints, by name. Only the authority asks.
type links struct {
	mu sync.Mutex // guards by
	by map[mesh.ClusterName]*link.Watched
}

func (l *links) of(d *document.Link) *link.Watched {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.by[d.Name].Of(d)
}

func (l *links) put(name mesh.ClusterName, w *link.Watched) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.by == nil {
		l.by = map[mesh.ClusterName]*link.Watched{}
	}
	l.by[name] = w
}

// keep forgets the links that d does not have.
func (l *links) keep(d *document.Sealed) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.by, func(name mesh.ClusterName, _ *link.Watched) bool { _, ok := d.Link(name); return !ok })
}

// watchLinks asks the endpoints of links for their roots as long as this cluster is the authority, and writes them into the
// document when they are others.
func (c *Core) watchLinks(ctx context.Context) error {
	documents := c.membership.Roster().Watch(ctx)
	for open := true; open; {
		timer := time.NewTimer(c.askLinks(ctx))
		select {
		case _, open = <-documents:
		case <-timer.C:
		case <-ctx.Done():
			open = false
		}
		timer.Stop()
	}
	return nil
}

// askLinks asks those that are due, all at once, and says when the next one is.
func (c *Core) askLinks(ctx context.Context) time.Duration {
	d := c.membership.Roster().Current()
	if d == nil || c.membership.Authority() == nil {
		return time.Hour
	}
	c.links.keep(d)
	var asked sync.WaitGroup
	now, next := time.Now(), time.Hour
	for i := range d.Links {
		l := &d.Links[i]
		if wait := c.links.of(l).Due().Sub(now); wait > 0 {
			next = min(next, wait)
			continue
		}
		next = 0
		asked.Go(func() { c.askLink(ctx, l) })
	}
	asked.Wait()
	return next
}

func (c *Core) askLink(ctx context.Context, l *document.Link) {
	b, err := link.Fetch(ctx, l)
	if ctx.Err() != nil {
		return
	}
	// A person may have accepted other roots, or ended the link, while the answer was on its way.
	l, ok := c.membership.Roster().Current().Still(l)
	if !ok {
		return
	}
	before := c.links.of(l)
	after, take := before.Take(l, b, err, time.Now())
	if authority := c.membership.Authority(); take && authority != nil {
		if after.Err = authority.RefreshLink(l, *b, l.Endpoint); after.Err == nil {
			c.log.Info("updated the root CAs of a link from its bundle endpoint", "link", l.Name, "roots", len(b.Roots))
		}
	}
	if after.Err != nil && (before.Err == nil || hint.CodeOf(before.Err) != hint.CodeOf(after.Err)) { // texts have ports and times in them
		c.log.Warn("cannot update the root CAs of a link, keeping the previous ones", "link", l.Name, "err", after.Err, "hint", hint.Of(after.Err))
	}
	c.links.put(l.Name, after)
}

// LinkStatus is a link, and how it is.
type LinkStatus struct {
	*document.Link
	State link.State
	// Refreshed is when its endpoint last answered with these roots; zero: not yet, or not known here.
	Refreshed time.Time
	Err       error // what is wrong with its endpoint
}

// Links are those of the document, in its order. Only the authority knows how their endpoints are.
func (c *Core) Links() []LinkStatus {
	d := c.membership.Roster().Current()
	if d == nil {
		return nil
	}
	var out []LinkStatus
	for i := range d.Links {
		l := &d.Links[i]
		w := c.links.of(l)
		out = append(out, LinkStatus{Link: l, State: w.State(l, time.Now()), Refreshed: w.Answered, Err: w.Err})
	}
	return out
}

// Link makes a link. Its endpoint is asked first: what it answers with has to fit what was given. If nobody answers yet, the roots
// are not trusted before somebody does.
func (c *Core) Link(ctx context.Context, l document.Link) error {
	authority := c.membership.AuthorityAs(audit.UserFrom(ctx))
	if authority == nil {
		return c.notTheAuthority("federation link " + string(l.Name))
	}
	if err := authority.CheckLink(l); err != nil {
		return err
	}
	b, err := link.Fetch(ctx, &l)
	if err == nil {
		err = link.Follows(&l, b)
	}
	switch {
	case err == nil:
		l.Bundle, l.Confirmed = *b, time.Now()
	case !errors.Is(err, link.ErrUnreached):
		return err
	}
	after, _ := c.links.of(&l).Take(&l, b, err, time.Now())
	c.links.put(l.Name, after)
	return authority.Link(l)
}

// Unlink ends a link.
func (c *Core) Unlink(name mesh.ClusterName) error {
	return c.UnlinkAs(audit.User{}, name)
}

// UnlinkAs is Unlink, recorded in the audit log as requested by user.
func (c *Core) UnlinkAs(user audit.User, name mesh.ClusterName) error {
	authority := c.membership.AuthorityAs(user)
	if authority == nil {
		return c.notTheAuthority("federation link remove " + string(name))
	}
	return authority.Unlink(name)
}

// AcceptLink has a person vouch for the roots of a link, where its endpoint could not.
func (c *Core) AcceptLink(name mesh.ClusterName) error {
	return c.AcceptLinkAs(audit.User{}, name)
}

// AcceptLinkAs is AcceptLink, recorded in the audit log as requested by user.
func (c *Core) AcceptLinkAs(user audit.User, name mesh.ClusterName) error {
	authority := c.membership.AuthorityAs(user)
	if authority == nil {
		return c.notTheAuthority("federation link accept " + string(name))
	}
	l, ok := c.membership.Roster().Current().Link(name)
	if !ok {
		return document.NoLink(name)
	}
	w := c.links.of(l)
	b, err := w.Accepted(l)
	if err != nil {
		return err
	}
	if err := authority.RefreshLink(l, *b, "a person"); err != nil {
		return err
	}
	c.links.put(name, w.Settled())
	return nil
}

// newEndpoint makes what publishes this cluster's bundle, once somebody says where.
func (c *Core) newEndpoint() error {
	dir, err := store.OpenKept(filepath.Join(c.config.Dir, "endpoint"), c.config.Keeper)
	if err != nil {
		return err
	}
	m := c.membership
	c.endpoint = link.NewEndpoint(link.EndpointConfig{
		Dir: dir, Log: c.log, Document: m.Roster().Current, Self: c.trustDomain,
		Certificate: func() (*tls.Certificate, error) { return m.Certificate(mesh.PathBundle) },
	})
	return nil
}

func (c *Core) trustDomain() mesh.TrustDomain {
	t := c.membership.Trust()
	if t == nil {
		return ""
	}
	return mesh.TrustDomainOf(t.Self, t.Federation)
}

// ServeBundle publishes this cluster's bundle there, or nowhere any more.
func (c *Core) ServeBundle(ctx context.Context, s link.Serving) error {
	if c.trustDomain() == "" {
		return membership.Alone()
	}
	return c.endpoint.Serve(ctx, s)
}
