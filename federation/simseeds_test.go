//go:build integration

package federation

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/federation/gateways/addresses"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/rotation"
)

var (
	simSeeds     = flag.Int("seeds", 0, "run TestSimulatedSeeds with this many seeds, of all sizes")
	simFirstSeed = flag.Int("first-seed", 1, "the first of -seeds")
)

// simEvents is how many events a seed draws.
const simEvents = 10

// errNotNow is an event that is impossible in the current state, or that would split the federation for good.
var errNotNow = errors.New("not now")

// TestSimulatedSeeds draws a network and overlapping events from each seed, and requires that the federation then converges
// without a command. A seed fixes the draws, but not the product's own randomness or the order of goroutines.
func TestSimulatedSeeds(t *testing.T) {
	seeds := []int{3, 7, 9, 86} // small ones
	if *simSeeds > 0 {
		seeds = nil
		for i := range *simSeeds {
			seeds = append(seeds, *simFirstSeed+i)
		}
	}
	sizes, done := map[int]int{}, map[string]int{}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			shape := simDrawShape(seed, random)
			sizes[shape.size]++
			simulateShape(t, shape, func(s *simulation) {
				(&simPlay{simulation: s, random: random, done: done, gone: map[*simMember]bool{}}).play(seed)
			})
		})
	}
	t.Logf("figure: seeds by the number of members: %v; events that succeeded: %v", sizes, done)
	if *simSeeds >= 20 && len(done) < len(simEventKinds) {
		t.Errorf("only these kinds of events ever succeeded: %v", done)
	}
}

// simDrawShape gives 1 seed in 25 33 members, and 2 have 17. The others have 3, or 6 with lowered thresholds.
func simDrawShape(seed int, random *rand.Rand) simShape {
	shape := simShape{size: 3, hubs: random.IntN(2) == 0, dialOut: random.IntN(2) == 0}
	switch seed % 25 {
	case 0:
		shape.size = 33
	case 5, 15:
		shape.size = 17
	default:
		if seed%2 == 0 {
			shape.size, shape.sparseAbove = 6, []int{1, 1, 5, 6}[random.IntN(4)]
		} else {
			shape.sparseAbove = random.IntN(2)
		}
	}
	size, imports := shape.size, rand.New(rand.NewPCG(uint64(seed), 1))
	shape.exporters = func(member int) []int {
		drawn := imports.Perm(size)[:imports.IntN(3)]
		return slices.DeleteFunc(drawn, func(exporter int) bool { return exporter == member || !shape.reaches(member, exporter) })
	}
	return shape
}

// simPlay is the run of one seed.
type simPlay struct {
	*simulation
	random *rand.Rand
	done   map[string]int      // counts the events that succeeded, by kind
	gone   map[*simMember]bool // evicted, or failed to join; they never run again
}

type simEventKind struct {
	name string
	// do applies the event to a member, which is running, or to the authority.
	do func(*simPlay, *simMember) error
}

var simEventKinds = []simEventKind{
	{"join", (*simPlay).joinOne}, {"move", (*simPlay).move}, {"authority move", (*simPlay).moveAuthority},
	{"rotation", (*simPlay).beginRotation}, {"transfer", (*simPlay).transfer}, {"restore", (*simPlay).restore},
	{"eviction", (*simPlay).evictOne}, {"outage", (*simPlay).outage}, {"return", (*simPlay).resume},
}

