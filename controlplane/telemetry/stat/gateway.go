package stat

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Passed is what this cluster's gateways have passed to one service.
type Passed struct {
	Service // the zero value: servers that there are not
	// Opened are connections that have reached a server, Ended those of them that are over, Refused those that reached none.
	Opened, Ended, Refused uint64
	// Sent are the bytes that callers got over those that have ended, Received those that they sent.
	Sent, Received uint64
	// PerSecond is how often connections end lately, see [telemetry.Row].
	PerSecond float64
	Age       time.Duration
	State     State
}

// Gateways adds up what the gateways of cluster self have counted, in the order of names. There is a row for each of known, too.
func Gateways(s Seen, self mesh.ClusterName, known []Service) []Passed {
	age, stale, heard := s.age(self)
	if !heard {
		return nil
	}
	state := Fresh
	if stale {
		state = Stale
	}
	rows := map[Service]*Passed{}
	row := func(of Service) *Passed {
		if rows[of] == nil {
			rows[of] = &Passed{Service: of, Age: age, State: state}
		}
		return rows[of]
	}
	for _, k := range known {
		row(k)
	}
	for r := range s.Window.Rows() {
		if r.Reporter != traffic.Passing || r.From != s.Window.Self || r.From != self {
			continue
		}
		p := row(ServiceOf(r.Service))
		p.Opened += r.Opened
		p.Sent += r.Sent
		p.Received += r.Received
		p.PerSecond += r.PerSecond
		if r.Unreached() {
			p.Refused += r.Closed
		} else {
			p.Ended += r.Closed
		}
	}
	out := make([]Passed, 0, len(rows))
	for _, p := range rows {
		out = append(out, *p)
	}
	slices.SortFunc(out, func(a, b Passed) int { return a.compare(b.Service) })
	return out
}

// Open adds the connections that a gateway has open now to those of others, by service. The page is its Envoy's of clusters: what was opened less what
// has ended would be wrong for ever once an Envoy was killed.
func Open(page io.Reader, all map[Service]uint64) error {
	var doc struct {
		Clusters []struct {
			Name  string `json:"name"`
			Hosts []struct {
				Stats []struct {
					Name  string `json:"name"`
					Value uint64 `json:"value,string"` // absent if 0
				} `json:"stats"`
			} `json:"host_statuses"`
		} `json:"cluster_statuses"`
	}
	if err := json.NewDecoder(page).Decode(&doc); err != nil {
		return fmt.Errorf("read a gateway's clusters: %w", err)
	}
	for _, c := range doc.Clusters {
		host, ok := mesh.HostOfSNI(c.Name)
		if !ok {
			continue // of control planes
		}
		for _, h := range c.Hosts {
			for _, s := range h.Stats {
				if s.Name == "cx_active" {
					all[ServiceOf(host)] += s.Value
				}
			}
		}
	}
	return nil
}
