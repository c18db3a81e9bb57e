package checks

import (
	"os"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/istiotrust"
)

func TestIstioTrustReportsExpiryAndConflicts(t *testing.T) {
	text, err := os.ReadFile("../../config/testdata/istio-root.pem")
	if err != nil {
		t.Fatal(err)
	}
	roots, err := istiotrust.ParseRoots(string(text))
	if err != nil {
		t.Fatal(err)
	}
	identity := &mesh.Trust{Federation: "mesh.test", Links: []mesh.Link{{Name: "partner", TrustDomain: "partner.test"}}}
	const day = 24 * time.Hour
	for _, c := range []struct {
		why, domain string
		left        time.Duration
		want        health.Status
	}{
		{"a valid root", "cluster.local", 31 * day, health.OK},
		{"a root that expires soon", "cluster.local", 29 * day, health.Warn},
		{"an expired root", "cluster.local", -time.Second, health.Fail},
		{"a member's domain", "west.mesh.test", 31 * day, health.Fail},
		{"a link's domain", "partner.test", 31 * day, health.Fail},
	} {
		setting := &istiotrust.Setting{Domain: c.domain, Roots: roots}
		s := &world.Snapshot{Identity: identity, Mesh: &rule.Mesh{Istio: setting}}
		if got := IstioTrust(s, setting.Certificates()[0].NotAfter.Add(-c.left)); len(got) != 1 || got[0].Status != c.want {
			t.Errorf("%s: got %+v, want %v", c.why, got, c.want)
		}
	}
	if got := IstioTrust(&world.Snapshot{Identity: identity}, time.Now()); got != nil {
		t.Errorf("without the setting: got %+v", got)
	}
}

func TestMemberAliasesNamesOnlyOtherMembers(t *testing.T) {
	trust := &mesh.Trust{Federation: "mesh.test", Self: "east", Members: []mesh.Member{{Name: "east"}, {Name: "west"}}}
	for alias, want := range map[string]int{"west.mesh.test": 1, "east.mesh.test": 0, "old.example.com": 0} {
		if got := MemberAliases(&world.Snapshot{Trust: trust, Mesh: &rule.Mesh{Aliases: []string{alias}}}); len(got) != want {
			t.Errorf("%s: got %+v, want %d warnings", alias, got, want)
		}
	}
}

func TestBridgeSettingsAreChecked(t *testing.T) {
	slot := mesh.Slot{Edge: true, Labels: map[string]string{istiotrust.SlotLabel: istiotrust.Mutual}}
	imported := &mesh.Import{Exporters: []mesh.Exporter{{Cluster: "west", Remote: &mesh.ExportedService{Slots: []mesh.Slot{slot}}}}}
	for cluster, want := range map[string]int{"west": 0, "wets": 1} {
		gateways := map[string][]string{cluster: {"192.0.2.1:15443"}}
		trust := &mesh.Trust{Self: "east", Members: []mesh.Member{{Name: "east"}, {Name: "west"}}, IstioGateways: gateways}
		s := &world.Snapshot{Trust: trust, Identity: trust, Mesh: &rule.Mesh{IstioGateways: gateways}}
		s.Imports = s.Imports.With(map[mesh.ServiceName]*mesh.Import{{Namespace: "shop", Name: "web"}: imported})
		if missing, unknown := IstioGateways(s), MeshClusters(s); len(missing) != want || len(unknown) != want {
			t.Errorf("%s: got %+v and %+v, want %d of each", cluster, missing, unknown, want)
		}
	}
}
