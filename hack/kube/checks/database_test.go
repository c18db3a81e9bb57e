//go:build named

package checks

import (
	"bufio"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const databaseImage = "isthmus.local/mongodb:1"

const unreadyMember = `
apiVersion: v1
kind: Service
metadata: {name: starting, namespace: shop}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: starting}, ports: [{name: tcp, port: 8080}]}
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: starting, namespace: shop}
---
apiVersion: v1
kind: Pod
metadata: {name: starting-0, namespace: shop, labels: {app: starting}}
spec:
  hostname: starting-0
  subdomain: starting
  readinessGates: [{conditionType: example.com/synchronized}]
  containers: [{name: echo, image: "isthmus.local/echo:1"}]
`

// TestDatabaseAcrossClusters runs the manual's page. At each step, it compares the reports with the writer's log and sockets.
func TestDatabaseAcrossClusters(t *testing.T) {
	east, west := clusters[0], clusters[1]
	command, _ := pageCommand(t, databasePage, "")
	command.Env = append(command.Env, "MONGO_IMAGE="+databaseImage, "PYMONGO_IMAGE="+databaseImage)
	installForDatabase(t, east, west)
	d := &database{t: t, east: east, dashboard: openDashboard(t, east, inRepository(t, ".cache/database"))}
	at := runWithCheckpoints(t, command)
	var held []string
	surviving := func() int {
		return len(slices.DeleteFunc(d.sessionsToWest(), func(s string) bool { return !slices.Contains(held, s) }))
	}
	at("steady", func() {
		d.step("1-steady", "west", "well")
		held = d.sessionsToWest()
		east.shell(t, "shop", "writer/writer", "curl -sS -m 5 starting-0.west.starting.shop.svc.clusterset.local:8080", `"pod"`)
		for _, c := range clusters[:2] {
			if list := c.isthmus(t, "", "service", "list", "-n", "shop"); !strings.Contains(list, "west 0/1") {
				t.Errorf("%s does not list the unready member as such:\n%s", c.Name, list)
			}
		}
		d.dashboard.screenshot(t, "/services", "1-steady-services", "starting")
		d.dashboard.screenshot(t, "/map", "1-steady-map", "writer")
		d.dashboard.screenshot(t, "/explain?from=writer.shop&host=mongo-0.west.mongo.shop.svc.clusterset.local", "1-steady-explain", "mongo-0")
	})
	at("rotated", func() {
		if d.step("2-rotated", "west", "well"); surviving() != len(held) {
			t.Errorf("the rotation closed sessions: before %v, after %v", held, d.sessionsToWest())
		}
	})
	at("restarted", func() {
		eventually(t, "the old gateway closes its sessions", func() error { return unless(surviving() == 0, "some of %v are open", held) })
		d.step("3-restarted", "west", "degraded")
	})
	at("cut", func() {
		west.fault(t, "link-cut")
		t.Cleanup(func() { west.fault(t, "link-heal") })
		d.step("4-cut", "east", "failing")
		d.dashboard.screenshot(t, "/map", "4-cut-map", "writer")
	})
	at("healed", func() {
		west.fault(t, "link-heal")
		d.step("5-healed", "west", "well")
	})
	at("finished", func() {})
}

// installForDatabase creates what the page requires, and a member of another Service that never becomes ready.
func installForDatabase(t *testing.T, east, west *cluster) {
	output(t, exec.Command(inRepository(t, "hack/databases.sh")))
	conda, image := inRepository(t, ".tools/databases"), makeImage(t, "tools")
	image.Name, image.Env = databaseImage, []string{"PATH=/opt/bin:/usr/bin:/bin"}
	if err := errors.Join(
		image.Files.AddFolder("opt/lib", conda+"/lib"),
		image.Files.AddFile("opt/bin/mongod", conda+"/bin/mongod", 0o755),
		image.Files.AddFile("opt/bin/python", conda+"/bin/python", 0o755),
	); err != nil {
		t.Fatal(err)
	}
	for _, c := range clusters[:2] {
		t.Cleanup(func() { c.removeReplaced(t) })
		c.diagnoseOnFailure(t)
		c.loadImage(t, image)
	}
	const values = "controlPlane.replicas=1,gateway.replicas=1,gateway.minReadySeconds=2,edge.enabled=false"
	federate(t, east, west, "shop", values, values)
	for _, c := range clusters[:2] {
		c.apply(t, "shop", "apiVersion: v1\nkind: Namespace\nmetadata: {name: shop, labels: {isthmus.dev/inject: enabled}}")
	}
	west.apply(t, "shop", unreadyMember)
}

// database observes the page's replica set from east.
type database struct {
	t         *testing.T
	east      *cluster
	dashboard *browsedDashboard
}

func (d *database) writerLog() string {
	return d.east.kubectl(d.t, "-n", "shop", "logs", "writer", "-c", "writer")
}

// sessionsToWest returns the local addresses of the writer's connections to virtual IPs.
func (d *database) sessionsToWest() []string {
	const line = `ss -Htnp state established dst 240.0.0.0/4 | awk '/python/ {print $3}'`
	return strings.Fields(d.east.shell(d.t, "shop", "writer/writer", line, ""))
}

// heldBySidecar counts the open sockets from the writer's sidecar to west's gateway. A close cannot cross a cut link, so
// they outlast the writer's own sockets, and the sidecar's ends of those, which a keepalive probe resets after a minute.
func (d *database) heldBySidecar() int {
	sockets := d.east.shell(d.t, "shop", "writer/writer", "ss -Htne dport = :15443", "")
	return strings.Count(sockets, " ino:") - strings.Count(sockets, " ino:0 ") // a closed socket has no inode
}

// step waits for writes to a primary in some cluster, and then for reports that agree. The test continues if they do not.
// health is that of the writer's connections to west.
func (d *database) step(name, primary, health string) {
	t, begin, log := d.t, time.Now(), d.writerLog()
	earlier := len(log)
	eventually(t, name+": writes to "+primary, func() error {
		log = d.writerLog()
		news := log[min(earlier, len(log)):]
		return unless(strings.Count(news, "."+primary+".mongo.shop.svc.clusterset.local', 27017)\n") >= 10, "%s", log[max(0, len(log)-2000):])
	})
	writing := time.Now()
	for {
		open := len(d.sessionsToWest())
		if primary == "east" {
			open = d.heldBySidecar()
		}
		err := errors.Join(d.checkDashboard(primary, health, open), d.checkWhatIf(primary, open))
		if err == nil {
			break
		}
		if time.Since(writing) > 75*time.Second { // reports cover a minute
			t.Errorf("%s: %v", name, err)
			break
		}
		time.Sleep(2 * time.Second)
	}
	t.Logf("figure: %s: %d writes acknowledged and %d failed so far; writing after %.0f s, reports %.0f s later", name,
		strings.Count(log, "acknowledged "), strings.Count(log, "failed: "), writing.Sub(begin).Seconds(), time.Since(writing).Seconds())
	t.Log("\n" + d.east.isthmus(t, "", "edges", "mongo", "-n", "shop"))
	d.dashboard.screenshot(t, "/service/shop/mongo", name+"-service", "east/shop/writer")
	want := map[string]string{"west": "shop/writer", "east": "west"}[primary]
	d.dashboard.screenshot(t, "/whatif?if=cluster:west=gone", name+"-whatif", want)
}

// checkDashboard compares the service's page with the writer, which has some connections open to west.
// The primary is in east only while the link is cut.
func (d *database) checkDashboard(primary, health string, open int) error {
	var page struct {
		Places []struct {
			Cluster, Unreachable string
			Healthy, Total       int
		}
		Callers []struct {
			Cluster, Workload, To, Health string
			MTLS                          *bool
			OpenConnections               int
			BytesPerSecond                float64
		}
	}
	if err := d.dashboard.get("service/shop/mongo", &page); err != nil {
		return err
	}
	errs, shown, bytes := []error{unless(len(page.Places) == 2, "clusters: %+v", page.Places)}, map[string]int{}, map[string]float64{}
	for _, p := range page.Places {
		cut := p.Cluster == "west" && primary == "east"
		errs = append(errs, unless(cut == (p.Unreachable != "") && p.Healthy == p.Total, "the dashboard shows the cluster %+v", p))
	}
	for _, c := range page.Callers {
		errs = append(errs, unless(c.Cluster != "" && (c.MTLS == nil || *c.MTLS), "the dashboard shows plaintext: %+v", c))
		if c.Workload == "writer" {
			want := map[string]string{"east": "well", "west": health}[c.To]
			errs = append(errs, unless(c.Health == want, "the dashboard shows %+v; want the health %s", c, want))
			shown[c.To] += c.OpenConnections
			bytes[c.To] += c.BytesPerSecond
		}
	}
	// During the cut, the sockets include attempts to connect.
	agrees := shown["west"] == open || primary == "east" && shown["west"] < open
	return errors.Join(append(errs,
		unless(agrees && shown[primary] > 0, "the dashboard shows the connections %v; the writer has %d to west", shown, open),
		unless(bytes[primary] > (bytes["east"]+bytes["west"])/2, "the dashboard shows %v bytes/s; the primary is in %s", bytes, primary),
	)...)
}

// checkWhatIf expects that the writer would lose its connections to west, and keep those to east.
func (d *database) checkWhatIf(primary string, open int) error {
	var forecast struct {
		Edges []struct {
			Source, Destination, Cluster string
			OpenBefore, OpenAfter        float64
		}
		Unserved []string
	}
	text := d.east.isthmus(d.t, "", "whatif", "--if", "link:east-west=cut", "-o", "json")
	if err := json.Unmarshal([]byte(text), &forecast); err != nil {
		return err
	}
	before, after := map[string]int{}, map[string]int{}
	for _, e := range forecast.Edges {
		if e.Source == "shop/writer" && strings.HasPrefix(e.Destination, "mongo.") {
			before[e.Cluster] += int(e.OpenBefore)
			after[e.Cluster] += int(e.OpenAfter)
		}
	}
	lost := after["west"] == 0 && (after[""] == open || primary == "east" && after[""] < open)
	kept := before["east"] > 0 && after["east"] == before["east"] && !strings.Contains(fmt.Sprint(forecast.Unserved), "mongo")
	return unless(lost && kept, "the writer has %d connections to west, and whatif predicts %s", open, text)
}

// browsedDashboard is a cluster's dashboard, with a browser that has logged in.
type browsedDashboard struct {
	host, token, screenshots string
	paths                    io.Writer
	texts                    *bufio.Reader
}

func openDashboard(t *testing.T, c *cluster, screenshots string) *browsedDashboard {
	output(t, exec.Command(inRepository(t, "hack/web.sh"), "--install"))
	d, file := &browsedDashboard{token: rand.Text() + rand.Text(), screenshots: screenshots}, filepath.Join(t.TempDir(), "token")
	server := c.command(t, "", "dashboard", "--api-token-file", file)
	server.Stderr = t.Output()
	printed, err := server.StdoutPipe()
	if err := errors.Join(err, os.WriteFile(file, []byte(d.token), 0o600), server.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = errors.Join(server.Process.Kill(), server.Wait()) })
	line, err := bufio.NewReader(printed).ReadString('\n')
	login, err2 := url.Parse(strings.TrimSpace(line))
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	browser := exec.Command(inRepository(t, "hack/node.sh"), "node", "tour/screenshots.ts", login.String())
	browser.Dir, browser.Stderr = inRepository(t, "dashboard/web"), t.Output()
	paths, err := browser.StdinPipe()
	texts, err2 := browser.StdoutPipe()
	if err := errors.Join(err, err2, browser.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = errors.Join(paths.Close(), browser.Wait()) })
	d.host, d.paths, d.texts = login.Host, paths, bufio.NewReader(texts)
	return d
}

func (d *browsedDashboard) get(path string, into any) error {
	request, err := http.NewRequest(http.MethodGet, "http://"+d.host+"/api/isthmus/v1/"+path, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+d.token)
	response, err := (&http.Client{Timeout: patience}).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", path, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(into)
}

// screenshot saves a page, which must show some text and no unauthenticated client.
func (d *browsedDashboard) screenshot(t *testing.T, path, name, want string) {
	t.Helper()
	fmt.Fprintln(d.paths, path, filepath.Join(d.screenshots, name+".png"))
	if text, err := d.texts.ReadString('\n'); err != nil || !strings.Contains(text, want) || strings.Contains(text, "nauthenticated") {
		t.Errorf("%s: want %q and no unauthenticated client; got %v: %s", name, want, err, text)
	}
}
