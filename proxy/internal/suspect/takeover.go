package suspect

import (
	"bytes"
	"cmp"
	"strings"
	"sync"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"google.golang.org/protobuf/types/known/durationpb"

	"isthmus.dev/isthmus/internal/ping"
	"isthmus.dev/isthmus/internal/xdsname"
	"isthmus.dev/isthmus/proxy/internal/rewrite"
	"isthmus.dev/isthmus/xds"
)

// backstop is Envoy's PING timeout where the agent decides. It matters while the agent hangs too.
const backstop = 5 * time.Minute

// takeover moves the decision to give up on a connection from Envoy to the agent, for the Envoy clusters that can reach other
// members. Envoy cannot tell a PING that waits behind an upload from one that a dead peer ignores.
type takeover struct {
	clusters sync.Map // has their names as keys
	// authorizing are the encoded listeners that use external authorization, by name. No router reports those requests, so Envoy
	// keeps deciding for their clusters. The Driver's goroutine owns the map.
	authorizing map[string][]byte
}

func (t *takeover) step() rewrite.Step {
	t.authorizing = map[string][]byte{}
	forget := func(typeURL, name string) {
		if typeURL == xds.ClusterType {
			t.clusters.Delete(name)
		}
	}
	return rewrite.Step{Prepare: t.findAuthorizers, Each: rewrite.Funcs{xds.ClusterType: rewrite.Try(t.cluster)}, Forget: forget}
}

// covers also accepts the name of a cluster's twin for WebSockets.
func (t *takeover) covers(cluster string) bool {
	_, name, _ := strings.Cut(cluster, xdsname.OutboundPrefix)
	_, ok := t.clusters.Load(xdsname.OutboundPrefix + name)
	return ok
}

func (t *takeover) findAuthorizers(pass *rewrite.Pass) {
	for _, name := range pass.Changed[xds.ListenerType] {
		before := t.authorizing[name]
		delete(t.authorizing, name)
		if r, _ := pass.State.Get(xds.ListenerType, name); bytes.Contains(r.Body.GetValue(), []byte(".ExtAuthz")) {
			t.authorizing[name] = r.Body.Value
		} else if before == nil {
			continue
		}
		for c := range pass.State.All(xds.ClusterType) {
			if refersTo(before, c.Name) != refersTo(t.authorizing[name], c.Name) {
				pass.Redo(xds.ClusterType, c.Name)
			}
		}
	}
}

func refersTo(listener []byte, cluster string) bool {
	whole, _, _ := strings.Cut(cluster, xdsname.PartSeparator)
	return bytes.Contains(listener, []byte(whole))
}

func (t *takeover) cluster(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	c, taken := &clusterv3.Cluster{}, false
	if err := r.Body.UnmarshalTo(c); err != nil || !strings.HasPrefix(r.Name, xdsname.OutboundPrefix) {
		return r, err
	}
	for _, packed := range c.TypedExtensionProtocolOptions {
		rewrite.Edit(packed, &httpv3.HttpProtocolOptions{}, func(o *httpv3.HttpProtocolOptions) {
			k := cmp.Or(o.GetExplicitHttpConfig().GetHttp2ProtocolOptions(), o.GetAutoConfig().GetHttp2ProtocolOptions(),
				o.GetUseDownstreamProtocolConfig().GetHttp2ProtocolOptions()).GetConnectionKeepalive()
			if ping.IsDefault(k) && k.Interval.AsDuration() == ping.RemoteInterval {
				k.Timeout, taken = durationpb.New(backstop), true
			}
		})
	}
	for _, listener := range t.authorizing {
		taken = taken && !refersTo(listener, r.Name)
	}
	if !taken {
		t.clusters.Delete(r.Name)
		return r, nil
	}
	t.clusters.Store(r.Name, nil)
	return xds.New(r.Name, c)
}
