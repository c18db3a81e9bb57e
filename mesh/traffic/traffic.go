// Package traffic is the vocabulary of what proxies count about calls: between whom, how they ended, how long they took.
//
// A sidecar's Envoy counts under few and short tags (envoy.go), its agent reads them ([Read]) and adds what is true of the
// whole proxy, the control plane adds up what its proxies say, and whoever asks gets the names that Istio has given all of
// it (labels.go), so that what was made for Istio's metrics works: https://istio.io/latest/docs/reference/config/metrics/.
package traffic

import (
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
)

// Reporter is the side of a call that has counted it. Both do: the difference is what got lost between them.
type Reporter uint8

// The values of Reporter, by Istio's names.
const (
	Source      Reporter = iota // the caller's proxy
	Destination                 // the server's
	// Passing is an east-west gateway, which passes connections to the cluster's servers and is neither side. Istio's call themselves the source.
	Passing
)

func (r Reporter) String() string {
	if r == Destination {
		return "destination"
	}
	return "source"
}

// Party is one side of a call. What is not known is empty.
type Party struct {
	Cluster   mesh.ClusterName
	Namespace string
	// Workload is what its instances have in common, on Kubernetes the Deployment.
	Workload string
	// App and Version are Istio's canonical service and revision.
	App, Version string
	// Principal is its SPIFFE ID, by its certificate; empty: it showed none.
	Principal string
}

// Series is what calls are counted by. It is comparable.
type Series struct {
	Reporter            Reporter
	Source, Destination Party
	// Service is the host that the caller asked for.
	Service mesh.Host
	// Backend is the host that a route sent the call to; empty if that is Service, or unknown.
	Backend  mesh.Host
	Protocol mesh.Protocol
	// Code is the answer's of HTTP; 0: there was none, or it is no HTTP.
	Code uint16
	// GRPC is the status of a gRPC call as a number; empty: it had none.
	GRPC string
	// Flags are Envoy's response flags, as "UF,URX"; empty: none
	// (https://www.envoyproxy.io/docs/envoy/v1.40.0/configuration/observability/access_log/usage#response-flags).
	Flags string
	// Route is the name of the rule that took a request, at the caller; empty: none did, or it is not known. It is unique among the rules
	// for one host.
	Route string
	// Denial is set in series that have only Counts.Denied and WouldDeny. They have no Code, GRPC, Flags and Route.
	Denial denial.Cause
}

// Bounds are the upper bounds of the buckets of a duration, in milliseconds: Envoy's own, which are Istio's.
var Bounds = [...]float64{0.5, 1, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10000, 30000, 60000, 300000, 600000, 1800000, 3600000}

// Counts is what was counted under a Series.
type Counts struct {
	// Requests of HTTP and gRPC that have ended, by the time they took: Buckets[i] took up to Bounds[i] and longer than the
	// bound before, the last one longer than all. Milliseconds is their sum, within 5 % (Envoy keeps two digits).
	Requests     uint64
	Milliseconds float64
	Buckets      [len(Bounds) + 1]uint64
	// Attempts are what requests took to be answered, at the caller: one each, and one more for each retry. They are counted
	// under a Series without Code, GRPC and Flags, and without Principal.
	Attempts uint64
	// Opened and Closed are connections of TCP; Sent are the bytes that callers got, Received those that they sent.
	Opened, Closed, Sent, Received uint64
	// Denied are the requests and connections that the proxy itself denied. The other counts include them as before.
	Denied uint64
	// WouldDeny are those that a dry-run policy would have denied.
	WouldDeny uint64
	// Open is a gauge: the TCP connections and HTTP streams that are open, and older than [LongConnection].
	Open uint64
	// Interrupted are the long TCP connections that the proxy itself cut, because it stopped or its configuration changed.
	Interrupted uint64
}

// OnlyClosed reports whether a server counted nothing but closes for a client without a certificate. Unless the series has
// opened connections earlier, those were unfinished TLS handshakes, such as an agent's probes.
func (s *Series) OnlyClosed(c *Counts) bool {
	return c.Closed > 0 && s.Reporter == Destination && s.Source == Party{} && s.Flags == "" && *c == Counts{Closed: c.Closed}
}

// Ended are the calls that have: requests, and connections of TCP.
func (c *Counts) Ended() uint64 { return c.Requests + c.Closed }

