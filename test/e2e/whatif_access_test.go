//go:build long

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// accessForecast is the part of whatif's document about denied clients.
type accessForecast struct {
	DryRuns []string
	Denials []struct {
		Cluster, Client, Destination, Extent string
		Addresses                            []string
	}
	Notes []struct{ Cluster, Code string }
}

// whatIfFile previews a file from a cluster.
func (d *demo) whatIfFile(t *testing.T, cluster, file string) accessForecast {
	t.Helper()
	r := d.try(t, cluster, file, "whatif", "--if", "file:-", "-o", "json")
	if r.code != 0 {
		t.Fatalf("whatif in %s: %+v", cluster, r)
	}
	var doc struct{ Access accessForecast }
	decode(t, "whatif", r.stdout, &doc)
	return doc.Access
}

// probe is a client that calls one destination. row is how whatif from east would list it.
type probe struct {
	row, from, to string
	args          []string
}

// comparePrediction has the probes call, previews a file in east, applies it in some clusters, and expects exactly the predicted
// probes to fail. want is how many that is.
func (d *demo) comparePrediction(t *testing.T, file string, clusters []string, want int, probes ...probe) {
	t.Helper()
	failing := func() (rows []string) {
		for _, p := range probes {
			got := d.call(t, p.from, p.to, append([]string{"--count", "4"}, p.args...)...)
			if got.Failed > 0 || got.ByCode["403"] > 0 {
				rows = append(rows, p.row)
			}
		}
		slices.Sort(rows)
		return rows
	}
	eventually(t, time.Minute, func() string { return strings.Join(failing(), "\n") })
	var predicted []string
	eventually(t, time.Minute, func() string { // until the sidecars have reported
		predicted = nil
		for _, denial := range d.whatIfFile(t, "east", file).Denials {
			client := strings.Replace(denial.Client, "."+d.doc.Federation+"/ns/shop/sa", "", 1)
			row := denial.Cluster + ": " + client
			if strings.HasPrefix(client, "shop/") { // outbound traffic
				row += " to " + denial.Destination
			}
			if denial.Extent == "all" && slices.ContainsFunc(probes, func(p probe) bool { return p.row == row }) {
				predicted = append(predicted, row)
			}
		}
		slices.Sort(predicted)
		if len(predicted) != want {
			return fmt.Sprintf("predicted %q, want %d", predicted, want)
		}
		return ""
	})
	t.Log("\n" + d.try(t, "east", file, "whatif", "--if", "file:-").stdout)
	for _, cluster := range clusters {
		d.apply(t, cluster, strings.Replace(file, `annotations: {istio.io/dry-run: "true"}, `, "", 1))
	}
	eventually(t, time.Minute, func() string {
		if got := failing(); !slices.Equal(got, predicted) {
			return fmt.Sprintf("%q fail, but whatif predicted %q", got, predicted)
		}
		return ""
	})
}

