package build

import (
	"slices"
	"testing"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	"pgregory.net/rapid"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
)

// settings is what one MeshSettings means; nil: there is none.
func settings(m *rule.Mesh) mesh.Update {
	name := mesh.ObjectName{Kind: "MeshSettings", Namespace: mesh.SystemNamespace, Name: "default"}
	if m == nil {
		return mesh.SetObject{Name: name}
	}
	return mesh.SetObject{Name: name, Value: &rule.Object{Name: name, Mesh: m}}
}

func anyMesh(t *rapid.T) mesh.Update {
	return settings(rapid.SampledFrom([]*rule.Mesh{nil, {Closed: true}, {Paths: rule.Paths{MergeSlashes: true}}, {Protocols: rule.Protocols{PreserveHeaderCase: true}}, {Protocols: rule.Protocols{NoDetection: true}},
		{Localities: rule.LocalityDefaults{SpreadZones: true}}, {Localities: rule.LocalityDefaults{Setting: distributed}}, {Unreachable: rule.UnreachableServe}, {Unreachable: rule.UnreachableWithdraw},
		{FailureDetection: "Fast"}, {Root: "third"}, {Root: "bank", Closed: true}}).Draw(t, "mesh"))
}

// TestMeshSettings: what no service names passes or is reset, and the root namespace is the one that is named.
func TestMeshSettings(t *testing.T) {
	service := mesh.ServiceName{Namespace: "shop", Name: "a"}
	state := world.Folded{}.Apply(base()...).Apply(mesh.SetObject{Name: mesh.ObjectName{Kind: "Service", Namespace: "shop", Name: "a"},
		Value: &mesh.Service{Name: service, Ports: []mesh.Port{{Number: 80, TargetPort: 80, Protocol: mesh.HTTP}}}})
	policy := mesh.ObjectName{Kind: "DestinationRule", Namespace: "third", Name: "everybody"}
	state = state.Apply(mesh.SetObject{Name: policy, Value: policyFor(policy, service.LocalHost())})
	plan := From(state.Snapshot(), options)
	for _, c := range []struct {
		why     string
		set     mesh.Update
		rest    string // where connections go that no service names
		subsets bool   // the rule of the namespace "third" counts for callers of others
	}{
		{"without settings everything passes", settings(nil), translate.Passthrough, false},
		{"a closed mesh", settings(&rule.Mesh{Closed: true}), translate.BlackHole, false},
		{"another root namespace", settings(&rule.Mesh{Root: "third"}), translate.Passthrough, true},
		{"settings are taken away", settings(nil), translate.Passthrough, false},
	} {
		state = state.Apply(c.set)
		plan = plan.Step(state.Snapshot())
		has, _ := plan.For(mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "w1"}, Own{})
		if rest := restOf(t, has); rest != c.rest {
			t.Errorf("%s: the rest goes to %s, want %s", c.why, rest, c.rest)
		}
		if _, ok := has.Get(xds.ClusterType, translate.ClusterName(80, "v", service.LocalHost())); ok != c.subsets {
			t.Errorf("%s: a subset of the root namespace is there: %v, want %v", c.why, ok, c.subsets)
		}
	}
}

func policyFor(name mesh.ObjectName, host mesh.Host) *rule.Object {
	return &rule.Object{Name: name, Policy: &rule.Policy{Origin: rule.Origin{Object: name}, Host: host, Subsets: []rule.Subset{{Subset: mesh.Subset{Name: "v", Labels: map[string]string{"version": "x"}}}}}}
}

// restOf is the Envoy cluster of connections that no service names.
func restOf(t *testing.T, has xds.State) string {
	t.Helper()
	r, ok := has.Get(xds.ListenerType, translate.OutboundListener)
	listener, to := &listenerv3.Listener{}, &tcpproxyv3.TcpProxy{}
	if !ok || r.Body.UnmarshalTo(listener) != nil {
		t.Fatalf("there is no listener %s", translate.OutboundListener)
	}
	filters := listener.GetDefaultFilterChain().GetFilters()
	if i := slices.IndexFunc(filters, func(f *listenerv3.Filter) bool { return f.GetTypedConfig().UnmarshalTo(to) == nil }); i < 0 {
		t.Fatalf("no filter of %v is a TCP proxy", listener)
	}
	return to.GetCluster()
}
