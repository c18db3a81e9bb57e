//go:build long

package e2e

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/demo/control"
)

// The proxies of this test may have few descriptors open (RLIMIT_NOFILE, soft and hard), so that a flood of a size that
// any machine can send is beyond what they can take: 384 connections at the gateway, 288 at the sidecar.
const (
	floodDescriptors = 1024
	floodSize        = 1000
)

// upWithDescriptors is up, with a hard limit of descriptors for everything in the demo.
func upWithDescriptors(t *testing.T, limit int, args ...string) *demo {
	t.Helper()
	d := &demo{dir: filepath.Join(t.TempDir(), "demo")}
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	argv := append([]string{"-c", fmt.Sprintf(`ulimit -n %d; exec "$@"`, limit), "sh", bin("isthmus"), "demo", "up", "--detach", "--dir", d.dir, "-o", "json"}, args...)
	t.Cleanup(func() { d.down(t) })
	out, err := exec.CommandContext(ctx, "sh", argv...).Output()
	if err != nil {
		t.Fatalf("demo up with %d descriptors: %v\n%s", limit, err, d.logs())
	}
	decode(t, "demo up", string(out), &d.doc)
	return d
}

// attack is one flood and the honest requests past it.
type attack struct {
	from, to, sni  string // the stranger: on whose node, against whom
	proxy          string // of west, the one under attack
	refused        string // the counter of what it refused
	caller, callee string
	sources        int // addresses that it floods from, if more than its node's
}

// TestFlood: a stranger holds half-open connections, more than there are descriptors for, to a gateway and to a sidecar.
// Neither ends, honest requests go on, and nothing of the flood stays.
func TestFlood(t *testing.T) {
	d := upWithDescriptors(t, floodDescriptors, "--clusters", "2")
	for _, a := range []attack{
		{
			"west", d.cluster(t, "west").Gateway, "s0.outbound_.8080_._.reviews" + domain,
			"gateway", "downstream_global_cx_overflow", "east", "reviews" + domain,
			50, // no source exceeds its share, so Envoy's own limit has to hold
		},
		{
			"west", podAddress(t, d, "west", "ratings-1") + ":8080", "outbound_.8080_._.ratings" + domain,
			"ratings-1", "downstream_cx_overflow", "west", "ratings" + domain, 0,
		},
	} {
		t.Run(a.proxy, func(t *testing.T) { d.survives(t, a) })
	}
	t.Run("another source connects during a flood", func(t *testing.T) { d.admitsOthers(t) })
}

// admitsOthers floods west's gateway from west's own node, while sidecars in east make their first connections.
func (d *demo) admitsOthers(t *testing.T) {
	west := d.cluster(t, "west")
	a := attack{from: "west", to: west.Gateway, sni: "s0.outbound_.8080_._.reviews" + domain}
	for i := range 3 { // starts the sidecars, which connect to west only when they call it
		d.call(t, "east", "ratings"+domain, "--as", fmt.Sprint("other-", i))
	}
	before := d.sourcesLimited(t)
	var flood sync.WaitGroup
	defer flood.Wait()
	flood.Go(func() { d.flood(t, a, floodSize) })
	eventually(t, time.Minute, func() string {
		if d.sourcesLimited(t) == before {
			return "the gateway has not limited the flooding source"
		}
		return ""
	})
	for i := range 3 {
		if got := d.call(t, "east", "reviews"+domain, "--as", fmt.Sprint("other-", i), "--count", "50", "--rps", "50"); got.Failed != 0 {
			t.Errorf("a new caller during the flood: %v", got)
		}
	}
}

// sourcesLimited counts how often west's gateway has logged that it limits a source.
func (d *demo) sourcesLimited(t *testing.T) (n int) {
	for _, co := range d.cluster(t, "west").Components {
		if log, err := os.ReadFile(co.Log); err == nil && co.Name == "gateway" {
			n += strings.Count(string(log), "source exceeds its share")
		}
	}
	return n
}

func (d *demo) survives(t *testing.T, a attack) {
	west := d.cluster(t, "west")
	count := func(name string) int {
		n := 0
		for stat, value := range d.envoyCounters(t, west, a.proxy, `^listener\.[0-9.]*_(15443|15006)\.`+name+`$`) {
			if strings.HasSuffix(stat, name) {
				n += value
			}
		}
		return n
	}
	if got := d.call(t, a.caller, a.callee, "--count", "100"); got.Failed != 0 {
		t.Fatalf("before the flood: %v", got)
	}
	honest := count("downstream_cx_active")
	done := make(chan calls, 1)
	go func() { done <- d.call(t, a.caller, a.callee, "--count", "1400", "--rps", "100") }()
	said := d.flood(t, a, floodSize)
	got := <-done
	if got.Failed != 0 {
		t.Errorf("requests during the flood: %v", got)
	}
	for _, co := range west.Components {
		if co.Name != a.proxy && co.Name != a.proxy+"/sidecar" {
			continue
		}
		if log, err := os.ReadFile(co.Log); err != nil || strings.Contains(string(log), "envoy exited") {
			t.Errorf("Envoy of %s ended: %v\n%s", a.proxy, err, tail(string(log), 5))
		}
	}
	if count(a.refused) == 0 {
		t.Errorf("%s refused no connection: the flood was none", a.proxy)
	}
	eventually(t, 50*time.Second, func() string { // ten times the 5 s of a handshake
		if n := count("downstream_cx_active"); n > honest+5 { // control planes and slots make some of their own
			return fmt.Sprintf("%s has %d connections, before the flood it had %d", a.proxy, n, honest)
		}
		return ""
	})
	// Who was not there before makes new connections.
	if got := d.call(t, a.caller, a.callee, "--as", "latecomer", "--count", "10"); got.Failed != 0 {
		t.Errorf("a new caller after the flood: %v", got)
	}
	t.Logf("%s; %d refused; slowest honest request %.0f ms", said, count(a.refused), got.MaxMs)
}

// flood runs the stranger to its end.
func (d *demo) flood(t *testing.T, a attack, size int) string {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = null.Close() }()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	p, err := d.control(t).Start(t.Context(), control.Exec{
		ExecRequest: control.ExecRequest{Cluster: a.from, Argv: []string{self, a.to, a.sni, strconv.Itoa(size), strconv.Itoa(a.sources)}, Env: append(os.Environ(), roleEnv+"=flood")},
		Files:       []*os.File{null, w, w},
	})
	_ = w.Close()
	if err != nil {
		t.Fatal(err)
	}
	said, _ := io.ReadAll(r)
	if code, err := p.Wait(); err != nil || code != 0 {
		t.Errorf("the stranger: exit %d, %v: %s", code, err, said)
	}
	return strings.Join(strings.Fields(string(said)), " ")
}
