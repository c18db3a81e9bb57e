//go:build long

package e2e

import (
	"fmt"
	"math"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// callCount is what clients counted, or what a table says. Its fields have the names that all JSON documents use.
type callCount struct{ Requests, Errors, Denied, WouldDeny int }

func (c callCount) success() float64 {
	return float64(c.Requests-c.Errors-c.Denied) / float64(c.Requests)
}

// callCounts are keyed by "FROM SERVICE TO", or by some of these words.
type callCounts map[string]callCount

func (all callCounts) add(c callCount, key ...string) {
	if k := strings.Join(key, " "); c != (callCount{}) {
		sum := all[k]
		all[k] = callCount{sum.Requests + c.Requests, sum.Errors + c.Errors, sum.Denied + c.Denied, sum.WouldDeny + c.WouldDeny}
	}
}

// The words of a key.
const (
	wordFrom = iota
	wordService
	wordTo
)

// by keeps some words of the keys, and adds up the rest.
func (all callCounts) by(words ...int) callCounts {
	out := callCounts{}
	for key, c := range all {
		var kept []string
		for _, i := range words {
			kept = append(kept, strings.Fields(key)[i])
		}
		out.add(c, kept...)
	}
	return out
}

// only keeps the counts that a table has columns for.
func (all callCounts) only(fields ...string) callCounts {
	out := callCounts{}
	for key, c := range all {
		for name, n := range map[string]*int{"Requests": &c.Requests, "Errors": &c.Errors, "Denied": &c.Denied, "WouldDeny": &c.WouldDeny} {
			if !slices.Contains(fields, name) {
				*n = 0
			}
		}
		out.add(c, key)
	}
	return out
}

// countedServices are those that the test calls. door is east's ratings under a name that only east exports.
var countedServices = []string{"reviews", "door", "ratings", "inventory", "ledger"}

// TestEveryTableMatchesTheClients sends served, failed and denied calls within and between three clusters. It compares east's CLI,
// JSON and pages with what the clients counted. After more calls, it does the same for the earlier time.
// It saves screenshots in the directory ISTHMUS_PICTURES, if that is set.
func TestEveryTableMatchesTheClients(t *testing.T) {
	d := up(t)
	const bearer = "a-token-for-this-test"
	b := &countBooks{d: d, api: d.serveDashboard(t, "east", bearer) + "/api/isthmus/v1/", bearer: bearer, want: callCounts{}}
	b.applyPolicies(t)
	for deadline := time.Now().Add(2 * time.Minute); d.isthmus(t, "east", "edges", "-o", "name") != ""; time.Sleep(time.Second) {
		if time.Now().After(deadline) {
			t.Fatal("the demo's own first calls have not left the window")
		}
	}
	b.sendMixedTraffic(t)
	// Less than the window, so that a failure shows the difference that remained.
	eventually(t, 40*time.Second, func() string { return strings.Join(b.differences(t), "\n") })
	matched := time.Now()
	t.Log("\n" + d.isthmus(t, "east", "stat", "service", "reviews", "-n", "shop", "--why") + d.isthmus(t, "east", "edges"))
	b.compareOthers(t)
	b.compareTables(t)

	then := matched.Add(time.Since(matched) / 2)
	d.call(t, "east", "ratings.shop.svc.cluster.local/?status=500", "--count", "100")
	eventually(t, deadline, func() string {
		if len(b.differences(t)) == 0 {
			return "the later calls are not counted yet"
		}
		return ""
	})
	b.at = then.UTC().Format(time.RFC3339)
	for _, difference := range b.differences(t) {
		t.Errorf("at %s: %s", b.at, difference)
	}
	b.compareTables(t)
}

// countBooks compares what east shows at a time with what clients counted.
type countBooks struct {
	d           *demo
	api, bearer string
	at          string // empty: now
	want        callCounts
	wrong       []string
}

func (b *countBooks) applyPolicies(t *testing.T) {
	policy := func(cluster, name, app, spec string) {
		yaml := security("AuthorizationPolicy", "shop", name, "{selector: {matchLabels: {app: "+app+"}}, "+spec+"}")
		if strings.HasPrefix(name, "trial") {
			yaml = strings.Replace(yaml, "metadata: {", `metadata: {annotations: {istio.io/dry-run: "true"}, `, 1)
		}
		b.d.apply(t, cluster, yaml)
	}
	from := func(cluster, account string) string {
		return "rules: [{from: [{source: {principals: [" + cluster + ".demo.isthmus.internal/ns/shop/sa/" + account + "]}}]}]"
	}
	b.d.apply(t, "east", `
{apiVersion: v1, kind: Service, metadata: {name: door, namespace: shop},
  spec: {selector: {app: ratings}, ports: [{name: http, port: 8080}]}}
---
{apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport, metadata: {name: door, namespace: shop}}`)
	policy("north", "no-east", "reviews", "action: DENY, "+from("east", "caller"))
	policy("west", "no-batch", "reviews", "action: DENY, "+from("west", "batch"))
	policy("east", "no-west", "ratings", "action: DENY, "+from("west", "caller"))
	policy("east", "trial-admin", "ratings", "action: DENY, rules: [{to: [{operation: {paths: [/admin]}}]}]")
	policy("north", "trial-nobody", "inventory", from("north", "nobody"))
	policy("west", "trial-north", "ledger", "action: DENY, "+from("north", "caller"))
	for _, cluster := range []string{"east", "west", "north"} { // a probe would be counted
		eventually(t, deadline, func() string {
			services, proxies := b.d.isthmus(t, cluster, "service", "list"), b.d.isthmus(t, cluster, "proxy", "status", "-o", "json")
			if !strings.Contains(services, "door") || strings.Contains(strings.ReplaceAll(proxies, " ", ""), `"synced":false`) {
				return services + proxies
			}
			return ""
		})
	}
}

func (b *countBooks) sendMixedTraffic(t *testing.T) {
	for _, flow := range []struct {
		key, path string
		want      callCount
		args      []string
	}{
		{"west reviews west", "", callCount{15, 0, 15, 0}, []string{"--as", "batch"}},
		{"west reviews west", "", callCount{20, 0, 0, 0}, nil},
		{"east reviews north", "", callCount{40, 0, 40, 0}, nil},
		{"north reviews north", "", callCount{30, 0, 0, 0}, nil},
		{"north reviews north", "/?status=500", callCount{6, 6, 0, 0}, nil},
		{"north door east", ":8080", callCount{20, 0, 0, 0}, nil},
		{"north door east", ":8080/?status=500", callCount{5, 5, 0, 0}, nil},
		{"west door east", ":8080", callCount{10, 0, 10, 0}, nil},
		{"east ratings east", "", callCount{25, 0, 0, 0}, nil},
		{"east ratings east", "/admin", callCount{12, 0, 0, 12}, nil},
		{"east inventory north", "", callCount{10, 0, 0, 10}, nil},
		{"north ledger west", "", callCount{8, 0, 0, 8}, []string{"--no-reuse"}},
		{"east ledger west", "", callCount{5, 0, 0, 0}, []string{"--no-reuse"}},
	} {
		words := strings.Fields(flow.key)
		args := append(flow.args, "--count", strconv.Itoa(flow.want.Requests))
		got := b.d.call(t, words[wordFrom], words[wordService]+domain+flow.path, args...)
		counted := callCount{got.Requests, got.ByCode["500"], got.ByCode["403"], flow.want.WouldDeny}
		if counted != flow.want || got.Failed != counted.Errors {
			t.Errorf("%s%s: the client counted %s, want %+v", flow.key, flow.path, got, flow.want)
		}
		b.want.add(counted, flow.key)
	}
}

func (b *countBooks) compare(what string, want, got callCounts) {
	if diff := cmp.Diff(want, got); diff != "" {
		b.wrong = append(b.wrong, fmt.Sprintf("%s (-clients +shown):\n%s", what, diff))
	}
}

// countRow has the fields of all documents' rows.
type countRow struct {
	callCount
	Name, Cluster, From, To string
	SuccessRate             *float64
	Count                   int // of a denial
	At, Policy, Workload    string
}

// counts returns a row's counts, and checks its success rate.
func (b *countBooks) counts(what string, r countRow) callCount {
	if r.Requests > 0 && (r.SuccessRate == nil || math.Abs(*r.SuccessRate-r.success()) > 1e-9) {
		b.wrong = append(b.wrong, fmt.Sprintf("%s: %+v lacks the success rate %v", what, r, r.success()))
	}
	return r.callCount
}

func (b *countBooks) differences(t *testing.T) []string {
	b.wrong = nil
	b.compareCLI(t)
	b.compareLists(t)
	b.compareServices(t)
	return b.wrong
}

func (b *countBooks) compareCLI(t *testing.T) {
	cli := func(into any, args ...string) {
		if b.at != "" {
			args = append(args, "--at", b.at)
		}
		decode(t, args[0], b.d.isthmus(t, "east", append(args, "-o", "json")...), into)
	}
	for kind, want := range map[string]callCounts{"service": b.want.by(wordService, wordTo), "cluster": b.want.by(wordTo, wordTo)} {
		var doc struct{ Items []countRow }
		cli(&doc, "stat", kind)
		got := callCounts{}
		for _, r := range doc.Items {
			got.add(b.counts("stat "+kind, r), r.Name, r.Cluster)
		}
		b.compare("stat "+kind, want, got)
	}
	for _, flag := range []string{"--by-cluster=false", "--by-cluster", "--by-service"} {
		var doc struct {
			Items []struct {
				callCount
				Source, Destination struct{ Cluster, Service string }
			}
		}
		cli(&doc, "edges", flag)
		got := callCounts{}
		for _, e := range doc.Items {
			got.add(e.callCount, e.Source.Cluster, e.Destination.Service, e.Destination.Cluster)
		}
		b.compare("edges "+flag, b.want, got)
	}
}

func (b *countBooks) withTime(path string) string {
	if b.at == "" {
		return path
	}
	u, _ := url.Parse(path) // a constant
	query := u.Query()
	query.Set("at", b.at)
	return u.Path + "?" + query.Encode()
}

func (b *countBooks) get(t *testing.T, page string, into any) {
	code, body := getWithBearer(t, b.api+b.withTime(page), b.bearer)
	if code != 200 {
		t.Fatalf("%s: status %d: %s", page, code, body)
	}
	decode(t, page, body, into)
}

// compareLists compares the JSON of the pages that list all services or clusters.
func (b *countBooks) compareLists(t *testing.T) {
	var services struct{ Items []countRow }
	var clusters, graph struct{ Clusters, Roads []countRow }
	var matrix struct {
		Clusters []string
		Pairs    [][4]int
	}
	for page, into := range map[string]any{"services": &services, "map": &clusters, "graph": &graph, "matrix": &matrix} {
		b.get(t, page, into)
	}
	byName := func(what string, rows []countRow) callCounts {
		got := callCounts{}
		for _, r := range rows {
			got.add(b.counts(what, r), r.Name)
		}
		return got
	}
	b.compare("services", b.want.by(wordService), byName("services", services.Items))
	b.compare("the map's clusters", b.want.by(wordTo), byName("clusters", clusters.Clusters))
	pairs, edges, cells := callCounts{}, callCounts{}, callCounts{}
	for _, r := range clusters.Roads {
		pairs.add(r.callCount, r.From, r.To)
	}
	for _, r := range graph.Roads {
		from, to := strings.Split(r.From, "/"), strings.Split(r.To, "/")
		edges.add(r.callCount, from[0], to[2], to[0])
	}
	for _, p := range matrix.Pairs {
		cells.add(callCount{Requests: p[2]}, matrix.Clusters[p[0]], matrix.Clusters[p[1]])
	}
	b.compare("the map's edges", b.want.by(wordFrom, wordTo), pairs)
	b.compare("the graph's edges", b.want, edges)
	b.compare("the matrix", b.want.by(wordFrom, wordTo).only("Requests"), cells)
}

// compareServices compares the JSON of the services' pages.
func (b *countBooks) compareServices(t *testing.T) {
	places, callers, causes := callCounts{}, callCounts{}, callCounts{}
	for _, name := range countedServices {
		var doc struct{ Places, Callers, Denials, DryRunDenials []countRow }
		b.get(t, "service/shop/"+name, &doc)
		for _, r := range doc.Places {
			places.add(b.counts(name+"'s clusters", r), name, r.Cluster)
		}
		for _, r := range doc.Callers {
			callers.add(b.counts(name+"'s clients", r), r.Cluster, name, r.To)
			if r.Denied > 0 && r.Denied != r.Requests {
				b.wrong = append(b.wrong, fmt.Sprintf("%s: a client that is always denied has the row %+v", name, r))
			}
		}
		for _, r := range doc.Denials {
			if r.Workload != "" && strings.HasPrefix(r.Policy, "shop/no-") {
				causes.add(callCount{Denied: r.Count}, r.Cluster, name, r.At)
			}
		}
		for _, r := range doc.DryRunDenials {
			if strings.HasPrefix(r.Policy, "shop/trial-") {
				causes.add(callCount{WouldDeny: r.Count}, r.Cluster, name, r.At)
			}
		}
	}
	b.compare("the services' clusters", b.want.by(wordService, wordTo), places)
	b.compare("the services' clients", b.want, callers)
	b.compare("denials that name their client and policy", b.want.only("Denied", "WouldDeny"), causes)
}

// compareOthers compares the metrics, the traffic distribution and the Security page, which have only some of the counts.
func (b *countBooks) compareOthers(t *testing.T) {
	got := map[string]callCounts{"metrics": {}, "shares": {}, "access": {}}
	for metric, of := range map[string]func(int) callCount{
		"isthmus_denied_total":         func(n int) callCount { return callCount{Denied: n} },
		"isthmus_dry_run_denied_total": func(n int) callCount { return callCount{WouldDeny: n} },
	} {
		var doc struct {
			Items []struct {
				Labels map[string]string
				Values []struct{ Value float64 }
			}
		}
		decode(t, metric, b.d.isthmus(t, "east", "observe", "query", metric, "-o", "json"), &doc)
		for _, s := range doc.Items {
			l := s.Labels
			got["metrics"].add(of(int(s.Values[0].Value)), l["source_cluster"], l["destination_service_name"], l["destination_cluster"])
		}
	}
	want := map[string]callCounts{"metrics": b.want.only("Denied", "WouldDeny"), "shares": {}, "access": {}}
	for _, name := range countedServices {
		var shares struct{ Items []struct{ Calls int } }
		b.get(t, "shares/shop/"+name, &shares)
		for _, s := range shares.Items {
			got["shares"].add(callCount{Requests: s.Calls}, name)
		}
		want["shares"].add(b.want.by(wordFrom, wordService).only("Requests")["east "+name], name)
	}
	var access struct{ Clients []countRow }
	b.get(t, "access/shop/door", &access)
	for _, c := range access.Clients {
		got["access"].add(c.callCount, c.Cluster)
	}
	want["access"].add(b.want.only("Denied")["west door east"], "west")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-clients +shown):\n%s", diff)
	}
}

