package join

import (
	"context"
	"crypto"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/peer/joinpb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/httpsproxy"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
)

const (
	// attemptTimeout bounds one try at one gateway.
	attemptTimeout = 10 * time.Second
	// rounds over all gateways. The token is bound to the request, so a second try after a lost answer is the same
	// admission.
	rounds = 3
	// maxAnswer bounds what the authority may answer, in bytes: a few documents of 1 MiB.
	maxAnswer = 8 << 20
)

// Config of one join.
type Config struct {
	// Token as a person has it. Nothing is done, and nobody is asked, before it is found to be good.
	Token string
	// Self is the name this cluster wants; empty: the token's.
	Self     mesh.ClusterName
	Region   string
	Gateways []string // host:port, as others reach this cluster
	// Key of this cluster's intermediate, asked for once the token is good; it never leaves.
	Key func() (crypto.Signer, error)
	// Delegates asks for an intermediate with room for one more authority below it.
	Delegates bool
	// Dial opens a plain connection to a gateway; nil: TCP, or HTTPS_PROXY.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	Now  func() time.Time // nil: time.Now
	// Once tries each gateway only once, for a caller that retries by itself.
	Once bool
	// WithoutState tells the authority that a cluster with a rejoin token no longer has its keys and catalogue versions.
	WithoutState bool
	// NodeRegions are the values of the nodes' region label, for a new member whose region is not given or pinned.
	NodeRegions []string
}

// Phase is one step and how long it took.
type Phase struct {
	Name string
	Took time.Duration
}

// Result is a membership, verified: nothing in it rests on the authority's word alone.
type Result struct {
	Federation mesh.FederationName
	Cluster    mesh.ClusterName
	Chain      []*x509.Certificate // intermediate, then root
	Documents  []*document.Sealed
	Phases     []Phase
	// Rejoined: it was a member before. Set by who knows that.
	Rejoined bool
}

// Check returns the errors of Join that can be found at the given time without contacting the authority.
func (c Config) Check(now time.Time) error {
	_, err := c.check(now)
	return err
}

func (c Config) check(now time.Time) (*joinpb.Token, error) {
	token, err := Decode(c.Token)
	if err != nil {
		return nil, err
	}
	if err := check(token, c.Self, now); err != nil {
		return nil, err
	}
	if _, err := document.ParseGateways(c.Gateways); err != nil {
		return nil, err
	}
	return token, document.CheckRegion(c.Region)
}

// Join redeems a token. It tries the authority's gateways in order, and all of them again while the fault is the
// network's.
func Join(ctx context.Context, c Config) (*Result, error) {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Dial == nil {
		c.Dial = httpsproxy.Dial
	}
	began := time.Now()
	token, err := c.check(c.Now())
	if err != nil {
		return nil, err
	}
	key, err := c.Key()
	if err != nil {
		return nil, err
	}
	request := ca.RequestFor
	if c.Delegates {
		request = ca.RequestDelegating
	}
	csr, err := request(key)
	if err != nil {
		return nil, err
	}
	prepared := Phase{Name: "prepare", Took: time.Since(began)}
	var failed error
	for round := range rounds {
		if !backoff.Sleep(ctx, time.Duration(round)*250*time.Millisecond) {
			return nil, errors.Join(ctx.Err(), failed)
		}
		for _, gateway := range token.Gateways {
			j := &joining{Config: c, token: token, key: key.Public(), csr: csr, began: time.Now(), phases: []Phase{prepared}}
			result, err := j.try(ctx, gateway)
			if err == nil {
				return result, nil
			}
			err = fmt.Errorf("join federation %q through gateway %s: %w", token.Federation, gateway, err)
			if !again(err) {
				return nil, err
			}
			failed = err
		}
		if err := noPath(ctx, token, failed); err != nil {
			return nil, err
		}
		if c.Once {
			break
		}
	}
	return nil, hint.Wrap(hint.Code(failed, CodeUnreachable),
		"check that the authority cluster is running, that this control plane can reach its east-west gateway, and that no load balancer in between terminates TLS")
}

