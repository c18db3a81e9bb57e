package explain_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// globalOn returns the Service pay, its Namespace or MeshSettings with a value of the annotation.
func globalOn(t *testing.T, kind, value string) []mesh.Update {
	t.Helper()
	form := map[string]string{
		"Service": "{apiVersion: v1, kind: Service, metadata: {name: pay, %s}, " +
			"spec: {selector: {app: pay}, ports: [{name: http, port: 8080}]}}",
		"Namespace": "{apiVersion: v1, kind: Namespace, metadata: {name: shop, %s}}",
		"MeshSettings": "{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, " +
			"metadata: {name: default, namespace: isthmus-system, %s}, spec: {}}",
	}[kind]
	text := "---\n" + fmt.Sprintf(form, fmt.Sprintf("annotations: {%s: %q}", mesh.AnnotationGlobal, value))
	objects, findings := config.Decode([]config.File{{Data: []byte(text)}}, "shop")
	if bad := value != "true" && value != "false"; len(objects) != 1 || bad != (len(findings) == 1) {
		t.Fatalf("%s gives %d objects and %+v, want one object, and a finding only for a bad value", text, len(objects), findings)
	}
	stored, findings := config.Compile(objects[0])
	return []mesh.Update{mesh.SetObject{Name: objects[0].ID(), Value: stored, Findings: findings}}
}

func TestMostSpecificGlobalSettingWins(t *testing.T) {
	for _, c := range []struct {
		mesh, namespace, service string
		global                   bool
	}{
		{"", "", "", false},
		{"", "", "true", true}, {"", "true", "", true}, {"true", "", "", true},
		{"true", "true", "false", false}, {"true", "false", "", false},
		{"false", "false", "true", true}, {"false", "true", "", true},
		{"", "true", "yes", true}, {"true", "yes", "", true}, {"yes", "", "", false},
	} {
		updates := eastHas("pay")
		for kind, value := range map[string]string{"MeshSettings": c.mesh, "Namespace": c.namespace, "Service": c.service} {
			if value != "" {
				updates = append(updates, globalOn(t, kind, value)...)
			}
		}
		got := byService(ask(t, eastWith(t, westExports("", "pay"), updates), explain.Call{From: "caller-eu-a.shop", Host: "pay"}))
		if (got["west pay"] == 100) != c.global {
			t.Errorf("%+v: shares are %v", c, got)
		}
	}
}

func TestGlobalName(t *testing.T) {
	split, all := payRoutes("{"+paySplit+"}"), westExports("", payServices...)
	routeTo := func(host, to string) []mesh.Update {
		return applied(t, manifest("VirtualService", "shop/to-"+to, "{hosts: ["+host+"], http: [{route: [{destination: {host: "+to+"}}]}]}"))
	}
	plaintext := applied(t, manifest("DestinationRule", "shop/pay", "{host: pay, trafficPolicy: {tls: {mode: DISABLE}}}"))
	local, remote := map[string]int{"east pay": 100}, map[string]int{"west pay": 100}
	canary := map[string]int{"west pay-primary": 80, "west pay-canary": 20}
	unready := []mesh.Update{mesh.SetHealth{Name: mesh.WorkloadName{Namespace: "shop", Name: "pay-1"}}}
	for _, c := range []struct {
		reason  string
		updates [][]mesh.Update
		want    map[string]int
	}{
		{"prefers local pods", [][]mesh.Update{all, eastHas("pay pod exported")}, local},
		{"fails over", [][]mesh.Update{all, eastHas("pay pod exported"), unready}, remote},
		{"keeps pods that east does not export", [][]mesh.Update{all, eastHas("pay pod")}, local},
		{"and fails over from them", [][]mesh.Update{all, eastHas("pay pod"), unready}, remote},
		{"keeps pods that nobody exports", [][]mesh.Update{eastHas("pay pod")}, local},
		{"needs no local Service", [][]mesh.Update{all}, remote},
		{"nor does a destination", [][]mesh.Update{all, routeTo("pay", "pay-canary")}, map[string]int{"west pay-canary": 100}},
		{"follows the owner's route", [][]mesh.Update{westExports(split, payServices...), eastHas("pay")}, canary},
		{"but not away from local pods", [][]mesh.Update{westExports(split, payServices...), eastHas("pay pod")}, local},
		{
			"follows a route for the clusterset name", [][]mesh.Update{all, eastHas("pay"), routeTo(payEverywhere, "pay-canary")},
			map[string]int{"west pay-canary": 100},
		},
		{"which keeps unexported pods", [][]mesh.Update{all, eastHas("pay pod"), routeTo(payEverywhere, payEverywhere)}, local},
		{"but prefers its own", [][]mesh.Update{all, eastHas("pay"), routeTo(payEverywhere, "pay-canary"), applied(t, split)}, canary},
		{"sends no plaintext to another cluster", [][]mesh.Update{all, eastHas("pay"), plaintext}, map[string]int{"pay": 100}},
	} {
		state := eastWith(t, append(c.updates, globalOn(t, "Namespace", "true"))...)
		for _, host := range []string{"pay", "pay.shop", "pay.shop.svc.cluster.local"} {
			if got := byService(ask(t, state, explain.Call{From: "caller-eu-a.shop", Host: host})); !maps.Equal(got, c.want) {
				t.Errorf("%s: shares of %s are %v, want %v", c.reason, host, got, c.want)
			}
		}
	}
}

