//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"
)

// TestWhoMayCall: policies of a cluster decide who calls its workloads, from the cluster itself and from others, and authz check
// says the same as the servers do.
func TestWhoMayCall(t *testing.T) {
	t.Parallel()
	d := up(t)
	t.Run("conditions", func(t *testing.T) { conditions(t, d) })
	t.Run("a server that speaks first", func(t *testing.T) { speaksFirst(t, d) })
	t.Run("clear text", func(t *testing.T) { clearText(t, d) })
	t.Run("nobody", func(t *testing.T) { closedToAll(t, d) })
}

// attempt is one call, and what becomes of it.
type attempt struct {
	from string // cluster
	path string
	args string
	code string
}

// conditions: reviews of north let in what one of these rules means, each for a path of its own. North is who answers east.
func conditions(t *testing.T, d *demo) {
	f := d.doc.Federation
	rules := []string{
		"from: [{source: {principals: [cluster.local/ns/shop/sa/caller]}}], to: [{operation: {paths: [/here]}}]",
		"from: [{source: {principals: [" + f + "/ns/shop/sa/caller]}}], to: [{operation: {paths: [/anywhere]}}]",
		"from: [{source: {principals: [east." + f + "/ns/shop/sa/caller]}}], to: [{operation: {paths: [/east]}}]",
		"from: [{source: {namespaces: [shop]}}], to: [{operation: {paths: [/namespace]}}]",
		"from: [{source: {serviceAccounts: [shop/caller]}}], to: [{operation: {paths: [/account]}}]",
		"from: [{source: {trustDomains: [" + f + "], notPrincipals: [cluster.local/ns/shop/sa/thief]}}], to: [{operation: {paths: [/not-thief]}}]",
		"from: [{source: {ipBlocks: [0.0.0.0/0], notIpBlocks: [192.0.2.1]}}], to: [{operation: {paths: [/ip]}}]",
		"from: [{source: {ipBlocks: [192.0.2.0/24]}}], to: [{operation: {paths: [/other-ip]}}]",
		"from: [{source: {remoteIpBlocks: [192.0.2.0/24]}}], to: [{operation: {paths: [/remote-ip]}}]",
		"to: [{operation: {paths: [/method], methods: [POST]}}]",
		"to: [{operation: {paths: [/host], hosts: ['*.example']}}]",
		"to: [{operation: {paths: [/port], ports: ['8080']}}, {operation: {paths: [/other-port], ports: ['8081']}}]",
		"to: [{operation: {paths: ['/template/{*}/end', '/prefix*'], notPaths: ['/prefix/secret']}}]",
		"to: [{operation: {paths: [/header]}}], when: [{key: 'request.headers[x-role]', values: [admin], notValues: [no]}]",
		"to: [{operation: {paths: [/sni]}}], when: [{key: connection.sni, values: ['*.clusterset.local', '*.cluster.local']}]",
		"to: [{operation: {paths: [/destination]}}], when: [{key: destination.ip, values: [192.0.2.1]}]",
		"to: [{operation: {paths: [/when]}}], when: [{key: source.principal, values: ['*/sa/caller']}, {key: source.namespace, values: [shop]}, {key: destination.port, values: ['8080']}]",
	}
	d.apply(t, "north", security("AuthorizationPolicy", "shop", "readers", "{selector: {matchLabels: {app: reviews}}, rules: [{"+strings.Join(rules, "}, {")+"}]}")+
		security("AuthorizationPolicy", "shop", "closed", "{selector: {matchLabels: {app: reviews}}, action: DENY, rules: [{to: [{operation: {paths: ['/prefix/closed*']}}]}]}"))
	d.removeAtEnd(t, "north", "AuthorizationPolicy", "readers")
	d.removeAtEnd(t, "north", "AuthorizationPolicy", "closed")
	eventually(t, 20*time.Second, func() string {
		if got := d.call(t, "north", "reviews.shop.svc.cluster.local/", "--count", "4"); got.ByCode["403"] != 4 {
			return got.String()
		}
		return ""
	})
	attempts := []attempt{
		{"north", "/here", "", "200"}, {"east", "/here", "", "403"}, {"north", "/here", "--as thief", "403"},
		{"north", "/anywhere", "", "200"}, {"east", "/anywhere", "", "200"}, {"east", "/anywhere", "--as thief", "403"},
		{"east", "/east", "", "200"}, {"north", "/east", "", "403"},
		{"north", "/namespace", "", "200"}, {"east", "/namespace", "", "403"},
		{"north", "/account", "", "200"}, {"north", "/account", "--as thief", "403"}, {"east", "/account", "", "403"},
		{"east", "/not-thief", "", "200"}, {"east", "/not-thief", "--as thief", "403"}, {"north", "/not-thief", "--as thief", "403"},
		{"north", "/ip", "", "200"}, {"north", "/other-ip", "", "403"}, {"east", "/other-ip", "", "403"},
		{"north", "/remote-ip", "--header x-forwarded-for=192.0.2.7", "200"}, {"north", "/remote-ip", "--header x-forwarded-for=10.0.0.1", "403"},
		{"east", "/method", "--method POST", "200"}, {"east", "/method", "", "403"},
		{"north", "/host", "--header host=A.Example", "200"}, {"north", "/host", "", "403"},
		{"north", "/port", "", "200"}, {"north", "/other-port", "", "403"},
		{"north", "/template/a/end", "", "200"}, {"north", "/template/a/b/end", "", "403"}, {"east", "/template/a/end?x=/", "", "200"},
		{"north", "/prefix/a", "", "200"}, {"north", "/prefix/secret", "", "403"}, {"north", "/prefix//secret", "", "403"},
		{"north", "/prefix/closed/a", "", "403"}, {"north", "/prefix//closed", "", "403"}, {"north", "/prefix%2Fclosed", "", "403"},
		{"east", "/header", "--header x-role=admin", "200"}, {"east", "/header", "--header x-role=user", "403"},
		{"north", "/sni", "", "200"}, {"east", "/sni", "", "200"}, {"north", "/destination", "", "403"},
		{"north", "/when", "", "200"}, {"north", "/when", "--as thief", "403"}, {"east", "/when", "", "403"},
	}
	t.Run("calls", func(t *testing.T) {
		for _, a := range attempts {
			t.Run(a.from+a.path+a.args, func(t *testing.T) {
				host := "reviews.shop.svc.cluster.local"
				if a.from != "north" {
					host = "reviews" + domain
				}
				if got := d.call(t, a.from, host+a.path, strings.Fields(a.args)...); got.ByCode[a.code] != 1 {
					t.Errorf("%v, want %s", got, a.code)
				}
				if allowed, said := d.mayCall(t, a, "reviews.shop"); allowed != (a.code == "200") {
					t.Errorf("authz check: %s; the server answers %s", said, a.code)
				}
			})
		}
	})
	var route struct {
		Verdict string
		Steps   []struct{ Step, Object, Path string }
	}
	decode(t, "explain", d.isthmus(t, "north", "explain", "route", "--from", "caller.shop", "--to", "reviews.shop.svc.cluster.local/prefix/closed", "-o", "json"), &route)
	last := route.Steps[len(route.Steps)-1]
	if route.Verdict != "refused" || last.Object != "AuthorizationPolicy shop/closed" || last.Path != "spec.rules[0]" {
		t.Errorf("explain route: %+v", route)
	}
}

