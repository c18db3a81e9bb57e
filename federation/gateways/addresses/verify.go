package addresses

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/mesh"
)

const (
	// An address that does not respond is dialled every fastRetry for fastFor after its announcement, and then every slowRetry.
	// A new load balancer may take minutes to accept connections.
	fastRetry, fastFor, slowRetry = time.Second, time.Minute, 4 * time.Second
	// The addresses in use for one member change at most changesAtOnce times in a row, and then once per changeEvery. Each
	// change is stored and sent to every proxy.
	changesAtOnce, changeEvery = 5, 5 * time.Second
)

// announcement is what a member last reported about its own gateways.
type announcement struct {
	gateways []mesh.Gateway
	listed   string // its gateways in its own document
	version  document.Version
	replaces string // its listing here when the announcement arrived
	sent     int64  // by its clock
	received time.Time
}

// current reports whether the document has no entry for m that is later than the announcement.
func (a *announcement) current(doc *mesh.Trust, m *mesh.Member) bool {
	return a != nil && (a.replaces == listing(doc, m) || a.listed == join(m.Gateways))
}

// peer is the state of verification for one other member.
type peer struct {
	announced *announcement
	failure   error // why it does not respond at the announced gateways
	inUse     string
	busy      bool
	tried     time.Time
	changes   *rate.Limiter
	probes    *rate.Limiter
}

// peer returns the state for a member. s.mu is held.
func (s *Service) peer(name mesh.ClusterName) *peer {
	if s.peers[name] == nil {
		s.peers[name] = &peer{
			changes: rate.NewLimiter(rate.Every(changeEvery), changesAtOnce), probes: rate.NewLimiter(rate.Every(publishRetry), probesAtOnce),
		}
	}
	return s.peers[name]
}

func (p *peer) due(now time.Time) bool {
	pause := slowRetry
	if p.announced != nil && now.Sub(p.announced.received) < fastFor {
		pause = fastRetry
	}
	return !p.busy && now.Sub(p.tried) >= pause && p.changes.TokensAt(now) >= 1
}

// candidate is a list of gateways at which a member may be.
type candidate struct {
	gateways []mesh.Gateway
	// announced is set if the list comes from the member itself.
	announced *announcement
	// fallback is set if the list may replace only gateways that do not respond. A third member can replay gossip.
	fallback bool
}

// disconnected returns the members whose stream is down, or whose last fetch has failed.
func (s *Service) disconnected() map[mesh.ClusterName]bool {
	out := map[mesh.ClusterName]bool{}
	for _, c := range s.config.Contacts() {
		if !c.Responds() {
			out[c.Cluster] = true
		}
	}
	return out
}

// verify dials the candidates of each member when they are due, until ctx ends.
func (s *Service) verify(ctx context.Context) {
	var attempts sync.WaitGroup
	defer attempts.Wait()
	tick := time.NewTicker(fastRetry)
	defer tick.Stop()
	news, changes := s.news.Watch(ctx), s.table.Watch(ctx)
	var lastDoc *mesh.Trust
	var lastEntries *entries
	for ctx.Err() == nil {
		select {
		case <-tick.C:
		case <-news:
		case <-changes:
		}
		doc, entries := s.table.document(), s.table.entries.Load()
		if doc != nil {
			s.startAttempts(ctx, doc, doc != lastDoc || entries != lastEntries, &attempts)
		}
		lastDoc, lastEntries = doc, entries
	}
}

