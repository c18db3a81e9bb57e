package connections

import (
	"os"
	"slices"
	"sync"
	"time"

	"isthmus.dev/isthmus/test/kit/behaviour"
)

// The known differences from a connection without a mesh.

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