func TestGlobalServiceTakesItsBackendsAlong(t *testing.T) {
	state := eastWith(t, westExports("", payServices...), eastHas("pay-primary pod", "pay-canary"), globalOn(t, "Service", "true"),
		applied(t, payRoutes("{"+paySplit+"}")))
	want := map[string]int{"east pay-primary": 80, "west pay-canary": 20}
	if got := byService(ask(t, state, explain.Call{From: "caller-eu-a.shop", Host: "pay"})); !maps.Equal(got, want) {
		t.Errorf("shares are %v, want %v", got, want)
	}
}

func TestNamesThatStayLocal(t *testing.T) {
	service := func(s mesh.Service) []mesh.Update {
		s.Name, s.Ports, s.Global = name("pay"), http8080, new(true)
		return []mesh.Update{mesh.SetObject{Name: object(config.KindService, "pay"), Value: &s}}
	}
	for _, c := range []struct {
		reason   string
		updates  []mesh.Update
		reported bool
	}{
		{"headless", service(mesh.Service{Headless: true}), true},
		{"node-local", service(mesh.Service{Traits: &mesh.Traits{NodeLocal: true}}), true},
		{"an ExternalName", []mesh.Update{mesh.SetObject{Name: object(config.KindService, "pay"), Value: &mesh.Bypassed{}}}, false},
		{"a namespace that Kubernetes lacks", []mesh.Update{mesh.SetNamespace{Name: "default", Labels: map[string]string{}}}, false},
	} {
		state := eastWith(t, westExports("", "pay"), globalOn(t, "MeshSettings", "true"), c.updates)
		if state.Snapshot().Global.At(name("pay")) != nil {
			t.Errorf("%s: the name is global", c.reason)
		}
		if found := findingsOf(state, mesh.CodeNoEffect); slices.Contains(found, "Service shop/pay") != c.reported {
			t.Errorf("%s: %s is reported for %v, want a finding: %t", c.reason, mesh.CodeNoEffect, found, c.reported)
		}
	}
}

// A changed listener would close the connections of its clients.
func TestGlobalSettingChangesNoListener(t *testing.T) {
	before := eastWith(t, westExports("", "pay", "payroll"), eastHas("pay pod exported"), globalOn(t, "Namespace", "false"))
	served := func(state world.Folded) xds.State {
		id := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "caller-eu-a"}
		out, _ := build.From(state.Snapshot(), translate.Options{}).For(id, build.Own{})
		return out
	}
	off, on := served(before), served(before.Apply(globalOn(t, "Namespace", "true")...))
	if changed, removed := xds.Diff(off, on, xds.ListenerType); len(changed)+len(removed) > 0 {
		t.Errorf("the setting changes the listeners %v and removes %v", changed, removed)
	}
	if changed, _ := xds.Diff(off, on, xds.EndpointType); len(changed) == 0 {
		t.Error("the setting changes no endpoints")
	}
}

// Otherwise a member that exports example from a namespace com would serve example.com.
func TestMeshSettingsCreateNoNameInUnusedNamespace(t *testing.T) {
	com := mesh.ServiceName{Namespace: "com", Name: "example"}
	exports := remote("west", slot(0, "a", "v1", 1)).(mesh.SetRemote)
	service := exports.Catalogue.Services[name("reviews")]
	service.Name, exports.Catalogue.Services = com, map[mesh.ServiceName]*mesh.ExportedService{com: service}
	client := mesh.WorkloadName{Namespace: "com", Name: "client"}
	state := east(t).Apply(globalOn(t, "MeshSettings", "true")...)
	for i, u := range []mesh.Update{exports, mesh.SetWorkload{Workload: &mesh.Workload{Name: client}}, mesh.DeleteWorkload{Name: client}} {
		state = state.Apply(u)
		if global := state.Snapshot().Global.At(com) != nil; global != (i == 1) {
			t.Errorf("after %T: global is %t", u, global)
		}
	}
}
