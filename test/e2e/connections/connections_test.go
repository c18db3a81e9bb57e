//go:build e2e

// Package connections runs the table of package behaviour in a demo with real Envoy.
//
// It is a package of its own, so that go test runs it beside the other end-to-end tests: it mostly waits.
package connections

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/behaviour"
)

func TestManualExplainsEveryDifference(t *testing.T) {
	for _, problem := range behaviour.CheckManual(os.DirFS("../../../docs"), differences) {
		t.Error(problem)
	}
}

func TestConnectionsBehaveAsWithoutAMesh(t *testing.T) {
	m := startPaths(t)
	table, err := behaviour.New(&m.servers, m.paths(), m)
	check(t, err)
	defer table.Close()
	check(t, table.Reach(t.Context()))
	proxies, err := m.proxies()
	check(t, err)
	before := restingUsage(t, proxies)

	peak := watchMemory(proxies[localClient])
	results, err := table.Run(t.Context())
	m.report(err)
	problems, explained := behaviour.Judge(results, differences)
	for _, problem := range problems {
		t.Error(problem)
	}
	t.Logf("%d cells: %d differ as the manual says, and %d are wrong", len(results), explained, len(problems))

	most, err := peak()
	m.report(err)
	t.Logf("the sidecar of %s held up to %d MiB", localClient, most>>20)
	if most > defaultMemoryLimit {
		t.Errorf("slow downloads in one cluster exceeded the default memory limit of %d MiB", defaultMemoryLimit>>20)
	}
	m.report(eventually(waitLimit, func() error { return leftBehind(proxies, before) }))
}

// restingUsage returns the usage of the proxies that outlive the table. It takes the sample with the fewest sockets, because
// those of earlier requests, probes and scrapes close within seconds.
func restingUsage(t *testing.T, proxies map[string]proxy) map[string]usage {
	t.Helper()
	resting := map[string]usage{}
	for range 5 {
		time.Sleep(time.Second)
		for name, p := range proxies {
			u, err := p.usage()
			check(t, err)
			if earlier, ok := resting[name]; !ok || len(u.sockets) <= len(earlier.sockets) {
				resting[name] = u
			}
		}
	}
	for _, cluster := range clusters {
		delete(resting, cluster+"/"+behaviour.Old)
		delete(resting, cluster+"/job")
	}
	for _, name := range []string{localClient, "north/client", "north/steady", "east/client", "east/gateway", "east/ingress"} {
		if _, ok := resting[name]; !ok {
			t.Fatalf("found no Envoy of %s", name)
		}
	}
	return resting
}

// leftBehind removes each proxy from before that is back at that usage. It also reports a proxy that has exited.
func leftBehind(proxies map[string]proxy, before map[string]usage) error {
	var all []error
	for name, earlier := range before {
		now, err := proxies[name].usage()
		if err == nil {
			err = now.exceeds(earlier)
		}
		if err != nil {
			all = append(all, fmt.Errorf("%s after the table: %w", name, err))
			continue
		}
		delete(before, name)
	}
	return errors.Join(all...)
}
