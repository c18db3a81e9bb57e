package world

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

func setPolicy(namespace, name string, host mesh.Host) mesh.SetObject {
	id := mesh.ObjectName{Kind: "DestinationRule", Namespace: namespace, Name: name}
	return mesh.SetObject{Name: id, Value: &rule.Object{Name: id, Policy: &rule.Policy{Origin: rule.Origin{Object: id}, Host: host}}}
}

// After any sequence of updates, each existing host has exactly the wildcard rules that cover it, and no other host has any.
func TestWildcardsFollowHosts(t *testing.T) {
	wildcards := []mesh.Host{"*", "*.local", "*.shop.svc.cluster.local", "*.svc.clusterset.local", "*a.bank.svc.cluster.local"}
	rapid.Check(t, func(t *rapid.T) {
		s, _ := fold(state{}, 0, trust("east", "west"))
		inForce := map[string]mesh.Host{}
		for range rapid.IntRange(1, 12).Draw(t, "steps") {
			batch := rapid.SliceOfN(rapid.Custom(anyUpdate), 0, 2).Draw(t, "updates")
			if name := rapid.SampledFrom([]string{"", "", "w1", "w2"}).Draw(t, "rule"); name != "" {
				inForce[name] = rapid.SampledFrom(wildcards).Draw(t, "host")
				change := setPolicy("else", name, inForce[name])
				if rapid.Bool().Draw(t, "delete") {
					change.Value = nil
					delete(inForce, name)
				}
				batch = append(batch, change)
			}
			s, _ = fold(s, rapid.IntRange(0, 1).Draw(t, "merged of a step"), batch...)
			for _, name := range []string{"w1", "w2"} {
				var got, want []mesh.Host
				for host, rules := range s.Rules.All() {
					for _, w := range rules.Policies {
						if w.Rule.Object.Name == name && !rule.IsWildcard(host) {
							got = append(got, host)
						}
					}
				}
				if wildcard, ok := inForce[name]; ok {
					want = s.Covered(wildcard)
				}
				if slices.Sort(got); !slices.Equal(got, want) {
					t.Fatalf("%s (%s) is filed under %q, want %q", name, inForce[name], got, want)
				}
			}
		}
	})
}

func TestWildcardChangesOnlyCoveredHosts(t *testing.T) {
	ledger := mesh.ServiceName{Namespace: "bank", Name: "ledger"}
	before := Folded{}.Apply(setService(ratings, nil), setService(ledger, nil), setPolicy("istio-system", "all", "*.local"))
	after := before.Apply(setPolicy("shop", "all", "*.shop.svc.cluster.local"), setService(ledger, map[string]string{"app": "ledger"}))
	got := slices.Sorted(immutable.Diff(before.Snapshot().Rules, after.Snapshot().Rules))
	if want := []mesh.Host{"*.shop.svc.cluster.local", ratings.LocalHost()}; !slices.Equal(got, want) {
		t.Errorf("rules changed for %q, want %q", got, want)
	}
}
