package rule

import (
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	corsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/cors/v3"
	faultv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/fault/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
)

// Place is where a filter stands among the HTTP filters of a sidecar: requests go through them in this order, whatever rule
// brought them there.
type Place int

// The places, in order except for CORSPlace: see [Place.Order].
const (
	PeerPlace          Place = iota // who calls, for those that ask
	AuthorizationPlace              // may it
	FaultPlace                      // delays and aborts, before anything is sent
	CORSPlace                       // answers browsers that ask what they may
	ResolvePlace                    // finds the host that it names
	RouterPlace                     // sends it on: always the last
)

// Order is the position of a place among the filters. CORS precedes authorization, because browsers send a preflight without
// credentials and can read a denial only if it has the CORS headers.
func (p Place) Order() int {
	if p == CORSPlace {
		return 2*int(AuthorizationPlace) - 1
	}
	return 2 * int(p)
}

// Filter is what one feature of a rule adds to the HTTP filters: a feature that cuts across is one file of package config,
// with its fields, its lowering and this.
type Filter struct {
	Place Place
	// HTTP is the filter itself. It does nothing by itself: every route says what it wants of it.
	HTTP *hcmv3.HttpFilter
	// Route are the fields of the rule's routes that say what they want.
	Route Fragment
}

// CORSFilter returns the filter for corsPolicy. Like [FaultFilter], it is in every listener that routes requests, because
// adding a filter would close the listener's connections. It runs only for routes that configure it.
func CORSFilter() Filter { return disabledFilter(CORSPlace, "envoy.filters.http.cors", &corsv3.Cors{}) }

// FaultFilter returns the filter for fault injection.
func FaultFilter() Filter {
	return disabledFilter(FaultPlace, "envoy.filters.http.fault", &faultv3.HTTPFault{})
}

func disabledFilter(place Place, name string, config proto.Message) Filter {
	return Filter{Place: place, HTTP: &hcmv3.HttpFilter{
		Name: name, Disabled: true, ConfigType: &hcmv3.HttpFilter_TypedConfig{TypedConfig: anyOfMessage(config)},
	}}
}

// Configured returns the filter with the configuration that enables it for a route.
func (f Filter) Configured(config proto.Message) *Filter {
	f.Route = Encode(&routev3.Route{TypedPerFilterConfig: map[string]*anypb.Any{f.HTTP.Name: anyOfMessage(config)}})
	return &f
}

func anyOfMessage(m proto.Message) *anypb.Any {
	return &anypb.Any{TypeUrl: "type.googleapis.com/" + string(proto.MessageName(m)), Value: Encode(m)}
}
