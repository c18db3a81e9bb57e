//go:build long

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// denialRow is the part of a row of stat or edges that is about denials.
type denialRow struct {
	Requests, Errors, Denied, RateLimited, MTLSFailed int
	Denials                                           []struct {
		Source         struct{ Cluster, Principal string }
		Reason, Policy string
	}
}

func (d *demo) denialRows(t *testing.T, cluster string, command ...string) []denialRow {
	t.Helper()
	var doc struct{ Items []denialRow }
	decode(t, command[0], d.isthmus(t, cluster, append(command, "-n", "shop", "--window", "10m", "-o", "json")...), &doc)
	return doc.Items
}

// reportsDenial calls until stat and edges in each viewer name the cause, as "CLIENT_CLUSTER REASON POLICY".
func (d *demo) reportsDenial(t *testing.T, call func(), service, want string, viewers ...string) {
	t.Helper()
	eventually(t, time.Minute, func() string {
		call()
		for _, viewer := range viewers {
			for _, command := range [][]string{{"stat", "service", service}, {"edges", service}} {
				var got []string
				for _, row := range d.denialRows(t, viewer, command...) {
					for _, c := range row.Denials {
						if c.Source.Cluster == "" || strings.HasSuffix(c.Source.Principal, "/sa/caller") {
							got = append(got, strings.TrimSpace(c.Source.Cluster+" "+c.Reason+" "+c.Policy))
						}
					}
				}
				if !slices.Contains(got, want) {
					return fmt.Sprintf("%s in %s has the denials %q, want %q", command[0], viewer, got, want)
				}
			}
		}
		return ""
	})
}

func TestHealthReportsDenialsAndCauses(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "2")
	calls := func(from, to string, args ...string) func() {
		return func() { d.call(t, from, to, append(args, "--count", "5")...) }
	}
	policy := func(kind, name, app, spec string) {
		d.apply(t, "west", security(kind, "shop", name, "{selector: {matchLabels: {app: "+app+"}}, "+spec+"}"))
	}
	const nobody = "rules: [{from: [{source: {principals: [cluster.local/ns/shop/sa/misspelt]}}]}]"
	policy("AuthorizationPolicy", "closed", "reviews", "action: DENY, rules: [{to: [{operation: {paths: [/closed]}}]}]")
	const keys = `{"keys":[{"kty":"OKP","crv":"Ed25519","x":"Y3Bwc9xTQ4dJvjH_1mngfc2UH8awNnSGUQJ4lbCovTM"}]}`
	policy("RequestAuthentication", "tokens", "reviews", "jwtRules: [{issuer: shop, jwks: '"+keys+"'}]")
	policy("AuthorizationPolicy", "inventory", "inventory", nobody)
	policy("AuthorizationPolicy", "ledger", "ledger", nobody)
	d.apply(t, "west", "apiVersion: isthmus.dev/v1alpha1\nkind: RateLimit\nmetadata: {name: payroll, namespace: shop}\n"+
		"spec: {selector: {matchLabels: {app: payroll}}, limits: [{requests: 1, unit: MINUTE}]}\n")

	d.reportsDenial(t, calls("east", "reviews"+domain+"/closed"), "reviews", "east authorization shop/closed", "west", "east")
	d.reportsDenial(t, calls("east", "reviews"+domain, "--header", "authorization=Bearer x"),
		"reviews", "east jwt shop/tokens", "west", "east")
	d.reportsDenial(t, calls("east", "inventory"+domain, "--protocol", "grpc"),
		"inventory", "east authorization shop/inventory", "west", "east")
	d.reportsDenial(t, calls("east", "ledger"+domain, "--protocol", "tcp"), "ledger", "east authorization shop/ledger", "west", "east")
	d.reportsDenial(t, calls("west", "payroll.shop.svc.cluster.local"), "payroll", "west rate-limit shop/payroll", "west")
	d.reportsDenial(t, calls("west", podAddress(t, d, "west", "ratings-1")+":8080/"), "ratings", "plaintext", "west")
	t.Log("\n" + d.isthmus(t, "east", "stat", "service", "--window", "10m") + d.isthmus(t, "west", "edges", "--window", "10m"))

	t.Run("an application's 403 is no denial", func(t *testing.T) {
		if got := d.call(t, "east", "ratings.shop.svc.cluster.local/?status=403", "--count", "20"); got.ByCode["403"] != 20 {
			t.Fatal(got)
		}
		eventually(t, time.Minute, func() string {
			var doc struct {
				Items []struct{ Received, Denied int }
			}
			out := d.isthmus(t, "east", "edges", "ratings", "--in", "east", "--by-cluster", "--window", "10m", "-o", "json")
			if decode(t, "edges", out, &doc); len(doc.Items) != 1 || doc.Items[0].Received < 20 || doc.Items[0].Denied > 0 {
				return out
			}
			return ""
		})
	})
	t.Run("a cut cluster gives one warning", func(t *testing.T) { cutGivesOneWarning(t, d) })
}

func cutGivesOneWarning(t *testing.T, d *demo) {
	d.fault(t, "cut", "west")
	eventually(t, 2*time.Minute, func() string {
		d.call(t, "east", "reviews"+domain, "--count", "10", "--concurrency", "10")
		var doc struct {
			Checks []struct{ ID, Status, CausedBy string }
		}
		out := d.try(t, "east", "", "check", "-o", "json").stdout
		decode(t, "check", out, &doc)
		var causes, effects []string
		for _, c := range doc.Checks {
			if c.CausedBy == "peers" && c.Status == "warn" {
				effects = append(effects, c.ID)
			} else if c.Status != "ok" {
				causes = append(causes, c.ID)
			}
		}
		slices.Sort(effects)
		if !slices.Equal(causes, []string{"peers"}) || !slices.Equal(effects, []string{"calls", "freshness", "streams"}) {
			return fmt.Sprintf("causes %v and effects %v in\n%s", causes, effects, d.try(t, "east", "", "check").stdout)
		}
		return ""
	})
	out := d.try(t, "east", "", "check").stdout
	if t.Log("\n" + out); strings.Count(out, "warn ") != 1 || !strings.Contains(out, "effect: no stream from") {
		t.Error("want one warning, with its effects")
	}
}
