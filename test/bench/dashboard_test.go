package bench

import (
	"bufio"
	"flag"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/test/kit/meshtest/crowd"
)

var (
	members  = flag.Int("members", 999, "other clusters that the dashboard shows; all clusters in BenchmarkFederationHub")
	pictures = flag.String("pictures", "", "folder for pictures of the dashboard at that size")
)

// What the dashboard may take at 1,000 clusters with ten services each.
const (
	mostPayload, mostHeap   = 1000, 100 // kB compressed, MB
	mostFrame, mostFilter   = 120, 100  // ms of a processor
	mostBusy, mostMore      = 10, 60    // % of a processor and MiB of the control plane, for ten pages
	mostLeft                = 1         // % of a processor when they are closed
	watched                 = 20 * time.Second
	untilAll                = 4 * time.Minute
	pagesOpen, pagesMeasure = "open", "figure "
)

// BenchmarkDashboard shows many clusters in a real browser: each publishes its services to a real control plane and tells it of calls, and
// dashboard/web/tour/scale.ts says what is looked at.
func BenchmarkDashboard(b *testing.B) {
	before, f := load(), figures{}
	p, begun := crowdedPlane(b, *members)
	f.add("connected s", time.Since(begun).Seconds())
	busyFor := func(d time.Duration) float64 {
		was := p.used()
		time.Sleep(d)
		return 100 * float64(p.used()-was) / float64(d)
	}
	busy := func() float64 { return busyFor(watched) }
	for last := math.Inf(1); time.Since(begun) < untilAll; { // what all of them brought is worked in
		now := busyFor(watched / 2)
		if now > 0.8*last {
			break
		}
		last = now
	}
	none := busy()
	memory, _ := resident(b, p.cmd.Process.Pid)
	f.add("control-plane-alone %", none)
	f.add("control-plane-alone MiB", memory)

	browser, lines, next := look(b, p)
	readFigures(b, lines, f)
	with := busy()
	now, _ := resident(b, p.cmd.Process.Pid)
	f.add("ten-pages %", with-none)
	f.add("ten-pages MiB", now-memory)
	next()
	if err := browser.Wait(); err != nil {
		b.Fatal("the browser: ", err)
	}
	time.Sleep(40 * time.Second) // others tell for half a minute more
	f.add("closed %", busy()-none)
	f.report(b, before)
	for name, most := range map[string]float64{
		"services kB": mostPayload, "map kB": mostPayload, "services-heap MB": mostHeap, "map-heap MB": mostHeap, "frame CPU-ms": mostFrame, "filter CPU-ms": mostFilter,
		"ten-pages %": mostBusy, "ten-pages MiB": mostMore, "closed %": mostLeft,
	} {
		if got := median(f[name]); !(got <= most) {
			b.Errorf("%s: %.1f, want %.0f at most", name, got, most)
		}
	}
	if b.Failed() { // its figures are not printed
		b.Log(f)
	}
}

// crowdedPlane starts a control plane with that many other members, ten services each, and waits until all are connected.
// It also returns when the wait began.
func crowdedPlane(b *testing.B, members int) (*plane, time.Time) {
	b.Helper()
	p := newPlane(b, "east")
	p.start()
	p.cluster.Found()
	p.stop()
	all := crowd.New(b, crowd.Config{Dir: p.dir, Members: members, Services: 10, Callers: 3, Failing: 97, Importing: true})
	all.Call(time.Now(), time.Minute)
	p.start()
	p.cluster.Ready()
	go func() {
		for tick := time.NewTicker(10 * time.Second); ; {
			select {
			case now := <-tick.C:
				all.Call(now, 10*time.Second)
			case <-b.Context().Done():
				tick.Stop()
				return
			}
		}
	}()
	begun := time.Now()
	for ready := 0; ready <= members; time.Sleep(time.Second) {
		answer, err := p.cluster.Federation().ListClusters(b.Context(), &adminpb.ListClustersRequest{})
		if err != nil {
			b.Fatal(err)
		}
		ready = 0
		for _, c := range answer.GetClusters() {
			if c.GetState() == "ready" {
				ready++
			}
		}
		if time.Since(begun) > untilAll {
			b.Fatalf("%d of %d clusters are ready after %s", ready, members+1, untilAll)
		}
	}
	return p, begun
}

// readFigures reads what the browser prints, until it has opened its pages or exits.
func readFigures(b *testing.B, lines *bufio.Scanner, f figures) {
	b.Helper()
	for lines.Scan() {
		if lines.Text() == pagesOpen {
			break
		}
		name, value, _ := strings.Cut(strings.TrimPrefix(lines.Text(), pagesMeasure), " = ")
		n, err := strconv.ParseFloat(value, 64)
		if err != nil {
			b.Fatalf("the browser says %q", lines.Text())
		}
		f.add(name, n)
	}
}

// look runs the dashboard and a browser; next lets it go on.
func look(b *testing.B, p *plane, args ...string) (browser *exec.Cmd, lines *bufio.Scanner, next func()) {
	b.Helper()
	server := exec.CommandContext(b.Context(), program(b, "isthmus"), "--admin", filepath.Join(p.run, "admin.sock"), "dashboard")
	address, err := server.StdoutPipe()
	if err != nil {
		b.Fatal(err)
	}
	server.Stderr = os.Stderr
	if err := server.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = server.Wait() }) // the context has ended it
	var url string
	if _, err := fmt.Fscan(address, &url); err != nil {
		b.Fatal(err)
	}
	root, err := filepath.Abs("../..")
	if err != nil {
		b.Fatal(err)
	}
	if out, err := exec.Command(root+"/hack/web.sh", "--install").CombinedOutput(); err != nil {
		b.Fatalf("install a browser: %v\n%s", err, out)
	}
	browser = exec.CommandContext(b.Context(), root+"/hack/node.sh", append([]string{"node", "tour/scale.ts", url, *pictures}, args...)...)
	browser.Dir, browser.Stderr = root+"/dashboard/web", os.Stderr
	out, err := browser.StdoutPipe()
	if err != nil {
		b.Fatal(err)
	}
	in, err := browser.StdinPipe()
	if err != nil {
		b.Fatal(err)
	}
	if err := browser.Start(); err != nil {
		b.Fatal(err)
	}
	return browser, bufio.NewScanner(out), func() { _ = in.Close() }
}
