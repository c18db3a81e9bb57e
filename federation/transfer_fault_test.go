//go:build integration

package federation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/test/kit/testport"
)

// storage is a store.Keeper in memory, as Kubernetes or etcd are for a control plane.
type storage struct {
	root string
	mu   *sync.Mutex // shared by both clusters, so that a test can copy them at one point in time; guards the fields below
	// files is by path below root.
	files map[string][]byte
	// onWrite, if set, handles each write of the trust state, and calls apply if that is to take effect.
	onWrite func(path string, apply func()) error
}

func (s *storage) Files(folder string) (map[string][]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := map[string][]byte{}
	for path, data := range s.files {
		if filepath.Join(s.root, filepath.Dir(path)) == folder {
			out[filepath.Base(path)] = data
		}
	}
	return out, nil
}

func (s *storage) Keep(folder, name string, data []byte) error {
	return s.write(folder, name, append([]byte{}, data...))
}

func (s *storage) Forget(folder, name string) error { return s.write(folder, name, nil) }

func (s *storage) write(folder, name string, data []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	path := strings.TrimPrefix(filepath.Join(folder, name), s.root+"/")
	apply := func() {
		if s.files[path] = data; data == nil {
			delete(s.files, path)
		}
	}
	trust := strings.HasPrefix(path, "trust/") || strings.HasPrefix(path, "audit/") || strings.HasPrefix(path, "federation/documents/")
	if _, exists := s.files[path]; s.onWrite != nil && trust && (exists || data != nil) {
		return s.onWrite(path, apply)
	}
	apply()
	return nil
}

// plug is a listener whose connections all end at once, as those of a killed process do.
type plug struct {
	net.Listener
	mu     sync.Mutex // guards the fields below
	conns  []net.Conn
	pulled bool
}

func (p *plug) Accept() (net.Conn, error) {
	conn, err := p.Listener.Accept()
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conns = append(p.conns, conn); p.pulled {
		_ = conn.Close()
	}
	return conn, nil
}

func (p *plug) pull() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pulled = true
	for _, conn := range p.conns {
		_ = conn.Close()
	}
}

// keptCluster is a cluster whose state is in a storage.
type keptCluster struct {
	*cluster
	storage *storage
	plug    *plug
}

// boot starts a control plane on the storage, in place of any earlier one.
func (c *keptCluster) boot(t *testing.T) {
	t.Helper()
	var address string
	if c.cluster == nil {
		address = testport.Reserve(t).String()
	} else {
		c.stop()
		address = c.gateway
	}
	c.storage.mu.Lock()
	c.storage.onWrite = nil
	c.storage.mu.Unlock()
	l, err := net.Listen("tcp", address)
	succeed(t, err)
	c.plug = &plug{Listener: l}
	c.cluster = startOn(t, c.storage.root, c.plug, func(config *Config) { config.Keeper = c.storage })
	c.until("its first state", func() bool { return c.synced[mesh.SourceTrust] && c.synced[mesh.SourceRemote] })
	c.export(stand(exporting(), 1))
}

// keptPair returns the authority east, which has a backup and an unused token, and the member west.
func keptPair(t *testing.T) (east, west *keptCluster) {
	t.Helper()
	mu := new(sync.Mutex)
	east = &keptCluster{storage: &storage{root: t.TempDir(), mu: mu, files: map[string][]byte{}}}
	west = &keptCluster{storage: &storage{root: t.TempDir(), mu: mu, files: map[string][]byte{}}}
	east.boot(t)
	west.boot(t)
	m := east.core.Membership()
	_, err := m.Found(membership.FoundRequest{Cluster: "east", Federation: "fed.test", Gateways: []string{east.gateway}})
	succeed(t, err)
	token, _, err := m.CreateToken(join.Grant{Cluster: "west", Namespaces: []string{"shop"}})
	succeed(t, err)
	_, err = west.core.Membership().Join(t.Context(), membership.JoinRequest{Token: token, Gateways: []string{west.gateway}})
	succeed(t, err)
	_, _, err = m.CreateToken(join.Grant{Cluster: "unused"})
	succeed(t, err)
	backup, err := east.core.Backup()
	succeed(t, err)
	succeed(t, east.core.PutAway(backup.Hash[:]))
	agree(east.cluster, west.cluster)
	return east, west
}

