package mcs

import (
	"slices"
	"testing"
	"testing/synctest"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

func withoutWest(t mesh.Trust, unconfirmed ...mesh.ClusterName) *mesh.Trust {
	t.Members, t.Refused, t.Unconfirmed = t.Members[:1], []mesh.ClusterName{"west"}, unconfirmed
	return &t
}

func TestImportIsDeletedOnlyOnEvidence(t *testing.T) {
	for name, c := range map[string]struct {
		stays  bool
		events func(l *leaderLab, member *mesh.Trust)
	}{
		"lost state and a rejoin": {true, func(l *leaderLab, member *mesh.Trust) {
			l.files, l.trust = memoryFiles{}, nil
			l.lead()
			l.expectEndpoints("west 10.0.0.9:20000 true")
			l.send(mesh.SetTrust{Trust: member})
			l.expectEndpoints() // another import may get that port
			l.send(fromWest())
			l.expectEndpoints("west 10.0.0.9:20000 true")
		}},
		"a restore and its confirmation": {true, func(l *leaderLab, member *mesh.Trust) {
			l.trust = withoutWest(*member, "west")
			l.lead()
			l.send(mesh.SetTrust{Trust: member}, fromWest())
			l.expectEndpoints("west 10.0.0.9:20000 true")
		}},
		"a restore and a block": {false, func(l *leaderLab, member *mesh.Trust) {
			l.trust = withoutWest(*member, "west")
			l.lead()
			l.send(mesh.SetTrust{Trust: withoutWest(*member)})
		}},
		"an eviction": {false, func(l *leaderLab, member *mesh.Trust) {
			l.lead(fromWest())
			l.send(mesh.SetTrust{Trust: withoutWest(*member)})
		}},
		"leaving": {false, func(l *leaderLab, _ *mesh.Trust) {
			l.lead(fromWest())
			l.send(mesh.SetTrust{})
		}},
		"leaving just before a restart": {false, func(l *leaderLab, _ *mesh.Trust) {
			l.trust, l.left = nil, true
			l.lead()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLeaderLab(t)
				l.lead(fromWest())
				before := l.imports.get(web).Spec.IPs
				l.stop()
				c.events(l, l.trust)
				after := l.imports.get(web)
				if (after != nil) != c.stays {
					t.Fatalf("the import stays: %t, want %t", after != nil, c.stays)
				}
				if c.stays && !slices.Equal(after.Spec.IPs, before) {
					t.Errorf("the import has the address %v, want %v", after.Spec.IPs, before)
				}
			})
		})
	}
}

// After a join, imports are merged in batches, so a snapshot can have the export without its import.
func TestOwnExportIsUndecidedUntilMerged(t *testing.T) {
	s := &world.Snapshot{Identity: &mesh.Trust{Self: "east", Members: []mesh.Member{{Name: "east", Namespaces: []string{"*"}}}}}
	for _, export := range []*mesh.Export{nil, {}} {
		s.Services = s.Services.With(map[mesh.ServiceName]*mesh.Service{web: {Name: web, Export: export}})
		if got := undecided(s, web, "east"); got != (export != nil) {
			t.Errorf("with the export %v, undecided is %t", export, got)
		}
	}
}
