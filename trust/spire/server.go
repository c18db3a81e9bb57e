package spire

import (
	"context"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	bundlev1 "github.com/spiffe/spire-api-sdk/proto/spire/api/server/bundle/v1"
	authorityv1 "github.com/spiffe/spire-api-sdk/proto/spire/api/server/localauthority/v1"
	svidv1 "github.com/spiffe/spire-api-sdk/proto/spire/api/server/svid/v1"
	"github.com/spiffe/spire-api-sdk/proto/spire/api/types"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

// patience bounds one call of a SPIRE server. It answers in milliseconds, and in a tenth of a second where it makes a key.
const patience = 5 * time.Second

// maxRoots bounds the roots of a bundle.
const maxRoots = 1000

// server is the API of a SPIRE server, at its admin socket.
type server struct {
	path      string
	conn      *grpc.ClientConn
	bundle    bundlev1.BundleClient
	authority authorityv1.LocalAuthorityClient
	svid      svidv1.SVIDClient
}

// dial prepares a connection; whether anybody is there shows at the first call.
func dial(path string) (*server, error) {
	conn, err := grpc.NewClient("unix:"+path, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithAuthority("spire"), grpc.WithNoProxy())
	if err != nil {
		return nil, fmt.Errorf("connect to the SPIRE server at %s: %w", path, err)
	}
	return &server{
		path: path, conn: conn, bundle: bundlev1.NewBundleClient(conn), authority: authorityv1.NewLocalAuthorityClient(conn), svid: svidv1.NewSVIDClient(conn),
	}, nil
}

// look asks what the server has, and for its trust domain.
func (s *server) look(ctx context.Context) (standing, string, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	bundle, err := s.bundle.GetBundle(ctx, &bundlev1.GetBundleRequest{OutputMask: &types.BundleMask{X509Authorities: true}})
	if err != nil {
		return standing{}, "", fmt.Errorf("get its bundle: %w", said(err))
	}
	if n := len(bundle.X509Authorities); n > maxRoots {
		return standing{}, "", fmt.Errorf("its bundle has %d roots (limit %d)", n, maxRoots)
	}
	out := standing{published: map[root]bool{}}
	for _, a := range bundle.X509Authorities {
		c, err := x509.ParseCertificate(a.GetAsn1())
		if err != nil {
			return standing{}, "", fmt.Errorf("a root of its bundle: %w", err)
		}
		out.published[rootOf(c)] = !a.Tainted
	}
	state, err := s.authority.GetX509AuthorityState(ctx, &authorityv1.GetX509AuthorityStateRequest{})
	if err != nil {
		return standing{}, "", fmt.Errorf("get the state of its CAs: %w", said(err))
	}
	out.active, out.prepared, out.old = slotOf(state.Active), slotOf(state.Prepared), slotOf(state.Old)
	return out, bundle.TrustDomain, nil
}

func slotOf(a *authorityv1.AuthorityState) slot {
	return slot{id: a.GetAuthorityId(), above: root(a.GetUpstreamAuthoritySubjectKeyId())}
}

// rootOf names a root of trust.
func rootOf(c *x509.Certificate) root { return root(hex.EncodeToString(c.SubjectKeyId)) }

func rootsOf(all []*x509.Certificate) []root {
	var out []root
	for _, c := range all {
		out = append(out, rootOf(c))
	}
	return out
}

// do makes one step.
func (s *server) do(ctx context.Context, step step) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var err error
	switch step.act {
	case prepare:
		_, err = s.authority.PrepareX509Authority(ctx, &authorityv1.PrepareX509AuthorityRequest{})
	case activate:
		_, err = s.authority.ActivateX509Authority(ctx, &authorityv1.ActivateX509AuthorityRequest{AuthorityId: step.of})
	case taint:
		_, err = s.authority.TaintX509UpstreamAuthority(ctx, &authorityv1.TaintX509UpstreamAuthorityRequest{SubjectKeyId: step.of})
	case revoke:
		_, err = s.authority.RevokeX509UpstreamAuthority(ctx, &authorityv1.RevokeX509UpstreamAuthorityRequest{SubjectKeyId: step.of})
	}
	if err != nil {
		return fmt.Errorf("%s CA %s: %w", step.act, step.of, said(err))
	}
	return nil
}

// mint has a certificate signed: leaf first, up to and without the root.
func (s *server) mint(ctx context.Context, request []byte, life time.Duration) ([][]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	answer, err := s.svid.MintX509SVID(ctx, &svidv1.MintX509SVIDRequest{Csr: request, Ttl: int32(life / time.Second)})
	if err != nil {
		return nil, said(err)
	}
	return answer.GetSvid().GetCertChain(), nil
}

// said is what a server answered, without what gRPC writes around it.
func said(err error) error { return errors.New(status.Convert(err).Message()) }
