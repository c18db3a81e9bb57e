package gatewaysecrets

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
)

type stream = grpc.BidiStreamingClient[workloadpb.SecretReport, workloadpb.SecretNames]

// Report receives the names of the Secrets from the control plane and reports their states, until the stream fails or ctx ends.
func (s *Store) Report(ctx context.Context, conn *grpc.ClientConn) error {
	group, ctx := errgroup.WithContext(ctx)
	stream, err := workloadrpc.NewGatewaySecretsClient(conn).Follow(ctx)
	if err != nil {
		return err
	}
	wanted := make(chan []string)
	group.Go(func() error {
		for {
			m, err := stream.Recv()
			if err != nil {
				return err
			}
			names := slices.Sorted(slices.Values(m.GetNames()))
			for _, to := range []chan []string{s.names, wanted} {
				select {
				case to <- names:
				case <-ctx.Done():
					return ctx.Err()
				}
			}
		}
	})
	group.Go(func() error { s.send(ctx, stream, wanted); return nil })
	return group.Wait()
}

// send reports each wanted Secret once, and again after each change. If a send fails, Recv returns the reason.
func (s *Store) send(ctx context.Context, stream stream, wanted <-chan []string) {
	var names []string
	var sent states
	for changed := s.Watch(ctx); ; {
		select {
		case <-ctx.Done():
			return
		case names = <-wanted:
			sent = only(sent, names) // the control plane has forgotten the others
		case <-changed:
		}
		all := s.states.Load()
		for _, name := range names {
			if state := all.At(name); state != nil && state != sent.At(name) && stream.Send(reportOf(name, state)) == nil {
				sent = sent.With(map[string]*mesh.SecretState{name: state})
			}
		}
	}
}

func reportOf(name string, state *mesh.SecretState) *workloadpb.SecretReport {
	r := &workloadpb.SecretReport{Name: name, Problem: string(state.Problem), Detail: state.Detail}
	if c := state.Credential; c != nil {
		r.Chain, r.Ca, r.Crl = c.Chain, c.CA, c.CRL
	}
	return r
}
