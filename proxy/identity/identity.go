// Package identity obtains, stores and renews a proxy's certificate, and opens mTLS connections to the control plane with it.
// It also gives the application a certificate of its own, through the SPIFFE Workload API.
package identity

import (
	"cmp"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/telemetry/metrics"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	proxyid "isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/trust/store"
	"isthmus.dev/isthmus/xds/stream"
)

// Files of the state folder. A renewal makes a new key: it is written under keyNext, then the identity that goes with it
// replaces the old one, then the key moves to its name. Whatever a crash leaves, one of the two keys fits the identity.
const (
	keyFile      = "key.pem"
	keyNext      = "key-next.pem"
	identityFile = "identity.json"
)

// issueTimeout bounds one request for a certificate.
const issueTimeout = 10 * time.Second

// Identity is a key with what goes with it; immutable.
type Identity struct {
	Key          crypto.Signer
	Chain        []*x509.Certificate // leaf first, without the root
	anchorPEM    []byte
	verifier     *anchor.Verifier
	controlPlane mesh.SPIFFEID
	renew        time.Time
	Basis        proxyid.Basis // what it rests on
	party        string        // what the proxy's workload is called where calls are counted; empty: the control plane did not say
	// saw, if not nil, is given the certificate of each control plane that is dialled, before it is verified.
	saw func(*x509.Certificate)
}

// identityJSON is identityFile.
type identityJSON struct {
	ChainPEM     string    `json:"chain"`
	AnchorPEM    string    `json:"anchor"`
	ControlPlane string    `json:"controlPlane"`
	Renew        time.Time `json:"renew"`
	Epoch        uint64    `json:"epoch,omitempty"`
	Root         string    `json:"root,omitempty"` // hexadecimal; empty: not known
	Party        string    `json:"party,omitempty"`
}

// basisOf reads what a certificate rests on from a message; a root of another length is not known.
func basisOf(root []byte, epoch uint64) proxyid.Basis {
	b := proxyid.Basis{Epoch: epoch}
	if len(root) == len(b.Root) {
		b.Root = mesh.RootID(root)
	}
	return b
}

// Config configures a Source.
type Config struct {
	Proxy        mesh.ProxyID
	ControlPlane transport.Address
	State        *store.Dir // holds the key and the certificates
	// Token is an encoded workloadpb.Token. It may be empty if State has a usable identity.
	Token []byte
	// Projected is the directory with a pod's service account token. If set, it replaces Token.
	Projected string
	// Register, if set, registers the workload and returns an encoded workloadpb.Token. It replaces Token.
	Register func(context.Context) ([]byte, error)
	Log      *slog.Logger
}

// Source owns the proxy's identity over its renewals. Obtain must succeed before the identity is used.
type Source struct {
	cfg     Config
	wall    func() time.Time         // time.Now, but in tests
	current atomic.Pointer[Identity] // written by Obtain, then by renew
	rotated chan struct{}            // told of every renewal
	adopted bell.Bell                // rung when current changes
	orders  chan order               // of capacity 1: the latest order to renew
	otherCA chan *Identity           // of capacity 1: an identity whose CA is not the control plane's
	// believed verifies the control plane: the newest anchors that it has sent, with the configuration or, before there was
	// any, with the token. Nil: those that came with the certificate.
	believed atomic.Pointer[anchor.Verifier]
	// unregistered is set by Obtain if Config.Register has not succeeded yet. issuing is held while the identity is replaced.
	unregistered bool
	issuing      sync.Mutex
	// spare is the token that Obtain left unused because the stored identity is trusted. The control plane may still reject that.
	spare *workloadpb.Token
}

// New returns a Source that has no identity yet.
func New(cfg Config) *Source {
	return &Source{cfg: cfg, wall: time.Now, rotated: make(chan struct{}, 1), orders: make(chan order, 1), otherCA: make(chan *Identity, 1)}
}