func (p *simPlay) play(seed int) {
	began, history := time.Now(), fmt.Sprintf("rerun with -seeds 1 -first-seed %d: %v", seed, p.shape)
	defer func() {
		if p.t.Failed() {
			p.t.Log(history)
		}
	}()
	for played := 0; played < simEvents; {
		p.findAuthority()
		running, kind := p.running(), simEventKinds[p.random.IntN(len(simEventKinds))]
		m := running[p.random.IntN(len(running))]
		if central := p.members[p.random.IntN(simCentral)]; central.halt != nil && p.random.IntN(3) == 0 {
			m = central
		}
		at, authority := time.Since(began), p.lead.name
		err := kind.do(p, m)
		if errors.Is(err, errNotNow) {
			continue
		}
		if played++; err == nil { // an operator's command may fail while another is under way
			p.done[kind.name]++
		}
		history += fmt.Sprintf("\n%8v %s (drawn %s, authority %s): %v", at.Round(time.Millisecond), kind.name, m.name, authority, err)
		time.Sleep([]time.Duration{0, 0, 300 * time.Millisecond, time.Second, 3 * time.Second, 20 * time.Second}[p.random.IntN(6)])
	}
	for _, m := range p.present() {
		if m.halt == nil {
			m.start()
		}
	}
	p.settle()
}

// present returns the members that run, or will return.
func (p *simPlay) present() []*simMember {
	return slices.DeleteFunc(slices.Clone(p.members), func(m *simMember) bool { return p.gone[m] })
}

// findAuthority sets lead to the authority of the document that will prevail. It may be down.
func (p *simPlay) findAuthority() {
	synctest.Wait()
	var newest streams.DocumentVersion
	for _, m := range p.running() {
		m.held, m.follows = m.core.document(), m.core.Membership().Roster().Current().Authority().Name
	}
	for _, m := range p.present() {
		if newest.Needs(m.held) {
			newest, p.lead = m.held, p.members[slices.IndexFunc(p.members, func(a *simMember) bool { return a.name == m.follows })]
		}
	}
}

// settle waits until every member follows the authority. The only command is the one that a restore asks for: it repeats the
// evictions that the restore has discarded. A member whose admission it has discarded is out.
func (p *simPlay) settle() {
	for began := time.Now(); ; time.Sleep(time.Second) {
		p.findAuthority()
		problem, current := "", p.authority().Roster().Current()
		for _, m := range p.members {
			switch _, listed := current.Member(m.name); {
			case listed && p.gone[m]:
				_, _, err := p.authority().Evict(m.name, "")
				problem = fmt.Sprintf("%s is listed again (eviction: %v)", m.name, err)
			case !listed && !p.gone[m] && p.lead.held.Term > m.admitted:
				p.gone[m] = true
				m.crash()
			case problem == "" && !p.gone[m]:
				if lack := p.astray(m); lack != "" {
					problem = string(m.name) + " " + lack
				}
			}
		}
		if checks := p.lead.core.checkFollowers(); problem == "" && len(checks) > 0 {
			problem = checks[0].Message
		}
		if problem == "" {
			return
		}
		if time.Since(began) > simPatience {
			p.t.Fatalf("%v after the last event, %s; the rotation waits for %+v\n%s",
				simPatience, problem, p.lead.core.Gate(time.Now()).Waiting, p.describe())
		}
	}
}

func (p *simPlay) describe() (text string) {
	for _, m := range p.running() {
		text += fmt.Sprintf("%s at %v has document %d.%d of %s\n", m.name, m.gateways(), m.held.Term, m.held.Seq, m.follows)
	}
	return text + "-simlog NAME prints a member's log"
}

// connected reports whether the members other than without could still find each other. Two that have both moved cannot,
// unless a third one knows either.
func (p *simPlay) connected(without *simMember) bool {
	rest := slices.DeleteFunc(p.present(), func(m *simMember) bool { return m == without })
	dials := func(from, to *simMember) bool { return p.shape.reaches(from.index, to.index) && from.locates(to) }
	found := []*simMember{rest[0]}
	for i := 0; i < len(found); i++ {
		for _, m := range rest {
			if !slices.Contains(found, m) && (dials(m, found[i]) || dials(found[i], m)) {
				found = append(found, m)
			}
		}
	}
	return len(found) == len(rest)
}

