// Package spire lets a SPIRE server sign for a cluster's workloads, below the cluster's own constrained intermediate.
//
// SPIRE has no name constraints, so it must not have an authority of its own making: the intermediate that the federation
// has given to the cluster is its UpstreamAuthority "disk". The files for that are written here (files.go). When the root
// above the intermediate is another, SPIRE is made to follow (next.go decides, server.go calls), and whether it has is what
// [Authority.Basis] says: a rotation of the root goes on only when certificates of workloads rest on the new one.
//
// On Kubernetes, each control plane pod has its own SPIRE server, with its state in memory, and the leader drives only its own.
// Earlier servers' certificates stay valid, because each chain includes its SPIRE CA. A separate StatefulSet would need a copy of the
// key, a volume and a network admin API, from which a missed rotation would lock the control plane out.
//
// SPIRE takes names from the certificate request, so the control plane checks both the request and the result.
package spire

import (
	"bytes"
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/trust/store"
)

const (
	// lookEvery is how often a SPIRE server is looked at that has nothing to do: it changes its authority by itself.
	lookEvery = 15 * time.Second
	// again and againMost are the first and the longest pause after a failure: a rotation may be waiting.
	again, againMost = 250 * time.Millisecond, 5 * time.Second
	// maxSteps bounds what SPIRE is asked to do at once; from anywhere eleven are enough.
	maxSteps = 12
)

// Config of an Authority. All functions have to be set.
type Config struct {
	// Dir is the folder with what SPIRE reads. Its parent has to exist.
	Dir string
	// Keeper stores those files for the next leader; nil if Dir is durable.
	Keeper store.Keeper
	// OwnDir, if set, replaces Dir and Keeper. It is shared with a server that belongs to this replica alone; see [Seed].
	OwnDir string
	// Place is where SPIRE is to sign; nil while it is not to sign for this cluster.
	Place func() *Place
	// Changed gives a value at the start and after each change of Place, until ctx ends.
	Changed func(ctx context.Context) <-chan struct{}
	// Under says what certificates rest on that come from below an intermediate of this cluster, and what leads from there
	// to the root, without it.
	Under func(intermediate *x509.Certificate) (identity.Basis, []*x509.Certificate)
	// Turned is called when Basis is another.
	Turned func()
	// Grace is how long SPIRE's own workloads have between hearing that a root ends, by which they get new certificates, and its
	// end. 0: none, they are cut off until their certificates are half as old as they may become.
	Grace time.Duration
	Now   func() time.Time // nil: time.Now
	Log   *slog.Logger
}

// Place is a place in the chain of trust: below an intermediate that delegates.
type Place struct {
	TrustDomain mesh.TrustDomain
	Issuer      *ca.Issuer
	// Roots are those that are trusted. One of them has signed the intermediate.
	Roots []*x509.Certificate
	// Tainted are those of Roots that may be in other hands.
	Tainted []*x509.Certificate
}

// Authority is a SPIRE server as the authority of this cluster's workloads. It implements identity.Signer. Use New.
type Authority struct {
	config Config
	files  *store.Dir
	asks   chan ask

	// Owned by Run: the authority of SPIRE that has proven itself, and what the files say.
	proven  string
	written *Place
	// The root that SPIRE was told last to end, and when; after a start, when that was noticed.
	ending string
	since  time.Time

	// What follows is written by Run alone.
	server atomic.Pointer[server]           // nil: none was ever named
	signs  atomic.Pointer[x509.Certificate] // the intermediate above what SPIRE signs with; nil: not known
	health atomic.Pointer[Health]
}

// Health is how it is with a SPIRE server. It is immutable.
type Health struct {
	Socket string
	// Err is why it does not sign for this cluster, or not under the root that it should, since Since.
	Err   error
	Since time.Time
	// Lingering are roots that it still tells its own workloads to trust, and nobody else does; by subject key identifier.
	Lingering []string
}

// ask is a wish of another goroutine for Run.
type ask struct {
	socket string // to be used from now on; "": the present one
	place  *Place // nil: the present one
	done   chan<- error
}

// New reads which SPIRE server it was.
func New(c Config) (*Authority, error) {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.OwnDir != "" {
		return newOwn(c)
	}
	files, err := store.OpenKept(c.Dir, c.Keeper)
	if err != nil {
		return nil, err
	}
	a := &Authority{config: c, files: files, asks: make(chan ask)}
	socket, err := readSocket(files)
	if err != nil || socket == "" {
		return a, err
	}
	return a, a.use(socket)
}

