package proxyserver

import (
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/workloadrpc"
)

// leaderServices are the services of the port for proxies that only the leader implements.
var leaderServices = []string{
	adminrpc.Enrollment_ServiceDesc.ServiceName, workloadrpc.Signals_ServiceDesc.ServiceName, workloadrpc.GatewaySecrets_ServiceDesc.ServiceName,
}

// services is a grpc.ServiceRegistrar. A grpc.Server accepts no services once it runs, which is before its replica becomes the leader.
type services map[string]func(grpc.ServerStream) error

// RegisterService implements grpc.ServiceRegistrar.
func (s services) RegisterService(desc *grpc.ServiceDesc, impl any) {
	for _, m := range desc.Methods {
		s["/"+desc.ServiceName+"/"+m.MethodName] = func(stream grpc.ServerStream) error {
			response, err := m.Handler(impl, stream.Context(), stream.RecvMsg, nil)
			if err != nil {
				return err
			}
			return stream.SendMsg(response)
		}
	}
	for _, m := range desc.Streams {
		s["/"+desc.ServiceName+"/"+m.StreamName] = func(stream grpc.ServerStream) error { return m.Handler(impl, stream) }
	}
}

// Call implements Backend.
func (s services) Call(method string, stream grpc.ServerStream) error {
	if serve := s[method]; serve != nil {
		return serve(stream)
	}
	return status.Errorf(codes.Unimplemented, "unknown method %.100s", method)
}

func splitMethod(full string) (service, method string) {
	service, method, _ = strings.Cut(strings.TrimPrefix(full, "/"), "/")
	return service, method
}
