//go:build integration

package proxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/packed"
)

// fakeGateway relays connections to a server. While it hangs, its kernel still accepts connections and data.
type fakeGateway struct {
	address netip.AddrPort
	hang    sync.RWMutex // locked while it hangs
	used    atomic.Bool  // a connection was opened
	// bypass makes new connections ignore hang, as if a load balancer gave them to another gateway.
	bypass atomic.Bool
}

type gated struct {
	io.Writer
	hang *sync.RWMutex
}

func (g gated) Write(b []byte) (int, error) {
	g.hang.RLock()
	defer g.hang.RUnlock()
	return g.Writer.Write(b)
}

func newFakeGateway(t *testing.T, server string) *fakeGateway {
	l := proxytest.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	t.Cleanup(func() { l.Close() })
	g := &fakeGateway{address: netip.MustParseAddrPort(l.Addr().String())}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			hang := &g.hang
			if g.used.Store(true); g.bypass.Load() {
				hang = &sync.RWMutex{}
			}
			upstream, err := net.Dial("tcp", server)
			if err != nil {
				return
			}
			go func() { _, _ = io.Copy(gated{upstream, hang}, client); upstream.Close() }()
			go func() { _, _ = io.Copy(gated{client, hang}, upstream); client.Close() }()
		}
	}()
	return g
}

// remoteService returns the configuration of a client whose cluster "app" is one slot behind the gateways. Envoy never gives
// up on a connection, so only the agent can move requests.
func remoteService(t *testing.T, s scene, gateways []*fakeGateway, opaque bool) xds.State {
	state := s.state(t)
	put := func(typeURL, name string, m proto.Message) {
		state = state.Apply(typeURL, []xds.Resource{proxytest.Must(xds.New(name, m))(t)}, nil)
	}
	eds := func(name string, c *clusterv3.Cluster) {
		c.Name, c.ClusterDiscoveryType = name, &clusterv3.Cluster_Type{Type: clusterv3.Cluster_EDS}
		c.EdsClusterConfig = &clusterv3.Cluster_EdsClusterConfig{EdsConfig: patientSource()}
		put(xds.ClusterType, name, c)
	}
	options, http2 := resilience.Patient.HTTP2(0)
	http2.ConnectionKeepalive.Timeout = durationpb.New(time.Hour)
	app := resilience.Pool(time.Hour, options)
	app.TransportSocket = &corev3.TransportSocket{Name: "envoy.transport_sockets.tls", ConfigType: &corev3.TransportSocket_TypedConfig{
		TypedConfig: pack(&tlsv3.UpstreamTlsContext{AutoHostSni: true, CommonTlsContext: &tlsv3.CommonTlsContext{
			TlsParams: &tlsv3.TlsParameters{TlsMaximumProtocolVersion: tlsv3.TlsParameters_TLSv1_3}, AlpnProtocols: []string{"h2"},
			ValidationContextType: &tlsv3.CommonTlsContext_CombinedValidationContext{CombinedValidationContext: &tlsv3.CommonTlsContext_CombinedCertificateValidationContext{
				DefaultValidationContext:         &tlsv3.CertificateValidationContext{},
				ValidationContextSdsSecretConfig: &tlsv3.SdsSecretConfig{Name: anchorSecret, SdsConfig: adsSource()},
			}},
		}}),
	}}
	eds("app", app)
	slot := proxytest.Assignment("app", &corev3.Address{Address: &corev3.Address_EnvoyInternalAddress{EnvoyInternalAddress: &corev3.EnvoyInternalAddress{
		AddressNameSpecifier: &corev3.EnvoyInternalAddress_ServerListenerName{ServerListenerName: "egress_west"}, EndpointId: "shop/reviews/80/s0g1",
	}}})
	slot.Endpoints[0].LbEndpoints[0].GetEndpoint().Hostname = "s0.outbound_.80_._.reviews.shop.svc.clusterset.local"
	if opaque { // as on a port without a declared protocol, whose connections only a router that retries reports
		slot.Endpoints[0].LbEndpoints[0].Metadata = &corev3.Metadata{FilterMetadata: map[string]*structpb.Struct{"isthmus.opaque": {}}}
		l := s.listener("plain", s.plain, false)
		packed.Edit(l.FilterChains[0].Filters[0].GetTypedConfig(), &hcmv3.HttpConnectionManager{}, func(m *hcmv3.HttpConnectionManager) {
			m.HttpFilters[0] = clientFilter(t, "envoy.filters.http.router")
		})
		put(xds.ListenerType, "plain", l)
	}
	put(xds.EndpointType, "app", slot)

	eds("gateway|west", resilience.Pool(time.Hour, nil))
	addresses := &endpointv3.ClusterLoadAssignment{ClusterName: "gateway|west", Endpoints: []*endpointv3.LocalityLbEndpoints{{}},
		Policy: &endpointv3.ClusterLoadAssignment_Policy{OverprovisioningFactor: wrapperspb.UInt32(1000)}}
	for _, g := range gateways {
		one := proxytest.Assignment("", &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
			Address: g.address.Addr().String(), PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: uint32(g.address.Port())},
		}}})
		addresses.Endpoints[0].LbEndpoints = append(addresses.Endpoints[0].LbEndpoints, one.Endpoints[0].LbEndpoints...)
	}
	put(xds.EndpointType, "gateway|west", addresses)
	return state.Apply(xds.ListenerType, []xds.Resource{egressListener("west")}, nil)
}

