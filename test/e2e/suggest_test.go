//go:build long

package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"
)

// TestSuggestedPolicyAdmitsObservedClients enforces suggested policies for HTTP and TCP, with clients from several clusters.
func TestSuggestedPolicyAdmitsObservedClients(t *testing.T) {
	t.Parallel()
	d := up(t)
	principal := func(cluster, account string) string {
		return cluster + "." + d.doc.Federation + "/ns/shop/sa/" + account
	}
	clusters := []string{"east", "west", "north"}

	t.Run("HTTP", func(t *testing.T) {
		const ratings = "ratings" + domain
		deny := "{selector: {matchLabels: {app: ratings}}, action: DENY, rules: [{from: [{source: {serviceAccounts: [shop/thief]}}]}]}"
		d.apply(t, "east", security("AuthorizationPolicy", "shop", "thief", deny))
		d.awaitCode(t, "east", ratings, "thief", "403") // it may have been served before the policy arrived
		var want []string
		for _, cluster := range clusters { // each is served in its own cluster
			d.awaitCode(t, cluster, ratings, "caller", "200")
			want = append(want, principal(cluster, "caller"))
		}
		policy := d.awaitSuggestion(t, "east", "ratings", want, principal("east", "thief"))
		if slices.Contains(suggestedPrincipals(t, policy), principal("east", "thief")) {
			t.Fatalf("the policy allows a denied client:\n%s", policy)
		}
		if hidden := d.isthmus(t, "west", "policy", "suggest", "ratings", "-n", "shop"); !strings.Contains(hidden, "These clusters hide") ||
			strings.Contains(hidden, principal("east", "caller")) {
			t.Errorf("west has no ObserverGrant, but got:\n%s", hidden)
		}

		d.apply(t, "east", policy)
		d.isthmus(t, "east", "delete", "AuthorizationPolicy", "thief", "-n", "shop")
		d.awaitCode(t, "east", ratings, "thief", "200") // the dry run has arrived, and denies nothing

		d.apply(t, "east", enforced(t, policy))
		d.awaitCode(t, "east", ratings, "newcomer", "403")
		d.awaitCode(t, "east", ratings, "caller", "200")
		d.fault(t, "kill", "north/apps")
		eventually(t, time.Minute, func() string { // north's client fails over to east, which has never served it
			if got := d.call(t, "north", ratings, "--count", "8"); got.ByCode["200"] != 8 || got.ByCluster["east"] != 8 {
				return got.String()
			}
			return ""
		})
		d.awaitCode(t, "north", ratings, "newcomer", "403")
	})

	t.Run("plaintext", func(t *testing.T) { suggestWithPlaintext(t, d, principal("west", "caller")) })

	t.Run("TCP", func(t *testing.T) {
		const ledger = "ledger" + domain + ":7000"
		connect := func(cluster, account string, wantFailed int) {
			t.Helper()
			eventually(t, time.Minute, func() string {
				if got := d.call(t, cluster, ledger, "--protocol", "tcp", "--count", "8", "--as", account); got.Failed != wantFailed {
					return cluster + "/" + account + ": " + got.String()
				}
				return ""
			})
		}
		connect("east", "caller", 0)
		connect("west", "caller", 0)
		policy := d.awaitSuggestion(t, "west", "ledger", []string{principal("east", "caller"), principal("west", "caller")}, "")
		d.apply(t, "west", enforced(t, policy))
		connect("east", "newcomer", 8)
		connect("east", "caller", 0)
		connect("west", "caller", 0)
		if again := d.isthmus(t, "west", "policy", "suggest", "ledger", "-n", "shop"); !strings.Contains(again, "name: ledger-clients-2") ||
			slices.Contains(suggestedPrincipals(t, again), principal("east", "newcomer")) {
			t.Errorf("the next suggestion replaces the enforced policy, or allows a denied client:\n%s", again)
		}
		if got := d.try(t, "east", "", "policy", "suggest", "ledger", "-n", "shop"); got.code != 1 || !strings.Contains(got.stderr, "west") {
			t.Errorf("east does not run the service, but got %+v", got)
		}
	})
}

// suggestWithPlaintext checks that a plaintext client is announced and then denied, while clients with a sidecar keep working.
func suggestWithPlaintext(t *testing.T, d *demo, principal string) {
	const payroll = "payroll.shop.svc.cluster.local"
	d.apply(t, "west", security("PeerAuthentication", "shop", "both", "{mtls: {mode: PERMISSIVE}}"))
	pod := podAddress(t, d, "west", "payroll-1") + ":8080/"
	d.awaitCode(t, "west", pod, "caller", "200")
	d.awaitCode(t, "west", payroll, "caller", "200")
	d.apply(t, "west", enforced(t, d.awaitSuggestion(t, "west", "payroll", []string{principal}, "Plaintext clients have no identity")))
	d.awaitCode(t, "west", pod, "caller", "403")
	d.awaitCode(t, "west", payroll, "caller", "200")
}

// awaitCode waits until several requests in a row get one status.
func (d *demo) awaitCode(t *testing.T, cluster, host, account, code string) {
	t.Helper()
	eventually(t, time.Minute, func() string {
		if got := d.call(t, cluster, host, "--count", "8", "--as", account); got.ByCode[code] != 8 {
			return cluster + "/" + account + ": " + got.String()
		}
		return ""
	})
}

// awaitSuggestion waits for a policy that allows the principals and mentions a text.
func (d *demo) awaitSuggestion(t *testing.T, cluster, service string, principals []string, text string) (policy string) {
	t.Helper()
	eventually(t, time.Minute, func() string {
		policy = d.isthmus(t, cluster, "policy", "suggest", service, "-n", "shop")
		got := suggestedPrincipals(t, policy)
		if slices.ContainsFunc(principals, func(p string) bool { return !slices.Contains(got, p) }) || !strings.Contains(policy, text) {
			return policy
		}
		return ""
	})
	t.Log(policy)
	return policy
}

func suggestedPrincipals(t *testing.T, policy string) (out []string) {
	t.Helper()
	var parsed struct {
		Spec struct {
			Rules []struct {
				From []struct{ Source struct{ Principals []string } }
			}
		}
	}
	if err := yaml.Unmarshal([]byte(policy), &parsed); err != nil {
		t.Fatalf("%v:\n%s", err, policy)
	}
	for _, r := range parsed.Spec.Rules {
		for _, from := range r.From {
			out = append(out, from.Source.Principals...)
		}
	}
	return out
}

func enforced(t *testing.T, policy string) string {
	t.Helper()
	before, after, found := strings.Cut(policy, "    istio.io/dry-run: \"true\"\n")
	if !found {
		t.Fatalf("the policy is no dry run:\n%s", policy)
	}
	return before + after
}
