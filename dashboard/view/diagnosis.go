package view

import (
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
)

// diagnosis is why a service's calls fail, and what it calls. Its fields are those of [adminpb.Diagnosis].
type diagnosis struct {
	Failures     []failureCount `json:"failures"`
	Dependencies []dependency   `json:"dependencies"`
}

type failureCause struct {
	Reason string `json:"reason"`
	Text   string `json:"text"`
	Status string `json:"status"`
	Flags  string `json:"flags"`
}

type failureCount struct {
	Cause         failureCause `json:"cause"`
	Cluster       string       `json:"cluster"`
	Version       string       `json:"version"`
	ClientCluster string       `json:"clientCluster"`
	Backend       string       `json:"backend"` // NAMESPACE/NAME or a host
	Count         uint64       `json:"count"`
}

type dependency struct {
	Hops      uint32       `json:"hops"`
	Client    string       `json:"client"` // NAMESPACE/NAME
	Namespace string       `json:"namespace"`
	Name      string       `json:"name"`
	Cluster   string       `json:"cluster"`
	Requests  uint64       `json:"requests"`
	Errors    uint64       `json:"errors"`
	Denied    uint64       `json:"denied"`
	P99Ms     *float64     `json:"p99Ms"`
	Cause     failureCause `json:"cause"` // empty without errors
	Deepest   bool         `json:"deepest"`
}

// SetDiagnosis adds the service's failures and dependencies. from is nil if the control plane is too old to report them.
func (d *Detail) SetDiagnosis(from *adminpb.Diagnosis) {
	cause := func(c *adminpb.Cause) failureCause {
		return failureCause{c.GetReason(), c.GetText(), c.GetStatus(), c.GetFlags()}
	}
	d.diagnosis = diagnosis{[]failureCount{}, []dependency{}}
	for _, f := range from.GetFailures() {
		backend := strings.TrimPrefix(f.BackendNamespace+"/"+f.Backend, "/")
		d.Failures = append(d.Failures, failureCount{cause(f.Cause), f.Cluster, f.Version, f.ClientCluster, backend, f.Number})
	}
	for _, c := range from.GetDependencies() {
		d.Dependencies = append(d.Dependencies, dependency{
			c.Hops, c.ClientNamespace + "/" + c.Client, c.Namespace, c.Name, c.Cluster,
			c.Number, c.Errors, c.Denied, c.P99Ms, cause(c.Cause), c.Deepest,
		})
	}
}
