//go:build integration

package membership_test

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/rotation"
)

// safe is a federation and what its administrator has stored. The field east is always the authority.
type safe struct {
	*federation
	others map[mesh.ClusterName]*membership.Membership
	joined int
	// current is the passphrase that was printed last. It is stored only with a file.
	current, passphrase string
	file                []byte
}

func (s *safe) followAll() (all []*membership.Membership) {
	for _, m := range s.others {
		s.follow(m)
		all = append(all, m)
	}
	return append(all, s.east)
}

func (s *safe) other(t *rapid.T) mesh.ClusterName {
	if len(s.others) == 0 || s.phase() != rotation.Idle {
		t.Skip()
	}
	return rapid.SampledFrom(slices.Sorted(maps.Keys(s.others))).Draw(t, "member")
}

func (s *safe) renewPassphrase() {
	made, err := s.east.Authority().RenewRecovery("")
	must(s.t, err)
	s.current = made.Passphrase
}

func (s *safe) Join(t *rapid.T) {
	if len(s.others) == 2 || s.phase() != rotation.Idle {
		t.Skip()
	}
	s.joined++
	name := mesh.ClusterName(fmt.Sprint("c", s.joined))
	s.others[name] = s.join(name, s.t.TempDir())
}

// Evict does what the admin API does.
func (s *safe) Evict(t *rapid.T) {
	name := s.other(t)
	_, _, err := s.east.Evict(name, "")
	must(s.t, err)
	delete(s.others, name)
	s.renewPassphrase()
}

// Rotate ends the rotation that is under way, or starts one.
func (s *safe) Rotate(t *rapid.T) {
	switch {
	case s.phase() != rotation.Idle:
		for s.phase() != rotation.Idle {
			s.renew(s.east)
			s.advance(s.followAll()...)
		}
	case rapid.Bool().Draw(t, "forced"):
		s.force()
	default:
		_, err := s.east.Authority().Rotate(rotation.Rotation{})
		must(s.t, err)
	}
}

func (s *safe) Transfer(t *rapid.T) {
	name := s.other(t)
	s.followAll()
	from, _ := s.east.Self()
	successor := s.others[name]
	prepared, err := successor.Transfers().Prepare(from, false)
	must(s.t, err)
	request, err := s.east.Transfers().Begin(audit.User{}, name, prepared)
	must(s.t, err)
	outcome, err := successor.Transfers().Finish(s.t.Context(), from, request)
	must(s.t, err)
	must(s.t, s.east.Transfers().Settle(request.GetId(), outcome))
	if !successor.IsAuthority() {
		t.Fatal(outcome)
	}
	delete(s.others, name)
	s.others[from], s.east = s.east, successor
	s.serve()
}

func (s *safe) Backup(t *rapid.T) {
	backup, err := s.east.Authority().Backup()
	must(s.t, err)
	must(s.t, s.east.Authority().PutAway(backup.Hash))
	s.file, s.passphrase = backup.File, s.current
	if err := s.east.Unclaimed(); err != nil {
		t.Fatalf("after a backup: %v", err)
	}
}

func (s *safe) Check(t *rapid.T) {
	warning := s.east.Unclaimed()
	_, err := s.east.Rehearse(s.file, s.passphrase, true)
	if err != nil && (warning == nil || hint.CodeOf(err) != "recovery_too_old") {
		t.Fatalf("the saved file: %v; the warning: %v", err, warning)
	}
	if _, err := s.east.Rehearse(nil, s.passphrase, true); err != nil && hint.CodeOf(warning) != membership.CodeNotHeld {
		t.Fatalf("a member's copy: %v; scheduled rotations go on: %v", err, warning)
	}
}

func TestSavedRecoveryFileWorksOrCheckWarns(t *testing.T) {
	if checks := flag.Lookup("rapid.checks"); checks.Value.String() == checks.DefValue {
		must(t, checks.Value.Set("10")) // each writes some hundred files, and waits for the disk
		defer func() { must(t, checks.Value.Set(checks.DefValue)) }()
	}
	rapid.Check(t, func(r *rapid.T) {
		s := &safe{federation: found(t), others: map[mesh.ClusterName]*membership.Membership{}}
		s.renewPassphrase()
		s.Backup(r)
		r.Repeat(rapid.StateMachineActions(s))
	})
}
