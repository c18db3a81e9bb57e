//go:build e2e

package e2e

import (
	"os"
	"strings"
	"testing"
)

// TestHostile holds up forged server names and forged leaves to a live gateway and a
// live sidecar. Each has a counterpart that must be answered, so that a refusal proves something.
func TestHostile(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "2")
	fed := d.doc.Federation
	east := steal(t, d, "east")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	gateway := d.cluster(t, "west").Gateway
	attack := func(cluster, address, sni, file string) string {
		t.Helper()
		r := d.once(t, cluster, "attacker", "hostile", self, address, sni, file)
		if r.code != 0 {
			t.Fatalf("the attacker's program: exit %d\n%s%s", r.code, r.stdout, r.stderr)
		}
		return strings.TrimSpace(r.stdout)
	}
	member := "spiffe://east." + fed + "/ns/shop/sa/caller"
	good := east.leaf(t, []string{member}, nil)
	ratings := "s0.outbound_.8080_._.ratings.shop.svc.clusterset.local"

	t.Run("forged server name", func(t *testing.T) {
		if got := attack("east", gateway, ratings, good); got != "answered: 200" {
			t.Fatalf("an exported slot with a valid leaf: %s", got)
		}
		for _, sni := range []string{
			"s0.outbound_.8080_._.payroll.shop.svc.clusterset.local",
			"s0.outbound_.8080_._.payroll.shop.svc.cluster.local",
			"outbound_.8080_._.payroll.shop.svc.cluster.local",
			"s0.outbound_.8080_._.nosuch.shop.svc.clusterset.local",
		} {
			if got := attack("east", gateway, sni, good); !strings.HasPrefix(got, "refused: ") {
				t.Errorf("server name %s: %s", sni, got)
			}
		}
	})

	leaves := map[string]string{
		"wrong cluster":       east.leaf(t, []string{"spiffe://west." + fed + "/ns/shop/sa/caller"}, nil),
		"upper-case host":     east.leaf(t, []string{"spiffe://EAST." + fed + "/ns/shop/sa/caller"}, nil),
		"two URIs":            east.leaf(t, []string{member, "spiffe://west." + fed + "/ns/shop/sa/caller"}, nil),
		"a DNS name":          east.leaf(t, []string{member}, []string{"ratings.shop.svc.clusterset.local"}),
		"no path":             east.leaf(t, []string{"spiffe://east." + fed}, nil),
		"a port in the host":  east.leaf(t, []string{"spiffe://east." + fed + ":1/ns/shop/sa/caller"}, nil),
		"no name at all":      east.leaf(t, nil, nil),
		"another federation":  east.leaf(t, []string{"spiffe://east.other.test/ns/shop/sa/caller"}, nil),
		"a federation stream": east.leaf(t, []string{"spiffe://west." + fed + "/isthmus/federation"}, nil),
	}
	sidecar := podAddress(t, d, "west", "ratings-1") + ":8080"
	if got := attack("west", sidecar, "outbound_.8080_._.ratings.shop.svc.clusterset.local", good); got != "answered: 200" {
		t.Fatalf("a live sidecar with a valid leaf: %s", got)
	}
	stream := east.leaf(t, []string{"spiffe://east." + fed + "/isthmus/federation"}, nil)
	if got := attack("east", gateway, "west."+fed, stream); got != "answered: frame 4" {
		t.Fatalf("a control plane with a member's leaf: %s", got)
	}
	if got := attack("east", gateway, "west."+fed, good); !strings.HasPrefix(got, "refused: ") {
		t.Errorf("a control plane with a workload's leaf: %s", got)
	}
	for what, file := range leaves {
		t.Run(what, func(t *testing.T) {
			if got := attack("east", gateway, ratings, file); !strings.HasPrefix(got, "refused: ") {
				t.Errorf("through the gateway: %s", got)
			}
			if got := attack("west", sidecar, "outbound_.8080_._.ratings.shop.svc.clusterset.local", file); !strings.HasPrefix(got, "refused: ") {
				t.Errorf("at the sidecar: %s", got)
			}
			if got := attack("east", gateway, "west."+fed, file); !strings.HasPrefix(got, "refused: ") {
				t.Errorf("at the control plane behind the gateway: %s", got)
			}
		})
	}
}
