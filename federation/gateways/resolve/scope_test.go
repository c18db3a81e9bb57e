package resolve

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

func TestLocalAddressesAreNotHandedOut(t *testing.T) {
	names := map[string]string{
		"loopback.test": "127.0.0.2", "link.test": "169.254.1.1", "all.test": "255.255.255.255", "mixed.test": "127.0.0.2 192.0.2.9",
	}
	for _, tt := range []struct {
		reason, authority, self, west, want string
		failed                              int
	}{
		{"addresses in a stored document", "192.0.2.1:1", "192.0.2.2:1", "127.0.0.2:1 169.254.1.1:1 192.0.2.9:1", "[192.0.2.9]", 2},
		{"names", "192.0.2.1:1", "192.0.2.2:1", "loopback.test:1 link.test:1 all.test:1", "[]", 3},
		{"a name with one usable address", "192.0.2.1:1", "192.0.2.2:1", "mixed.test:1", "[192.0.2.9]", 0},
		{"the authority is on loopback", "127.0.0.1:1", "", "127.0.0.3:1 loopback.test:1 link.test:1", "[127.0.0.3 127.0.0.2]", 1},
		{"this cluster's name is on loopback", "192.0.2.1:1", "loopback.test:2", "127.0.0.3:1 mixed.test:1", "[127.0.0.3 127.0.0.2 192.0.2.9]", 0},
		{"this cluster's name does not resolve here", "192.0.2.1:1", "unknown.test:1", "192.0.2.9:1", "[192.0.2.9]", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			dir, err := store.Open(t.TempDir() + "/gateways")
			if err != nil {
				t.Fatal(err)
			}
			parse := func(text string) []mesh.Gateway {
				gateways, err := document.ParseGateways(strings.Fields(text))
				if err != nil {
					t.Fatal(err)
				}
				return gateways
			}
			trust := &mesh.Trust{Self: "north", Members: []mesh.Member{
				{Name: "west", Gateways: parse(tt.west)}, {Name: "east", Authority: true, Gateways: parse(tt.authority)}, {Name: "north", Gateways: parse(tt.self)},
			}}
			b := Open(Config{
				Dir: dir, Trust: func() *mesh.Trust { return trust }, Watch: new(bell.Bell).Watch, Log: slog.Default(),
				Lookup: func(_ context.Context, name string) (out []netip.Addr, _ error) {
					for _, a := range strings.Fields(names[name]) {
						out = append(out, netip.MustParseAddr(a))
					}
					return out, nil
				},
			})
			go b.Run(t.Context())
			synctest.Wait()
			var got []netip.Addr
			for _, g := range b.Trust().Members[0].Gateways {
				got = append(got, g.Address.Addr())
			}
			if fmt.Sprint(got) != tt.want || len(b.Failed()) != tt.failed {
				t.Errorf("%s: west is at %v, failures %v; want %s and %d", tt.reason, got, b.Failed(), tt.want, tt.failed)
			}
		})
	}
}
