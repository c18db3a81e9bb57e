package attach_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

const toWeb = "name: web, namespace: edge"

func sharedGateway(id, namespaces string) string {
	return object("Gateway", id, "{gatewayClassName: isthmus, allowedListeners: {namespaces: {"+namespaces+"}}, "+
		"listeners: [{name: a, port: 80, protocol: HTTP, hostname: edge.test}]}")
}

func listenerSet(id, parent, listeners string) string {
	return object("ListenerSet", id, "{parentRef: {"+parent+"}, listeners: ["+listeners+"]}")
}

func httpListener(name, host string) string {
	return "{name: " + name + ", port: 80, protocol: HTTP, hostname: '" + host + "'}, "
}

func setName(id string) mesh.ObjectName {
	namespace, name, _ := strings.Cut(id, "/")
	return mesh.ObjectName{Kind: config.KindListenerSet, Namespace: namespace, Name: name}
}

// setStatus gives a ListenerSet's reason, and then that of each listener.
func setStatus(s *world.Snapshot, id string) string {
	set := s.GatewayAPI.Own(setName(id))
	if set == nil {
		return "ignored"
	}
	out := []string{cmp.Or(s.GatewayAPI.Refusal(set).Reason, "accepted")}
	for _, l := range s.GatewayAPI.ListenerStatuses(set, nil, s) {
		if set.Rejected.Reason == "" {
			out = append(out, cmp.Or(l.Rejected.Reason, l.Unresolved.Reason, "served"))
		}
	}
	return strings.Join(out, " ")
}

// bound gives the servers of a Gateway, and the listeners of each route.
func bound(s *world.Snapshot, gateway mesh.ObjectName) string {
	var out []string
	front := s.Fronts.At(gateway)
	for _, server := range front.Listen.Servers {
		out = append(out, server.PortName)
	}
	for _, r := range front.Routes {
		out = append(out, fmt.Sprint(r.Object.Name, ":", r.Listeners))
	}
	return strings.Join(out, " ")
}

func TestListenerSetAdmission(t *testing.T) {
	const (
		served, refused = "accepted served", "NotAllowed"
		byName          = "from: Selector, selector: {matchLabels: {kubernetes.io/metadata.name: shop}}"
		byTeam          = "from: Selector, selector: {matchExpressions: [{key: team, operator: In, values: [a]}]}"
	)
	for _, c := range []struct{ namespaces, id, parent, want, code string }{
		{"", "edge/s", "name: web", refused, mesh.CodeListener},
		{"from: None", "edge/s", "name: web", refused, mesh.CodeListener},
		{"from: Same", "edge/s", "name: web", served, ""},
		{"from: Same", "shop/s", toWeb, refused, mesh.CodeListener},
		{"from: All", "shop/s", toWeb + ", group: gateway.networking.k8s.io, kind: Gateway", served, ""},
		{byName, "shop/s", toWeb, served, ""},
		{byTeam, "shop/s", toWeb, refused, mesh.CodeListener},
		{"from: All", "shop/s", "name: web", "ignored", mesh.CodeNoGateway},
		{"from: All", "shop/s", toWeb + ", kind: Mesh", "ignored", ""},
		{"from: All", "shop/s", "name: theirs", "ignored", ""},
	} {
		theirs := object("Gateway", "shop/theirs", "{gatewayClassName: other, listeners: [{name: a, port: 80, protocol: HTTP}]}")
		s := apply(t, shop(t), theirs+listenerSet(c.id, c.parent, httpListener("a", "a.test"))+sharedGateway("edge/web", c.namespaces)).Snapshot()
		_, code, _ := strings.Cut(codes(s), "ListenerSet "+c.id+" ")
		code, _, _ = strings.Cut(code, ",")
		if got := setStatus(s, c.id); got != c.want || code != c.code || (bound(s, web) != "a") != (c.want == served) {
			t.Errorf("%+v: %s with finding %q and servers %s", c, got, code, bound(s, web))
		}
	}
	state := apply(t, shop(t), sharedGateway("edge/web", byTeam)+listenerSet("shop/s", toWeb, httpListener("a", "a.test")))
	for _, step := range [][2]string{{"a", "a shop_s_a"}, {"b", "a"}} {
		state = state.Apply(mesh.SetNamespace{Name: "shop", Labels: map[string]string{"team": step[0]}})
		if got := bound(state.Snapshot(), web); got != step[1] {
			t.Errorf("with the label team=%s, the servers are %s, want %s", step[0], got, step[1])
		}
	}
}

