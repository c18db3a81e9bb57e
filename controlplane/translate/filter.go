package translate

import (
	"cmp"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	setfilterstatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/set_filter_state/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"

	"isthmus.dev/isthmus/rule"
)

// chain puts HTTP filters in the order of their places. A filter that several rules ask for is there once: what each wants of
// it its routes say.
func chain(filters ...rule.Filter) []*hcmv3.HttpFilter {
	slices.SortStableFunc(filters, func(a, b rule.Filter) int { return cmp.Compare(a.Place.Order(), b.Place.Order()) })
	var out []*hcmv3.HttpFilter
	for _, f := range filters {
		if !slices.ContainsFunc(out, func(o *hcmv3.HttpFilter) bool { return o.Name == f.HTTP.Name }) {
			out = append(out, f.HTTP)
		}
	}
	return out
}

// stateValue writes down something about a request or a connection, in Envoy's format, where other filters and the proxy look for it.
func stateValue(key, format string) *setfilterstatev3.FilterStateValue {
	return &setfilterstatev3.FilterStateValue{
		Key: &setfilterstatev3.FilterStateValue_ObjectKey{ObjectKey: key},
		Value: &setfilterstatev3.FilterStateValue_FormatString{FormatString: &corev3.SubstitutionFormatString{
			Format: &corev3.SubstitutionFormatString_TextFormatSource{TextFormatSource: &corev3.DataSource{
				Specifier: &corev3.DataSource_InlineString{InlineString: format},
			}},
		}},
	}
}

// routeFilters are the filters that VirtualServices can enable. See docs/design/xds.md#rule-changes-and-open-connections.
var routeFilters = []rule.Filter{corsFilter, rule.FaultFilter()}

var corsFilter = rule.CORSFilter()