// mayCall asks authz check in north what becomes of an attempt.
func (d *demo) mayCall(t *testing.T, a attempt, to string) (bool, string) {
	t.Helper()
	account, args := "caller", []string{"authz", "check", "--to", to + a.path, "--ip", "10.0.0.4", "-o", "json"}
	words := strings.Fields(a.args)
	for i := 0; i+1 < len(words); i += 2 {
		if words[i] == "--as" {
			account = words[i+1]
		} else {
			args = append(args, words[i], words[i+1])
		}
	}
	r := d.try(t, "north", "", append(args, "--from", "shop/"+account+"@"+a.from)...)
	var said struct{ Allowed bool }
	if err := json.Unmarshal([]byte(r.stdout), &said); err != nil || r.code != map[bool]int{true: 0, false: 77}[said.Allowed] {
		t.Errorf("authz check %v: exit %d, %v\n%s%s", args, r.code, err, r.stdout, r.stderr)
	}
	return said.Allowed, r.stdout
}

// speaksFirst: whom a policy of a TCP port keeps out does not hear the server's first word.
func speaksFirst(t *testing.T, d *demo) {
	d.apply(t, "west", security("AuthorizationPolicy", "shop", "ledger", "{selector: {matchLabels: {app: ledger}}, rules: [{from: [{source: {principals: [cluster.local/ns/shop/sa/caller, north."+d.doc.Federation+"/ns/shop/sa/caller]}}]}]}"))
	d.removeAtEnd(t, "west", "AuthorizationPolicy", "ledger")
	for _, a := range []struct {
		from, account string
		failed        int
	}{{"east", "caller", 2}, {"west", "caller", 0}, {"west", "thief", 2}, {"north", "caller", 0}, {"north", "thief", 2}} {
		host := "ledger" + domain
		eventually(t, 20*time.Second, func() string {
			if got := d.call(t, a.from, host, "--protocol", "tcp", "--count", "2", "--as", a.account); got.Failed != a.failed {
				return fmt.Sprintf("%+v: %v", a, got)
			}
			return ""
		})
	}
}

