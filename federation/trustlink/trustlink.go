// Package trustlink manages SPIFFE federation with trust domains that are not members. On the authority cluster it creates
// links and polls their bundle endpoints. On any member it can serve this federation's bundles.
//
// A new bundle is accepted automatically if it still has a trusted root CA. After five changes, a link may change its roots once
// every 10 minutes. A link cannot acknowledge our new root CA, so a rotation waits five refresh intervals. Its clients have no
// catalogue, so their SNI names no slot and reaches any pod.
//
// Rejected alternatives:
//   - Envoy's SPIFFE validator. It can let one domain's CA vouch for another.
//   - go-spiffe's bundle client. It follows redirects, and reads responses of any size.
//   - Links' roots in the Workload API. Applications that merge all roots would treat the link as a member.
package trustlink

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/authority"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

// Config configures a Service. Only Keeper is optional.
type Config struct {
	Membership *membership.Membership
	// Dir stores the settings of the bundle endpoint, and Keeper stores a copy that outlives the disk.
	Dir    string
	Keeper store.Keeper
	Log    *slog.Logger
}

// Service owns the state of all links and the bundle endpoint. It is safe for concurrent use.
type Service struct {
	membership *membership.Membership
	log        *slog.Logger
	links      links
	endpoint   *Endpoint
}

// New returns a Service. It polls and serves only while [Service.Run] runs.
func New(c Config) (*Service, error) {
	dir, err := store.OpenKept(c.Dir, c.Keeper)
	if err != nil {
		return nil, err
	}
	m := c.Membership
	s := &Service{membership: m, log: c.Log}
	s.endpoint = NewEndpoint(EndpointConfig{
		Dir: dir, Log: c.Log, Document: m.Roster().Current, Self: s.trustDomain,
		Certificate: func() (*tls.Certificate, error) { return m.Certificate(mesh.PathBundle) },
	})
	return s, nil
}

// Run polls the links and serves the bundle endpoint until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return s.watchLinks(ctx) })
	group.Go(func() error { return s.endpoint.Run(ctx) })
	return group.Wait()
}

// links are the answers of links' endpoints, by name. Only the authority asks.
type links struct {
	mu sync.Mutex // guards by
	by map[mesh.ClusterName]*Watched
}

func (l *links) of(d *document.Link) *Watched {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.by[d.Name].Of(d)
}

func (l *links) put(name mesh.ClusterName, w *Watched) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.by == nil {
		l.by = map[mesh.ClusterName]*Watched{}
	}
	l.by[name] = w
}

// keep forgets the links that d does not have.
func (l *links) keep(d *document.Sealed) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.by, func(name mesh.ClusterName, _ *Watched) bool { _, ok := d.Link(name); return !ok })
}