// noPath returns an error if the authority's gateways failed because this host lacks their IP family, which no waiting changes.
func noPath(ctx context.Context, token *joinpb.Token, failed error) error {
	if !tunnel.IsUnrouted(failed) {
		return nil
	}
	gateways, _ := document.ParseGateways(token.Gateways)
	for i, g := range gateways {
		if g.Name == "" {
			continue
		}
		if found, _ := tunnel.LookupGateway(ctx, g.Name); len(found) > 0 { // all of one family
			gateways[i].Address = netip.AddrPortFrom(found[0], g.Address.Port())
		}
	}
	family := tunnel.ThisHost().Lacks(gateways)
	if family == "" {
		return nil
	}
	err := fmt.Errorf("this cluster has no %s, so it has no path to the authority cluster's gateways: %w", family, failed)
	return hint.Wrap(hint.Code(err, "no_ip_path"), "give the authority cluster's east-west gateway a dual-stack load balancer, and "+
		"create a new token; or transfer the authority to a dual-stack member, which can also be this cluster's hub")
}

// again tells whether err may be gone at another gateway or a moment later.
func again(err error) bool {
	if hint.CodeOf(err) != "" {
		return false // somebody who knows has answered
	}
	var network *transient
	return errors.As(err, &network)
}

// transient is a fault of the network, or of an authority that is not there now.
type transient struct{ err error }

func (t *transient) Error() string { return t.err.Error() }
func (t *transient) Unwrap() error { return t.err }

// joining is one try at one gateway.
type joining struct {
	Config
	token  *joinpb.Token
	key    crypto.PublicKey
	csr    []byte
	began  time.Time
	phases []Phase
}

func (j *joining) phase(name string) {
	now := time.Now()
	j.phases = append(j.phases, Phase{Name: name, Took: now.Sub(j.began)})
	j.began = now
}

func (j *joining) try(ctx context.Context, gateway string) (*Result, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	raw, err := j.Dial(ctx, gateway)
	if err != nil {
		return nil, &transient{err}
	}
	defer raw.Close()
	j.phase("connect")

	config := anchor.Base()
	config.ServerName = mesh.JoinSNI(mesh.FederationName(j.token.Federation))
	config.NextProtos = []string{mesh.ALPNJoin}
	config.InsecureSkipVerify = true // the pin says more than any name; VerifyConnection does it all
	config.VerifyConnection = func(s tls.ConnectionState) error { return VerifyAuthority(j.token, s.PeerCertificates, j.Now()) }
	conn := tls.Client(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, &transient{fmt.Errorf("TLS handshake: %w", err)}
	}
	state := conn.ConnectionState()
	exp, err := exporter(&state)
	if err != nil {
		return nil, err
	}
	j.phase("handshake")

	request := &joinpb.AdmitRequest{TokenId: j.token.Id, Csr: j.csr, Nonce: random(nonceLen), Region: j.Region, Gateways: j.Gateways}
	request.WithoutState, request.NodeRegions = j.WithoutState, j.NodeRegions
	key := deriveKey(j.token.Secret, j.token.Id)
	request.Mac = requestMAC(key, exp, mesh.ClusterName(j.token.Cluster), request)
	response, err := admit(ctx, conn, request)
	if err != nil {
		return nil, j.explain(err)
	}
	if !hmac.Equal(response.Mac, responseMAC(key, exp, request, response)) {
		return nil, errors.New("the response does not prove that the authority knows the join token's secret")
	}
	j.phase("admit")

	result, err := j.verify(response)
	if err != nil {
		return nil, err
	}
	j.phase("verify")
	result.Phases = j.phases
	return result, nil
}

// VerifyAuthority checks the chain a join endpoint presents before anything is said to it: leaf, intermediate and the
// root, whose key the token pins; the leaf has to be the authority's control plane.
func VerifyAuthority(t *joinpb.Token, chain []*x509.Certificate, now time.Time) error {
	if len(chain) < 2 {
		return errors.New("the server sent no root CA certificate")
	}
	root := chain[len(chain)-1]
	pin := sha256.Sum256(root.RawSubjectPublicKeyInfo)
	if !slices.ContainsFunc(t.RootPins, func(p []byte) bool { return string(p) == string(pin[:]) }) {
		return fault(CodePin, "the gateway address may belong to another federation, or a load balancer terminates TLS instead of passing TCP through. "+
			"If the root CA was rotated, create a new join token",
			"the server's root CA does not match the join token, so it is not the authority of federation %q", t.Federation)
	}
	td := mesh.TrustDomainOf(mesh.ClusterName(t.Authority), mesh.FederationName(t.Federation))
	pem, err := anchor.Make([]*x509.Certificate{root}, []mesh.TrustDomain{td}, now)
	if err != nil {
		return err
	}
	v, err := anchor.NewVerifier(pem, func() time.Time { return now })
	if err != nil {
		return err
	}
	p, err := v.Verify(chain[:len(chain)-1], anchor.Server)
	if err == nil {
		err = anchor.Only(mesh.SPIFFEID{TrustDomain: td, Path: mesh.PathFederation})(p)
	}
	if hint.CodeOf(err) == ca.CodeClock {
		return err
	}
	if err != nil {
		return fault(CodePin, "the join token is for another gateway, or a clock is wrong; compare `date` in both clusters", "the server is not the authority %q: %w", t.Authority, err)
	}
	return nil
}