// use turns to the server at a socket, by a new connection: one that has failed would be tried again ever more rarely.
func (a *Authority) use(socket string) error {
	s, err := dial(socket)
	if err != nil {
		return err
	}
	if before := a.server.Swap(s); before != nil {
		return before.conn.Close()
	}
	return nil
}

// Run makes SPIRE follow, until ctx ends; its error is then nil. A failure is tried again for as long as it lasts.
func (a *Authority) Run(ctx context.Context) error {
	changed := a.config.Changed(ctx)
	timer := time.NewTimer(0)
	defer timer.Stop()
	retry, placed := backoff.Backoff{Min: again, Max: againMost}, false
	for {
		var asked ask
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-timer.C:
		case asked = <-a.asks:
		}
		place := a.config.Place()
		if asked.place != nil {
			place = asked.place
		}
		if place == nil && placed { // the key of a former membership is nobody's business any more
			a.forget()
		}
		placed = place != nil && asked.place == nil
		err := a.follow(ctx, asked.socket, place)
		if asked.done != nil {
			asked.done <- err
		}
		if err == nil {
			retry.Reset()
			timer.Reset(lookEvery)
			continue
		}
		timer.Reset(retry.Next())
	}
}

// follow takes SPIRE to a place, and notes how it is.
func (a *Authority) follow(ctx context.Context, socket string, place *Place) error {
	if place == nil {
		a.health.Store(nil)
		a.turn(nil, "")
		return nil
	}
	now := &Health{Since: a.config.Now()}
	err := a.write(socket, place)
	if err == nil {
		now.Lingering, err = a.lead(ctx, place)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if s := a.server.Load(); s != nil {
		now.Socket = s.path
	}
	now.Err = err
	switch before := a.health.Load(); {
	case err != nil && before != nil && before.Err != nil:
		now.Since = before.Since
	case err != nil:
		a.config.Log.Warn("SPIRE cannot sign certificates for this cluster, retrying", "socket", now.Socket, "err", err)
	case before != nil && before.Err != nil:
		a.config.Log.Info("SPIRE is signing certificates for this cluster", "socket", now.Socket)
	}
	a.health.Store(now)
	return err
}

// lead makes step after step until there is none, and has SPIRE prove that it signs as it should.
func (a *Authority) lead(ctx context.Context, place *Place) ([]string, error) {
	s := a.server.Load()
	if s == nil {
		return nil, fmt.Errorf("the socket of this cluster's SPIRE server is unknown: %s is missing", a.files.Path(socketFile))
	}
	goal := aim{signer: rootOf(place.Issuer.Certificate), trusted: rootsOf(place.Roots), tainted: rootsOf(place.Tainted)}
	var last step
	var former string // an authority of SPIRE below an intermediate that this cluster has no more, by the same root
	made := false
	for range maxSteps {
		have, td, err := s.look(ctx)
		if err != nil {
			return nil, errors.Join(a.absent(s, place, err), a.use(s.path))
		}
		if td != string(place.TrustDomain) {
			err := fmt.Errorf("the SPIRE server at %s has trust domain %q and is not authorized to sign for this cluster's trust domain %q", s.path, td, place.TrustDomain)
			return nil, hint.Code(hint.Wrapf(err, "use the socket of another SPIRE server, or set trust_domain = %q in its configuration and start it with an empty data_dir", place.TrustDomain), "spire_foreign")
		}
		if have.active.id == former {
			have.active.above = ""
		}
		step := a.paced(have, goal)
		if step.act == rest {
			err := a.prove(ctx, s, place, have.active.id)
			if !errors.Is(err, errElsewhere) {
				return a.left(have, goal), err
			}
			if made {
				return nil, a.astray(s)
			}
			former = have.active.id
			continue
		}
		if step.act == prepare && last.act == prepare {
			return nil, a.astray(s)
		}
		if err := s.do(ctx, step); err != nil {
			return nil, fmt.Errorf("the SPIRE server at %s: %w", s.path, err)
		}
		a.config.Log.Info("rotating SPIRE's CA to match the root CA", "step", step.act.String(), "authority", step.of)
		last, made = step, made || step.act == prepare
	}
	return nil, fmt.Errorf("the CAs of the SPIRE server at %s keep changing: something else is rotating them", s.path)
}

// paced is next, but it waits for Grace before a root is revoked, unless there is something else to be done.
func (a *Authority) paced(have standing, goal aim) step {
	first, now := next(have, goal), a.config.Now()
	if first.act != taint && first.act != revoke {
		return first
	}
	if a.ending != first.of {
		a.ending, a.since = first.of, now
	}
	have.old = slot{}
	if first.act == revoke && now.Before(a.since.Add(a.config.Grace)) && next(have, goal).act == rest {
		return step{}
	}
	return first
}

// left are roots that SPIRE goes on to publish.
func (a *Authority) left(have standing, goal aim) []string {
	var out []string
	for _, r := range lingering(have, goal) {
		if r != have.old.above { // it will be revoked
			out = append(out, string(r))
		}
	}
	return out
}

// astray says that SPIRE does not sign below this cluster's intermediate, and does not learn to.
func (a *Authority) astray(s *server) error {
	err := fmt.Errorf("the SPIRE server at %s uses its own CA instead of one signed by this cluster's intermediate CA", s.path)
	return hint.Code(hint.Wrap(err, "configure the SPIRE server with "+a.plugin()+", and restart it"), "spire_upstream")
}

// absent says that nobody answers.
func (a *Authority) absent(s *server, place *Place, err error) error {
	err = fmt.Errorf("the SPIRE server at %s does not respond: %w", s.path, err)
	return hint.Code(hint.Wrapf(err, "start the SPIRE server with trust_domain = %q and %s", place.TrustDomain, a.plugin()), "spire_unreachable")
}

// prove has SPIRE sign a certificate that nobody gets, unless this authority of it did so before.
func (a *Authority) prove(ctx context.Context, s *server, place *Place, active string) error {
	if by := a.signs.Load(); active == a.proven && by != nil && bytes.Equal(by.RawSubjectPublicKeyInfo, place.Issuer.Certificate.RawSubjectPublicKeyInfo) {
		return nil
	}
	key, err := ca.NewKey()
	if err != nil {
		return err
	}
	l := ca.Leaf{ID: mesh.WorkloadID(place.TrustDomain, mesh.SystemNamespace, "spire-probe"), Key: key.Public(), Life: time.Minute}
	request, err := ca.RequestNamed(key, l)
	if err != nil {
		return err
	}
	chain, err := s.sign(ctx, place, l, request, a.config.Now())
	if err != nil {
		return err
	}
	a.turn(chain[len(chain)-1], active)
	return nil
}

// turn notes below which intermediate SPIRE signs, and with which authority.
func (a *Authority) turn(intermediate *x509.Certificate, active string) {
	a.proven = active
	if before := a.signs.Swap(intermediate); before != intermediate && (before == nil || intermediate == nil || !before.Equal(intermediate)) {
		a.config.Turned()
	}
}

// Basis is what certificates of workloads rest on that SPIRE signs now; zero: nobody knows.
func (a *Authority) Basis() identity.Basis {
	if c := a.signs.Load(); c != nil {
		basis, _ := a.config.Under(c)
		return basis
	}
	return identity.Basis{}
}

// Health is how it is with SPIRE; nil: it is not to sign for this cluster.
func (a *Authority) Health() *Health { return a.health.Load() }

// Follow returns when SPIRE signs where it should now, or with the reason why it does not.
func (a *Authority) Follow(ctx context.Context) error { return a.ask(ctx, ask{}) }

// Adopt turns to the SPIRE server at an admin socket and returns when it signs below an intermediate on key, that of a cluster
// which is about to enter federation f. The cluster has no such intermediate yet, and SPIRE does not start without one; until
// then it has one by a root that is made here and whose key is thrown away. Where no server answers, the files for it are
// there nevertheless, and the error says how to start one.
func (a *Authority) Adopt(ctx context.Context, socket string, cluster mesh.ClusterName, f mesh.FederationName, key crypto.Signer) error {
	place, err := a.preliminary(cluster, f, key)
	if err != nil {
		return err
	}
	return a.ask(ctx, ask{socket: socket, place: place})
}

func (a *Authority) ask(ctx context.Context, q ask) error {
	done := make(chan error, 1)
	q.done = done
	select {
	case a.asks <- q:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