// startAttempts skips the members that can have no candidate, unless the document or the table has changed.
func (s *Service) startAttempts(ctx context.Context, doc *mesh.Trust, changed bool, attempts *sync.WaitGroup) {
	down, gossiped := s.disconnected(), map[mesh.ClusterName]gossip.Meta{}
	if len(down) > 0 {
		for _, p := range s.config.Gossip() {
			gossiped[p.Name] = p.Said
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now, members := time.Now(), map[mesh.ClusterName]bool{}
	for i := range doc.Members {
		m := &doc.Members[i]
		if m.Name == doc.Self {
			continue
		}
		p := s.peer(m.Name)
		if changed {
			members[m.Name] = true
		} else if p.announced == nil && !down[m.Name] {
			continue
		}
		if inUse := s.table.inUse(doc, m); inUse != p.inUse {
			p.inUse = inUse
			s.config.Redial(m.Name)
		}
		if a := p.announced; a != nil && !a.current(doc, m) && a.version.Compare(versionOf(doc)) <= 0 {
			p.announced = nil
		}
		if a := p.announced; a != nil && a.version.Term > doc.Term { // it knows a later authority
			s.config.Subscribe(m.Name)
		}
		if !p.due(now) {
			continue
		}
		candidates := s.candidates(doc, m, p.announced, down[m.Name], gossiped[m.Name])
		if len(candidates) == 0 {
			continue
		}
		p.busy, p.tried = true, now
		attempts.Go(func() {
			changed := slices.ContainsFunc(candidates, func(c candidate) bool { return s.try(ctx, doc, m, c) })
			s.mu.Lock()
			defer s.mu.Unlock()
			p.busy = false
			if changed {
				p.changes.Allow()
			}
		})
	}
	if changed {
		maps.DeleteFunc(s.peers, func(name mesh.ClusterName, _ *peer) bool { return !members[name] })
	}
}

// candidates returns the lists of gateways to try for a member, most trusted first. s.mu is held.
func (s *Service) candidates(doc *mesh.Trust, m *mesh.Member, a *announcement, down bool, said gossip.Meta) []candidate {
	var all []candidate
	e, _ := s.table.entry(doc, m)
	if a.current(doc, m) {
		all = append(all, candidate{gateways: a.gateways, announced: a, fallback: e.Source == override})
	}
	// A connected member announces its addresses itself.
	if version := (document.Version{Term: said.Term, Seq: said.Seq}); down && version.Compare(versionOf(doc)) >= 0 {
		var list []string
		for _, address := range said.Gateways {
			list = append(list, address.String())
		}
		if gateways, err := document.ParseGateways(list); err == nil {
			all = append(all, candidate{gateways: gateways, fallback: true})
		}
	}
	seen := map[string]bool{s.table.inUse(doc, m): true, "": true}
	if e.Source == override { // the operator has rejected the document's addresses
		seen[join(m.Gateways)] = true
	}
	return slices.DeleteFunc(all, func(c candidate) bool {
		list := join(c.gateways)
		known := seen[list]
		seen[list] = true
		return known || s.checkScope(m.Name, c.gateways) != nil
	})
}

// try dials a candidate, and uses those of its gateways at which the member responds. It reports whether that changed the table.
func (s *Service) try(ctx context.Context, doc *mesh.Trust, m *mesh.Member, c candidate) bool {
	before, _ := s.table.entry(doc, m)
	inUse, _ := split(s.table.inUse(doc, m)) // none if the document lists none
	verified, err := s.responding(ctx, m.Name, c.gateways)
	s.mu.Lock()
	if p := s.peers[m.Name]; p != nil && c.announced != nil && p.announced == c.announced {
		p.failure = err
	}
	s.mu.Unlock()
	if len(verified) == 0 {
		return false
	}
	if c.fallback {
		if working, _ := s.responding(ctx, m.Name, inUse); len(working) > 0 || ctx.Err() != nil {
			return false
		}
	}
	// One failed dial does not remove an address that the member still has.
	list := join(slices.DeleteFunc(slices.Clone(c.gateways), func(g mesh.Gateway) bool {
		return !slices.Contains(verified, g) && !slices.Contains(inUse, g)
	}))
	changed := s.table.apply(func(all entries) {
		switch now, _ := s.table.entry(doc, m); {
		case now.Source != before.Source || now.Gateways != before.Gateways: // an operator was faster
		case list == join(m.Gateways):
			delete(all, m.Name)
		default:
			// If the document has changed since the attempt began, this entry never applies.
			all[m.Name] = entry{Source: learned, Gateways: list, Replaces: listing(doc, m)}
		}
	})
	if changed {
		s.config.Log.Info("a member has new gateway addresses", "peer", m.Name, "gateways", list)
	}
	return changed
}
