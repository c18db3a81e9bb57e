package view

import (
	"time"

	"isthmus.dev/isthmus/api/adminpb"
)

// Events are what has happened, the newest first.
type Events struct {
	Items []Event `json:"items"`
}

// Event is one occurrence, at the time Last. Count numbers it among the repetitions since First.
type Event struct {
	ID      uint64    `json:"id"`
	Warning bool      `json:"warning"`
	Reason  string    `json:"reason"`
	Object  string    `json:"object"`
	Message string    `json:"message"`
	Cluster string    `json:"cluster"`
	Count   uint64    `json:"count"`
	First   time.Time `json:"first"`
	Last    time.Time `json:"last"`
	// GatewayUp is set for a lost cluster if only its control plane is unreachable.
	GatewayUp bool `json:"gatewayUp,omitempty"`
}

// mostEvents are shown: the newest.
const mostEvents = 1000

// EventsOf takes them as they come, the oldest first.
func EventsOf(all []*adminpb.Event) Events {
	out := Events{[]Event{}}
	for i := len(all) - 1; i >= 0 && len(out.Items) < mostEvents; i-- {
		e := all[i]
		out.Items = append(out.Items, Event{
			e.GetId(), e.GetType() == "Warning", e.GetReason(), e.GetObject(), e.GetMessage(), e.GetCluster(), e.GetCount(),
			time.UnixMilli(e.GetFirstUnixMs()).UTC(), time.UnixMilli(e.GetLastUnixMs()).UTC(), e.GetGatewayUp(),
		})
	}
	return out
}
