package addresses

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
)

const (
	rpcTimeout = 10 * time.Second
	// orderedFor is how long an announcement excludes those that were sent before it. After that, a member whose clock was
	// set back is heard again.
	orderedFor = time.Minute
	// maxResponseBytes limits responses, which have at most one flag.
	maxResponseBytes = 1 << 10
)

// Announce sends this cluster's addresses over a connection to a member, at once and after each change, until ctx ends.
func (s *Service) Announce(ctx context.Context, member mesh.ClusterName, conn grpc.ClientConnInterface) {
	s.mu.Lock()
	s.conns[member] = conn
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.conns[member] == conn {
			delete(s.conns, member)
		}
	}()
	var sent [3]string
	var retry <-chan time.Time
	pause := backoff.Backoff{Min: time.Second, Max: 30 * time.Second}
	for changes := s.table.Watch(ctx); ctx.Err() == nil; {
		select {
		case <-changes:
		case <-retry:
		}
		doc, self := s.self()
		if self == nil {
			continue
		}
		r := &peerrpc.AnnounceRequest{
			Gateways: s.table.inUse(doc, self), Listed: join(self.Gateways), Term: doc.Term, Seq: doc.Seq, SentUnixNano: time.Now().UnixNano(),
		}
		content := [3]string{r.GetGateways(), listing(doc, self)}
		if self.Authority { // the member may not know that
			content[2] = strconv.FormatUint(doc.Term, 10)
		}
		if r.GetGateways() == "" || content == sent {
			continue
		}
		call, cancel := context.WithTimeout(ctx, rpcTimeout)
		_, err := peerrpc.NewAddressesClient(conn).Announce(call, r, grpc.MaxCallRecvMsgSize(maxResponseBytes))
		cancel()
		if err == nil {
			sent, retry = content, nil
			pause.Reset()
		} else {
			s.config.Log.Debug("a member did not accept this cluster's gateway addresses", "peer", member, "err", err)
			sent, retry = [3]string{}, time.After(pause.Next())
		}
	}
}

func (s *Service) anyConnection() grpc.ClientConnInterface {
	s.mu.Lock()
	defer s.mu.Unlock()
	conns := slices.Collect(maps.Values(s.conns))
	if len(conns) == 0 {
		return nil
	}
	return conns[rand.IntN(len(conns))]
}

// Server returns the service for other members.
func (s *Service) Server() peerrpc.AddressesServer { return server{service: s} }

type server struct {
	peerrpc.UnimplementedAddressesServer
	service *Service
}

// caller returns the document and its entry for the member at the other end. A connection may outlive a membership.
func (s *Service) caller(name mesh.ClusterName) (*mesh.Trust, *mesh.Member, error) {
	if doc := s.table.document(); doc != nil && name != doc.Self {
		if m, ok := doc.Member(name); ok {
			return doc, m, nil
		}
	}
	return nil, nil, status.Errorf(codes.PermissionDenied, "cluster %q is not another member of this federation", name)
}

// Announce does not wait for the verification, so the caller cannot use this cluster to scan ports.
func (v server) Announce(ctx context.Context, r *peerrpc.AnnounceRequest) (*peerrpc.AnnounceResponse, error) {
	name, _ := tunnel.PeerCluster(ctx)
	return &peerrpc.AnnounceResponse{}, v.service.receive(name, r)
}

// receive records a member's announcement for verification. It replaces the previous one.
func (s *Service) receive(name mesh.ClusterName, r *peerrpc.AnnounceRequest) error {
	doc, m, err := s.caller(name)
	if err != nil {
		return err
	}
	gateways, err := split(r.GetGateways())
	if err != nil || len(r.GetListed()) > maxListBytes {
		return invalid("cluster %q announced an invalid list of gateways", name)
	}
	if err := s.checkScope(name, gateways); err != nil {
		return err
	}
	version := document.Version{Term: r.GetTerm(), Seq: r.GetSeq()}
	if version.Compare(versionOf(doc)) < 0 && r.GetListed() != join(m.Gateways) {
		return status.Errorf(codes.FailedPrecondition, "a later federation document lists other gateways for cluster %q", name)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p, now := s.peer(name), time.Now()
	if last := p.announced; last != nil && r.GetSentUnixNano() <= last.sent && now.Sub(last.received) < orderedFor {
		return status.Errorf(codes.FailedPrecondition, "cluster %q has sent a later announcement", name)
	}
	p.announced = &announcement{
		gateways: gateways, listed: r.GetListed(), version: version, replaces: listing(doc, m), sent: r.GetSentUnixNano(), received: now,
	}
	p.failure = nil
	if r.GetGateways() != s.table.inUse(doc, m) {
		s.news.Ring()
	}
	return nil
}

func versionOf(doc *mesh.Trust) document.Version {
	return document.Version{Term: doc.Term, Seq: doc.Seq}
}
