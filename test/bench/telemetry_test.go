package bench

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/promapi"
	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/mesh"
)

// What telemetry may add to a control plane.
const (
	mostBinary = 10 // MB
	mostIdle   = 25 // MiB
)

// seen measures from the end of a call until `isthmus stat` of east has it: one that east has made, beside the same question for what is
// known already, and one within west, of which west tells. The last is the first look of a control plane that has just started.
func seen(b *testing.B, d *demo) {
	before, f := load(), figures{}
	east := d.mesh(b, "east")
	for i := range 10 {
		vary := func() { time.Sleep(time.Duration(i) * 200 * time.Millisecond) } // proxies tell every two seconds: calls come at any time between
		vary()
		f.ms("ask ms", d.until(b, east, "ratings", "east", 0))
		was := d.known(b, east, "ratings", "east")
		d.callOnce(b, "east", "ratings")
		f.ms("own ms", d.until(b, east, "ratings", "east", was+1))
		vary()
		was = d.known(b, east, "inventory", "west")
		d.callOnce(b, "west", "inventory")
		f.ms("another ms", d.until(b, east, "inventory", "west", was+1))
	}
	f.add("another p90-ms", percentile(f["another ms"], 90))
	for range 3 {
		isthmus(b, "", "demo", "fault", "kill", "east/controlplane", "--dir", d.dir)
		isthmus(b, "", "demo", "fault", "restore", "east/controlplane", "--dir", d.dir)
		f.ms("first-look ms", d.until(b, east, "inventory", "west", 0))
	}
	f.report(b, before)
}

func (d *demo) mesh(b *testing.B, cluster string) adminrpc.MeshClient {
	b.Helper()
	conn, err := control.DialAdmin(d.cluster(b, cluster).Admin)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = conn.Close() })
	return adminrpc.NewMeshClient(conn)
}

func (d *demo) callOnce(b *testing.B, from, service string) {
	b.Helper()
	isthmus(b, "", "demo", "call", "--dir", d.dir, "--from", from, "--to", service+domain)
}

// known is how many calls for a service in a cluster are known; -1: it is not known how many.
func (d *demo) known(b *testing.B, client adminrpc.MeshClient, service, cluster string) int {
	b.Helper()
	answer, err := client.Stat(b.Context(), &adminpb.StatRequest{Kind: "service", Namespace: "shop", Name: service, WindowMs: time.Hour.Milliseconds()})
	if err != nil {
		return -1
	}
	for _, s := range answer.GetStats() {
		if s.GetCluster() == cluster && s.GetCalls() != nil {
			return int(s.GetCalls().GetNumber())
		}
	}
	return -1
}

// until is how long it takes until so many are known.
func (d *demo) until(b *testing.B, client adminrpc.MeshClient, service, cluster string, n int) time.Duration {
	b.Helper()
	start := time.Now()
	eventually(b, func() string {
		if got := d.known(b, client, service, cluster); got < n {
			time.Sleep(10 * time.Millisecond)
			return fmt.Sprintf("%d calls for %s in %s, want %d", got, service, cluster, n)
		}
		return ""
	})
	return time.Since(start)
}

// observing are the packages that are there to count calls and to tell of them.
var observing = []string{"controlplane/telemetry", "federation/observe", "mesh/traffic"}

// BenchmarkAdded is what telemetry adds to the program of a control plane, by the code of all packages that only it needs, and to its
// memory while it does nothing: a process that keeps counts and has answered a question, beside the same one that does not.
func BenchmarkAdded(b *testing.B) {
	before, f := load(), figures{}
	path := program(b, "isthmus-controlplane")
	info, err := os.Stat(path)
	if err != nil {
		b.Fatal(err)
	}
	own, all := code(b, path, onlyFor(b))
	binary := own / all * float64(info.Size()) / 1e6
	f.add("binary MB", binary)
	f.add("binary-whole MB", float64(info.Size())/1e6)
	for range 5 {
		with, without := idle(b, "telemetry"), idle(b, "nothing")
		f.add("idle MiB", with-without+binary) // as if all of its code were in memory
		f.add("idle-without MiB", without)
	}
	f.report(b, before)
	if memory := median(f["idle MiB"]); binary > mostBinary || memory > mostIdle {
		b.Errorf("telemetry adds %.1f MB to the program and %.1f MiB to its memory, want %d and %d at most", binary, memory, mostBinary, mostIdle)
	}
}

