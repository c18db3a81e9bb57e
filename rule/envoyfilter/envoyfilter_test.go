package envoyfilter

import (
	"strings"
	"testing"
)

func TestFiltersKeepIstiosOrder(t *testing.T) {
	filter := func(name, anchor string, after bool) Filter {
		return Filter{Match: Match{Gateways: true}, Name: name, Kind: Lua, Anchor: anchor, After: after}
	}
	applied := At([]*Extension{
		{Priority: 1, Filters: []Filter{filter("first", "", false), filter("before-last", "last", false)}},
		{Filters: []Filter{
			filter("second", "", false), filter("last", RouterName, false), filter("lost", "no-such-filter", false),
			filter("after-jwt", JWTName, true), filter("before-jwt", JWTName, false), filter("before-policies", PoliciesName, false),
		}},
		// An inserted filter with one of Istio's names is the anchor of that name.
		{Filters: []Filter{filter(AuthorizerName, RouterName, false), filter("after-own", AuthorizerName, true)}},
	}, Place{Gateway: true})
	var got []string
	for _, stage := range applied.Stages {
		for _, f := range stage {
			got = append(got, f.Name)
		}
		got = append(got, "|")
	}
	want := "first second | before-jwt | after-jwt before-policies | before-last last " + AuthorizerName + " after-own lost |"
	if strings.Join(got, " ") != want {
		t.Errorf("got  %s\nwant %s", strings.Join(got, " "), want)
	}
}

func TestPatchesMatchPlaces(t *testing.T) {
	place := Place{Gateway: true, Ports: []uint32{8443, 443}, SNI: []string{"shop.example"}, Server: "shop/public", PortName: "https"}
	for m, want := range map[Match]bool{
		{Gateways: true}: true, {Sidecars: true}: false,
		{Gateways: true, Port: 443}: true, {Gateways: true, Port: 8443}: true, {Gateways: true, Port: 80}: false,
		{Gateways: true, SNI: "shop.example"}: true, {Gateways: true, SNI: "bank.example"}: false,
		{Gateways: true, Gateway: "shop/public", PortName: "https"}: true,
		{Gateways: true, Gateway: "bank/public"}:                    false,
		{Gateways: true, PortName: "http"}:                          false,
	} {
		if m.At(place) != want {
			t.Errorf("%+v: matches is %t", m, !want)
		}
	}
	for name, want := range map[string]bool{"shop.site.0": true, "shop/site[0]": true, "shop.site.1": false} {
		if (Match{Route: name}).OnRoute("shop/site[0]", "ROUTE") != want {
			t.Errorf("route %s: matches is %t", name, !want)
		}
	}
}
