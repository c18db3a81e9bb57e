package dns

import (
	"net/netip"
	"testing"
)

func TestServiceKeepsItsShortName(t *testing.T) {
	service, entry := netip.MustParseAddr("240.240.0.1"), netip.MustParseAddr("240.240.0.2")
	table, _ := newTable("bank", ownZones, map[string]netip.Addr{
		"storefront.shop.svc.cluster.local": service, "storefront.shop": entry, "*.shop": entry, "other.shop": entry,
	}, Records{})
	for name, want := range map[string]netip.Addr{"storefront.shop.": service, "other.shop.": entry, "any.shop.": entry} {
		if got, _ := table.lookup(name); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}
