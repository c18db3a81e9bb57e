package gatewaysecrets

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/credential"
)

// Server receives the reports of gateways that read their own Secrets. A report affects only the gateway that sent it.
type Server struct {
	workloadrpc.UnimplementedGatewaySecretsServer
	State platform.State
	// Identify returns the proxy at the other end of a stream.
	Identify func(context.Context) (mesh.ProxyID, error)
}

// Follow implements workloadrpc.GatewaySecretsServer.
func (s *Server) Follow(stream grpc.BidiStreamingServer[workloadpb.SecretReport, workloadpb.SecretNames]) error {
	ctx := stream.Context()
	id, err := s.Identify(ctx)
	if err != nil {
		return err
	}
	if id.Kind != mesh.Ingress {
		return status.Errorf(codes.PermissionDenied, "%s is not an ingress or egress gateway", id)
	}
	reports, ended := make(chan *workloadpb.SecretReport), make(chan error, 1)
	go func() { // gRPC ends a pending Recv when Follow returns
		for {
			r, err := stream.Recv()
			if err != nil {
				ended <- err
				return
			}
			select {
			case reports <- r:
			case <-ctx.Done():
				return
			}
		}
	}()
	d := demand{state: s.State, reader: id.Workload()}
	for changes := s.State.Watch(ctx); err == nil; {
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case err = <-ended:
		case <-changes:
			var changed bool
			if changed, err = d.refresh(ctx); changed && err == nil {
				err = stream.Send(&workloadpb.SecretNames{Names: d.names})
			}
		case r := <-reports:
			// The pod's name may belong to another pod by now.
			if _, err = s.Identify(ctx); err == nil && d.wants(r.GetName()) {
				err = s.State.Send(ctx, mesh.SetSecret{Reader: d.reader, Name: r.GetName(), State: stateOf(id.Namespace, r)})
			}
		}
	}
	return err
}

// stateOf validates a report.
func stateOf(namespace string, r *workloadpb.SecretReport) *mesh.SecretState {
	state := &mesh.SecretState{Problem: mesh.SecretProblem(r.GetProblem()), Detail: fmt.Sprintf("%.300s", r.GetDetail())}
	switch state.Problem {
	case "", mesh.SecretMissing, mesh.SecretForbidden, mesh.SecretInvalid:
	default:
		state.Problem = mesh.SecretUnreadable
	}
	if state.Problem != "" && len(r.GetChain())+len(r.GetCa()) == 0 {
		return state
	}
	c, err := credential.WithoutKey(mesh.CredentialName{Namespace: namespace, Name: r.GetName()}, r.GetChain(), r.GetCa(), r.GetCrl())
	if err != nil {
		return &mesh.SecretState{Problem: mesh.SecretInvalid, Detail: fmt.Sprintf("%.300s", err)}
	}
	state.Credential = c
	return state
}