// Tried is how often servers were asked for calls of the series: what they may have seen of them.
func (s *Series) Tried(c *Counts) uint64 {
	switch {
	case s.Reporter == Source && s.Protocol.IsHTTP():
		return c.Attempts
	case s.Reporter == Source && s.flagged(unasked) && !s.flagged([]string{"UF"}):
		return 0
	}
	return c.Ended()
}

// Add adds what o has counted.
func (c *Counts) Add(o Counts) {
	c.Requests += o.Requests
	c.Milliseconds += o.Milliseconds
	for i, n := range o.Buckets {
		c.Buckets[i] += n
	}
	c.Attempts += o.Attempts
	c.Opened += o.Opened
	c.Closed += o.Closed
	c.Sent += o.Sent
	c.Received += o.Received
	c.Denied += o.Denied
	c.WouldDeny += o.WouldDeny
	c.Open += o.Open
	c.Interrupted += o.Interrupted
}

// Since is what has come since o, an earlier value of the same counts.
func (c Counts) Since(o Counts) Counts {
	c.Requests -= o.Requests
	c.Milliseconds = max(0, c.Milliseconds-o.Milliseconds)
	for i, n := range o.Buckets {
		c.Buckets[i] -= n
	}
	c.Attempts -= o.Attempts
	c.Opened -= o.Opened
	c.Closed -= o.Closed
	c.Sent -= o.Sent
	c.Received -= o.Received
	c.Denied -= o.Denied
	c.WouldDeny -= o.WouldDeny
	c.Interrupted -= o.Interrupted
	return c
}

// Moved are the buckets from the first to the last that has anything, as they travel; first is the place of the first. The slice is of
// the array.
func Moved(buckets *[len(Bounds) + 1]uint64) (first uint32, moved []uint64) {
	begin, end := 0, len(buckets)
	for end > 0 && buckets[end-1] == 0 {
		end--
	}
	for begin < end && buckets[begin] == 0 {
		begin++
	}
	return uint32(begin), buckets[begin:end]
}

// Envoy's flags of TCP connections
// (https://www.envoyproxy.io/docs/envoy/latest/configuration/observability/access_log/usage#response-flags).
var (
	// unasked: there was no server to ask. No route or cluster, none there that is well, too many connections.
	unasked = []string{"NR", "NC", "UH", "UO"}
	// unserved: besides, no attempt has succeeded, or who was asked has refused.
	unserved = append([]string{"URX", "UAEX"}, unasked...)
	// unreached: it never came to a server, at least not at once.
	unreached = append([]string{"UF", "URX"}, unasked...)
)

// flagged tells whether the series has one of some flags.
func (s *Series) flagged(with []string) bool {
	for flag := range strings.SplitSeq(s.Flags, ",") {
		if slices.Contains(with, flag) {
			return true
		}
	}
	return false
}

// Failed tells whether calls of the series count as errors: a 5xx, no answer at all, or a gRPC status that is the server's
// fault (the ones that HTTP would call a 5xx: https://grpc.io/docs/guides/status-codes/); of TCP, a connection that found no server. One
// that found it at the second attempt still has the flags of the first one, as UF.
func (s *Series) Failed() bool {
	switch s.Protocol {
	case mesh.TCP:
		return s.flagged(unserved)
	case mesh.GRPC:
		switch s.GRPC {
		case "2", "4", "12", "13", "14", "15": // UNKNOWN, DEADLINE_EXCEEDED, UNIMPLEMENTED, INTERNAL, UNAVAILABLE, DATA_LOSS
			return true
		}
	}
	return s.Code == 0 || s.Code >= 500
}

// Unreached tells whether connections of the series never came to a server.
func (s *Series) Unreached() bool {
	return s.flagged(unreached)
}

// Quantile is the time within which a share q (0 to 1) of the requests was answered, in milliseconds, taken as evenly spread
// within a bucket, as PromQL's histogram_quantile does. ok is false where there were none.
func (c *Counts) Quantile(q float64) (ms float64, ok bool) {
	var all uint64
	for _, n := range c.Buckets {
		all += n
	}
	if all == 0 {
		return 0, false
	}
	rank, below := q*float64(all), 0.0
	for i, n := range c.Buckets {
		if i == len(Bounds) {
			break
		}
		if below+float64(n) >= rank && n > 0 {
			low := 0.0
			if i > 0 {
				low = Bounds[i-1]
			}
			return low + (Bounds[i]-low)*(rank-below)/float64(n), true
		}
		below += float64(n)
	}
	return Bounds[len(Bounds)-1], true
}
