// Package jointags makes Envoy count each HTTP request under one tag instead of six, and splits that tag again.
//
// Envoy formats, copies and encodes every tag of a statistic for each request. The agent joins the tags, not the control plane,
// because agents of earlier releases could not split them.
package jointags

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	statsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/stats/v3"
	routerv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/internal/rewrite"
	"isthmus.dev/isthmus/xds"
)

// A joined tag's name lists the names of its parts. Its value has a separator that no header value can contain.
const nameSeparator, valueSeparator = "_and_", "\x1f"

// order starts with the tags that a client cannot choose. A separator in an SNI or a route's name therefore shifts no other value.
var order = []string{
	traffic.TagCode, traffic.TagFlags, traffic.TagGRPC, traffic.TagPrincipal, traffic.TagPeer, traffic.TagService, traffic.TagRoute,
}

// Split adds a tag of Envoy's to tags, or its parts if it is a joined one.
func Split(tags map[string]string, name, value string) {
	names := strings.Split(name, nameSeparator)
	for i, part := range strings.SplitN(value, valueSeparator, len(names)) {
		tags[names[i]] = part
	}
}

var managerType = []byte(proto.MessageName(&hcmv3.HttpConnectionManager{}))

// Steps returns the rewrite that joins the tags.
func Steps() []rewrite.Step {
	return []rewrite.Step{{Each: rewrite.Funcs{xds.ListenerType: joinListener}}}
}

func joinListener(_ *rewrite.Call, r xds.Resource) xds.Resource {
	l := &listenerv3.Listener{}
	if !bytes.Contains(r.Body.GetValue(), managerType) || r.Body.UnmarshalTo(l) != nil {
		return r
	}
	for _, chain := range append(slices.Clip(l.FilterChains), l.DefaultFilterChain) {
		for _, f := range chain.GetFilters() {
			rewrite.Edit(f.GetTypedConfig(), &hcmv3.HttpConnectionManager{}, func(m *hcmv3.HttpConnectionManager) {
				joinLogs(m.AccessLog)
				for _, f := range m.HttpFilters {
					rewrite.Edit(f.GetTypedConfig(), &routerv3.Router{}, func(router *routerv3.Router) { joinLogs(router.UpstreamLog) })
				}
			})
		}
	}
	joined, err := xds.New(r.Name, l)
	if err != nil {
		return r
	}
	return joined
}

func joinLogs(logs []*accesslogv3.AccessLog) {
	for _, log := range logs {
		rewrite.Edit(log.GetTypedConfig(), &statsv3.Config{}, func(c *statsv3.Config) {
			for _, h := range c.Histograms {
				join(h.Stat, traffic.Requests)
			}
			for _, counter := range c.Counters {
				join(counter.Stat, traffic.Attempts)
			}
		})
	}
}

// join changes only the statistic of a measure, and only if it knows all of its tags.
func join(stat *statsv3.Config_Stat, measure traffic.Measure) {
	place := func(t *statsv3.Config_Tag) int { return slices.Index(order, t.Name) }
	unknown := func(t *statsv3.Config_Tag) bool { return place(t) < 0 }
	if stat.GetName() != string(measure) || len(stat.Tags) < 2 || slices.ContainsFunc(stat.Tags, unknown) {
		return
	}
	slices.SortFunc(stat.Tags, func(a, b *statsv3.Config_Tag) int { return cmp.Compare(place(a), place(b)) })
	var names, formats []string
	for _, t := range stat.Tags {
		names, formats = append(names, t.Name), append(formats, t.ValueFormat)
	}
	stat.Tags = []*statsv3.Config_Tag{{Name: strings.Join(names, nameSeparator), ValueFormat: strings.Join(formats, valueSeparator)}}
}