// Run renews the identity until ctx ends.
func (s *Source) Run(ctx context.Context) error {
	var registering sync.WaitGroup
	defer registering.Wait()
	if s.unregistered {
		registering.Go(func() { s.registerLate(ctx) })
	}
	if s.cfg.Register != nil || s.cfg.Projected != "" {
		registering.Go(func() { s.followCA(ctx) })
	} else if s.spare != nil {
		valid, cancel := context.WithDeadline(ctx, time.Unix(s.spare.ExpiresUnix, 0))
		defer cancel()
		registering.Go(func() { s.followCA(valid) })
	}
	return s.renew(ctx, s.renewOnce)
}

// Current returns the identity in use, or nil before Obtain.
func (s *Source) Current() *Identity { return s.current.Load() }

// Expiry returns when the current certificate expires.
func (s *Source) Expiry() time.Time { return s.Current().Chain[0].NotAfter }

// Leaf returns the current certificate.
func (s *Source) Leaf() *x509.Certificate { return s.Current().Chain[0] }

// Rotated receives after a renewal. It supports one reader.
func (s *Source) Rotated() <-chan struct{} { return s.rotated }

// Dial prepares a connection to the control plane. Each handshake uses the latest certificate and trust anchors.
func (s *Source) Dial() (*grpc.ClientConn, error) {
	return dial(s.cfg.ControlPlane, s.present)
}

// Verifier returns the verifier for the control plane's certificate.
func (s *Source) Verifier() *anchor.Verifier { return cmp.Or(s.believed.Load(), s.Current().verifier) }

// SetAnchors replaces the trust anchors that verify the control plane. After an error the previous ones stay.
func (s *Source) SetAnchors(anchorPEM []byte) error {
	v, err := anchor.NewVerifier(anchorPEM, s.wall)
	if err == nil {
		s.believed.Store(v)
	}
	return err
}

// Prefers reports whether trust anchors from the cached configuration should replace those in use. They never replace a
// token's. They can be older than the certificate's, if Envoy hung for a long time.
func (s *Source) Prefers(cachedPEM []byte) bool {
	return s.believed.Load() == nil && !madeAt(cachedPEM).Before(madeAt(s.Current().anchorPEM))
}

// madeAt is when a control plane made anchors, all at once, by its clock; zero if they cannot be read.
func madeAt(anchorPEM []byte) time.Time {
	if block, _ := pem.Decode(anchorPEM); block != nil {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			return c.NotBefore
		}
	}
	return time.Time{}
}

// present is the identity with which to reach the control plane.
func (s *Source) present() *Identity {
	id := *s.Current()
	id.verifier, id.saw = s.Verifier(), s.sawControlPlane
	return &id
}

// TrustDomain is that of the proxy's cluster.
func (s *Source) TrustDomain() mesh.TrustDomain { return s.Current().controlPlane.TrustDomain }

// Party is what the proxy's workload is called where calls are counted.
func (s *Source) Party() traffic.Party {
	id := s.current.Load()
	own, _ := anchor.Identity(id.Chain[0]) // it was verified
	return metrics.Self(own, id.party, s.cfg.Proxy.Instance)
}

// Obtain takes the identity from disk, or else gets one by the token. It is the only thing that waits for the control
// plane, and only for a proxy that never had an identity.
func (s *Source) Obtain(ctx context.Context) error {
	if s.cfg.Register != nil {
		return s.obtainRegistered(ctx)
	}
	if s.cfg.Projected != "" {
		known, err := s.projected(ctx)
		if err != nil {
			s.cfg.Log.Warn("cannot get a new identity, falling back to the stored identity if there is one", "err", err)
		}
		if kept, bad := s.load(); bad == nil && (known == nil || s.serves(kept, known)) {
			s.current.Store(kept)
			return nil
		}
		return s.introduce(ctx)
	}
	token, err := readToken(s.cfg.Token)
	if err != nil {
		return err
	}
	kept, err := s.load()
	switch {
	case err == nil && (token == nil || s.serves(kept, token)):
		s.current.Store(kept)
		s.spare = token
		return nil
	case token == nil && errors.Is(err, fs.ErrNotExist):
		return hint.Wrap(hint.Code(errors.New("the proxy has no stored identity and no bootstrap token"), "no_identity"),
			"start the proxy with --machine on an enrolled machine, or with --register on the control plane's machine")
	case token == nil:
		return hint.Wrap(hint.Code(fmt.Errorf("the stored identity is unusable: %w", err), "no_identity"),
			"start the proxy with --machine or --register, which gets a new identity")
	}
	return s.first(ctx, token)
}

