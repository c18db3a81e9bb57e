//go:build long

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/demo/topology"
)

const ratingsPolicy = `
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: ratings, namespace: shop}
spec:
  selector: {matchLabels: {app: ratings}}
  rules: [{from: [{source: {principals: [demo.isthmus.internal/ns/shop/sa/caller]}}]}]
`

const globalRatings = `
apiVersion: v1
kind: Service
metadata: {name: ratings, namespace: shop, annotations: {isthmus.dev/global: "true"}}
spec: {selector: {app: ratings}, ports: [{name: http, port: 8080}]}
`

func TestServiceDrain(t *testing.T) {
	d := up(t, "--clusters", "2")
	t.Run("the health path of the ingress", func(t *testing.T) { probeDrainedIngress(t, d) })
	t.Run("the last exporter", func(t *testing.T) { drainLastExporter(t, d) })
	t.Run("a move under load", func(t *testing.T) { moveRatings(t, d) })
}

// awaitOutput repeats a command until it has an exit code and prints a text.
func awaitOutput(t *testing.T, d *demo, cluster, command string, code int, text string) {
	t.Helper()
	eventually(t, time.Minute, func() string {
		if r := d.try(t, cluster, "", strings.Fields(command)...); r.code != code || !strings.Contains(r.stdout+r.stderr, text) {
			return fmt.Sprintf("%s in %s: exit %d, want %d and %q\n%s%s", command, cluster, r.code, code, text, r.stdout, r.stderr)
		}
		return ""
	})
}

func drainLastExporter(t *testing.T, d *demo) {
	awaitServedBy(t, d, "east", "reviews", "west")
	defer loadFromEast(t, d, "reviews", "--method", "POST")()
	awaitOutput(t, d, "west", "service drain reviews -n shop --yes", 1, "was not drained: no other cluster")
	d.apply(t, "west", "apiVersion: multicluster.x-k8s.io/v1beta1\nkind: ServiceExport\n"+
		`metadata: {name: reviews, namespace: shop, annotations: {isthmus.dev/drain: "true"}}`)
	awaitOutput(t, d, "east", "service list -n shop", 0, "(drained)")
	awaitOutput(t, d, "west", "service drain reviews -n shop", 1, "must stay in cluster west")
	d.isthmus(t, "west", "service", "undrain", "reviews", "-n", "shop")
}

// moveRatings moves ratings from east to west while east's clients call both of its names.
func moveRatings(t *testing.T, d *demo) {
	const drain, gap = "service drain ratings -n shop --yes", "restricted in east by AuthorizationPolicy shop/ratings but not in west"
	const short = "ratings.shop.svc.cluster.local"
	servedBy := func(cluster string) {
		t.Helper()
		for _, host := range []string{short, "ratings" + domain} {
			if got := d.call(t, "east", host, "--count", "20"); got.ByCluster[cluster] != 20 {
				t.Errorf("%s is not served by %s: %v", host, cluster, got)
			}
			if got := d.call(t, "east", host, "--count", "5", "--as", "storefront"); got.ByCode["403"] != 5 {
				t.Errorf("%s does not deny storefront: %v", host, got)
			}
		}
	}
	awaitServedBy(t, d, "east", "ratings", "east")
	defer loadFromEast(t, d, "ratings", "--method", "POST")()
	defer loadFromEast(t, d, "ratings", "--method", "POST", "--to", short)()

	d.apply(t, "east", ratingsPolicy)
	awaitOutput(t, d, "west", "check", 0, gap)
	awaitOutput(t, d, "east", "get serviceexport ratings -n shop -o json", 0, "PoliciesDiffer")
	awaitOutput(t, d, "east", drain, 1, "was not drained: shop/ratings is "+gap)
	d.apply(t, "west", ratingsPolicy)
	awaitOutput(t, d, "east", drain, 1, short+" from east stays: the cluster.local name is not global")
	d.apply(t, "east", globalRatings)
	awaitOutput(t, d, "east", drain, 0, "keep the Service")
	servedBy("west")

	d.isthmus(t, "east", "service", "undrain", "ratings", "-n", "shop")
	awaitServedBy(t, d, "east", "ratings", "east")
	awaitOutput(t, d, "east", drain, 0, "you can delete its pods in east")
	for _, pod := range []string{"ratings-1", "ratings-2"} {
		d.fault(t, "kill", "east/"+pod+"/app")
	}
	d.isthmus(t, "east", "service", "unexport", "ratings", "-n", "shop")
	servedBy("west")
}

func probeDrainedIngress(t *testing.T, d *demo) {
	const probe = "import http.client, sys\n" +
		"for path in 'ready', 'traffic':\n" +
		"  c = http.client.HTTPConnection(sys.argv[1], timeout=10)\n" +
		"  try: c.request('GET', '/healthz/' + path); print(c.getresponse().status)\n" +
		"  except OSError: print('down')"
	address := topology.Component{Kind: topology.KindIngress}.Metrics()
	await := func(want string) {
		t.Helper()
		eventually(t, time.Minute, func() string {
			out := d.inPod(t, "east", "storefront-1", os.DevNull, filepath.Join(t.TempDir(), "out"), "python3", "-c", probe, address)
			if got := strings.Join(strings.Fields(out), " "); got != want {
				return fmt.Sprintf("ready and traffic respond with %s, want %s", got, want)
			}
			return ""
		})
	}
	restartWithoutControlPlane := func(want string) {
		t.Helper()
		d.fault(t, "kill", "east/controlplane")
		await(want)
		d.fault(t, "kill", "east/ingress")
		await("down down")
		d.fault(t, "restore", "east/ingress")
		await(want)
		d.fault(t, "restore", "east/controlplane")
	}
	await("200 200")
	restartWithoutControlPlane("200 200")
	d.isthmus(t, "east", "cluster", "drain", "--yes")
	await("200 503")
	restartWithoutControlPlane("200 503")
	d.isthmus(t, "east", "cluster", "undrain")
	await("200 200")
}

func TestServiceDrainFailsBesideAnOldImporter(t *testing.T) { // until: 10
	d := upWithNorthFrom(t, buildRelease(t, previousRelease(t))).demo
	d.isthmus(t, "north", "service", "unexport", "ratings", "-n", "shop")
	awaitServedBy(t, d, "north", "ratings", "east")
	awaitOutput(t, d, "east", "service drain ratings -n shop --yes", 1, "from north stays: the clients' cluster runs 0.8.0")
	awaitServedBy(t, d, "east", "ratings", "west")
	if got := d.call(t, "north", "ratings"+domain, "--count", "20"); got.ByCluster["east"] != 20 {
		t.Errorf("north's clients have not stayed in east: %v", got)
	}
}