// onlyFor are the packages that the control plane would not have without telemetry.
func onlyFor(b *testing.B) map[string]bool {
	b.Helper()
	const main = "isthmus.dev/isthmus/cmd/isthmus-controlplane"
	out, err := exec.CommandContext(b.Context(), "go", "list", "-deps", "-f", `{{.ImportPath}} {{join .Imports " "}}`, main).Output()
	if err != nil {
		b.Fatal(err)
	}
	imports, only := map[string][]string{}, map[string]bool{}
	for row := range strings.Lines(string(out)) {
		names := strings.Fields(row)
		imports[names[0]], only[names[0]] = names[1:], true
	}
	var reach func(string)
	reach = func(name string) {
		for _, part := range observing {
			if part = "isthmus.dev/isthmus/" + part; name == part || strings.HasPrefix(name, part+"/") {
				return
			}
		}
		if only[name] {
			delete(only, name)
			for _, next := range imports[name] {
				reach(next)
			}
		}
	}
	reach(main)
	return only
}

// code is how many bytes of a program are functions of some packages, and of all.
func code(b *testing.B, path string, of map[string]bool) (own, all float64) {
	b.Helper()
	out, err := exec.CommandContext(b.Context(), "go", "tool", "nm", "-size", path).Output()
	if err != nil {
		b.Fatal(err)
	}
	for row := range strings.Lines(string(out)) {
		f := strings.Fields(row) // address, size, kind, name
		if len(f) < 4 || strings.ToUpper(f[2]) != "T" {
			continue
		}
		size, _ := strconv.ParseFloat(f[1], 64)
		name, _, _ := strings.Cut(f[3], "[") // a type's parameters
		folder := strings.LastIndexByte(name, '/') + 1
		last, _, _ := strings.Cut(name[folder:], ".")
		all += size
		if of[name[:folder]+last] {
			own += size
		}
	}
	if own == 0 {
		b.Fatalf("%s has no function of %d packages", path, len(of))
	}
	return own, all
}

// idleEnv makes this test binary the process that idle measures.
const idleEnv = "ISTHMUS_BENCH_IDLE"

// idle is the memory of a process that does nothing, in MiB.
func idle(b *testing.B, what string) float64 {
	b.Helper()
	self, err := os.Executable()
	if err != nil {
		b.Fatal(err)
	}
	cmd := exec.CommandContext(b.Context(), self)
	cmd.Env, cmd.Stderr = append(os.Environ(), idleEnv+"="+what), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		b.Fatal(err)
	}
	mib, err := strconv.ParseFloat(strings.TrimSpace(string(out)), 64)
	if err != nil {
		b.Fatal(err)
	}
	return mib
}

// beIdle is that process: it prints what it holds.
func beIdle(what string) {
	fail := func(err error) {
		if err != nil {
			log.Fatal("idle process: ", err)
		}
	}
	dir, err := os.MkdirTemp("", "idle")
	fail(err)
	defer os.RemoveAll(dir)
	l, err := net.Listen("unix", filepath.Join(dir, "metrics.sock"))
	fail(err)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	answer := http.Handler(http.NotFoundHandler())
	var store *telemetry.Store
	if what == "telemetry" {
		store = telemetry.New(func() mesh.ClusterName { return "east" })
		answer = promapi.Handler(telemetry.NewQueries(store, slog.New(slog.DiscardHandler)), prometheus.NewRegistry(), slog.New(slog.DiscardHandler))
	}
	server := &http.Server{Handler: answer}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	go func() { _ = server.Serve(l) }()
	client := http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", l.Addr().String())
	}}}
	response, err := client.Get("http://idle/api/v1/query?query=sum(rate(istio_requests_total[1m]))")
	fail(err)
	fail(errors.Join(response.Body.Close()))
	debug.FreeOSMemory()
	var size, pages float64
	if _, err := fmt.Sscan(line("/proc/self/statm"), &size, &pages); err != nil {
		fail(err)
	}
	fmt.Println(pages * float64(os.Getpagesize()) / (1 << 20))
	runtime.KeepAlive(store)
}
