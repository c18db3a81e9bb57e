//go:build integration

package controlplane

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
)

func founded(t *testing.T) *administered {
	a := administer(t)
	request := &adminpb.InitRequest{Cluster: "east", Federation: "mesh.test", Gateways: []string{"127.0.0.1:15443"}}
	got(adminrpc.NewFederationClient(a.local).Init(t.Context(), request))(t)
	return a
}

// atProxyPort connects to the port for proxies and machines.
func (a *administered) atProxyPort(t *testing.T, serverName string) *grpc.ClientConn {
	config := &tls.Config{ServerName: serverName, InsecureSkipVerify: true} // only the server's verdict matters
	conn := got(grpc.NewClient(a.config.Listen, grpc.WithTransportCredentials(credentials.NewTLS(config))))(t)
	t.Cleanup(func() { conn.Close() })
	return conn
}

func TestPortForMachinesServesNoAdminAPI(t *testing.T) {
	t.Parallel()
	a := founded(t)
	conn := a.atProxyPort(t, adminrpc.EnrollmentServerName)
	_, err := adminrpc.NewEnrollmentClient(conn).Describe(t.Context(), &adminpb.DescribeMachineRequest{}, grpc.WaitForReady(true))
	if status.Code(err) != codes.Unauthenticated {
		t.Fatalf("the enrollment service: got %v, want it to reject the machine", err)
	}
	for _, service := range []grpc.ServiceDesc{
		adminrpc.Config_ServiceDesc, adminrpc.Mesh_ServiceDesc, adminrpc.Federation_ServiceDesc, adminrpc.Trust_ServiceDesc,
		adminrpc.Machines_ServiceDesc, adminrpc.Secrets_ServiceDesc, adminrpc.Observers_ServiceDesc,
		adminrpc.AdminCredentials_ServiceDesc, adminrpc.LocalGateway_ServiceDesc, adminrpc.Drain_ServiceDesc,
		adminrpc.Addresses_ServiceDesc,
		adminrpc.RootCertification_ServiceDesc,
	} {
		for _, method := range service.Methods {
			name := "/" + service.ServiceName + "/" + method.MethodName
			err := conn.Invoke(t.Context(), name, &adminpb.CheckRequest{}, &adminpb.CheckRequest{})
			if status.Code(err) != codes.Unimplemented {
				t.Errorf("%s: got %v, want no such method", name, err)
			}
		}
	}
}

func TestAdminCredentialIsNoMeshIdentity(t *testing.T) {
	t.Parallel()
	a := founded(t)
	file := a.credential(t, &adminpb.CreateAdminCredentialRequest{Name: "alice"})
	pair := got(tls.X509KeyPair([]byte(file.Certificate), []byte(file.Key)))(t)
	issuer := got(x509.ParseCertificate(pemBytes(file.CA)))(t)
	// Sidecars require a SPIFFE ID under the mesh's root CA.
	if len(pair.Leaf.URIs) > 0 || issuer.CheckSignatureFrom(issuer) != nil || pair.Leaf.CheckSignatureFrom(issuer) != nil {
		t.Errorf("the credential has the URIs %v and the issuer %s, want none and a CA of its own", pair.Leaf.URIs, issuer.Subject)
	}
}

func pemBytes(text string) []byte {
	block, _ := pem.Decode([]byte(text))
	return block.Bytes
}

func TestJoinTokenGrantsNoNamespacesByDefault(t *testing.T) {
	t.Parallel()
	federation := adminrpc.NewFederationClient(founded(t).local)
	got(federation.CreateToken(t.Context(), &adminpb.CreateTokenRequest{Cluster: "west"}))(t)
	tokens := got(federation.ListTokens(t.Context(), &adminpb.ListTokensRequest{}))(t).GetTokens()
	if len(tokens) != 1 || len(tokens[0].GetNamespaces()) > 0 {
		t.Errorf("got the tokens %v, want one without namespaces", tokens)
	}
}

func TestExpiryClosesConnections(t *testing.T) {
	t.Parallel()
	a := administer(t)
	file := a.credential(t, &adminpb.CreateAdminCredentialRequest{Name: "alice", TtlSeconds: 60})
	a.ahead.Store(int64(53 * time.Second))
	conn := got(connect(t, selecting(t, file)))(t)
	got(adminrpc.NewAdminCredentialsClient(conn).ListAdminCredentials(t.Context(), &adminpb.ListAdminCredentialsRequest{}))(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if !conn.WaitForStateChange(ctx, connectivity.Ready) {
		t.Error("the connection is still open")
	}
}