func readToken(data []byte) (*workloadpb.Token, error) {
	if len(data) == 0 {
		return nil, nil
	}
	token := &workloadpb.Token{}
	if err := proto.Unmarshal(data, token); err != nil || len(token.Id) == 0 || len(token.AnchorPem) == 0 {
		return nil, hint.Wrap(hint.Code(errors.New("the bootstrap token is truncated or damaged"), "token_damaged"),
			"start the proxy with isthmus workload run, which provides a token")
	}
	return token, nil
}

// serves tells whether an identity on disk belongs to the control plane that made the token: after a cluster was made anew
// in the same folder it does not. If it does, the token's anchors are newer than all that is on disk.
func (s *Source) serves(id *Identity, token *workloadpb.Token) bool {
	if id.controlPlane.String() != token.ControlPlane {
		return false
	}
	v, err := anchor.NewVerifier(token.AnchorPem, s.wall)
	if err != nil {
		return false
	}
	if _, err = v.Verify(id.Chain, anchor.Client); err == nil {
		s.believed.Store(v)
	}
	return err == nil
}

// first exchanges the token for a certificate, again and again until the token expires.
func (s *Source) first(ctx context.Context, token *workloadpb.Token) error {
	expired := func(cause error) error {
		err := errors.New("the bootstrap token has expired")
		if cause != nil {
			err = fmt.Errorf("the bootstrap token has expired; last error: %w", cause)
		}
		return hint.Wrap(hint.Code(err, "token_expired"), "bootstrap tokens are valid for 60 s; check that the control plane is running, then restart the proxy")
	}
	deadline := time.Unix(token.ExpiresUnix, 0)
	ask := &Identity{anchorPEM: token.AnchorPem}
	var err error
	if ask.verifier, err = anchor.NewVerifier(token.AnchorPem, s.wall); err != nil {
		return fmt.Errorf("token: %w", err)
	}
	if ask.controlPlane, err = mesh.ParseSPIFFEID(token.ControlPlane); err != nil {
		return fmt.Errorf("token: %w", err)
	}
	var last error
	wait := backoff.Backoff{Min: 50 * time.Millisecond, Max: time.Second}
	for s.wall().Before(deadline) {
		id, err := s.issue(ctx, ask, &workloadpb.IssueRequest{TokenId: token.Id, TokenSecret: token.Secret})
		if err == nil {
			s.believed.Store(id.verifier)
			return s.adopt(id)
		}
		if refused(err) {
			return explain(err)
		}
		last = err
		if !wait.Wait(ctx) {
			return ctx.Err()
		}
	}
	return expired(last)
}

// refused tells whether asking again is useless.
func refused(err error) bool {
	switch status.Code(err) {
	case codes.InvalidArgument, codes.Unauthenticated, codes.PermissionDenied, codes.FailedPrecondition, codes.NotFound, codes.AlreadyExists:
		return true
	}
	return false
}

// explain adds what to do about a refusal where the control plane did not say.
func explain(err error) error {
	if hint.Of(err) != "" {
		return err
	}
	if status.Code(err) == codes.FailedPrecondition {
		return hint.Wrap(hint.Code(err, "no_federation"), "create a federation with isthmus cluster init, or join one with isthmus cluster join")
	}
	return hint.Wrap(hint.Code(err, "token_refused"), "a bootstrap token works once, within 60 s; restart the proxy to get a new one")
}

// renewOnce gets a certificate by the one there is. After its end no connection can show that one any more, so it goes
// into the request, with a proof that its key is here; a few minutes before, too, for the clock of the control plane may
// be ahead. The key stays the same then.
func (s *Source) renewOnce(ctx context.Context) error {
	s.issuing.Lock()
	defer s.issuing.Unlock()
	as := s.present()
	req := &workloadpb.IssueRequest{}
	late := s.wall().Sub(as.Chain[0].NotAfter)
	if late > -ca.Backdate {
		for _, c := range as.Chain {
			req.Expired = append(req.Expired, c.Raw)
		}
	}
	id, err := s.reissue(ctx, as, req)
	if err != nil {
		return err
	}
	if err := s.adopt(id); err != nil {
		return err
	}
	if late > 0 {
		s.cfg.Log.Info("renewed an expired certificate", "late", late.Round(time.Second))
	}
	return nil
}

