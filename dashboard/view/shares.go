package view

import "isthmus.dev/isthmus/api/adminpb"

// Shares are what the workloads of this cluster call of one service, the busiest first.
type Shares struct {
	Items []Called `json:"items"`
}

// Called is what one workload has called in the last minute.
type Called struct {
	Source   string    `json:"source"` // NAMESPACE/WORKLOAD
	From     string    `json:"from"`   // the instance whose shares are shown, as INSTANCE.NAMESPACE
	Host     string    `json:"host"`
	Calls    uint64    `json:"calls"`
	Verdict  string    `json:"verdict"`
	Shares   []Share   `json:"shares"`
	Findings []Finding `json:"findings"` // what chance does not explain
}

// SharesOf has them in the order of the answer.
func SharesOf(r *adminpb.ListSharesResponse) Shares {
	out := Shares{[]Called{}}
	for _, c := range r.GetCalls() {
		a := ExplanationOf(c.GetAnswer())
		out.Items = append(out.Items, Called{c.GetNamespace() + "/" + c.GetWorkload(), a.From, c.GetHost(), c.GetNumber(), a.Verdict, a.Shares, findingsOf(c.GetFindings())})
	}
	return out
}
