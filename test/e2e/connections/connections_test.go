// Package connections runs the table of package behaviour in a demo with real Envoy.
//
// It is a package of its own, so that go test runs it beside the other end-to-end tests: it mostly waits.
package connections

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/behaviour"
)

// defaultMemoryLimit is the limit that the injector gives a sidecar under a ResourceQuota.
const defaultMemoryLimit = 256 << 20

var (
	toSidecars = []string{local, across, twoExporters, throughHub, ingress}
	// asHTTP are the paths on which a proxy handles requests, and not only bytes.
	asHTTP = append([]string{externalByHost}, toSidecars...)
)

const (
	clientLostEnd = "the client (read (nothing|a part), then|saw) an abort"
	serverLostEnd = "the server (read (nothing|a part), then|saw) an abort"
	neverArrived  = "the server got no connection"
)

// differences lists every cell that may differ from its control.
var differences = []behaviour.Difference{
	{
		Behaviours: []string{behaviour.PeerHangs}, Protocols: behaviour.Requests, Paths: toSidecars,
		Note: "the client read nothing, then an abort during the hang", Promised: true,
		Page: "operations/failures.md", Row: "| Other requests in flight | They get 503",
	},
	{
		Behaviours: []string{behaviour.PeerHangs}, Protocols: []behaviour.Protocol{behaviour.GRPC, behaviour.WebSocket}, Paths: toSidecars,
		Note: "the client read nothing, then an abort during the hang", Promised: true,
		Page: "operations/failures.md", Row: "| gRPC streams, WebSockets and downloads | They are closed",
	},
	{
		Behaviours: []string{behaviour.ClientClosesAtOnce, behaviour.ClientClosesEarly}, Protocols: behaviour.Requests, Paths: asHTTP,
		Note: serverLostEnd + "|" + neverArrived,
		Page: "reference/http.md", Row: "| A client closes without waiting for the response |",
	},
	{
		Behaviours: []string{behaviour.ClientClosesAtOnce}, Protocols: []behaviour.Protocol{behaviour.UndeclaredTCP},
		Paths: []string{externalByHost}, Note: neverArrived,
		Page: "reference/protocols.md", Row: "closes at once",
	},
	{
		Behaviours: []string{behaviour.ServerHalfCloses}, Protocols: behaviour.Requests, Paths: asHTTP, Note: serverLostEnd,
		Page: "reference/http.md", Row: "If a response ends before its HTTP/1.1 request does, the proxy closes the connection.",
	},
	{
		Behaviours: []string{behaviour.SlowClient}, Protocols: []behaviour.Protocol{behaviour.GRPC}, Paths: asHTTP, Note: clientLostEnd,
		Page: "reference/http.md", Row: "| A gRPC server ends a stream before its client has half-closed |",
	},
	{
		Behaviours: []string{behaviour.SlowClient, behaviour.ServerCloses, behaviour.ServerClosesEarly},
		Protocols:  []behaviour.Protocol{behaviour.WebSocket}, Paths: onlyWithoutRoot(toSidecars), Note: clientLostEnd,
		Page: "reference/http.md", Row: "The server runs in a user namespace",
	},
	{
		Behaviours: []string{behaviour.ClientClosesAtOnce, behaviour.ClientClosesEarly}, Protocols: behaviour.WebSockets, Paths: asHTTP,
		Note: serverLostEnd,
		Page: "reference/http.md", Row: "A client that closes without waiting for the server's close frame can lose its last messages.",
	},
}

// onlyWithoutRoot returns the paths if the demo runs in a user namespace.
func onlyWithoutRoot(paths []string) []string {
	if os.Geteuid() == 0 {
		return nil
	}
	return paths
}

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

// watchMemory samples a proxy's memory until peak is called.
func watchMemory(p proxy) (peak func() (int, error)) {
	var samples []int
	var err error
	var watching sync.WaitGroup
	stop := make(chan struct{})
	watching.Go(func() {
		for err == nil {
			var bytes int
			bytes, err = p.anonymousMemory()
			samples = append(samples, bytes)
			select {
			case <-stop:
				return
			case <-time.After(time.Second):
			}
		}
	})
	return func() (int, error) {
		close(stop)
		watching.Wait()
		return slices.Max(samples), err
	}
}
