package proxyserver

import (
	"crypto/tls"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/internal/machines"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/identity"
)

// withEnrollment makes server, which has a GetConfigForClient, present the key for machines to clients that request it by SNI.
func withEnrollment(server *tls.Config, store *machines.Store) *tls.Config {
	others := server.GetConfigForClient
	server.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if store != nil && hello.ServerName == adminrpc.EnrollmentServerName {
			return store.ServerTLS()
		}
		return others(hello)
	}
	return server
}

// ServeEnrollment adds the service for machines. Call it before Run.
func (s *Server) ServeEnrollment(service adminrpc.EnrollmentServer) {
	adminrpc.RegisterEnrollmentServer(s.server, service)
}

// BootstrapToken implements machines.Proxies.
func (s *Server) BootstrapToken(r identity.Record) ([]byte, error) {
	token, err := s.issuer.Mint(r)
	if err != nil {
		return nil, err
	}
	return proto.Marshal(token)
}

// CertificateExpiry implements machines.Proxies.
func (s *Server) CertificateExpiry(id mesh.ProxyID) time.Time { return s.Ledger.End(id) }