// TestWhatIfPredictsDeniedClients compares whatif's lists with the clients that fail once the file is applied.
func TestWhatIfPredictsDeniedClients(t *testing.T) {
	t.Parallel()
	d := up(t)
	all := []string{"east", "west", "north"}
	as := func(server, from, account, to string, args ...string) probe {
		return probe{server + ": " + from + "/" + account, from, to, append(args, "--as", account)}
	}

	t.Run("restart", func(t *testing.T) { suggestAfterRestart(t, d) })

	t.Run("ALLOW as a dry run", func(t *testing.T) {
		file := `{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy,
  metadata: {annotations: {istio.io/dry-run: "true"}, name: least, namespace: shop},
  spec: {selector: {matchLabels: {app: ratings}}, rules: [{from: [{source: {principals: [cluster.local/ns/shop/sa/caller]}}]}]}}`
		d.apply(t, "east", file)
		eventually(t, time.Minute, func() string {
			r := d.try(t, "east", "", "authz", "check", "--from", "shop/batch", "--to", "ratings.shop:8080")
			if r.code != 0 || !strings.Contains(r.stdout, ": allowed\n") || !strings.Contains(r.stdout, "dry run: would be denied") {
				return fmt.Sprintf("%+v", r)
			}
			return ""
		})
		hidden := struct{ Cluster, Code string }{"east", "hidden"}
		if got := d.whatIfFile(t, "west", file); len(got.DryRuns) != 1 || !slices.Contains(got.Notes, hidden) {
			t.Errorf("west has no ObserverGrant, but got %+v", got)
		}
		var probes []probe
		for _, cluster := range all { // each is served in its own cluster
			probes = append(probes, as(cluster, cluster, "caller", "ratings"+domain), as(cluster, cluster, "batch", "ratings"+domain))
		}
		d.comparePrediction(t, file, all, 3, probes...)
	})

	t.Run("DENY on a TCP service of another cluster", func(t *testing.T) {
		file := security("AuthorizationPolicy", "shop", "no-batch",
			"{selector: {matchLabels: {app: ledger}}, action: DENY, rules: [{from: [{source: {serviceAccounts: [shop/batch]}}]}]}")
		var probes []probe
		for _, from := range []string{"east", "west"} {
			for _, account := range []string{"caller", "batch"} {
				probes = append(probes, as("west", from, account, "ledger"+domain+":7000", "--protocol", "tcp"))
			}
		}
		d.comparePrediction(t, file, []string{"west"}, 2, probes...)
	})

	t.Run("STRICT", func(t *testing.T) {
		d.apply(t, "west", security("PeerAuthentication", "shop", "mode", "{mtls: {mode: PERMISSIVE}}"))
		d.comparePrediction(t, security("PeerAuthentication", "shop", "mode", "{mtls: {mode: STRICT}}"), []string{"west"}, 1,
			probe{row: "west: plaintext", from: "west", to: podAddress(t, d, "west", "payroll-1") + ":8080/"},
			as("west", "west", "caller", "payroll.shop.svc.cluster.local"))
	})

	t.Run("REGISTRY_ONLY", func(t *testing.T) {
		const file = "{apiVersion: networking.istio.io/v1, kind: Sidecar, metadata: {name: closed, namespace: shop}," +
			" spec: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}, egress: [{hosts: [./ratings" + domain + "]}]}}"
		d.apply(t, "east", security("PeerAuthentication", "shop", "mode", "{mtls: {mode: PERMISSIVE}}"))
		d.isthmus(t, "east", "delete", "AuthorizationPolicy", "least", "-n", "shop")
		pod := podAddress(t, d, "east", "ratings-1") + ":8080"
		eventually(t, time.Minute, func() string {
			d.call(t, "east", pod+"/", "--count", "4")
			got := d.whatIfFile(t, "east", file)
			for _, denial := range got.Denials {
				if slices.Contains(denial.Addresses, pod) {
					return ""
				}
			}
			return fmt.Sprintf("want %s in %+v", pod, got)
		})
		d.comparePrediction(t, file, []string{"east"}, 2,
			probe{row: "east: shop/caller-v1 to passthrough", from: "east", to: pod + "/"},
			probe{row: "east: shop/caller-v1 to reviews" + domain, from: "east", to: "reviews" + domain},
			probe{row: "east: shop/caller-v1 to ratings" + domain, from: "east", to: "ratings" + domain})
	})
}

// suggestAfterRestart checks that a client which called only before the control plane restarted is still in the suggestion.
func suggestAfterRestart(t *testing.T, d *demo) {
	nightly := []string{"east." + d.doc.Federation + "/ns/shop/sa/nightly"}
	d.awaitCode(t, "east", "ratings"+domain, "nightly", "200")
	d.awaitSuggestion(t, "east", "ratings", nightly, "")
	d.fault(t, "kill", "east/controlplane")
	d.fault(t, "restore", "east/controlplane")
	eventually(t, time.Minute, func() string {
		r := d.try(t, "east", "", "authz", "suggest", "ratings", "-n", "shop")
		if r.code == 0 && slices.Contains(suggestedPrincipals(t, r.stdout), nightly[0]) {
			return ""
		}
		if r.code == 0 && !strings.Contains(r.stderr, "may be missing") {
			t.Fatalf("the suggestion omits the client without a warning: %+v", r)
		}
		return fmt.Sprintf("%+v", r)
	})
}
