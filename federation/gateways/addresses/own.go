package addresses

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/federation/document"
	joining "isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/mesh"
)

const (
	publishTimeout = 5 * time.Second
	// publishRetry is the pause after a request that the authority cluster did not receive or could not serve.
	publishRetry = 2 * time.Second
	// publishAgain is the pause after a request that it accepted or rejected. It allows one move per minute.
	publishAgain = time.Minute
	maxRequested = 8
)

// publication is a request to list this cluster's gateways.
type publication struct {
	gateways string
	err      error
	probed   bool      // no member objects
	next     time.Time // when to repeat it, if the document still lacks the gateways
}

// CheckOwn returns the error for which Set would reject these addresses without asking the authority cluster.
func (s *Service) CheckOwn(ctx context.Context, addresses []string) error {
	_, err := s.parseOwn(ctx, addresses)
	return err
}

func (s *Service) parseOwn(ctx context.Context, addresses []string) ([]mesh.Gateway, error) {
	_, self := s.self()
	if self == nil {
		return nil, membership.Alone()
	}
	gateways, err := document.ParseGateways(addresses)
	if err != nil {
		return nil, err
	}
	if len(gateways) == 0 {
		return nil, errors.New("a cluster needs at least one gateway address")
	}
	if slices.Equal(gateways, self.Gateways) {
		return gateways, nil
	}
	return gateways, s.check(ctx, self.Name, gateways)
}

// Set stores this cluster's gateway addresses, announces them, and asks the authority cluster to list them. It succeeds
// while that cluster is unreachable or limits this one, and while only the old addresses work; see [Service.Pending].
func (s *Service) Set(ctx context.Context, addresses []string) error {
	gateways, err := s.parseOwn(ctx, addresses)
	if err != nil {
		return err
	}
	undo, err := s.storeOwn(join(gateways))
	if err != nil || undo == nil {
		return err
	}
	if err := s.publishOnce(ctx); status.Code(err) == codes.InvalidArgument {
		return errors.Join(err, s.table.commit(undo))
	}
	return nil
}

// storeOwn stores this cluster's gateways. undo is nil if they are in use already.
func (s *Service) storeOwn(list string) (undo func(entries), err error) {
	err = s.table.commit(func(all entries) {
		doc, self := s.self()
		if self == nil || s.table.inUse(doc, self) == list {
			return
		}
		before, had := s.table.entry(doc, self)
		e := entry{Source: own, Gateways: list, Replaces: listing(doc, self)}
		if had {
			e.Requested = slices.Concat(before.Requested[max(0, len(before.Requested)-maxRequested+1):], []string{before.Gateways})
		}
		all[self.Name] = e
		undo = func(all entries) {
			switch {
			case all[self.Name].Gateways != list:
			case had:
				all[self.Name] = before
			default:
				delete(all, self.Name)
			}
		}
	})
	return undo, err
}

// Withdraw forgets the addresses of this cluster that the federation document does not list yet.
func (s *Service) Withdraw() error {
	return s.table.commit(func(all entries) {
		if _, self := s.self(); self != nil {
			delete(all, self.Name)
		}
	})
}

// position is this cluster's gateways in use while it held a version of the document.
type position struct {
	version  document.Version
	gateways string
}

// keepOwn repeats this cluster's move if a restore of the authority has undone it since last. It returns the current position.
func (s *Service) keepOwn(last position) position {
	doc, self := s.self()
	if self == nil || len(self.Via) > 0 { // without its tunnels, the addresses would lead nowhere
		return position{}
	}
	now := position{versionOf(doc), s.table.inUse(doc, self)}
	_, moving := s.table.entry(doc, self)
	if !moving && last.gateways != "" && last.gateways != now.gateways && s.config.Discarded(last.version) {
		now.gateways = last.gateways
		s.table.apply(func(all entries) {
			if e, ok := all[self.Name]; !ok || !e.applies(doc, self) { // an operator may have been faster
				all[self.Name] = entry{Source: own, Gateways: now.gateways, Replaces: listing(doc, self)}
			}
		})
		s.config.Log.Info("repeating this cluster's change of gateways, which a restore of the authority has discarded", "gateways", now.gateways)
	}
	return now
}

// unlisted returns this cluster's gateways if the document lists others.
func (s *Service) unlisted() (list string, ok bool) {
	doc, self := s.self()
	if self == nil {
		return "", false
	}
	list = s.table.inUse(doc, self)
	return list, list != join(self.Gateways)
}

// Pending returns why the authority cluster has not accepted this cluster's addresses yet, or nil.
func (s *Service) Pending() error {
	list, ok := s.unlisted()
	if !ok {
		return nil
	}
	if p := s.publication.Load(); p != nil && p.gateways == list {
		return p.err
	}
	return errors.New("the authority cluster has not responded yet")
}

// publish repeats the request to list this cluster's gateways until the document has them.
func (s *Service) publish(ctx context.Context) {
	changes := s.table.Watch(ctx)
	for ctx.Err() == nil {
		var retry <-chan time.Time
		if _, ok := s.unlisted(); ok {
			_ = s.publishOnce(ctx) // Pending reports it
			retry = time.After(publishRetry)
		}
		select {
		case <-changes:
		case <-retry:
		}
	}
}

// publishOnce sends the request if it is due, and returns the latest result.
func (s *Service) publishOnce(ctx context.Context) error {
	select {
	case s.publishing <- struct{}{}:
		defer func() { <-s.publishing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	list, ok := s.unlisted()
	if !ok {
		return nil
	}
	last := s.publication.Load()
	repeated := last != nil && last.gateways == list
	if repeated && time.Now().Before(last.next) {
		return last.err
	}
	gateways, err := split(list)
	if err != nil {
		return err
	}
	if !repeated || !last.probed {
		err = s.askProbe(ctx, list)
	}
	probed := err == nil
	if probed {
		ctx, cancel := context.WithTimeout(ctx, publishTimeout)
		defer cancel()
		err = s.config.Publish(ctx, Strings(gateways))
	}
	pause := publishRetry
	if code := status.Code(err); code == codes.OK || code == codes.ResourceExhausted || code == codes.InvalidArgument {
		pause = publishAgain
	}
	s.publication.Store(&publication{gateways: list, err: err, probed: probed, next: time.Now().Add(pause)})
	if err != nil && !repeated {
		s.config.Log.Warn("the federation document does not list this cluster's gateways yet", "gateways", list, "err", err)
	}
	return err
}

// Guard makes the authority cluster reject a member's move to the address of another member. A nil registrar stays nil.
func (s *Service) Guard(registrar func() joining.Registrar) func() joining.Registrar {
	return func() joining.Registrar {
		if r := registrar(); r != nil {
			return guarded{r, s}
		}
		return nil
	}
}

type guarded struct {
	joining.Registrar
	service *Service
}

func (g guarded) Move(ctx context.Context, name mesh.ClusterName, gateways []mesh.Gateway) error {
	if err := g.service.check(ctx, name, gateways); err != nil {
		return err
	}
	return g.Registrar.Move(ctx, name, gateways)
}