// issue asks for a certificate, as the identity as: for a new key, but for the same one in exchange for an expired
// certificate.
func (s *Source) issue(ctx context.Context, as *Identity, req *workloadpb.IssueRequest) (*Identity, error) {
	key, err := s.keyFor(as, req)
	if err != nil {
		return nil, err
	}
	if len(req.Expired) > 0 {
		as = as.anonymous()
	}
	if req.Csr, err = proxyid.Request(key); err != nil {
		return nil, err
	}
	conn, err := dial(s.cfg.ControlPlane, func() *Identity { return as })
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, issueTimeout)
	defer cancel()
	client := workloadrpc.NewIdentityClient(conn)
	resp, err := client.Issue(ctx, req)
	if err == nil && resp.Names != nil { // whoever signs there takes them from the request alone
		if req.Csr, err = proxyid.RequestNamed(key, resp.Names); err == nil {
			resp, err = client.Issue(ctx, req)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("request a certificate from the control plane at %s: %w", s.cfg.ControlPlane, err)
	}
	id := &Identity{Key: key, anchorPEM: resp.AnchorPem, renew: time.Unix(resp.RenewUnix, 0), Basis: basisOf(resp.RootId, resp.Epoch), party: resp.Party}
	for _, der := range resp.Chain {
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("issued certificate: %w", err)
		}
		id.Chain = append(id.Chain, cert)
	}
	if id.controlPlane, err = mesh.ParseSPIFFEID(resp.ControlPlane); err != nil {
		return nil, fmt.Errorf("issued identity: control plane: %w", err)
	}
	if req.Purpose == workloadpb.IssueRequest_APPLICATION {
		if id.verifier, err = anchor.NewVerifier(id.anchorPEM, s.wall); err != nil {
			return nil, err
		}
		return id, checkApplication(as, id.verifier, id.Chain)
	}
	return id, s.check(id, 0)
}

// anonymous returns what verifies the control plane, without a certificate to present.
func (id *Identity) anonymous() *Identity {
	return &Identity{anchorPEM: id.anchorPEM, verifier: id.verifier, controlPlane: id.controlPlane, Basis: id.Basis}
}

func (s *Source) keyFor(as *Identity, req *workloadpb.IssueRequest) (crypto.Signer, error) {
	if len(req.Expired) > 0 {
		return as.Key, nil
	}
	return ca.NewKey()
}

// check verifies that an identity is complete, this proxy's and valid now, or was no longer than late ago.
func (s *Source) check(id *Identity, late time.Duration) (err error) {
	if id.verifier, err = anchor.NewVerifier(id.anchorPEM, s.wall); err != nil {
		return err
	}
	if _, _, err := id.verifier.VerifyExpired(id.Chain, anchor.Client, late); err != nil {
		return fmt.Errorf("proxy certificate: %w", err)
	}
	leaf := id.Chain[0]
	if public, ok := id.Key.Public().(*ecdsa.PublicKey); !ok || !public.Equal(leaf.PublicKey) {
		return errors.New("the proxy certificate does not match its key")
	}
	_, record, err := proxyid.RecordOf(leaf)
	if err != nil {
		return fmt.Errorf("proxy certificate: %w", err)
	}
	if record.ProxyID != s.cfg.Proxy {
		return hint.Wrap(fmt.Errorf("the proxy certificate is for %s, not for %s", record, s.cfg.Proxy), "the token determines the proxy's identity; start the proxy with its own token")
	}
	return nil
}