func TestListenerSetPrecedence(t *testing.T) {
	const tcp = "{name: tcp, port: 80, protocol: TCP}, "
	state := apply(t, shop(t), sharedGateway("edge/web", "from: All"))
	sets := []struct{ id, listeners, want string }{ // oldest first
		{"shop/z", httpListener("a", "edge.test") + tcp + httpListener("b", "b.test"), "accepted HostnameConflict ProtocolConflict served"},
		{"bank/a", httpListener("a", "b.test"), "ListenersNotValid HostnameConflict"},
		{"bank/b", "{name: a, port: 81, protocol: TCP}, {name: b, port: 81, protocol: HTTP}",
			"ListenersNotValid ProtocolConflict ProtocolConflict"},
	}
	for i, set := range sets {
		objects, _ := config.Decode([]config.File{{Data: []byte(listenerSet(set.id, toWeb, set.listeners))}}, "")
		objects[0].Created = int64(i + 1)
		value, _ := config.Compile(objects[0])
		state = state.Apply(mesh.SetObject{Name: setName(set.id), Value: value})
	}
	for _, set := range sets {
		if got := setStatus(state.Snapshot(), set.id); got != set.want {
			t.Errorf("%s: %s, want %s", set.id, got, set.want)
		}
	}
	settings := mesh.ObjectName{Kind: config.KindMeshSettings, Namespace: mesh.SystemNamespace, Name: "default"}
	owned := &rule.Object{Name: settings, Mesh: &rule.Mesh{HostOwners: rule.HostOwners{"b.test": {"bank"}}}}
	for why, update := range map[string]mesh.SetObject{
		"the older set is deleted": {Name: setName("shop/z")}, "hostOwners gives the host to bank": {Name: settings, Value: owned},
	} {
		if got := bound(state.Apply(update).Snapshot(), web); got != "a bank_a_a" {
			t.Errorf("when %s, the servers are %s, want a bank_a_a", why, got)
		}
	}
}

func TestRoutesFollowTheirListenerSet(t *testing.T) {
	route := func(id, parent string) string {
		return object("HTTPRoute", id, "{parentRefs: [{"+parent+"}], rules: [{}]}")
	}
	set := func(parent string) string { return listenerSet("shop/s", parent, httpListener("a", "a.test")) }
	state := apply(t, shop(t), sharedGateway("edge/web", "from: All")+sharedGateway("edge/next", "from: All")+
		route("shop/r", "kind: ListenerSet, name: s, sectionName: a")+route("edge/gateway", "name: web")+
		route("edge/stranger", "kind: ListenerSet, name: s, namespace: shop"))
	next := mesh.ObjectName{Kind: config.KindAPIGateway, Namespace: "edge", Name: "next"}
	check := func(when, want string) {
		t.Helper()
		s := state.Snapshot()
		if got := bound(s, web) + "; " + bound(s, next) + "; " + parents(s, config.KindHTTPRoute); got != want {
			t.Errorf("%s:\n got %s\nwant %s", when, got, want)
		}
	}
	state = apply(t, state, set(toWeb))
	check("created", "a shop_s_a gateway:[a] r:[shop_s_a]; a; attached")
	state = apply(t, state, set("name: next, namespace: edge"))
	check("moved", "a gateway:[a]; a shop_s_a r:[shop_s_a]; attached")
	state = apply(t, state, sharedGateway("edge/next", "from: None"))
	check("no longer admitted", "a gateway:[a]; a; NoMatchingParent")
	state = apply(t, state, set(toWeb)).Apply(mesh.SetObject{Name: setName("shop/s")})
	check("deleted", "a gateway:[a]; a; ")
}

func TestListenerSetNeedsItsOwnGrant(t *testing.T) {
	state := apply(t, shop(t), sharedGateway("edge/web", "from: Same")+
		listenerSet("edge/s", toWeb, "{name: a, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: tls, namespace: certs}]}}"))
	for kind, want := range map[string]string{
		"Gateway": "ListenersNotValid RefNotPermitted []", "ListenerSet": "accepted served [certs/tls]",
	} {
		s := apply(t, state, object("ReferenceGrant", "certs/g",
			"{from: [{group: gateway.networking.k8s.io, kind: "+kind+", namespace: edge}], to: [{group: '', kind: Secret}]}")).Snapshot()
		if got := fmt.Sprint(setStatus(s, "edge/s"), " ", s.ListenerSecrets(nil)); got != want {
			t.Errorf("with a grant for a %s: %s, want %s", kind, got, want)
		}
	}
}
