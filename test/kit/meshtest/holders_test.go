//go:build integration

package meshtest_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/remoteadmin"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/xds"
)

// holders has one credential of each kind for the cluster east. Unlike the real clients, it never reconnects or hangs up.
type holders struct {
	t          *testing.T
	east, west *meshtest.Cluster
	config     controlplane.Config // of east
	key        crypto.Signer
	uses       []credentialUse

	machines            adminrpc.MachinesClient
	enrollment          func() adminrpc.EnrollmentClient
	singleUse, reusable *adminpb.MachineToken
	rejoinToken         string
	proxy               [][]byte // its certificate chain
}

// credentialUse is one way of using a credential. try returns an error if the control plane rejects it.
type credentialUse struct {
	credential, how string
	try             func() error
}

func rpc[Q, A any](t *testing.T, do func(context.Context, Q, ...grpc.CallOption) (A, error), request Q) A {
	t.Helper()
	response, err := do(t.Context(), request)
	must(t, err)
	return response
}

func errorOf(_ any, err error) error { return err }

func newHolders(t *testing.T) *holders {
	m := meshtest.Start(t, meshtest.Clusters("east"), meshtest.Alone("west"))
	key, err := ca.NewKey()
	must(t, err)
	h := &holders{t: t, east: m.Cluster("east"), west: m.Cluster("west"), key: key}
	h.east.Reconfigure(func(c *controlplane.Config) {
		c.Listen, c.AdminListen, c.ObserveListen = testport.Reserve(t).String(), testport.Reserve(t).String(), testport.Reserve(t).String()
		h.config = *c
	})
	h.east.Ready()
	m.Join("west")
	h.machines = adminrpc.NewMachinesClient(h.east.Admin())
	h.addAdmin(h.east.Admin(), "other")
	creator := h.addAdmin(h.addAdmin(h.east.Admin(), "parent"), "child")
	h.addObserver(creator)
	h.addMember()
	h.addMachine(adminrpc.NewMachinesClient(creator))
	h.addJoinTokens(adminrpc.NewFederationClient(creator))
	return h
}

// add registers a credential that can be used repeatedly. It must work now.
func (h *holders) add(credential string, connect func() (try func() error)) {
	open := connect()
	if err := open(); err != nil {
		h.t.Fatalf("%s: %v", credential, err)
	}
	h.uses = append(h.uses,
		credentialUse{credential, "on an open connection", open},
		credentialUse{credential, "on a new connection", func() error { return connect()() }})
}

func (h *holders) addOnce(credential, how string, try func() error) {
	h.uses = append(h.uses, credentialUse{credential, how, try})
}

// dial presents chain, if there is one. In TLS 1.3 the server rejects it only after this has returned.
func (h *holders) dial(address, sni, protocol string, chain [][]byte) net.Conn {
	config := &tls.Config{ServerName: sni, NextProtos: []string{protocol}, InsecureSkipVerify: true} // only the server's verdict matters
	if chain != nil {
		config.Certificates = []tls.Certificate{{Certificate: chain, PrivateKey: h.key}}
	}
	var conn net.Conn
	until(h.t, "a listener at "+address, func() bool {
		var err error
		conn, err = tls.Dial("tcp", address, config)
		return err == nil
	})
	h.t.Cleanup(func() { _ = conn.Close() })
	must(h.t, conn.SetDeadline(time.Now().Add(rotationPatience)))
	return conn
}

func (h *holders) client(conn net.Conn) *grpc.ClientConn {
	client, err := tunnel.Client(conn, rpcerror.SendRelease())
	must(h.t, err)
	h.t.Cleanup(func() { _ = client.Close() })
	return client
}

func (h *holders) atProxyPort(sni string, chain [][]byte) *grpc.ClientConn {
	return h.client(h.dial(h.config.Listen, sni, "h2", chain))
}

func (h *holders) publicKey() []byte {
	der, err := x509.MarshalPKIXPublicKey(h.key.Public())
	must(h.t, err)
	return der
}

func chainOf(certificatePEM []byte) [][]byte {
	block, _ := pem.Decode(certificatePEM)
	return [][]byte{block.Bytes}
}