// A gateway hangs under a request. New requests must use another gateway, and that request must complete when the first resumes.
func TestRequestsLeaveAHungGateway(t *testing.T) {
	for name, addresses := range map[string]int{"two addresses": 2, "one load balancer address": 1, "one address, direct": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := proxytest.Must(os.MkdirTemp("", "isthmus"))(t) // t.TempDir is too long for a socket
			t.Cleanup(func() { os.RemoveAll(dir) })
			cp := newControlPlane(t, dir)
			key := proxytest.Must(ca.NewKey())(t)
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "west") }))
			server.EnableHTTP2, server.Config.ErrorLog = true, log.New(io.Discard, "", 0)
			server.TLS = &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{{PrivateKey: key, Certificate: cp.Leaf(ca.Leaf{
				ID: mesh.WorkloadID(proxytest.TrustDomain, "shop", "reviews"), Key: key.Public(), Usage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, Life: time.Hour,
			})}}}
			server.StartTLS()
			t.Cleanup(func() { server.CloseClientConnections(); server.Close() })
			var gateways []*fakeGateway
			for range addresses {
				gateways = append(gateways, newFakeGateway(t, server.Listener.Addr().String()))
			}
			s := scene{plain: filepath.Join(dir, "plain"), secure: filepath.Join(dir, "secure"), anchors: cp.AnchorPEM, appPort: 1}
			cp.set(remoteService(t, s, gateways, strings.HasSuffix(name, "direct")))
			r := start(t, dir, filepath.Join(dir, "state", "caller"), cp.token(time.Minute), nil)
			eventually(t, "the first response", answers(s.plain, "/app", "200 west"))

			hung := gateways[0]
			if !hung.used.Load() {
				hung = gateways[1]
			}
			hung.bypass.Store(addresses == 1)
			hung.hang.Lock()
			resume := sync.OnceFunc(hung.hang.Unlock)
			t.Cleanup(resume)
			held := make(chan error, 1)
			go func() { held <- post(t.Context(), s.plain) }()
			eventually(t, "a response while the gateway hangs", func() error {
				ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
				defer cancel()
				return post(ctx, s.plain)
			})
			if got, want := r.agent.suspects.Suspects(), addresses-1; got != want {
				t.Errorf("%d suspects, want %d", got, want)
			}
			resume()
			if err := <-held; err != nil {
				t.Errorf("the request in flight failed: %v", err)
			}
			eventually(t, "no suspect", truth(func() bool { return r.agent.suspects.Suspects() == 0 }))
		})
	}
}

func post(ctx context.Context, socket string) error {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", socket)
	}}}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://test/app", nil)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %s", response.Status)
	}
	return nil
}