// agree waits until the clusters have the same document, audit log and recovery file, and no transfer is pending.
func agree(first *cluster, others ...*cluster) {
	first.t.Helper()
	for _, c := range others {
		a, b := first.core.Membership(), c.core.Membership()
		first.until("the same state in all clusters", func() bool {
			return a.Suspended() == nil && b.Suspended() == nil && a.Roster().Current().Hash == b.Roster().Current().Hash &&
				first.core.Audit().Head() == c.core.Audit().Head() && a.RecoveryHeld() == b.RecoveryHeld()
		})
	}
}

// signers counts the stored states from which a control plane would start as an authority that signs.
func signers(t *testing.T, states ...map[string][]byte) (n int) {
	t.Helper()
	for _, files := range states {
		copied := &storage{root: t.TempDir(), mu: new(sync.Mutex), files: files}
		m, err := membership.Open(membership.Config{Dir: copied.root, Keeper: copied})
		succeed(t, err)
		if _, err := m.Grant("west", []string{"probe"}, false); err == nil {
			n++
		}
	}
	return n
}

// writeFault is what happens at one write of a transfer.
type writeFault struct {
	name string
	// applied makes the write take effect. kill ends the control plane there; otherwise the write only returns an error.
	applied, kill bool
}

// TestTransferSurvivesFaultAtEveryWrite interrupts each cluster at each of its writes in turn.
func TestTransferSurvivesFaultAtEveryWrite(t *testing.T) {
	t.Parallel()
	var wg sync.WaitGroup
	// Each run has two control planes with real timeouts, which too many runs at once exceed on a busy machine.
	running := make(chan struct{}, 3)
	for _, victim := range []string{"east", "west"} {
		for _, fault := range []writeFault{
			{"killed before", false, true}, {"killed after", true, true}, {"rejected", false, false}, {"unanswered", true, false},
		} {
			wg.Go(func() {
				steps := 0
				for reached := true; reached; steps++ {
					reached = false
					t.Run(fmt.Sprintf("%s %s write %d", victim, fault.name, steps+1), func(t *testing.T) {
						running <- struct{}{}
						t.Cleanup(func() { <-running })
						reached = transferWithFault(t, victim, fault, steps+1)
					})
				}
				if steps < 8 {
					t.Errorf("%s %s: only %d runs, want one for each of at least 7 writes and one without a fault", victim, fault.name, steps)
				}
			})
		}
	}
	wg.Wait()
}

// transferWithFault reports whether the victim made that many writes.
func transferWithFault(t *testing.T, name string, fault writeFault, step int) (reached bool) {
	east, west := keptPair(t)
	victim := map[string]*keptCluster{"east": east, "west": west}[name]
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var atFault []map[string][]byte
	writes := 0
	victim.storage.mu.Lock()
	victim.storage.onWrite = func(path string, apply func()) error {
		if writes++; writes < step || writes > step && !fault.kill {
			apply()
			return nil
		}
		if writes == step {
			t.Logf("the fault is at %s", path)
			if fault.applied {
				apply()
			}
			atFault = append(atFault, maps.Clone(east.storage.files), maps.Clone(west.storage.files))
			if fault.kill {
				victim.plug.pull()
				cancel()
			}
		}
		return errors.New("injected fault")
	}
	victim.storage.mu.Unlock()
	_, err := east.core.Transfer().TransferAuthority(ctx, &adminrpc.TransferAuthorityRequest{Cluster: "west"})
	if err == nil && !west.core.Membership().IsAuthority() {
		t.Error("the transfer succeeded, but west is not the authority")
	}
	if !fault.kill {
		if err != nil && west.core.Membership().IsAuthority() {
			t.Errorf("west is the authority, but the transfer failed: %v", err)
		}
		east.until("the end of the transfer", func() bool { return east.core.Membership().Suspended() == nil })
	}
	victim.boot(t) // also shows that the stored state matches what the control plane acted on
	victim.storage.mu.Lock()
	reached = writes >= step
	victim.storage.mu.Unlock()
	if n := signers(t, atFault...); n > 1 {
		t.Errorf("had both clusters restarted at the fault, %d would sign", n)
	}
	east.until("the end of the transfer", func() bool { return east.core.Membership().Suspended() == nil })
	wantOneAuthority(t, east.cluster, west.cluster)
	transferTo(t, east.cluster, "west")
	if got := wantOneAuthority(t, east.cluster, west.cluster); got != west.cluster {
		t.Error("east is the authority after the command was repeated")
	}
	return reached
}

