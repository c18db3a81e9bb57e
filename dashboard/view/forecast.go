package view

import "isthmus.dev/isthmus/api/adminpb"

// Forecast is where the calls of now would go after a change. Rates are per second.
type Forecast struct {
	Clusters []ForecastCluster `json:"clusters"`
	Moved    []Moved           `json:"moved"`
	Unserved []string          `json:"unserved"`
	Refused  []NotLetIn        `json:"refused"`
	Rest     uint32            `json:"rest"` // calls that were not looked at
}

// ForecastCluster is what this cluster's workloads call there.
type ForecastCluster struct {
	Name   string  `json:"name"`
	Before float64 `json:"before"`
	After  float64 `json:"after"`
	// Factor is what it would answer, of what it answers now of all callers; null: unknown, or it would be called no more.
	Factor *float64 `json:"factor"`
}

// Moved is a call of which a cluster would get more or less.
type Moved struct {
	Workload string  `json:"workload"` // NAMESPACE/NAME
	Host     string  `json:"host"`
	Cluster  string  `json:"cluster"` // empty: nobody answers
	Before   float64 `json:"before"`
	After    float64 `json:"after"`
	// Open connections and streams.
	OpenBefore float64 `json:"openBefore,omitempty"`
	OpenAfter  float64 `json:"openAfter,omitempty"`
}

// NotLetIn is a call that would be refused.
type NotLetIn struct {
	Workload string `json:"workload"`
	Host     string `json:"host"`
	Reason   string `json:"reason"`
}

// ForecastOf leaves out what stays as it is.
func ForecastOf(r *adminpb.ForecastResponse) Forecast {
	out := Forecast{[]ForecastCluster{}, []Moved{}, append([]string{}, r.GetUnserved()...), []NotLetIn{}, r.GetRest()}
	for _, c := range r.GetClusters() {
		out.Clusters = append(out.Clusters, ForecastCluster{c.GetName(), c.GetBefore(), c.GetAfter(), c.Factor})
	}
	for _, e := range r.GetEdges() {
		if e.GetBefore() != e.GetAfter() || e.GetOpenBefore() != e.GetOpenAfter() {
			out.Moved = append(out.Moved, Moved{e.GetNamespace() + "/" + e.GetWorkload(), e.GetHost(), e.GetCluster(), e.GetBefore(), e.GetAfter(),
				e.GetOpenBefore(), e.GetOpenAfter()})
		}
	}
	for _, c := range r.GetRefused() {
		out.Refused = append(out.Refused, NotLetIn{c.GetNamespace() + "/" + c.GetWorkload(), c.GetHost(), c.GetReason()})
	}
	return out
}
