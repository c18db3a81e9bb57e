//go:build integration

package federation

// The simulation runs a federation of whole Cores in fake time. Documents, streams, gossip, gRPC, TLS and the files are real.
// The network is in memory, loses nothing, and has no limit on bandwidth. Computing takes no fake time.

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/roster"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/fedbench"
	"isthmus.dev/isthmus/test/kit/simnet"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/store"
)

var (
	simLog    = flag.String("simlog", "", "print the log of this simulated member, for example c0007")
	simTrace  = flag.Bool("simtrace", false, "print what the simulation has cost, every 10 s of fake time")
	simSample = flag.Int("sample", 0, "the number of simulated members that hold every catalogue; by default all of up to 100, else 5")
)

const (
	simDelay = 100 * time.Millisecond // one way
	// simPatience limits the fake time that a federation may take to converge.
	simPatience = 10 * time.Minute
)

// simulation is owned by the test's goroutine.
type simulation struct {
	t          *testing.T
	network    *simnet.Network
	dir        string
	shape      simShape
	members    []*simMember
	lead       *simMember // the authority
	passphrase string     // of the recovery file
	dials      atomic.Int64
	light      map[string]bool // by name; constant
}

// simLight returns the members that are not in the sample, which consists of two hubs, the first members after the hubs, and
// clusters that join. Light members run the same code, but they fetch and import only from the sample, and have two neighbours
// instead of six: one process cannot hold a million catalogues and 27,000 streams. A member of the sample has all its usual
// exporters and importers, and exchanges catalogues with every member.
func simLight(size int) map[string]bool {
	light, sample := map[string]bool{}, *simSample
	if sample == 0 && size > 100 {
		sample = 5
	}
	for i := 2; sample > 0 && i < size; i++ {
		if i < fedbench.Hubs || i >= fedbench.Hubs+max(1, sample-2) {
			light[fedbench.Name(i)] = true
		}
	}
	return light
}

// simulate runs f with a federation of that size that has converged.
func simulate(t *testing.T, size int, f func(*simulation)) { simulateShape(t, simShape{size: size}, f) }

func simulateShape(t *testing.T, shape simShape, f func(*simulation)) {
	dir, size := simDir(t), shape.size
	synctest.Test(t, func(t *testing.T) {
		s := &simulation{t: t, network: simnet.New(), dir: dir, shape: shape, light: simLight(size)}
		s.network.SetDelay(simDelay)
		defer s.stop()
		if *simTrace {
			go s.trace()
		}
		s.seed(size)
		for _, m := range s.members {
			m.start()
			time.Sleep(10 * time.Millisecond)
		}
		s.converge("the start")
		f(s)
	})
}

func (s *simulation) trace() {
	for began := time.Now(); backoff.Sleep(s.t.Context(), 10*time.Second); {
		var usage syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for invalid arguments
		fmt.Printf("at %v: %d s of CPU, %d MiB at most, %d goroutines, %d connections made\n",
			time.Since(began), usage.Utime.Sec+usage.Stime.Sec, usage.Maxrss>>10, runtime.NumGoroutine(), s.dials.Load())
	}
}

