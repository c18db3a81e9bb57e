package translate

import (
	"slices"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/rule"
)

// After a 2xx response to CONNECT, Envoy relays bytes without parsing them, so no HTTP policy or route sees the requests
// inside. CONNECT is therefore disabled on every listener and enabled on single routes, where a rule names the method.

// upgrades are the protocol upgrades of a sidecar's listeners. Envoy denies all others with 403, as in Istio. It relays
// a WebSocket's bytes only after a 101 response.
func upgrades() []*hcmv3.HttpConnectionManager_UpgradeConfig {
	return []*hcmv3.HttpConnectionManager_UpgradeConfig{{UpgradeType: "websocket"}, {UpgradeType: "CONNECT", Enabled: no()}}
}

func enableConnect() []*routev3.RouteAction_UpgradeConfig {
	return []*routev3.RouteAction_UpgradeConfig{{UpgradeType: "CONNECT", Enabled: yes()}}
}

var (
	anyConnect     = rule.Encode(rule.Connect())
	connectEnabled = rule.Encode(&routev3.RouteAction{UpgradeConfigs: enableConnect()})
)

// connect returns a client's routes for CONNECT. A VirtualService match that names the method gives one. The catch-all
// route gives one only if every destination has a sidecar, which then decides.
func connect(all []Linked) []Linked {
	var out []Linked
	for _, r := range all {
		switch {
		case r.Match.Connect:
			// The last member of a oneof wins, so the connect matcher replaces the path.
			r.Match, r.pathless = &rule.Match{Route: slices.Concat(r.Match.Route, anyConnect), Stat: r.Match.Stat}, true
			out = append(out, r)
		case r.Match.Always && slices.ContainsFunc(r.Targets, lacksSidecar):
			return out
		case r.Match.Always:
			r.Match, r.pathless = &rule.Match{Route: anyConnect, Stat: r.Match.Stat}, true
			return append(out, r)
		}
	}
	return out
}

func lacksSidecar(to Resolved) bool {
	return to.Host != nil && (to.Host.SkipsMTLS(to.Said) || to.Host.Bare() || to.Host.usesBridge())
}

// inboundConnect returns the server's route for CONNECT, or nil if no ALLOW rule names the method. Only those rules
// admit a tunnel. DENY and CUSTOM rules apply as on a TCP port: without their HTTP conditions.
func (v *view) inboundConnect(g rule.Guard, cluster string) *routev3.Route {
	admitting := g.Of(rule.Admit)
	if !slices.ContainsFunc(admitting, (*rule.Access).NamesConnect) {
		return nil
	}
	r := appRoute("connect", rule.Connect(), cluster)
	r.GetRoute().UpgradeConfigs = enableConnect()
	r.TypedPerFilterConfig = map[string]*anypb.Any{admitFilter: perRoute(v.rules(admitting, admitAction, asTunnel), nil)}
	if denying := refusing(g); len(denying) > 0 {
		r.TypedPerFilterConfig[refuseFilter] = perRoute(v.rules(denying, refuseAction, asConnection), nil)
	}
	return r
}

// The forms of a policy rule.
func asRequest(c *rule.Calls) *rule.Meant    { return c.HTTP }
func asConnection(c *rule.Calls) *rule.Meant { return c.TCP }
func asTunnel(c *rule.Calls) *rule.Meant     { return c.Connect }