// watchLinks asks the endpoints of links for their roots as long as this cluster is the authority, and writes them into the
// document when they are others.
func (s *Service) watchLinks(ctx context.Context) error {
	documents := s.membership.Roster().Watch(ctx)
	for open := true; open; {
		timer := time.NewTimer(s.askLinks(ctx))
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
func (s *Service) askLinks(ctx context.Context) time.Duration {
	d := s.membership.Roster().Current()
	if d == nil || s.membership.Authority() == nil {
		return time.Hour
	}
	s.links.keep(d)
	var asked sync.WaitGroup
	now, next := time.Now(), time.Hour
	for i := range d.Links {
		l := &d.Links[i]
		if wait := s.links.of(l).Due().Sub(now); wait > 0 {
			next = min(next, wait)
			continue
		}
		next = 0
		asked.Go(func() { s.askLink(ctx, l) })
	}
	asked.Wait()
	return next
}

func (s *Service) askLink(ctx context.Context, l *document.Link) {
	b, err := FetchBundle(ctx, l)
	if ctx.Err() != nil {
		return
	}
	// A person may have accepted other roots, or ended the link, while the answer was on its way.
	l, ok := s.membership.Roster().Current().Still(l)
	if !ok {
		return
	}
	before := s.links.of(l)
	after, take := before.Take(l, b, err, time.Now())
	if a := s.membership.Authority(); take && a != nil {
		if after.Err = a.RefreshLink(l, *b, l.Endpoint); after.Err == nil {
			s.log.Info("updated the root CAs of a link from its bundle endpoint", "link", l.Name, "roots", len(b.Roots))
		}
	}
	if after.Err != nil && (before.Err == nil || hint.CodeOf(before.Err) != hint.CodeOf(after.Err)) { // texts have ports and times in them
		s.log.Warn("cannot update the root CAs of a link, keeping the previous ones", "link", l.Name, "err", after.Err, "hint", hint.Of(after.Err))
	}
	s.links.put(l.Name, after)
}

// LinkStatus is a link, and how it is.
type LinkStatus struct {
	*document.Link
	State State
	// Refreshed is when its endpoint last answered with these roots; zero: not yet, or not known here.
	Refreshed time.Time
	Err       error // what is wrong with its endpoint
}

// Links are those of the document, in its order. Only the authority knows how their endpoints are.
func (s *Service) Links() []LinkStatus {
	d := s.membership.Roster().Current()
	if d == nil {
		return nil
	}
	var out []LinkStatus
	for i := range d.Links {
		l := &d.Links[i]
		w := s.links.of(l)
		out = append(out, LinkStatus{Link: l, State: w.State(l, time.Now()), Refreshed: w.Answered, Err: w.Err})
	}
	return out
}

// Link makes a link. Its endpoint is asked first: what it answers with has to fit what was given. If nobody answers yet, the roots
// are not trusted before somebody does.
func (s *Service) Link(ctx context.Context, l document.Link) error {
	a, err := authority.Require(s.membership, audit.UserFrom(ctx), "federation link "+string(l.Name))
	if err != nil {
		return err
	}
	if err := a.CheckLink(l); err != nil {
		return err
	}
	b, err := FetchBundle(ctx, &l)
	if err == nil {
		err = Follows(&l, b)
	}
	switch {
	case err == nil:
		l.Bundle, l.Confirmed = *b, time.Now()
	case !errors.Is(err, ErrUnreached):
		return err
	}
	after, _ := s.links.of(&l).Take(&l, b, err, time.Now())
	s.links.put(l.Name, after)
	return a.Link(l)
}

// Unlink ends a link.
func (s *Service) Unlink(user audit.User, name mesh.ClusterName) error {
	a, err := authority.Require(s.membership, user, "federation link remove "+string(name))
	if err != nil {
		return err
	}
	return a.Unlink(name)
}

// AcceptLink has a person vouch for the roots of a link, where its endpoint could not.
func (s *Service) AcceptLink(user audit.User, name mesh.ClusterName) error {
	a, err := authority.Require(s.membership, user, "federation link accept "+string(name))
	if err != nil {
		return err
	}
	l, ok := s.membership.Roster().Current().Link(name)
	if !ok {
		return document.NoLink(name)
	}
	w := s.links.of(l)
	b, err := w.Accepted(l)
	if err != nil {
		return err
	}
	if err := a.RefreshLink(l, *b, "a person"); err != nil {
		return err
	}
	s.links.put(name, w.Settled())
	return nil
}

func (s *Service) trustDomain() mesh.TrustDomain {
	t := s.membership.Trust()
	if t == nil {
		return ""
	}
	return mesh.TrustDomainOf(t.Self, t.Federation)
}

// ServeBundle publishes this cluster's bundle there, or nowhere any more.
func (s *Service) ServeBundle(ctx context.Context, serving Serving) error {
	if s.trustDomain() == "" {
		return membership.Alone()
	}
	return s.endpoint.Serve(ctx, serving)
}

// EndpointFault returns why the configured bundle endpoint is not being served, or nil.
func (s *Service) EndpointFault() error { return s.endpoint.Fault() }
