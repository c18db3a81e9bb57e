package testbed

import (
	"os"
	"testing"
	"time"

	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/proxy/machine/workload"
	"isthmus.dev/isthmus/test/kit/loadgen"
)

// limitedEnv turns the test binary into the application of fixed capacity. Its value is the server's name.
const limitedEnv = "ISTHMUS_TESTBED_LIMITED"

// LimitedServer adds a replica of an exported HTTP service that serves [loadgen.LimitedRate] requests per second.
func (b *Bed) LimitedServer(tb testing.TB, cluster, service, name string) *Pod {
	tb.Helper()
	ports := []workload.Port{{Name: "http", Number: loadgen.HTTPPort, Protocol: "http"}}
	p := b.pod(tb, workload.Request{Cluster: cluster, Name: name, Service: service, Export: true, Ports: ports})
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	check(tb, err)
	defer null.Close()
	p.app = p.exec(p.life, tb, limitedEnv+"="+p.String(), null, null)
	return p
}

// CutOff drops every packet to and from a cluster.
func (b *Bed) CutOff(cluster string) Fault { return b.demoFault(control.Cut, cluster) }

// Distant gives a cluster's link a round trip, without loss. It needs root and /dev/net/tun.
func (b *Bed) Distant(cluster, peer string, roundTrip time.Duration) Fault {
	return b.delayedLink(cluster, peer, roundTrip, 0, 0)
}
