package growth

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// row is a figure of the set-up, a page, or commands with semicolons between them that leave the mesh as it was.
// The default namespace is shop. A command that starts with "-" may fail.
type row struct {
	name string
	// readsAll is set if the row's input is the whole mesh. Otherwise it is only the application.
	readsAll bool
}

func rowsOf(readsAll bool, lines string) (out []row) {
	for line := range strings.Lines(strings.TrimSpace(lines)) {
		out = append(out, row{strings.TrimSpace(line), readsAll})
	}
	return out
}

// Each Service's listener is in every sidecar, and so is a Sidecar's effect on any Service, so forecasts for these read the whole mesh.
var rows = slices.Concat(rowsOf(true, `
	storing all objects
	control plane start
	control plane MiB
	analyze all.yaml
	-migrate -f all.yaml
	inject deployments.yaml
	uninject deployments.yaml
	apply -f all.yaml
	analyze
	-check
	bug-report --file -
	cluster backup --out - --passphrase-file passphrase
	cluster list
	diff
	events -A
	get workloadentry -A -o yaml
	ratelimit config
	route list -A
	service list -A
	stat service -A
	whatif --if workload:shop/reviews=gone
	whatif --if file:policy.yaml
	GET changes
	GET events
	GET findings
	GET gateways
	GET graph
	GET ingress
	GET losses
	GET map
	GET matrix
	GET problems
	GET routes
	GET search?q=reviews
	GET services
	GET whatif?if=workload:shop/reviews=gone
	GET workloads
	apply -f service.yaml; delete -f service.yaml
	apply -f entry.yaml; delete -f entry.yaml
	apply -f scope.yaml; delete -f scope.yaml
`), rowsOf(false, `
	sidecar start
	sidecar MiB
	gateway start
	gateway MiB
	analyze route.yaml
	authz check --from shop/web --to web:8080/
	authz suggest web
	cluster status
	edges reviews
	explain route --from web --to catalog:8000/
	explain route --from web --to reviews:8000/ --if workload:shop/reviews=gone
	explain service reviews
	get virtualservice reviews
	machine list
	observe query istio_requests_total
	proxy config all web-1.shop
	proxy status
	route diff -f route.yaml
	route get reviews
	route history reviews
	secret list -A
	trace list
	trust status
	GET access/shop/web
	GET charts?namespace=shop&name=reviews
	GET draft/shop/reviews?w=v1=90,v2=10
	GET explain?from=web.shop&host=catalog.shop&port=8000
	GET federation
	GET members
	GET metrics
	GET object/shop/VirtualService:reviews
	GET proxies
	GET query?expression=istio_requests_total
	GET route/shop/reviews
	GET service/shop/reviews
	GET servicechanges/shop/reviews
	GET shares/shop/reviews
	GET status
	GET target
	GET traces
	GET trust
	GET workload/shop/web-1
	apply -f pod.yaml; delete -f pod.yaml
	apply -f route.yaml; delete -f route.yaml
	apply -f policy.yaml; delete -f policy.yaml
	apply -f host.yaml; delete -f host.yaml
	route set-weight reviews v1=90,v2=10; route undo reviews
	secret create tls extra --cert tls.crt --key tls.key; secret delete extra
	service export reviews; -service drain reviews -y; service undrain reviews; service unexport reviews
`), rowsOf(true, `
	cluster drain -y; cluster undrain
	delete -f tenth.yaml; apply -f tenth.yaml
`))

// unmeasured are the other commands and pages, by reason. A group stands for those of its commands that no row has.
var unmeasured = map[string]string{
	"it reads nothing of a mesh":                   "completion, log, pprof, proxy log, version, workload",
	"it needs Kubernetes; see make bench-cost":     "install, uninstall, upgrade",
	"it runs a whole mesh":                         "demo",
	"it only shows what other rows measure":        "dashboard, observe grafana, observe kiali, observe prometheus, observe serve, top",
	"it prints a part of proxy config all":         "proxy config",
	"it reads only the requests that it asks for":  "tap, trace get, GET trace",
	"it concerns only credentials and their users": "admin, machine, observe credential, spiffe",
	"it concerns only members and certificates; see make figures-trust": "trust, cluster block, cluster confirm, " +
		"cluster evict, cluster grant, cluster init, cluster join, cluster leave, cluster set-gateway, cluster token, cluster unblock, " +
		"cluster ungrant",
	"it replaces the state, as storing all objects does": "cluster restore",
}

func TestEveryCommandAndPageHasRowOrReason(t *testing.T) {
	all := map[string]bool{}
	for _, source := range []struct{ file, prefix, pattern string }{
		{"docs/reference/cli.md", "", "(?m)^(?:#+ |- `)isthmus ([a-z][a-z -]*[a-z])"}, // generated from the command tree
		{"dashboard/access.go", "GET ", `(?m)^\t"(\w+)": `},                           // a test there checks that it has every page
	} {
		text, err := os.ReadFile(filepath.Join(root, source.file))
		check(t, err)
		found := regexp.MustCompile(source.pattern).FindAllStringSubmatch(string(text), -1)
		if len(found) < 30 {
			t.Fatalf("found only %d names in %s", len(found), source.file)
		}
		for _, match := range found {
			all[source.prefix+match[1]] = true
		}
	}
	for name := range all {
		measured := regexp.MustCompile(`(^|; )-?` + name + `\b`)
		covered := slices.ContainsFunc(rows, func(r row) bool { return measured.MatchString(r.name) })
		for _, list := range unmeasured {
			for other := range strings.SplitSeq(list, ", ") {
				covered = covered || strings.HasPrefix(name+" ", other+" ")
			}
		}
		if !covered {
			t.Errorf("%q is neither in rows nor in unmeasured", name)
		}
	}
}
