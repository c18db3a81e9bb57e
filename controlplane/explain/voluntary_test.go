package explain_test

import (
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/mesh"
)

func payPolicy(t *testing.T, spec string) []mesh.Update {
	if spec == "" {
		return nil
	}
	if strings.Contains(spec, "jwtRules") {
		return applied(t, manifest("RequestAuthentication", "shop/pay", spec))
	}
	return applied(t, manifest("AuthorizationPolicy", "shop/pay", spec))
}

// northWithPolicy returns the catalogue that north makes for pay under a policy.
func northWithPolicy(t *testing.T, spec string) []mesh.Update {
	trust := *east(t).Snapshot().Trust
	trust.Self = "north"
	s := eastWith(t, []mesh.Update{mesh.SetTrust{Trust: &trust}}, eastHas("pay pod exported"), payPolicy(t, spec)).Snapshot()
	pay := catalog.From(catalog.View{Trust: s.Trust, Services: s.Services, Backends: s.Backends, Admissions: s.Admissions}).Services()[0]
	if strings.Contains(string(pay.Admission), "north.demo") {
		t.Errorf("the export discloses north's own clients: %s", pay.Admission)
	}
	return changed(northExports("", "pay"), func(_ *mesh.Catalogue, e *mesh.ExportedService) { e.Admission = pay.Admission })
}

func TestVoluntaryMovesAvoidDenials(t *testing.T) {
	const (
		local    = "{from: [{source: {namespaces: [shop]}}]}"
		caller   = "{from: [{source: {principals: [demo.isthmus.internal/ns/shop/sa/caller]}}]}"
		get      = "{to: [{operation: {methods: [GET]}}]}"
		admin    = "{to: [{operation: {paths: [/admin]}}]}"
		jwt      = "{jwtRules: [{issuer: a, jwksUri: 'https://a.example/keys'}]}"
		networks = "{from: [{source: {ipBlocks: [10.0.0.0/8]}}]}"
	)
	allow := func(rules ...string) string { return "{rules: [" + strings.Join(rules, ", ") + "]}" }
	deny := func(rule string) string { return "{action: DENY, rules: [" + rule + "]}" }
	spill := slices.Concat([]mesh.Update{instance("pay-2", "pay", "eu-a", "10.0.2.2"), instance("pay-3", "pay", "eu-a", "10.0.2.3")},
		failedPod("pay-2"), failedPod("pay-3"))
	drain := []mesh.Update{mesh.SetDrained{Drained: true}}
	for _, c := range []struct {
		reason, east, north, client string
		moves                       bool
	}{
		{"no policy", "", "", "caller-eu-a", true},
		{"only the source has one", allow(local), "", "caller-eu-a", true},
		{"a rule for everybody", "", allow("{}"), "caller-eu-a", true},
		{"a namespace means the local one", allow(local), allow(local), "caller-eu-a", false},
		{"a client that is named", allow(local, caller), allow(local, caller), "caller-eu-a", true},
		{"its neighbour is not", allow(local, caller), allow(local, caller), "ratings-1", false},
		{"the same conditions", allow(get), allow(get), "caller-eu-a", true},
		{"further conditions", "", allow(get), "caller-eu-a", false},
		{"addresses differ between clusters", allow(networks), allow(networks), "caller-eu-a", false},
		{"the same issuers", jwt, jwt, "caller-eu-a", true},
		{"only the target verifies JWTs", "", jwt, "caller-eu-a", false},
		{"the same DENY", deny(admin), deny(admin), "caller-eu-a", true},
		{"a further DENY", "", deny(local), "caller-eu-a", false},
		{"a DENY for another client", "", deny(caller), "ratings-1", true},
	} {
		state := eastWith(t, eastHas("pay pod exported"), payPolicy(t, c.east), northWithPolicy(t, c.north))
		for move, updates := range map[string][]mesh.Update{"drain": drain, "spill-over": spill} {
			got, answer := servedBy(t, state.Apply(updates...), c.client, payEverywhere)
			reason := step(t, answer, explain.Locality).Reason
			if strings.Contains(got, "north") != c.moves || !c.moves && !strings.Contains(reason, "shop/pay may deny it") {
				t.Errorf("%s, %s: served by %s because %q; want a move: %t", c.reason, move, got, reason, c.moves)
			}
		}
		if got, _ := servedBy(t, state.Apply(append(westExports("", "pay"), drain...)...), c.client, payEverywhere); (got == "west") == c.moves {
			t.Errorf("%s: with a farther cluster that allows everybody, a drain moves to %s", c.reason, got)
		}
		if got, _ := servedBy(t, state.Apply(failedPod("pay-1")...), c.client, payEverywhere); got != "north" {
			t.Errorf("%s: failover goes to %s, want north", c.reason, got)
		}
	}
}
