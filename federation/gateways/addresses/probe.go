package addresses

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Members use the addresses of a federation document without verifying them. So before a cluster has new addresses listed, it
// asks one member whether that would replace addresses that work by ones that do not. It cannot test that itself: from inside,
// a load balancer or NAT may behave differently.

const (
	// A probe dials for probeFor, because a gateway on a plain machine opens a new port only after the move.
	probeFor, probeEvery = 1500 * time.Millisecond, 250 * time.Millisecond
	probeTimeout         = 6 * time.Second
	probesAtOnce         = 5
)

// askProbe returns an error if a member reaches this cluster at its old addresses only. Without a response there is no objection.
// Each call asks a random member, so one of them cannot hold up a move.
func (s *Service) askProbe(ctx context.Context, list string) error {
	conn := s.anyConnection()
	if conn == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	request := &peerrpc.ProbeRequest{Gateways: list}
	response, _ := peerrpc.NewAddressesClient(conn).Probe(ctx, request, grpc.MaxCallRecvMsgSize(maxResponseBytes))
	if !response.GetPremature() {
		return nil
	}
	return hint.Wrap(fmt.Errorf("another member reaches this cluster at its old addresses, but not at %s", list),
		"check the load balancer and the firewall, or correct the address with: isthmus cluster set-gateway HOST:PORT")
}

func (v server) Probe(ctx context.Context, r *peerrpc.ProbeRequest) (*peerrpc.ProbeResponse, error) {
	name, _ := tunnel.PeerCluster(ctx)
	premature, err := v.service.probe(ctx, name, r.GetGateways())
	return &peerrpc.ProbeResponse{Premature: premature}, err
}

// probe reports whether a member responds at the gateways in use, but at none in the list.
func (s *Service) probe(ctx context.Context, name mesh.ClusterName, list string) (premature bool, err error) {
	doc, m, err := s.caller(name)
	if err != nil {
		return false, err
	}
	gateways, err := split(list)
	if err != nil {
		return false, invalid("cluster %q sent an invalid list of gateways", name)
	}
	if err := s.checkScope(name, gateways); err != nil {
		return false, err
	}
	s.mu.Lock()
	limit := s.peer(name).probes
	s.mu.Unlock()
	if err := limit.Wait(ctx); err != nil {
		return false, err
	}
	dialling, cancel := context.WithTimeout(ctx, probeFor)
	defer cancel()
	for ok := true; ok; ok = backoff.Sleep(dialling, probeEvery) {
		if working, _ := s.responding(ctx, name, gateways); len(working) > 0 {
			return false, nil
		}
	}
	inUse, _ := split(s.table.inUse(doc, m)) // none if the document lists none
	working, _ := s.responding(ctx, name, inUse)
	return len(working) > 0, nil
}