// shownRow is the cells of a table's row, by their column's title.
type shownRow map[string]string

func (r shownRow) number(column string) int {
	n, _ := strconv.Atoi(r[column]) // a missing count shows as a difference
	return n
}

// checkVerdict compares a row's success rate, denials and health with the calls that it stands for.
func (r shownRow) checkVerdict(t *testing.T, what string, c callCount) {
	if c.Requests == 0 {
		return
	}
	rate := strconv.FormatFloat(math.Floor(c.success()*10_000)/100, 'f', -1, 64) + "%"
	if shown := r["Success rate"]; r.number("Denied") != c.Denied || shown != rate && !strings.Contains(what, "ledger") {
		t.Errorf("%s shows %v, want %d denied and %s", what, r, c.Denied, rate)
	}
	if healthy := strings.Contains(r["Health"], "healthy"); healthy != (c.Errors+c.Denied == 0) {
		t.Errorf("%s is %q with %+v", what, r["Health"], c)
	}
}

// compareTables reads the pages in a browser.
func (b *countBooks) compareTables(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tables.json")
	paths := []string{"/services", "/map?as=clusters", "/map?as=services&all=1", "/map?as=matrix"}
	for _, name := range countedServices {
		paths = append(paths, "/service/shop/"+name)
	}
	for i := range paths {
		paths[i] = b.withTime(paths[i])
	}
	b.d.tour(t, append([]string{file}, paths...), "tables")
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var pages map[string]map[string][]shownRow
	decode(t, "tables", string(text), &pages)
	shown := map[string]callCounts{}
	add := func(table string, c callCount, key ...string) {
		if shown[table] == nil {
			shown[table] = callCounts{}
		}
		shown[table].add(c, key...)
	}
	cluster := func(text string) string {
		return strings.FieldsFunc(text, func(r rune) bool { return r < 'a' || r > 'z' })[0]
	}
	for _, r := range pages[paths[0]]["services"] {
		name := strings.TrimPrefix(r["Service"], "shop/")
		r.checkVerdict(t, "the service "+name, b.want.by(wordService)[name])
		add("services", callCount{Denied: r.number("Denied")}, name)
	}
	for _, r := range pages[paths[1]]["clusters"] {
		r.checkVerdict(t, "a cluster", b.want.by(wordTo)[cluster(r["Cluster"])])
		add("clusters", callCount{Denied: r.number("Denied")}, cluster(r["Cluster"]))
	}
	for _, r := range pages[paths[1]]["calls"] {
		add("pairs", callCount{Errors: r.number("Errors"), Denied: r.number("Denied")}, r["Source"], r["Destination"])
	}
	for _, r := range pages[paths[2]]["calls"] {
		service, to, _ := strings.Cut(strings.TrimPrefix(r["Destination"], "shop/"), " · ")
		add("graph", callCount{Errors: r.number("Errors"), Denied: r.number("Denied")}, service, to)
	}
	for _, r := range pages[paths[3]]["calls"] {
		add("matrix", callCount{Requests: r.number("Requests")}, r["Source"], r["Destination"])
	}
	for i, name := range countedServices {
		tables := pages[paths[4+i]]
		for _, r := range tables["clusters"] {
			r.checkVerdict(t, name+" in "+r["Cluster"], b.want.by(wordService, wordTo)[name+" "+r["Cluster"]])
			add("places", callCount{Denied: r.number("Denied")}, name, r["Cluster"])
		}
		for _, r := range tables["callers"] {
			add("callers", callCount{Denied: r.number("Denied")}, cluster(r["Source"]), name, cluster(r["Destination"]))
		}
		for _, r := range tables["failures"] {
			add("causes", callCount{Errors: r.number("Calls")}, name)
		}
		for _, r := range tables["denials"] {
			if strings.HasPrefix(r["Reason"], "dry run") {
				add("causes", callCount{WouldDeny: r.number("Calls")}, name)
			} else {
				add("causes", callCount{Denied: r.number("Calls")}, name)
			}
		}
	}
	if diff := cmp.Diff(map[string]callCounts{
		"services": b.want.by(wordService).only("Denied"), "clusters": b.want.by(wordTo).only("Denied"),
		"pairs": b.want.by(wordFrom, wordTo).only("Errors", "Denied"), "graph": b.want.by(wordService, wordTo).only("Errors", "Denied"),
		"matrix": b.want.by(wordFrom, wordTo).only("Requests"), "places": b.want.by(wordService, wordTo).only("Denied"),
		"callers": b.want.only("Denied"), "causes": b.want.by(wordService).only("Errors", "Denied", "WouldDeny"),
	}, shown); diff != "" {
		t.Errorf("the pages at %q (-clients +shown):\n%s", b.at, diff)
	}
}
