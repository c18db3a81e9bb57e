package stat

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// The reasons of an [adminpb.Cause] that are no response flags of Envoy.
const (
	ReasonServer      = "server"
	ReasonRemote      = "remote"
	ReasonApplication = "application"
	ReasonProxy       = "proxy"
	ReasonNone        = "none"
	ReasonUnreported  = "unreported"
	ReasonBlocked     = "blocked"
	ReasonUnlisted    = "unlisted"
)

// meanings explains Envoy's response flags. Of several flags, the first one in this list decides.
// dashboard/web/src/words/failures.ts translates them.
var meanings = []struct{ flag, text string }{
	{"DC", "the client gave up"},
	{"UT", "the route's timeout expired"},
	{"UO", "the connection pool is full"},
	{"UH", "no healthy endpoint"},
	{"NR", "no route matches"},
	{"NC", "the route's Service, port or subset does not exist"},
	{"FI", "a fault was injected"},
	{"DF", "DNS resolution failed"},
	{"UF", "the connection to the server failed"},
	{"UC", "the server closed the connection"},
	{"UR", "the server reset the request"},
	{"LR", "the proxy reset the request"},
	{"SI", "the request was idle for too long"},
	{"DT", "the maximum duration was exceeded"},
	{"UMSDR", "the maximum duration was exceeded"},
	{"UPE", "the server violated the protocol"},
	{"DPE", "the client violated the protocol"},
	{"UAEX", "external authorization failed"},
	{"RLSE", "the rate limit service failed"},
	{"OM", "the proxy is overloaded"},
}

// outcome is how a call failed, according to one witness.
type outcome struct {
	by           witness
	code         uint16
	grpc, flags  string
	reason, text string
}

// ReasonOf returns why the calls of a row failed, as far as that row alone shows it.
func ReasonOf(r *telemetry.Row, self mesh.ClusterName) string {
	return outcomeOf(&r.Series, witnessOf(r.Reporter, r.From == self)).reason
}

func outcomeOf(s *traffic.Series, by witness) outcome {
	if by >= clientSummary { // its status and flags are placeholders
		return outcome{by: by, reason: ReasonUnreported, text: "the cluster does not report the cause"}
	}
	o := outcome{by: by, code: s.Code, grpc: s.GRPC, flags: s.Flags}
	o.reason, o.text = reasonOf(s)
	return o
}

func (o outcome) compare(p outcome) int {
	return cmp.Or(cmp.Compare(o.code, p.code), cmp.Compare(o.grpc, p.grpc), cmp.Compare(o.flags, p.flags))
}

func (o outcome) cause() *adminpb.Cause {
	c := &adminpb.Cause{Reason: o.reason, Text: o.text, Flags: o.flags}
	if o.grpc != "" {
		c.Status = "gRPC " + o.grpc
	} else if o.code != 0 {
		c.Status = strconv.Itoa(int(o.code))
	}
	return c
}

func reasonOf(s *traffic.Series) (reason, text string) {
	flags := strings.Split(s.Flags, ",")
	switch {
	case s.Backend == traffic.BlackHole:
		return ReasonBlocked, "REGISTRY_ONLY blocks destinations without a Service or ServiceEntry"
	case s.Service == traffic.BlackHole:
		return ReasonUnlisted, "no Service or ServiceEntry has the address and port"
	case s.Reporter == traffic.Destination && slices.Contains(flags, "UF"):
		return ReasonApplication, "the server's sidecar could not connect to the application's target port"
	}
	for _, m := range meanings {
		if slices.Contains(flags, m.flag) {
			return m.flag, m.text
		}
	}
	_, _, inMesh := mesh.ParseHost(cmp.Or(s.Backend, s.Service))
	switch {
	case s.Code == 0:
		return ReasonNone, "no response"
	case inMesh && s.Destination.Cluster == "":
		return ReasonProxy, "the client's proxy responded with an error"
	}
	return ReasonServer, "the server responded with an error"
}