// adopt writes an identity to disk and uses it from now on.
func (s *Source) adopt(id *Identity) error {
	if err := s.cfg.State.WriteKey(keyNext, id.Key); err != nil {
		return fmt.Errorf("store the new key: %w", err)
	}
	text, err := json.Marshal(identityJSON{
		ChainPEM: string(store.CertificatesPEM(id.Chain)), AnchorPEM: string(id.anchorPEM), ControlPlane: id.controlPlane.String(), Renew: id.renew.UTC(), Epoch: id.Basis.Epoch, Root: hex.EncodeToString(id.Basis.Root[:]), Party: id.party,
	})
	if err == nil {
		err = s.cfg.State.Write(identityFile, text)
	}
	if err == nil {
		err = s.cfg.State.WriteKey(keyFile, id.Key)
	}
	if err == nil {
		err = s.cfg.State.Remove(keyNext)
	}
	if err != nil {
		return fmt.Errorf("store the new identity: %w", err)
	}
	s.current.Store(id)
	s.adopted.Ring()
	return nil
}

// load reads the identity from disk; fs.ErrNotExist when there never was one. One that has expired is taken as long as it
// can be renewed.
func (s *Source) load() (*Identity, error) {
	text, err := s.cfg.State.Read(identityFile)
	if err != nil {
		return nil, err
	}
	var j identityJSON
	if err := json.Unmarshal(text, &j); err != nil {
		return nil, fmt.Errorf("%s: %w", s.cfg.State.Path(identityFile), err)
	}
	id := &Identity{anchorPEM: []byte(j.AnchorPEM), renew: j.Renew, Basis: proxyid.Basis{Epoch: j.Epoch}, party: j.Party}
	if root, err := hex.DecodeString(j.Root); err == nil {
		id.Basis = basisOf(root, j.Epoch)
	}
	if id.controlPlane, err = mesh.ParseSPIFFEID(j.ControlPlane); err != nil {
		return nil, fmt.Errorf("%s: %w", s.cfg.State.Path(identityFile), err)
	}
	id.Chain, err = ca.ParsePEM([]byte(j.ChainPEM), math.MaxInt) // the store limits the file
	if err != nil {
		return nil, fmt.Errorf("%s: certificate chain: %w", s.cfg.State.Path(identityFile), err)
	}
	var failure error
	for _, name := range []string{keyFile, keyNext} {
		if id.Key, err = s.cfg.State.ReadKey(name); err == nil {
			err = s.check(id, proxyid.MaxLate)
		}
		if err == nil {
			return id, nil
		}
		failure = errors.Join(failure, err)
	}
	return nil, fmt.Errorf("%s: %w", s.cfg.State.Path(identityFile), failure)
}

// dial prepares a connection to the control plane as the identity that is current at the handshake. One without a key is
// anonymous: it only knows whom to trust.
func dial(at transport.Address, current func() *Identity, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	id := current()
	end := anchor.TLS{
		Verifier: func() *anchor.Verifier { return current().verifier },
		Allow:    anchor.Only(id.controlPlane),
	}
	if id.Key != nil {
		end.Certificate = func() (*tls.Certificate, error) {
			id := current()
			cert := &tls.Certificate{PrivateKey: id.Key, Leaf: id.Chain[0]}
			for _, c := range id.Chain {
				cert.Certificate = append(cert.Certificate, c.Raw)
			}
			return cert, nil
		}
	}
	connect := func(ctx context.Context, _ string) (net.Conn, error) {
		config := end.Client()
		config.ServerName, config.NextProtos = "controlplane", []string{"h2", anchor.EpochProtocol(current().Basis.Epoch)}
		verify := config.VerifyConnection
		config.VerifyConnection = func(state tls.ConnectionState) error {
			if id.saw != nil && len(state.PeerCertificates) > 0 {
				id.saw(state.PeerCertificates[0])
			}
			return verify(state)
		}
		return at.DialTLS(ctx, config)
	}
	// The dialer does the TLS handshake, not gRPC: only the handshake shows whether a replica responds.
	conn, err := grpc.NewClient("passthrough:///controlplane", append(slices.Concat(options, rpcerror.ClientOptions(), stream.DialOptions()),
		grpc.WithContextDialer(connect), grpc.WithAuthority("controlplane"), grpc.WithNoProxy(),
		grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", at, err)
	}
	return conn, nil
}