// admit makes the one call over conn.
func admit(ctx context.Context, conn net.Conn, request *joinpb.AdmitRequest) (*joinpb.AdmitResponse, error) {
	var taken atomic.Bool
	client, err := grpc.NewClient("passthrough:///join", rpcerror.SendRelease(),
		// TLS is done already, on this very connection.
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
			if taken.Swap(true) {
				return nil, errors.New("the connection to the authority was lost")
			}
			return conn, nil
		}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxAnswer)))
	if err != nil {
		return nil, fmt.Errorf("create client: %w", err)
	}
	defer client.Close()
	return peerrpc.NewJoinClient(client).Admit(ctx, request)
}

// explain turns the authority's refusal into words for a person.
func (j *joining) explain(err error) error {
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.ResourceExhausted:
		return &transient{rpcerror.Error(err)}
	case codes.PermissionDenied:
		if reason := rpcerror.Error(err); hint.CodeOf(reason) != "" {
			return reason
		}
		return fault(CodeRefused, "the token may be revoked, or the federation was recreated; create a new token on the authority cluster: "+createCommand(j.token.Cluster, j.token.Rejoin),
			"the authority rejected the join token for cluster %q", j.token.Cluster)
	}
	return rpcerror.Error(err)
}

// verify checks the answer against the token alone.
func (j *joining) verify(r *joinpb.AdmitResponse) (*Result, error) {
	chain, err := parse(r.Chain)
	if err != nil {
		return nil, err
	}
	docs, err := document.Chain(r.Documents, j.token.RootPins, document.Version{Term: j.token.Term, Seq: j.token.Seq})
	if err != nil {
		return nil, err
	}
	last := docs[len(docs)-1]
	self := mesh.ClusterName(j.token.Cluster)
	if string(last.Federation) != j.token.Federation {
		return nil, fmt.Errorf("the federation document is for federation %q, but the join token is for %q", last.Federation, j.token.Federation)
	}
	hash, err := ca.KeyHash(j.key)
	if err != nil {
		return nil, err
	}
	if m, ok := last.Member(self); !ok || m.IntermediateKey != hash {
		return nil, fmt.Errorf("federation document %s does not list cluster %q with its key", last.Version, self)
	}
	id := sha256.Sum256(chain[1].RawSubjectPublicKeyInfo)
	if _, ok := last.Root(id[:]); !ok {
		return nil, fmt.Errorf("federation document %s does not list the root CA that signed the intermediate CA", last.Version)
	}
	td := mesh.TrustDomainOf(self, last.Federation)
	if err := ca.CheckIntermediate(chain[0], chain[1], td, j.key, j.Now()); err != nil {
		return nil, err
	}
	if j.WithoutState && j.Delegates != ca.Delegates(chain[0]) {
		return nil, hint.Wrap(errors.New("the authority's release does not let a rejoining cluster start or stop using SPIRE"),
			"rejoin with a new token and the --ca of the cluster's first join, or upgrade the authority's control plane")
	}
	if j.Delegates && !ca.Delegates(chain[0]) {
		return nil, hint.Wrap(errors.New("the authority issued an intermediate CA that cannot sign a subordinate CA, which SPIRE requires"),
			"upgrade the authority's control plane, run isthmus cluster evict on the authority cluster to remove this cluster, and join with a new token; or join without SPIRE")
	}
	return &Result{Federation: last.Federation, Cluster: self, Chain: chain, Documents: docs}, nil
}

// parse reads the chain of an answer: intermediate and root.
func parse(ders [][]byte) ([]*x509.Certificate, error) {
	if len(ders) != 2 {
		return nil, fmt.Errorf("the response has %d certificates, expected the intermediate and root CAs", len(ders))
	}
	var out []*x509.Certificate
	for _, der := range ders {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("invalid certificate in the response: %w", err)
		}
		out = append(out, c)
	}
	return out, nil
}
