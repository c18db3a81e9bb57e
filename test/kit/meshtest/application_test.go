//go:build integration

package meshtest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"path/filepath"
	"testing"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/xds"
)

// TestApplication: a control plane gives the application beside a proxy the proxy's name, and takes it for no proxy: its
// certificate opens no stream of configuration, health or questions, and gets no other certificate.
func TestApplication(t *testing.T) {
	east := Start(t, Clusters("east")).Cluster("east")
	east.Register(Instance{Namespace: "shop", Name: "web-1"})
	proxy, err := east.Identity(t.Context(), "shop", "web-1")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	defer cancel()
	key, err := ca.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	csr, err := ca.RequestFor(key)
	if err != nil {
		t.Fatal(err)
	}
	request := &workloadpb.IssueRequest{Csr: csr, Purpose: workloadpb.IssueRequest_APPLICATION}
	conn := func(id *identity) *grpc.ClientConn {
		c, err := id.dial(filepath.Join(east.run, workloadSocket))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	answer, err := workloadrpc.NewIdentityClient(conn(proxy.identity)).Issue(ctx, request)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(answer.GetChain()[0])
	if err != nil {
		t.Fatal(err)
	}
	if got, err := anchor.Identity(leaf); err != nil || got.String() != proxy.certificate.Leaf.URIs[0].String() || len(leaf.Subject.Names) > 0 {
		t.Errorf("issued to %s, %q, %v; want the proxy's %s and no more", got, leaf.Subject, err, proxy.certificate.Leaf.URIs[0])
	}

	application := *proxy.identity
	application.certificate = &tls.Certificate{Certificate: answer.GetChain(), PrivateKey: key, Leaf: leaf}
	as := conn(&application)
	for _, test := range []struct {
		what string
		try  func() error
		want codes.Code
	}{
		{"configuration", func() error {
			s, err := discoveryv3.NewAggregatedDiscoveryServiceClient(as).DeltaAggregatedResources(ctx)
			if err == nil {
				_ = s.Send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: xds.SecretType, ResourceNamesSubscribe: []string{xds.Wildcard}})
				_, err = s.Recv()
			}
			return err
		}, codes.Unauthenticated},
		{"health", func() error {
			s, err := workloadrpc.NewHealthClient(as).Report(ctx)
			if err == nil {
				_, err = s.Recv()
			}
			return err
		}, codes.Unauthenticated},
		{"questions about an Envoy", func() error {
			s, err := workloadrpc.NewInspectionClient(as).Inspect(ctx)
			if err == nil {
				_, err = s.Recv()
			}
			return err
		}, codes.Unauthenticated},
		{"the sidecar's certificate", func() error {
			_, err := workloadrpc.NewIdentityClient(as).Issue(ctx, &workloadpb.IssueRequest{Csr: csr})
			return err
		}, codes.PermissionDenied},
		{"an application's certificate", func() error {
			_, err := workloadrpc.NewIdentityClient(as).Issue(ctx, request)
			return err
		}, codes.PermissionDenied},
	} {
		if err := test.try(); status.Code(err) != test.want {
			t.Errorf("%s: %v, want %s", test.what, err, test.want)
		}
	}
}
