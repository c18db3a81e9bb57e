package view

import (
	"time"

	"isthmus.dev/isthmus/api/tappb"
)

// Calls as they happen: those that came since the last of these, the newest last.
type Tapped struct {
	Calls []Call `json:"calls"`
	// Omitted is about how many calls like these were not shown since the stream began.
	Omitted uint64 `json:"omitted"`
	// Traced are the IDs of calls shown before of which there is a trace now.
	Traced []string `json:"traced"`
	// Silent are clusters that tell nothing, and why.
	Silent map[string]string `json:"silent"`
}

// Call is one call at one of its two ends.
type Call struct {
	At      time.Time `json:"at"`
	SeenBy  string    `json:"seenBy"` // caller, server: whose proxy tells
	From    string    `json:"from"`   // CLUSTER/NAMESPACE/WORKLOAD, as far as it is known
	To      string    `json:"to"`
	Service string    `json:"service"`
	Method  string    `json:"method"`
	Path    string    `json:"path"`
	Status  *uint32   `json:"status"`
	GRPC    string    `json:"grpc"`
	Flags   string    `json:"flags"` // why Envoy gave no better answer
	TookMs  float64   `json:"tookMs"`
	TraceID string    `json:"traceId"` // there may be no trace of it
}

// CallOf is what isthmus tap prints in a line.
func CallOf(c *tappb.Call) Call {
	out := Call{
		At: time.UnixMicro(c.GetStartUnixUs()).UTC(), SeenBy: "caller", From: partyOf(c.GetSource()), To: partyOf(c.GetDestination()), Service: c.GetService(),
		Method: c.GetMethod(), Path: c.GetPath(), GRPC: c.GetGrpc(), Flags: c.GetFlags(), TookMs: float64(c.GetMicroseconds()) / 1000, TraceID: c.GetTraceId(),
	}
	if c.GetServer() {
		out.SeenBy = "server"
	}
	if c.GetCode() > 0 {
		out.Status = new(c.GetCode())
	}
	return out
}

func partyOf(p *tappb.Party) string {
	text := p.GetCluster()
	for _, part := range []string{p.GetNamespace(), p.GetWorkload()} {
		if part != "" && text != "" {
			text += "/"
		}
		text += part
	}
	return text
}