// mayLead reports whether every member can dial m.
func (p *simPlay) mayLead(m *simMember) bool {
	return m != p.lead && p.shape.hasGateway(m.index) && (!p.shape.hubs || m.index < simCentral)
}

func (p *simPlay) command() (context.Context, context.CancelFunc) {
	return context.WithTimeout(p.t.Context(), 15*time.Second)
}

func (p *simPlay) joinOne(*simMember) error {
	if p.lead.halt == nil {
		return errNotNow
	}
	m := p.add(p.shape.size)
	m.exporters = slices.DeleteFunc(m.exporters, func(exporter int) bool { return p.gone[p.members[exporter]] })
	m.open()
	if err := m.join(p.authority()); err != nil {
		p.gone[m] = true
		return err
	}
	m.admitted = m.core.document().Term
	m.start()
	return nil
}

func (p *simPlay) moveAuthority(*simMember) error { return p.move(p.lead) }

// move restarts a member at a new address. Nothing responds at the old one.
func (p *simPlay) move(m *simMember) error {
	if m.halt == nil || !p.shape.hasGateway(m.index) {
		return errNotNow
	}
	old := m.gateway
	m.crash()
	if m.gateway = netip.AddrPortFrom(old.Addr().Next(), old.Port()); !p.connected(nil) {
		m.gateway = old
		m.start()
		return errors.New("only restarted: it would be lost at a new address")
	}
	m.start()
	p.check(m.core.Move(p.t.Context(), addresses.Strings(m.gateways())))
	return nil
}

// beginRotation may set a deadline, so that members that are down miss the rotation.
func (p *simPlay) beginRotation(*simMember) error {
	if p.lead.halt == nil {
		return errNotNow
	}
	var r rotation.Rotation
	if p.random.IntN(2) == 0 {
		r.Deadline = time.Now().Add(10 * time.Second)
	}
	_, err := p.lead.core.Rotate(r)
	return err
}

func (p *simPlay) transfer(to *simMember) error {
	if p.lead.halt == nil || !p.mayLead(to) {
		return errNotNow
	}
	ctx, cancel := p.command()
	defer cancel()
	_, err := p.lead.core.Transfer().TransferAuthority(ctx, &adminrpc.TransferAuthorityRequest{Cluster: string(to.name)})
	return err
}

// restore replaces the authority, which crashes now unless it is down. It may return, or be evicted.
func (p *simPlay) restore(m *simMember) error {
	if !p.mayLead(m) {
		return errNotNow
	}
	p.lead.crash()
	ctx, cancel := p.command()
	defer cancel()
	_, err := m.core.Restore(ctx, RestoreRequest{Passphrase: p.passphrase})
	return err
}

// evictOne prefers a member that is down.
func (p *simPlay) evictOne(m *simMember) error {
	if down := p.down(); down != nil && p.random.IntN(2) == 0 {
		m = down
	}
	if p.lead.halt == nil || m == p.lead || len(p.present()) <= 2 || !p.connected(m) {
		return errNotNow
	}
	if _, _, err := p.authority().Evict(m.name, ""); err != nil {
		return err
	}
	p.gone[m] = true
	m.crash()
	return nil
}

// down returns a random member that is down and will return, or nil.
func (p *simPlay) down() *simMember {
	down := slices.DeleteFunc(p.present(), func(m *simMember) bool { return m.halt != nil })
	if len(down) == 0 {
		return nil
	}
	return down[p.random.IntN(len(down))]
}

func (p *simPlay) outage(m *simMember) error {
	if len(p.running()) == 1 {
		return errNotNow
	}
	m.crash()
	return nil
}

func (p *simPlay) resume(*simMember) error {
	m := p.down()
	if m == nil {
		return errNotNow
	}
	m.start()
	return nil
}

// simStanding is what a member last knew, also while it is down.
type simStanding struct {
	held    streams.DocumentVersion
	follows mesh.ClusterName
	// admitted is the term in which it joined, or 0 for the first members.
	admitted uint64
}
