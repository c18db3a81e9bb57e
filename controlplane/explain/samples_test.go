package explain_test

import (
	"fmt"
	"math"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// samples are the applications of Istio's documentation: Bookinfo, httpbin and tcp-echo, an instance a version, each with the service account
// that it has there. With elsewhere, all versions but v1 are in another cluster.
func samples(t *testing.T, elsewhere bool) world.Folded {
	t.Helper()
	updates := []mesh.Update{mesh.SetTrust{Trust: &mesh.Trust{Federation: "demo.isthmus.internal", Self: "east", AnchorPEM: []byte("the anchor\n"), Members: []mesh.Member{
		member("east", "eu", "192.0.2.1:15443"), member("west", "us", "192.0.2.2:15443")}}}}
	away := &mesh.Catalogue{Cluster: "west", Reachable: true, Services: map[mesh.ServiceName]*mesh.ExportedService{}}
	var hosts []mesh.Host
	address := netip.MustParseAddr("10.0.0.1")
	for _, s := range []struct {
		name     string
		versions int
		ports    []mesh.Port
	}{
		{"productpage", 1, []mesh.Port{{Name: "http", Number: 9080, TargetPort: 9080, Protocol: mesh.HTTP}}},
		{"details", 1, []mesh.Port{{Name: "http", Number: 9080, TargetPort: 9080, Protocol: mesh.HTTP}}},
		{"reviews", 3, []mesh.Port{{Name: "http", Number: 9080, TargetPort: 9080, Protocol: mesh.HTTP}}},
		{"ratings", 1, []mesh.Port{{Name: "http", Number: 9080, TargetPort: 9080, Protocol: mesh.HTTP}}},
		{"httpbin", 2, []mesh.Port{{Name: "http", Number: 8000, TargetPort: 8080, Protocol: mesh.HTTP}}},
		{"tcp-echo", 2, []mesh.Port{{Name: "tcp", Number: 9000, TargetPort: 9000, Protocol: mesh.TCP}, {Name: "tcp-other", Number: 9001, TargetPort: 9001, Protocol: mesh.TCP}, {Name: "tcp-third", Number: 9002, TargetPort: 9002, Protocol: mesh.TCP}}},
	} {
		updates = append(updates,
			mesh.SetObject{Name: object(config.KindService, s.name), Value: &mesh.Service{Name: name(s.name), Ports: s.ports, Selector: map[string]string{"app": s.name}}},
			mesh.SetObject{Name: object(config.KindServiceExport, s.name), Value: &mesh.Export{}})
		hosts = append(hosts, name(s.name).LocalHost(), name(s.name).ClusterSetHost())
		exported := &mesh.ExportedService{Name: name(s.name), Identities: []string{"shop/bookinfo-" + s.name}, Served: true}
		for _, p := range s.ports {
			exported.Ports = append(exported.Ports, mesh.Port{Name: p.Name, Number: p.Number, Protocol: p.Protocol})
		}
		for v := 1; v <= s.versions; v++ {
			version := fmt.Sprint("v", v)
			if elsewhere && v > 1 {
				exported.Slots = append(exported.Slots, slot(uint32(v), "us-a", version, 1))
				away.Services[name(s.name)] = exported
				continue
			}
			address = address.Next()
			updates = append(updates, mesh.SetWorkload{Workload: &mesh.Workload{
				Name: mesh.WorkloadName{Namespace: "shop", Name: s.name + "-" + version}, ServiceAccount: "bookinfo-" + s.name, Address: address,
				Labels: map[string]string{"app": s.name, "version": version}, Zone: "eu-a", Ready: true,
			}})
		}
	}
	for _, source := range mesh.Sources {
		updates = append(updates, mesh.Synced{Source: source})
	}
	vips, err := allocate.Addresses(nil, hosts)
	if err != nil {
		t.Fatal(err)
	}
	return world.Folded{}.Apply(append(updates, mesh.SetVIPs{VIPs: vips}, mesh.SetRemote{Cluster: "west", Catalogue: away})...)
}

// sampleSubsets are those of all services of the samples that have versions.
func sampleSubsets() string {
	out := ""
	for _, service := range []string{"reviews", "ratings", "httpbin", "tcp-echo"} {
		out += "---\napiVersion: networking.istio.io/v1\nkind: DestinationRule\nmetadata: {name: " + service + "}\nspec: {host: " + service +
			", subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}, {name: v3, labels: {version: v3}}]}\n"
	}
	return out
}

// TestSamples: the tasks of Istio's documentation about traffic end as it says, with all versions in one cluster and with the later ones in
// another.
func TestSamples(t *testing.T) {
	to := func(service, subset string) string {
		return "{destination: {host: " + service + ", subset: " + subset + "}}"
	}
	jason := []explain.Header{{Name: "end-user", Value: "jason"}}
	const isJason = "match: [{headers: {end-user: {exact: jason}}}], "
	for _, c := range []struct {
		why, service, rule string
		headers            []explain.Header
		shares             map[string]int // by version; "" is nobody
		says               string         // of the rule
	}{
		{"all to v1", "reviews", "http: [{route: [" + to("reviews", "v1") + "]}]", nil, map[string]int{"v1": 100}, ""},
		{"jason to v2", "reviews", "http: [{" + isJason + "route: [" + to("reviews", "v2") + "]}, {route: [" + to("reviews", "v1") + "]}]", jason, map[string]int{"v2": 100}, ""},
		{"all others to v1", "reviews", "http: [{" + isJason + "route: [" + to("reviews", "v2") + "]}, {route: [" + to("reviews", "v1") + "]}]", nil, map[string]int{"v1": 100}, ""},
		{"half to v3", "reviews", "http: [{route: [{destination: {host: reviews, subset: v1}, weight: 50}, {destination: {host: reviews, subset: v3}, weight: 50}]}]", nil, map[string]int{"v1": 50, "v3": 50}, ""},
		{"all to v3", "reviews", "http: [{route: [" + to("reviews", "v3") + "]}]", nil, map[string]int{"v3": 100}, ""},
		{"jason waits for ratings", "ratings", "http: [{" + isJason + "fault: {delay: {percentage: {value: 100}, fixedDelay: 7s}}, route: [" + to("ratings", "v1") + "]}, {route: [" + to("ratings", "v1") + "]}]",
			jason, map[string]int{"v1": 100}, "100 % are delayed by 7s"},
		{"jason gets no ratings", "ratings", "http: [{" + isJason + "fault: {abort: {percentage: {value: 100}, httpStatus: 500}}, route: [" + to("ratings", "v1") + "]}, {route: [" + to("ratings", "v1") + "]}]",
			jason, nil, "100 % are aborted with HTTP 500"},
		{"others get ratings", "ratings", "http: [{" + isJason + "fault: {abort: {percentage: {value: 100}, httpStatus: 500}}, route: [" + to("ratings", "v1") + "]}, {route: [" + to("ratings", "v1") + "]}]",
			nil, map[string]int{"v1": 100}, ""},
		{"a mirror", "httpbin", "http: [{route: [{destination: {host: httpbin, subset: v1}, weight: 100}], mirror: {host: httpbin, subset: v2}, mirrorPercentage: {value: 100}}]",
			nil, map[string]int{"v1": 100}, "100 % of requests are mirrored to httpbin.shop.svc."},
		{"TCP to v1", "tcp-echo", "tcp: [{match: [{port: 9000}], route: [" + to("tcp-echo", "v1") + "]}]", nil, map[string]int{"v1": 100}, ""},
		{"a fifth of TCP to v2", "tcp-echo", "tcp: [{match: [{port: 9000}], route: [{destination: {host: tcp-echo, port: {number: 9000}, subset: v1}, weight: 80}, {destination: {host: tcp-echo, port: {number: 9000}, subset: v2}, weight: 20}]}]",
			nil, map[string]int{"v1": 80, "v2": 20}, ""},
	} {
		rules := applied(t, sampleSubsets()+"---\napiVersion: networking.istio.io/v1\nkind: VirtualService\nmetadata: {name: v}\nspec: {hosts: ["+c.service+"], "+c.rule+"}\n")
		for _, elsewhere := range []bool{false, true} {
			call := explain.Call{From: "productpage-v1.shop", Host: string(name(c.service).LocalHost()), Headers: c.headers}
			if elsewhere {
				call.Host = string(name(c.service).ClusterSetHost())
			}
			if c.service == "tcp-echo" {
				call.Port = 9000
			}
			a := ask(t, samples(t, elsewhere).Apply(rules...), call)
			shares := map[string]int{}
			for _, s := range a.Shares {
				if s.Predicted > 0 {
					shares[s.Subset] += int(math.Round(100 * s.Predicted))
				}
				if want := s.Subset != "v1" && elsewhere; s.Predicted > 0 && (s.Cluster == "west") != want {
					t.Errorf("%s: %s is served by %s", c.why, s.Subset, s.Cluster)
				}
			}
			if diff := cmp.Diff(c.shares, shares); len(c.shares)+len(shares) > 0 && diff != "" {
				t.Errorf("%s, versions in two clusters %v: -want +got\n%s", c.why, elsewhere, diff)
			}
			if s := step(t, a, explain.Rule); !strings.Contains(s.Reason, c.says) {
				t.Errorf("%s: the rule says %q, want %q", c.why, s.Reason, c.says)
			}
		}
	}
}

// TestSamplePolicies: the tasks of Istio's documentation about access end as it says.
func TestSamplePolicies(t *testing.T) {
	viewer := func(app, from string) string {
		rule := "{to: [{operation: {methods: [GET]}}]}"
		if from != "" {
			rule = "{from: [{source: {principals: [cluster.local/ns/shop/sa/bookinfo-" + from + "]}}], to: [{operation: {methods: [GET]}}]}"
		}
		return policy(app+"-viewer", "{selector: {matchLabels: {app: "+app+"}}, action: ALLOW, rules: ["+rule+"]}")
	}
	nothing := policy("allow-nothing", "{}")
	bookinfo := nothing + viewer("productpage", "") + viewer("details", "productpage") + viewer("reviews", "productpage") + viewer("ratings", "reviews")
	tcp := func(action, operation string) string {
		return policy("tcp-policy", "{selector: {matchLabels: {app: tcp-echo}}, action: "+action+", rules: [{to: [{operation: {"+operation+"}}]}]}")
	}
	admin := policy("deny-method-get", "{selector: {matchLabels: {app: httpbin}}, action: DENY, rules: [{to: [{operation: {methods: [GET]}}], when: [{key: 'request.headers[x-token]', notValues: [admin]}]}]}")
	for _, c := range []struct {
		rules   string
		allowed string // calls, divided by semicolons
		refused string
	}{
		{nothing, "", "shop/sleep GET productpage-v1/; shop/bookinfo-reviews GET ratings-v1/"},
		{nothing + viewer("productpage", ""), "shop/sleep GET productpage-v1/productpage", "shop/sleep POST productpage-v1/login; shop/bookinfo-productpage GET details-v1/details/0"},
		{bookinfo, "shop/sleep GET productpage-v1/; shop/bookinfo-productpage GET details-v1/; shop/bookinfo-productpage GET reviews-v3/; shop/bookinfo-reviews GET ratings-v1/",
			"shop/sleep GET details-v1/; shop/bookinfo-productpage GET ratings-v1/; shop/bookinfo-productpage@west GET reviews-v1/"},
		{tcp("ALLOW", "ports: ['9000', '9001']"), "shop/sleep GET tcp-echo-v1:9000/; shop/sleep GET tcp-echo-v1:9001/", "shop/sleep GET tcp-echo-v1:9002/"},
		{tcp("ALLOW", "methods: [GET], ports: ['9000']"), "", "shop/sleep GET tcp-echo-v1:9000/; shop/sleep GET tcp-echo-v1:9001/"},
		{tcp("DENY", "methods: [GET], ports: ['9000']"), "shop/sleep GET tcp-echo-v1:9001/", "shop/sleep GET tcp-echo-v1:9000/"},
		{admin, "shop/sleep GET httpbin-v1/get x-token=admin; shop/sleep POST httpbin-v1/post x-token=guest", "shop/sleep GET httpbin-v1/get x-token=guest; shop/sleep GET httpbin-v1/get"},
		{admin + policy("allow-path-ip", "{selector: {matchLabels: {app: httpbin}}, action: ALLOW, rules: [{to: [{operation: {paths: [/ip]}}]}]}"),
			"shop/sleep GET httpbin-v1/ip x-token=admin", "shop/sleep GET httpbin-v1/ip x-token=guest; shop/sleep GET httpbin-v1/get x-token=admin"},
		{tokens + policy("require-jwt", "{selector: {matchLabels: {app: httpbin}}, action: ALLOW, rules: [{from: [{source: {requestPrincipals: [b/b]}}], when: [{key: 'request.auth.claims[groups]', values: [group1]}]}]}"),
			`shop/sleep GET httpbin-v1/headers claims={"iss":"b","sub":"b","groups":["group1","group2"]}`, `shop/sleep GET httpbin-v1/headers; shop/sleep GET httpbin-v1/headers claims={"iss":"b","sub":"b"}`},
	} {
		s := samples(t, false).Apply(applied(t, c.rules)...).Snapshot()
		m := explain.Mesh{Snapshot: s, Plan: lazyPlan(s)}
		for calls, allowed := range map[string]bool{c.allowed: true, c.refused: false} {
			for call := range strings.SplitSeq(calls, "; ") {
				if call == "" {
					continue
				}
				if got, err := explain.MayCall(m, checking(t, call)); err != nil || got.Allowed != allowed {
					t.Errorf("%s\n%s: %+v (%v), want allowed %v", c.rules, call, got, err, allowed)
				}
			}
		}
	}
}
