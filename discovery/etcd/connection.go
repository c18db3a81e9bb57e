package etcd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	grpcbackoff "google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
)

const (
	// retryPause separates two attempts of a request. Each attempt goes to the next member.
	retryPause = 100 * time.Millisecond
	// attemptTimeout is how long a repeatable request waits for one member, and retryTimeout for all attempts.
	attemptTimeout, retryTimeout = 3 * time.Second, 7 * time.Second
)

// readTLS reads the client certificate and the CA.
func (c ExternalConfig) readTLS() (*tls.Config, error) {
	certificate, err := tls.LoadX509KeyPair(c.Cert, c.Key)
	if err != nil {
		return nil, hint.Wrap(fmt.Errorf("read etcd client certificate %s: %w", c.Cert, err), "check that --etcd-cert and --etcd-key are a matching PEM certificate and key")
	}
	authority, err := os.ReadFile(c.CA)
	if err != nil {
		return nil, hint.Wrap(fmt.Errorf("read etcd CA: %w", err), "check --etcd-ca")
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(authority) {
		return nil, hint.Wrap(fmt.Errorf("etcd CA file %s contains no PEM certificate", c.CA), "check --etcd-ca")
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{certificate}, RootCAs: roots}, nil
}

// CheckFiles returns an error if the client certificate, its key or the CA cannot be loaded.
func (c ExternalConfig) CheckFiles() error {
	_, err := c.readTLS()
	return err
}

// reloading reads the TLS files for every new connection. While they are unusable, it uses the last ones that loaded.
type reloading struct {
	credentials.TransportCredentials
	files ExternalConfig
	last  atomic.Pointer[tls.Config]
}

func (r *reloading) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if config, err := r.files.readTLS(); err == nil {
		r.last.Store(config)
	}
	return credentials.NewTLS(r.last.Load()).ClientHandshake(ctx, authority, conn)
}

func (r *reloading) Clone() credentials.TransportCredentials { return r }

// dialOptions are those of connections to an external cluster.
func dialOptions(files ExternalConfig, first *tls.Config) []grpc.DialOption {
	r := &reloading{TransportCredentials: credentials.NewTLS(first), files: files}
	r.last.Store(first)
	// With gRPC's default of two minutes, the leader's lease would expire after an outage before it reconnects.
	redial := grpcbackoff.Config{BaseDelay: retryPause, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second}
	return []grpc.DialOption{
		grpc.WithTransportCredentials(r), grpc.WithChainUnaryInterceptor(requireLeader),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: redial, MinConnectTimeout: callTimeout}),
	}
}

// requireLeader makes a member without a raft leader reject reads and writes, and sends them to the next member. A rejected
// request was never proposed, so writes may be repeated too.
func requireLeader(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	if strings.HasPrefix(method, "/etcdserverpb.Maintenance/") {
		return invoke(ctx, method, request, reply, conn, options...)
	}
	for ctx := clientv3.WithRequireLeader(ctx); ; {
		err := invoke(ctx, method, request, reply, conn, options...)
		if !errors.Is(rpctypes.Error(err), rpctypes.ErrNoLeader) {
			return err
		}
		if backoff.Sleep(ctx, retryPause); ctx.Err() != nil {
			return status.FromContextError(ctx.Err()).Err()
		}
	}
}

// retry repeats a request while members fail to respond, for retryTimeout at most. The request must be idempotent.
func retry(ctx context.Context, request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	for {
		attempt, done := context.WithTimeout(ctx, attemptTimeout)
		err := request(attempt)
		if done(); !unavailable(err) {
			return err
		}
		if backoff.Sleep(ctx, retryPause); ctx.Err() != nil {
			return err
		}
	}
}

// unavailable reports whether a request failed for lack of a response.
func unavailable(err error) bool {
	if e, ok := errors.AsType[rpctypes.EtcdError](err); ok {
		return e.Code() == codes.Unavailable
	}
	return errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.Unavailable
}
