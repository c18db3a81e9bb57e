package proxyserver

import (
	"cmp"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/trust/identity"
)

// recheck ends a proxy's stream at its next message once the proxy is revoked or replaced, or a forced rotation has
// retired the key that issued its certificate. The services authenticate a stream when it starts.
func (s *Server) recheck(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	from, _ := peer.FromContext(stream.Context())
	if info, _ := from.AuthInfo.(credentials.TLSInfo); len(info.State.PeerCertificates) > 0 {
		if _, proxy, err := identity.RecordOf(info.State.PeerCertificates[0]); err == nil {
			stream = &recheckedStream{ServerStream: stream, server: s, proxy: proxy}
		}
	}
	return handle(service, stream)
}

type recheckedStream struct {
	grpc.ServerStream
	server   *Server
	proxy    identity.Record
	verified atomic.Uint64 // the mesh.Trust.Closed under which the certificate was last verified
}

func (r *recheckedStream) check() error {
	if err := r.server.callers.replaced(r.proxy); err != nil {
		return status.Error(codes.Unauthenticated, err.Error())
	}
	if trust := r.server.authority().Trust(); trust != nil && trust.Closed != r.verified.Load() {
		if _, err := r.server.callers.issuer.Caller(r.Context()); err != nil {
			return err
		}
		r.verified.Store(trust.Closed)
	}
	return nil
}

// RecvMsg implements grpc.ServerStream.
func (r *recheckedStream) RecvMsg(m any) error { return cmp.Or(r.ServerStream.RecvMsg(m), r.check()) }

// SendMsg implements grpc.ServerStream.
func (r *recheckedStream) SendMsg(m any) error {
	if _, ack := m.(*workloadpb.TrafficAck); ack { // the agent sums up its metrics until it gets this
		r.server.Port.balancer.Yield(r.Context())
	}
	if err := r.check(); err != nil {
		return err
	}
	return r.ServerStream.SendMsg(m)
}
