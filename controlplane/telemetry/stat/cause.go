package stat

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh/traffic"
)

// meanings explains Envoy's response flags. Of several flags, the first one in this list decides.
// dashboard/web/src/words/failures.ts translates them.
var meanings = []struct{ flag, text string }{
	{"DC", "the client gave up"},
	{"UT", "the route's timeout expired"},
	{"UO", "the connection pool is full"},
	{"UH", "no healthy endpoint"},
	{"NR", "no route matches"},
	{"NC", "the route's destination does not exist"},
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
	by          witness
	code        uint16
	grpc, flags string
	unsent      bool // no endpoint was chosen
}

func outcomeOf(s *traffic.Series, by witness) outcome {
	if by == summary { // its status and flags are placeholders
		return outcome{by: by}
	}
	inMesh := strings.Contains(string(cmp.Or(s.Backend, s.Service)), ".svc.")
	return outcome{by, s.Code, s.GRPC, s.Flags, inMesh && s.Destination.Cluster == ""}
}

func (o outcome) compare(p outcome) int {
	return cmp.Or(cmp.Compare(o.code, p.code), cmp.Compare(o.grpc, p.grpc), cmp.Compare(o.flags, p.flags))
}

func (o outcome) cause() *adminpb.Cause {
	c := &adminpb.Cause{Flags: o.flags}
	c.Reason, c.Text = o.reason()
	if o.grpc != "" {
		c.Status = "gRPC " + o.grpc
	} else if o.code != 0 {
		c.Status = strconv.Itoa(int(o.code))
	}
	return c
}

func (o outcome) reason() (reason, text string) {
	flags := strings.Split(o.flags, ",")
	for _, m := range meanings {
		if slices.Contains(flags, m.flag) {
			return m.flag, m.text
		}
	}
	switch {
	case o.by == summary:
		return "unreported", "the cluster does not report the cause"
	case o.code == 0:
		return "none", "no response"
	case o.unsent:
		return "proxy", "the client's proxy responded with an error"
	}
	return "server", "the server responded with an error"
}