// wantOneAuthority checks that one cluster signs, that the other follows it, and that only the first stores a root CA key.
func wantOneAuthority(t *testing.T, a, b *cluster) *cluster {
	t.Helper()
	if b.core.Membership().IsAuthority() {
		a, b = b, a
	}
	namespace := fmt.Sprintf("n%d", a.core.Membership().Roster().Current().Version.Seq)
	_, err := a.core.Membership().Grant("west", []string{namespace}, false)
	succeed(t, err)
	if _, err := b.core.Membership().Grant("west", []string{"other"}, false); hint.CodeOf(err) != "not_the_authority" {
		t.Errorf("a grant on the other cluster: got %v, want not_the_authority", err)
	}
	agree(a, b)
	for _, c := range []*cluster{a, b} {
		if gaps, err := c.core.Audit().Verify(); err != nil || len(gaps) > 0 {
			t.Errorf("audit log: gaps %v, error %v", gaps, err)
		}
		if dropped, err := c.core.Dropped(); err != nil || len(dropped) > 0 {
			t.Errorf("discarded documents: %v, error %v", dropped, err)
		}
	}
	b.until("the end of its root CA keys", func() bool { return len(rootKeys(t, b)) == 0 })
	return a
}

// TestCancelOutranksTheSuccessorsTerm: west stores its first document and dies before any cluster learns of it.
func TestCancelOutranksTheSuccessorsTerm(t *testing.T) {
	t.Parallel()
	east, west := keptPair(t)
	dead := false
	west.storage.mu.Lock()
	west.storage.onWrite = func(path string, apply func()) error {
		if !dead {
			apply()
		}
		if dead = dead || strings.HasPrefix(path, "federation/documents/"); dead {
			west.plug.pull()
			return errors.New("killed")
		}
		return nil
	}
	west.storage.mu.Unlock()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, err := east.core.Transfer().TransferAuthority(ctx, &adminrpc.TransferAuthorityRequest{Cluster: "west"})
		ended <- err
	}()
	east.until("the end of west", func() bool { west.storage.mu.Lock(); defer west.storage.mu.Unlock(); return dead })
	cancel()
	if err := <-ended; hint.CodeOf(err) != "timeout" || !strings.Contains(hint.Of(err), "--cancel") {
		t.Fatalf("got %v (%s), want a timeout that names --cancel", err, hint.Of(err))
	}
	west.stop()
	east.boot(t)
	if _, _, err := east.core.Membership().CreateToken(join.Grant{Cluster: "north"}); hint.CodeOf(err) != "transfer_pending" {
		t.Errorf("a token during the transfer: got %v, want transfer_pending", err)
	}
	if check := east.check("authority-transfer"); check.Status != health.Fail {
		t.Errorf("check: got %+v, want a failure", check)
	}
	got, err := east.core.Transfer().TransferAuthority(t.Context(), &adminrpc.TransferAuthorityRequest{Cluster: "west", Cancel: true})
	if err != nil || got.GetAuthority() != "east" || got.GetTerm() != 3 {
		t.Fatalf("cancel: got %v, %v; want east in term 3", got, err)
	}
	west.boot(t)
	agree(east.cluster, west.cluster)
	west.until("the end of its root CA keys", func() bool { return len(rootKeys(t, west.cluster)) == 0 })
	if !east.core.Membership().IsAuthority() {
		t.Error("east lost the role when west returned")
	}
}
