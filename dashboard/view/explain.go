package view

import "isthmus.dev/isthmus/api/adminpb"

// Explanation is what becomes of one call, and why.
type Explanation struct {
	From    string  `json:"from"`
	Host    string  `json:"host"`
	Port    uint32  `json:"port"`
	Path    string  `json:"path"`
	Verdict string  `json:"verdict"` // forwarded, refused, no-route
	Steps   []Step  `json:"steps"`
	Shares  []Share `json:"shares"`
	Warning string  `json:"warning"` // names the unreachable clusters among Shares
}

// Step is one decision on the way.
type Step struct {
	Step     string     `json:"step"`
	Decision string     `json:"decision"`
	Reason   string     `json:"reason"`
	Object   string     `json:"object"`
	Path     string     `json:"path"`
	Rejected []Rejected `json:"rejected"`
}

// Rejected is an object that could have decided, and did not.
type Rejected struct {
	Object string `json:"object"`
	Reason string `json:"reason"`
}

// Share is the part of such calls that goes to one place.
type Share struct {
	Cluster   string     `json:"cluster"` // empty: nobody answers
	Zone      string     `json:"zone"`
	Subset    string     `json:"subset"`
	Host      string     `json:"host"`
	Predicted float64    `json:"predicted"` // 0..1
	Measured  *float64   `json:"measured"`  // of the calls of the last minute; null: there were none
	Endpoints []Endpoint `json:"endpoints"`
	Chosen    bool       `json:"chosen,omitempty"` // by the client, of a headless Service
}

// Endpoint is one that proxies choose among, or why they do not.
type Endpoint struct {
	Name     string `json:"name"`
	Healthy  bool   `json:"healthy"`
	Weight   uint32 `json:"weight"`
	Priority uint32 `json:"priority"`
	Excluded string `json:"excluded"` // why proxies are not told of it
	Idle     string `json:"idle"`     // why it gets nothing although it could answer
}

// ExplanationOf shows an answer.
func ExplanationOf(r *adminpb.ExplainResponse) Explanation {
	out := Explanation{From: r.GetFrom(), Host: r.GetHost(), Port: r.GetPort(), Path: r.GetPath(), Verdict: r.GetVerdict(), Steps: []Step{}, Shares: []Share{}}
	out.Warning = r.GetWarning()
	for _, s := range r.GetSteps() {
		one := Step{s.GetStep(), s.GetDecision(), s.GetReason(), s.GetObject(), s.GetPath(), []Rejected{}}
		for _, other := range s.GetRejected() {
			one.Rejected = append(one.Rejected, Rejected{other.GetObject(), other.GetReason()})
		}
		out.Steps = append(out.Steps, one)
	}
	for _, s := range r.GetShares() {
		one := Share{s.GetCluster(), s.GetZone(), s.GetSubset(), s.GetHost(), s.GetPredicted(), s.Measured, []Endpoint{}, s.GetChosen()}
		for _, e := range s.GetEndpoints() {
			one.Endpoints = append(one.Endpoints, Endpoint{e.GetName(), e.GetHealthy(), e.GetWeight(), e.GetPriority(), e.GetExcluded(), e.GetIdle()})
		}
		out.Shares = append(out.Shares, one)
	}
	return out
}
