//go:build integration

package federation

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/fedbench"
)

var simFaultMembers = flag.Int("fault-members", 0, "run TestSimulatedFaults at full length, in a federation of this size")

// TestSimulatedFaults checks that a federation converges after each fault without a command. By default the faults are small,
// and follow each other in one federation that is just too large for a full mesh.
func TestSimulatedFaults(t *testing.T) {
	if *simFaultMembers == 0 {
		simulate(t, 19, func(s *simulation) {
			s.restartHubs()
			s.readSlowly(10)
			s.partition(40 * time.Second)
			s.joinMany(2)
			s.missJoins(3)
		})
		return
	}
	for _, fault := range []struct {
		name string
		run  func(*simulation)
	}{
		{"hub restart", (*simulation).restartHubs},
		{"slow importer", func(s *simulation) { s.readSlowly(100) }},
		{"partition", func(s *simulation) { s.partition(10 * time.Minute) }},
		{"many joins", func(s *simulation) { s.joinMany(100) }},
		{"offline member", func(s *simulation) { s.missJoins(500) }},
	} {
		t.Run(fault.name, func(t *testing.T) { simulate(t, *simFaultMembers, fault.run) })
	}
}

// recovers waits for convergence, and reports the time.
func (s *simulation) recovers(after string) {
	s.t.Helper()
	s.t.Logf("figure: %d members converged %v after %s (simulated)", len(s.running()), s.converge(after), after)
}

// restartHubs crashes an ordinary hub, then the authority. The endpoints of each change while it is down.
func (s *simulation) restartHubs() {
	for _, hub := range []*simMember{s.members[1], s.members[0]} {
		hub.crash()
		hub.change()
		time.Sleep(10 * time.Second)
		hub.start()
		s.recovers("the restart of hub " + string(hub.name))
	}
}

// readSlowly has one importer read a byte a second on each connection, while a hub's endpoints change and a cluster joins.
func (s *simulation) readSlowly(changes int) {
	slow, hub := s.members[fedbench.Busiest], s.members[1]
	others := slices.DeleteFunc(s.importers(hub), func(m *simMember) bool { return m == slow })
	slow.slow.Store(true)
	for range changes {
		if took := slices.Max(s.propagate(hub, others)); took > time.Second {
			s.t.Errorf("beside a slow importer, an endpoint change took %v to reach the others", took)
		}
		time.Sleep(2 * time.Second)
	}
	s.join(1, 0)
	if took := slices.Max(s.await("a join", others, 100*time.Millisecond, s.oldDocument)); took > 10*time.Second {
		s.t.Errorf("beside a slow importer, a document took %v to reach the others", took)
	}
	if slow.lacks(hub, true) == "" {
		s.t.Error("the slow importer kept up, so the fault had no effect")
	}
	slow.slow.Store(false)
	s.recovers("an importer stopped reading one byte a second")
}

// partition separates the odd members from the even ones. Meanwhile all endpoints change and the authority evicts a member.
func (s *simulation) partition(length time.Duration) {
	var sides [2][]string
	for _, m := range s.members {
		sides[m.index%2] = append(sides[m.index%2], m.gateway.String())
	}
	heal := s.network.Partition(sides[0], sides[1])
	time.Sleep(length / 2)
	for _, m := range s.members {
		m.change()
	}
	s.evict(s.members[len(s.members)-1]).crash()
	time.Sleep(length / 2)
	for _, hub := range s.members[:2] {
		for _, m := range s.importers(hub) {
			if problem := m.lacks(hub, true); (problem == "") != (m.index%2 == hub.index%2) {
				s.t.Errorf("during the partition, %s must follow hub %s only if they are on one side; problem: %q", m.name, hub.name, problem)
			}
		}
	}
	heal()
	s.recovers("a partition of " + length.String())
}

// evict has the authority evict m, and returns m.
func (s *simulation) evict(m *simMember) *simMember {
	_, _, err := s.authority().Evict(m.name, "")
	s.check(err)
	return m
}

func (s *simulation) joinMany(count int) {
	s.join(count, time.Duration(count)*time.Minute/100)
	s.recovers(fmt.Sprintf("the last of %d joins at 100 a minute", count))
}

// missJoins admits clusters while one member is down. They never start, so the member returns to a document in which most
// peers do not respond.
func (s *simulation) missJoins(count int) {
	offline, size := s.members[fedbench.Busiest], len(s.members)
	offline.crash()
	for i := range count {
		s.admit(s.authority(), s.add(size))
		if i%25 == 24 {
			time.Sleep(time.Second)
		}
	}
	s.members[1].change()
	s.converge("the joins")
	offline.start()
	s.recovers(fmt.Sprintf("the return of a member that missed %d joins", count))
}