// clearText: to a pod's own address a sidecar passes on what its program says, as programs without one do.
func clearText(t *testing.T, d *demo) {
	pod := podAddress(t, d, "west", "ratings-1") + ":8080/"
	if got := d.call(t, "west", pod, "--count", "2"); got.Failed != 2 {
		t.Errorf("STRICT, the default: %v", got)
	}
	d.apply(t, "west", security("PeerAuthentication", "shop", "both", "{mtls: {mode: PERMISSIVE}}"))
	eventually(t, 20*time.Second, func() string {
		if got := d.call(t, "west", pod, "--count", "2"); got.ByCode["200"] != 2 || got.FirstAnswer == nil || got.FirstAnswer.Peer != nil {
			return got.String()
		}
		return ""
	})
	if got := d.call(t, "west", "ratings.shop.svc.cluster.local", "--count", "4"); got.Failed != 0 || got.FirstAnswer.Peer == nil {
		t.Errorf("PERMISSIVE, by mTLS: %v", got)
	}
	d.isthmus(t, "west", "delete", "peerauthentication", "both", "-n", "shop")
	eventually(t, 20*time.Second, func() string {
		if got := d.call(t, "west", pod, "--count", "2", "--no-reuse"); got.Failed != 2 {
			return got.String()
		}
		return ""
	})
}

// closedToAll: a policy that refuses everything refuses calls, and nothing that the mesh needs: instances stay ready, and what is
// applied next arrives.
func closedToAll(t *testing.T, d *demo) {
	d.apply(t, "west", security("AuthorizationPolicy", "isthmus-system", "nobody", "{action: DENY, rules: [{}]}"))
	eventually(t, 20*time.Second, func() string {
		if got := d.call(t, "west", "payroll.shop.svc.cluster.local", "--count", "2"); got.ByCode["403"] != 2 {
			return got.String()
		}
		return ""
	})
	time.Sleep(4 * time.Second) // three probes
	var services struct {
		Items []struct {
			Name     string
			Clusters []struct {
				Name           string
				Healthy, Total int
			}
		}
	}
	decode(t, "service list", d.isthmus(t, "west", "service", "list", "-o", "json"), &services)
	for _, s := range services.Items {
		for _, c := range s.Clusters {
			if c.Name == "west" && c.Healthy != c.Total {
				t.Errorf("%s: %d of %d are healthy in west", s.Name, c.Healthy, c.Total)
			}
		}
	}
	d.isthmus(t, "west", "delete", "authorizationpolicy", "nobody", "-n", "isthmus-system")
	eventually(t, 20*time.Second, func() string {
		if got := d.call(t, "west", "payroll.shop.svc.cluster.local", "--count", "2"); got.ByCode["200"] != 2 {
			return got.String()
		}
		return ""
	})
}