// simDir prefers a file system in memory, where the members' fsync calls cost nothing.
func simDir(t *testing.T) string {
	var fs syscall.Statfs_t
	if syscall.Statfs("/dev/shm", &fs) != nil || uint64(fs.Bsize)*fs.Bavail < 4<<30 {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp("/dev/shm", "isthmus-simulation")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

func (s *simulation) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// add makes a member that has not joined. It imports from members below size.
func (s *simulation) add(size int) *simMember {
	i := len(s.members)
	m := &simMember{
		sim: s, index: i, name: mesh.ClusterName(fedbench.Name(i)), dir: filepath.Join(s.dir, fedbench.Name(i)),
		gateway:   simAddress(i),
		exporters: fedbench.Exporters(i, size),
	}
	services := fedbench.Services(i)
	if s.shape.exporters != nil {
		m.exporters, services = s.shape.exporters(i), 1
	}
	if m.light = s.light[string(m.name)]; m.light {
		m.exporters = slices.DeleteFunc(m.exporters, func(exporter int) bool { return s.light[fedbench.Name(exporter)] })
	}
	s.check(os.Mkdir(m.dir, 0o700))
	m.export(services)
	s.members = append(s.members, m)
	return m
}

// found makes member 0 the authority.
func (s *simulation) found(size int) *membership.Membership {
	first := s.add(size)
	authority, err := membership.Open(membership.Config{Dir: first.dir})
	s.check(err)
	founded, err := authority.Found(membership.FoundRequest{
		Cluster: first.name, Federation: "mesh.test", Region: fedbench.Region(0), Gateways: []string{first.gateway.String()},
	})
	s.check(err)
	s.lead, s.passphrase = first, founded.Passphrase
	return authority
}

// admit puts a member into the document, and its keys into its directory.
func (s *simulation) admit(authority *membership.Membership, m *simMember) {
	key, err := ca.NewKey()
	s.check(err)
	admitted, err := authority.Authority().Admit(s.t.Context(), join.Admission{
		Cluster: m.name, Region: fedbench.Region(m.index), Namespaces: []string{"*"}, Gateways: m.gateways(),
		Key: key.Public(),
	})
	s.check(err)
	secrets, err := store.Open(filepath.Join(m.dir, "trust"))
	s.check(err)
	s.check(secrets.WriteKey("intermediate.key", key))
	s.check(secrets.WriteCertificates("intermediate.pem", admitted.Chain[:1]))
}

// seed writes the state of a federation whose members all have the last document. Joining one by one would take a time that
// grows with the cube of the size.
func (s *simulation) seed(size int) {
	authority := s.found(size)
	for range size - 1 {
		s.admit(authority, s.add(size))
	}
	for _, m := range s.members[1:] {
		documents, err := roster.Open(filepath.Join(m.dir, "federation"), nil, nil)
		s.check(err)
		s.check(documents.Start([]*document.Sealed{authority.Roster().Current()}))
	}
}

func (s *simulation) authority() *membership.Membership { return s.lead.core.Membership() }

func (s *simulation) running() []*simMember {
	return slices.DeleteFunc(slices.Clone(s.members), func(m *simMember) bool { return m.halt == nil })
}

// sampled returns the members that hold every catalogue.
func sampled(members []*simMember) []*simMember {
	return slices.DeleteFunc(slices.Clone(members), func(m *simMember) bool { return m.light })
}

func (s *simulation) stop() {
	var all sync.WaitGroup
	for _, m := range s.members {
		all.Go(m.crash)
	}
	all.Wait()
	time.Sleep(time.Minute) // for the timers of the gossip library
}

// join adds members evenly over a period. It returns when all of them run.
func (s *simulation) join(count int, period time.Duration) {
	size, authority := len(s.members), s.authority()
	var all sync.WaitGroup
	for range count {
		m := s.add(size)
		m.open()
		all.Go(func() {
			if err := m.join(authority); err != nil {
				s.t.Errorf("%s cannot join: %v", m.name, err)
				return
			}
			m.start()
		})
		time.Sleep(period / time.Duration(count))
	}
	all.Wait()
	if s.t.Failed() {
		s.t.FailNow()
	}
}

// await returns, in ascending order, how long each member took until problem first returned "".
func (s *simulation) await(what string, members []*simMember, step time.Duration, problem func(*simMember) string) []time.Duration {
	s.t.Helper()
	var took []time.Duration
	began, waiting := time.Now(), slices.Clone(members)
	for {
		synctest.Wait()
		waiting = slices.DeleteFunc(waiting, func(m *simMember) bool { return problem(m) == "" })
		for len(took)+len(waiting) < len(members) {
			took = append(took, time.Since(began))
		}
		if len(waiting) == 0 {
			return took
		}
		if first := waiting[0]; time.Since(began) > simPatience {
			s.t.Fatalf("%v after %s, %d of %d members are behind: %s %s; -simlog %[5]s prints its log",
				simPatience, what, len(waiting), len(members), first.name, problem(first))
		}
		time.Sleep(step)
	}
}

// converge waits until no running member is behind, and returns how long that took.
func (s *simulation) converge(after string) time.Duration {
	s.t.Helper()
	problem := s.behind
	if s.shape.exporters != nil {
		problem = s.astray
	}
	took := s.await(after, s.running(), time.Second, problem)
	return took[len(took)-1]
}

// behind returns what a member lacks, or "". It needs the authority's document and the services of every running member, the
// current endpoints of those that it calls, and all of them ready in `isthmus cluster list`.
func (s *simulation) behind(m *simMember) string {
	if problem := s.oldDocument(m); problem != "" {
		return problem
	}
	running := map[mesh.ClusterName]bool{}
	for _, other := range s.members {
		if other == m || other.halt == nil || m.light && other.light {
			continue
		}
		running[other.name] = true
		if problem := m.lacks(other, slices.Contains(m.exporters, other.index)); problem != "" {
			return problem
		}
	}
	for _, peer := range m.core.Members() {
		if running[peer.Name] && peer.State != gossip.Ready {
			return fmt.Sprintf("lists %s as %s", peer.Name, peer.State)
		}
	}
	return ""
}

func (s *simulation) oldDocument(m *simMember) string {
	want := s.authority().Roster().Current().Version
	switch t := m.trust(); {
	case t == nil:
		return "has no document"
	case t.Term != want.Term || t.Seq != want.Seq:
		return fmt.Sprintf("has document %d.%d, not %s", t.Term, t.Seq, want)
	}
	return ""
}

// importers returns the running members that call an exporter.
func (s *simulation) importers(exporter *simMember) []*simMember {
	return slices.DeleteFunc(s.running(), func(m *simMember) bool { return !slices.Contains(m.exporters, exporter.index) })
}

// propagate changes an endpoint of an exporter, and returns how long each of the importers took to get it.
func (s *simulation) propagate(exporter *simMember, importers []*simMember) []time.Duration {
	s.t.Helper()
	exporter.change()
	return s.await("an endpoint change", importers, 10*time.Millisecond, func(m *simMember) string { return m.lacks(exporter, true) })
}