func (h *holders) addAdmin(creator grpc.ClientConnInterface, name string) *grpc.ClientConn {
	request := &adminpb.CreateAdminCredentialRequest{Name: name, PublicKey: h.publicKey()}
	chain := chainOf(rpc(h.t, adminrpc.NewAdminCredentialsClient(creator).CreateAdminCredential, request).GetCertificate())
	connect := func() *grpc.ClientConn {
		conn := h.dial(h.config.AdminListen, remoteadmin.ServerName, remoteadmin.ProtocolAdmin, chain)
		for b := []byte{0}; b[0] != '\n'; { // the greeting
			must(h.t, errorOf(io.ReadFull(conn, b)))
		}
		return h.client(conn)
	}
	h.add(name+" admin", func() func() error {
		client := adminrpc.NewFederationClient(connect())
		return func() error { return errorOf(client.Status(h.t.Context(), &adminpb.StatusRequest{})) }
	})
	return connect()
}

func (h *holders) revokeAdmin(name string) {
	rpc(h.t, adminrpc.NewAdminCredentialsClient(h.east.Admin()).RevokeAdminCredential, &adminpb.RevokeAdminCredentialRequest{Name: name})
}

func (h *holders) addObserver(creator *grpc.ClientConn) {
	request := &adminpb.IssueCredentialRequest{Name: "grafana", PublicKey: h.publicKey()}
	chain := chainOf(rpc(h.t, adminrpc.NewObserversClient(creator).IssueCredential, request).GetCertificate())
	h.add("observer", func() func() error {
		conn := h.dial(h.config.ObserveListen, "", "http/1.1", chain)
		return func() error {
			fmt.Fprint(conn, "GET /api/v1/query?query=1 HTTP/1.1\r\nHost: east\r\n\r\n")
			response, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				return err
			}
			if response.StatusCode != http.StatusOK {
				return errors.New(response.Status)
			}
			return response.Body.Close()
		}
	})
}

// addMember connects as a second control plane of west, with the intermediate CA that west has now.
func (h *holders) addMember() {
	files := filepath.Join(h.west.Dir(), "trust", "intermediate")
	pair, err := tls.LoadX509KeyPair(files+".pem", files+".key")
	must(h.t, err)
	issuer := &ca.Issuer{Certificate: pair.Leaf, Signer: pair.PrivateKey.(crypto.Signer)}
	id := mesh.SPIFFEID{TrustDomain: mesh.TrustDomainOf("west", meshtest.Federation), Path: mesh.PathFederation}
	leaf, err := issuer.NewLeaf(ca.Leaf{ID: id, Key: h.key.Public(), Usage: ca.UsageBoth, Life: time.Hour}, time.Now())
	must(h.t, err)
	h.add("member key", func() func() error {
		chain := [][]byte{leaf.Raw, pair.Leaf.Raw}
		if renewed, err := tls.LoadX509KeyPair(files+".pem", files+".key"); err == nil {
			chain[1] = renewed.Leaf.Raw // a planned rotation certifies the same key again
		}
		client := h.client(h.dial(h.east.Gateway(), mesh.FederationSNI("east", meshtest.Federation), mesh.ALPNSync, chain))
		return func() error {
			err := client.Invoke(h.t.Context(), "/no.Such/Method", &adminpb.StatusRequest{}, &adminpb.StatusRequest{})
			if status.Code(err) == codes.Unimplemented {
				return nil
			}
			return err
		}
	})
}

func machineCredential(name string, secret byte) *adminpb.MachineCredential {
	return &adminpb.MachineCredential{Name: name, Secret: bytes.Repeat([]byte{secret}, 32), NowUnix: time.Now().Unix()}
}

// addMachine enrolls the machine vm. Clients without a certificate get a new connection for each request, because the
// port closes theirs within seconds anyway.
func (h *holders) addMachine(creator adminrpc.MachinesClient) {
	connect := func() adminrpc.EnrollmentClient {
		return adminrpc.NewEnrollmentClient(h.atProxyPort(adminrpc.EnrollmentServerName, nil))
	}
	token := func(by adminrpc.MachinesClient, machines uint32) *adminpb.MachineToken {
		return rpc(h.t, by.CreateMachineToken, &adminpb.CreateMachineTokenRequest{TtlSeconds: 900, MaxMachines: machines}).GetToken()
	}
	enroll := func(token *adminpb.MachineToken, name string, secret byte) error {
		return errorOf(connect().Enroll(h.t.Context(), &adminpb.EnrollRequest{
			Machine: machineCredential(name, secret), TokenId: token.GetId(), TokenSecret: token.GetSecret(),
			Address: "192.0.2.1", AddressFixed: true, Replaces: machineCredential(name, 1).GetSecret(),
		}))
	}
	local := token(h.machines, 0)
	h.singleUse, h.reusable, h.enrollment = token(creator, 0), token(creator, 5), connect
	must(h.t, enroll(h.reusable, "vm", 1))
	h.addOnce("machine", "with its secret", func() error {
		return errorOf(connect().Describe(h.t.Context(), &adminpb.DescribeMachineRequest{Machine: machineCredential("vm", 1)}))
	})
	h.addProxy()
	h.addOnce("local token", "from the admin socket", func() error { return enroll(local, "a", 2) })
	h.addOnce("single-use token", "for a new machine", func() error { return enroll(h.singleUse, "b", 2) })
	h.addOnce("reusable token", "for a new machine", func() error { return enroll(h.reusable, "c", 2) })
	h.addOnce("same name", "with the reusable token", func() error { return enroll(h.reusable, "vm", 2) })
}

