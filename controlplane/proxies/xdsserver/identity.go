package xdsserver

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/identity"
)

// Client is who is at the other end of a stream.
type Client struct {
	ID mesh.ProxyID
	// Still is called before each new configuration, and when the cluster's identity or the proxy's workload changes. Its error
	// ends the stream.
	Still func() error
}

// PeerIdentity reads a client's identity from the certificate by which it authenticated; the gRPC server's TLS
// configuration has verified it. own gives this cluster's trust domain; ok is false while there is none. Only proxies of
// that trust domain are served, none whose certificate has expired since it connected, and none that replaced has an error for: another instance may have
// the name by now.
func PeerIdentity(own func() (td mesh.TrustDomain, ok bool), now func() time.Time, replaced func(identity.Record) error) func(context.Context) (Client, error) {
	return func(ctx context.Context) (Client, error) {
		p, ok := peer.FromContext(ctx)
		if !ok {
			return Client{}, errors.New("no peer")
		}
		info, ok := p.AuthInfo.(credentials.TLSInfo)
		if !ok || len(info.State.PeerCertificates) == 0 {
			return Client{}, errors.New("a client certificate is required")
		}
		leaf := info.State.PeerCertificates[0]
		of, record, err := identity.RecordOf(leaf)
		if err != nil {
			return Client{}, err
		}
		still := func() error {
			td, ok := own()
			switch {
			case !ok:
				return errors.New("this cluster has not joined a federation")
			case of != td:
				return fmt.Errorf("%s belongs to trust domain %s, not %s", record, of, td)
			case now().After(leaf.NotAfter):
				return fmt.Errorf("the certificate of %s expired at %s", record, leaf.NotAfter.UTC().Format(time.RFC3339))
			}
			return replaced(record)
		}
		if err := still(); err != nil {
			return Client{}, err
		}
		return Client{ID: record.ProxyID, Still: still}, nil
	}
}
