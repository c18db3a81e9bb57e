package view

import (
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
)

// Findings are what is wrong with this cluster's objects, and what checks of its control plane say.
type Findings struct {
	Items  []Finding `json:"items"`
	Checks []Check   `json:"checks"`
}

// Finding is about one object.
type Finding struct {
	Code    string `json:"code"`
	Level   string `json:"level"` // error, warning, info
	Object  string `json:"object"`
	Path    string `json:"path"`
	Message string `json:"message"`
	Fix     string `json:"fix"`
}

// Check is one of isthmus check.
type Check struct {
	ID      string `json:"id"`
	Status  string `json:"status"` // a health.Status: ok, warn, fail
	Message string `json:"message"`
	Hint    string `json:"hint"`
	// CausedBy is the ID of the check whose warning fully explains this one.
	CausedBy string `json:"causedBy,omitempty"`
}

// FindingsOf has the order of the answers: the worst first.
func FindingsOf(found *adminpb.AnalyzeResponse, checks *adminpb.CheckResponse) Findings {
	out := Findings{findingsOf(found.GetFindings()), []Check{}}
	for _, c := range checks.GetChecks() {
		out.Checks = append(out.Checks, Check{c.GetId(), c.GetStatus(), c.GetMessage(), c.GetHint(), c.GetCausedBy()})
	}
	return out
}

func findingsOf(all []*adminpb.Finding) []Finding {
	out := []Finding{}
	for _, f := range all {
		out = append(out, Finding{f.GetCode(), f.GetLevel(), f.GetObject(), f.GetPath(), f.GetMessage(), f.GetFix()})
	}
	return out
}

// Proxies are those of this cluster.
type Proxies struct {
	Items []Proxy `json:"items"`
}

// Proxy is one, and whether it has all of its configuration.
type Proxy struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Kind      string `json:"kind"`
	Version   string `json:"version"`
	Connected bool   `json:"connected"`
	// Behind are the parts of which it has not taken the newest; null: it is not known.
	Behind []string `json:"behind"`
	Nack   string   `json:"nack"` // why it refused some; empty: it did not
	Health Health   `json:"health"`
}

// ProxiesOf tells how proxies are.
func ProxiesOf(r *adminpb.ProxyStatusResponse) Proxies {
	out := Proxies{[]Proxy{}}
	for _, p := range r.GetProxies() {
		one := Proxy{Kind: p.GetKind(), Version: p.GetVersion(), Connected: p.GetConnected(), Behind: []string{}, Nack: p.GetNack(), Health: Well}
		one.Namespace, one.Name, _ = strings.Cut(p.GetInstance(), "/")
		for _, part := range []struct {
			name string
			of   *adminpb.ProxyType
		}{{"clusters", p.GetClusters()}, {"listeners", p.GetListeners()}, {"routes", p.GetRoutes()}, {"endpoints", p.GetEndpoints()}, {"secrets", p.GetSecrets()}} {
			if part.of != nil && !part.of.GetSynced() {
				one.Behind = append(one.Behind, part.name)
			}
		}
		if p.GetClusters() == nil && p.GetListeners() == nil {
			one.Behind = nil
		}
		switch {
		case one.Nack != "":
			one.Health = Failing
		case !one.Connected:
			one.Health = Down
		case len(one.Behind) > 0:
			one.Health = Degraded
		}
		out.Items = append(out.Items, one)
	}
	return out
}