func (h *holders) issue(conn *grpc.ClientConn, token *workloadpb.Token) (*workloadpb.IssueResponse, error) {
	csr, err := ca.RequestFor(h.key)
	must(h.t, err)
	request := &workloadpb.IssueRequest{Csr: csr, TokenId: token.GetId(), TokenSecret: token.GetSecret()}
	return workloadrpc.NewIdentityClient(conn).Issue(h.t.Context(), request)
}

func (h *holders) renew(conn *grpc.ClientConn) error { return errorOf(h.issue(conn, nil)) }

func (h *holders) addProxy() {
	var first, spare workloadpb.Token
	for _, token := range []*workloadpb.Token{&first, &spare} {
		must(h.t, proto.Unmarshal(rpc(h.t, h.enrollment().Register, &adminpb.RegisterOnMachineRequest{
			Machine: machineCredential("vm", 1), Workload: &adminpb.RegisterWorkloadRequest{Name: "web", Address: "192.0.2.1"},
		}).GetToken(), token))
	}
	issued, err := h.issue(h.atProxyPort("", nil), &first)
	must(h.t, err)
	h.proxy = issued.GetChain()
	conn := h.atProxyPort("", h.proxy)
	until(h.t, "the workload is in the mesh state", func() bool { return h.renew(conn) == nil })
	h.addOnce("bootstrap token", "for a certificate", func() error { return errorOf(h.issue(h.atProxyPort("", nil), &spare)) })
	h.add("proxy renewal", func() func() error {
		conn := h.atProxyPort("", h.proxy)
		return func() error { return h.renew(conn) }
	})
	h.add("proxy stream", func() func() error {
		reports, err := workloadrpc.NewTrafficClient(h.atProxyPort("", h.proxy)).Report(h.t.Context())
		if err == nil {
			_, err = reports.Recv()
		}
		report := &workloadpb.TrafficReport{Counting: []byte("a")}
		return func() error {
			if err != nil {
				return err
			}
			report.Number++
			return errors.Join(reports.Send(report), errorOf(reports.Recv()))
		}
	})
	ads, err := discoveryv3.NewAggregatedDiscoveryServiceClient(conn).DeltaAggregatedResources(h.t.Context())
	must(h.t, err)
	subscribe := func(typeURL string) error {
		err := ads.Send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: typeURL, ResourceNamesSubscribe: []string{xds.Wildcard}})
		for response := new(discoveryv3.DeltaDiscoveryResponse); err == nil && response.GetTypeUrl() != typeURL; {
			if response, err = ads.Recv(); err == nil {
				err = ads.Send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: response.GetTypeUrl(), ResponseNonce: response.GetNonce()})
			}
		}
		return err
	}
	must(h.t, subscribe(xds.ClusterType))
	h.addOnce("proxy stream", "for xDS", func() error { return subscribe(xds.SecretType) })
}

func (h *holders) join(token string) error {
	key := func() (crypto.Signer, error) { return ca.NewKey() }
	return errorOf(join.Join(h.t.Context(), join.Config{Token: token, Region: "test", Key: key, Once: true}))
}

// addJoinTokens asks the authority for the tokens' state, because a joiner does not recognize it after a rotation.
func (h *holders) addJoinTokens(creator adminrpc.FederationClient) {
	north := rpc(h.t, creator.CreateToken, &adminpb.CreateTokenRequest{Cluster: "north"}).GetToken()
	h.rejoinToken = rpc(h.t, h.east.Federation().CreateToken, &adminpb.CreateTokenRequest{Cluster: "west", Rejoin: true}).GetToken()
	try := func(cluster, token string) error {
		for _, listed := range rpc(h.t, h.east.Federation().ListTokens, &adminpb.ListTokensRequest{}).GetTokens() {
			if listed.GetCluster() == cluster && listed.GetState() == "open" {
				return nil
			}
		}
		return h.join(token)
	}
	h.addOnce("join token", "for north", func() error { return try("north", north) })
	h.addOnce("rejoin token", "for west", func() error { return try("west", h.rejoinToken) })
}
