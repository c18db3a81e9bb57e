package addresses

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Config configures a Service. All fields are required.
type Config struct {
	Table *Table
	// Documents signals at the start and after each change of the federation document.
	Documents func(context.Context) <-chan struct{}
	// Discarded reports whether a restore of the authority has discarded a document that this cluster held.
	Discarded func(document.Version) bool
	// OnLoopback reports whether the federation runs on one machine, where gateways may have loopback addresses.
	OnLoopback func() bool
	// Resolve returns the addresses of a gateway that may be dialled.
	Resolve func(context.Context, mesh.Gateway) ([]mesh.Gateway, error)
	// Handshake returns nil if the control plane of this member responds at the address.
	Handshake func(ctx context.Context, member mesh.ClusterName, at mesh.Gateway) error
	// Publish asks the authority cluster to list this cluster's gateways.
	Publish  func(ctx context.Context, gateways []string) error
	Contacts func() []members.Contact
	Gossip   func() []gossip.Peer
	// Redial makes the next attempt to connect to a member start at once.
	Redial func(mesh.ClusterName)
	// Subscribe requests a stream from a member, for its federation documents.
	Subscribe func(mesh.ClusterName)
	Log       *slog.Logger
}

// Service keeps a Table current. Its methods are safe for concurrent use.
type Service struct {
	config Config
	table  *Table
	news   bell.Bell // rung when there may be an address to verify

	publishing  chan struct{}               // full during a request; orders the requests to list this cluster's addresses
	publication atomic.Pointer[publication] // the latest request; nil before the first

	mu    sync.Mutex // guards what follows, and the fields of each peer
	peers map[mesh.ClusterName]*peer
	conns map[mesh.ClusterName]grpc.ClientConnInterface // to the members that accept announcements
}

// New returns a Service, which works while [Service.Run] runs.
func New(config Config) *Service {
	return &Service{
		config: config, table: config.Table, publishing: make(chan struct{}, 1),
		peers: map[mesh.ClusterName]*peer{}, conns: map[mesh.ClusterName]grpc.ClientConnInterface{},
	}
}

// Trust returns the members with the gateways that are in use, or nil. DNS names are not resolved.
func (s *Service) Trust() *mesh.Trust { return s.table.Trust() }

// Run follows the addresses of all members until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	var work sync.WaitGroup
	for _, loop := range []func(context.Context){s.store, s.publish, s.verify} {
		work.Go(func() { loop(ctx) })
	}
	for range s.config.Documents(ctx) {
		s.table.changed.Ring()
	}
	work.Wait()
	return nil
}

// store persists the table after each change.
func (s *Service) store(ctx context.Context) {
	var last position
	for range s.table.Watch(ctx) {
		last = s.keepOwn(last)
		retry := backoff.Backoff{Min: time.Second, Max: time.Minute}
		for err := s.table.flush(); err != nil; err = s.table.flush() {
			s.config.Log.Warn("gateway addresses are in use but would not survive a restart", "err", err)
			if !retry.Wait(ctx) {
				return
			}
		}
	}
}

// checkScope rejects gateways that would make a cluster dial its own host or link. Resolve checks DNS answers.
func (s *Service) checkScope(name mesh.ClusterName, gateways []mesh.Gateway) error {
	for _, g := range gateways {
		switch {
		case g.IsLoopback() && !s.config.OnLoopback():
			return invalid("gateway %s of cluster %q is a loopback address, and the authority's gateway is not", g, name)
		case g.Name == "" && !mesh.IsRemoteAddress(g.Address.Addr(), true):
			return invalid("gateway %s of cluster %q is a link-local, multicast, broadcast or unspecified address", g, name)
		}
	}
	return nil
}

func invalid(format string, args ...any) error {
	return hint.Wrap(status.Errorf(codes.InvalidArgument, format, args...), "use an address at which other clusters reach that cluster")
}

// check is checkScope, and also rejects an address of another member. A cloud may reassign an address, so it is accepted if
// the member that claims it responds there.
func (s *Service) check(ctx context.Context, name mesh.ClusterName, gateways []mesh.Gateway) error {
	if err := s.checkScope(name, gateways); err != nil {
		return err
	}
	trust := s.table.Trust()
	if trust == nil {
		return nil
	}
	var has []mesh.Gateway
	if m, ok := trust.Member(name); ok {
		has = m.Gateways
	}
	for _, other := range trust.Members {
		for _, g := range gateways {
			if !slices.Contains(other.Gateways, g) || slices.Contains(has, g) || s.reach(ctx, name, g) == nil {
				continue
			}
			err := status.Errorf(codes.InvalidArgument,
				"gateway %s belongs to cluster %q, and cluster %q does not respond there", g, other.Name, name)
			return hint.Wrapf(err, "check the address; if it was reassigned, first set the new address of %s, or evict that cluster", other.Name)
		}
	}
	return nil
}

// reach returns nil if the member responds at any address of the gateway.
func (s *Service) reach(ctx context.Context, name mesh.ClusterName, g mesh.Gateway) error {
	addresses, err := s.config.Resolve(ctx, g)
	if err != nil {
		return fmt.Errorf("gateway %s: %w", g, err)
	}
	for _, at := range addresses {
		if err = s.config.Handshake(ctx, name, at); err == nil {
			return nil
		}
	}
	return err
}

// responding returns the gateways at which the member responds, and why it does not at the others.
func (s *Service) responding(ctx context.Context, name mesh.ClusterName, gateways []mesh.Gateway) ([]mesh.Gateway, error) {
	failures := make([]error, len(gateways))
	var dials sync.WaitGroup
	for i, g := range gateways {
		dials.Go(func() { failures[i] = s.reach(ctx, name, g) })
	}
	dials.Wait()
	var out []mesh.Gateway
	for i, g := range gateways {
		if failures[i] == nil {
			out = append(out, g)
		}
	}
	return out, errors.Join(failures...)
}

// self returns the document and this cluster's entry in it. The entry is nil if this cluster is not a member.
func (s *Service) self() (*mesh.Trust, *mesh.Member) {
	doc := s.table.document()
	if doc == nil {
		return nil, nil
	}
	m, _ := doc.Member(doc.Self)
	return doc, m
}
