package forecast

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"slices"

	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// When calls go elsewhere than they should. Envoy chooses anew for each request, so that how many go somewhere is as with dice.
const (
	// MostApart is how far a share may be from what is predicted.
	MostApart = 0.02
	// fewestCalls say something: a few may all have been sent again elsewhere.
	fewestCalls = 100
	// mostLooks bounds for how many calls earlier states are asked: beyond it, nothing is known of the rest.
	mostLooks = 500
	// surprise is the least that makes chance no explanation: less than once in e^14, a million, would it come to this.
	surprise = 14
)

// Calls are what one workload of this cluster has called of one host in a window.
type Calls struct {
	Namespace, Workload string
	Host                mesh.Host
	Number              uint64
	call                call
	rows                []telemetry.Row
}

// Busiest are the calls in a window, most first.
func Busiest(w telemetry.Window, self mesh.ClusterName) []Calls {
	of := map[call]*Calls{}
	for r := range w.Rows() {
		if r.From != self || r.Reporter != traffic.Source || r.Source.Workload == "" || !r.InUse() {
			continue
		}
		c := call{r.Source.Namespace, r.Source.Workload, r.Service, r.Protocol}
		if of[c] == nil {
			of[c] = &Calls{Namespace: c.namespace, Workload: c.workload, Host: c.host, call: c}
		}
		of[c].Number += r.Requests + r.Closed
		of[c].rows = append(of[c].rows, *r)
	}
	out := make([]Calls, 0, len(of))
	for _, c := range of {
		out = append(out, *c)
	}
	slices.SortFunc(out, func(a, b Calls) int { return cmp.Or(cmp.Compare(b.Number, a.Number), a.call.compare(b.call)) })
	return out
}

// Question is one of the calls, of the workload's first instance; ok is false if it has none any more.
func (c Calls) Question(m explain.Mesh) (q explain.Call, ok bool) {
	all := c.call.questions(m)
	if len(all) == 0 {
		return q, false
	}
	return all[0], true
}

// Gap is a part of some calls that is larger or smaller than it should be.
type Gap struct {
	Calls
	// To is who gets it: a workload; a cluster, if its workloads cannot be told apart; nobody, if it is empty.
	To traffic.Party
	// Predicted and Measured are shares, 0..1, the latter of Number calls.
	Predicted, Measured float64
	// By is the object whose rule took the calls; empty: none did.
	By string
}

// Finding is the gap as something that is wrong.
func (g Gap) Finding() mesh.Finding {
	to, object, name := "no endpoint", g.By, mesh.ServiceName{}
	if g.To.Cluster != "" {
		to = string(g.To.Cluster)
	}
	if g.To.Workload != "" {
		to += "/" + g.To.Workload
	}
	if name, _ = mesh.ServiceOf(g.Host); object == "" {
		object = "Service " + name.String()
	}
	return mesh.Finding{
		Code: mesh.CodeElsewhere, Level: mesh.LevelWarning, Object: object,
		Message: fmt.Sprintf("of %d requests from %s/%s to %s, %.0f%% went to %s instead of the expected %.0f%%", g.Number, g.Namespace, g.Workload, g.Host, 100*g.Measured, to, 100*g.Predicted),
		Fix:     fmt.Sprintf("run 'isthmus explain service %s -n %s' to compare expected and actual endpoints and to see which ones the clients' sidecars have ejected", name.Name, name.Namespace),
	}
}

// Gaps are what chance does not explain. earlier are the states in which the mesh was in the time of the calls: where one of them says
// another share, any in between is as it should be. They are looked at only where the present one does not explain a share.
func Gaps(now explain.Mesh, earlier iter.Seq[explain.Mesh], all []Calls) []Gap {
	var out []Gap
	looks := 0
	for _, c := range all {
		if c.Number < fewestCalls {
			continue
		}
		p := c.predict(now)
		if p == nil || len(c.apart(p)) == 0 {
			continue
		}
		for m := range earlier {
			if looks++; looks > mostLooks {
				return out
			}
			if p.widen(c.predict(m)); len(c.apart(p)) == 0 {
				break
			}
		}
		out = append(out, c.apart(p)...)
	}
	return out
}

// prediction is what shares the servers of a workload's calls may have.
type prediction struct {
	ways   []map[traffic.Party]float64 // a way to treat them each: instances may differ, and so may earlier states
	routes []string                    // the rules that take such calls
	by     string
	opaque map[mesh.ClusterName]bool // clusters whose workloads are not told apart
	// anything: at some time they may have gone anywhere.
	anything bool
}

// server is whom a share is of, as far as it is told apart.
func (p *prediction) server(of traffic.Party) traffic.Party {
	if p.opaque[of.Cluster] {
		return traffic.Party{Cluster: of.Cluster}
	}
	return traffic.Party{Cluster: of.Cluster, Namespace: of.Namespace, Workload: of.Workload}
}

// predict is nil if it cannot be worked out, as for calls to the outside.
func (c Calls) predict(m explain.Mesh) *prediction {
	p := &prediction{opaque: map[mesh.ClusterName]bool{"": true}}
	for _, r := range c.rows {
		p.opaque[r.Destination.Cluster] = p.opaque[r.Destination.Cluster] || r.Destination.Workload == ""
	}
	for _, q := range c.call.questions(m) {
		a, err := explain.Explain(m, q)
		if err != nil || a.Verdict != explain.Forwarded || a.Chosen {
			return nil
		}
		p.routes = append(p.routes, a.Routes...)
		p.ways = append(p.ways, p.way(a))
		for _, s := range a.Steps {
			if s.Step == explain.Rule && s.Origin.Object != "" {
				p.by = s.Origin.Object
			}
		}
	}
	if len(p.ways) == 0 {
		return nil
	}
	return p
}

// way is what each server gets by an answer.
func (p *prediction) way(a *explain.Answer) map[traffic.Party]float64 {
	out := map[traffic.Party]float64{}
	for _, s := range a.Shares {
		if s.Cluster == "" {
			out[traffic.Party{}] += s.Predicted
		}
		for _, e := range s.Endpoints {
			if e.Load == 0 {
				continue
			}
			to := e.Peer
			to.Cluster = s.Cluster // of an endpoint that does not say who it is
			out[to] += e.Load
			p.opaque[s.Cluster] = p.opaque[s.Cluster] || to.Workload == ""
		}
	}
	return out
}

// widen takes in what another prediction says; nil is one that could not be made.
func (p *prediction) widen(o *prediction) {
	if o == nil {
		p.anything = true
		return
	}
	p.routes, p.ways = append(p.routes, o.routes...), append(p.ways, o.ways...)
	for c, opaque := range o.opaque {
		p.opaque[c] = p.opaque[c] || opaque
	}
}

// between which shares each server may have.
func (p *prediction) between() map[traffic.Party][2]float64 {
	out := map[traffic.Party][2]float64{}
	for i, way := range p.ways {
		one := map[traffic.Party]float64{}
		for to, load := range way {
			one[p.server(to)] += load
		}
		for to := range union(out, one) {
			if s, known := out[to]; known {
				out[to] = [2]float64{min(s[0], one[to]), max(s[1], one[to])}
			} else if i == 0 {
				out[to] = [2]float64{one[to], one[to]}
			} else {
				out[to] = [2]float64{0, one[to]} // the ways before gave it nothing
			}
		}
	}
	return out
}

// apart are the shares of the calls that are not as predicted.
func (c Calls) apart(p *prediction) []Gap {
	if p.anything {
		return nil
	}
	went, all, between := map[traffic.Party]uint64{}, uint64(0), p.between()
	for _, r := range c.rows {
		if r.Protocol.IsHTTP() && !slices.Contains(p.routes, r.Route) {
			continue
		}
		went[p.server(r.Destination)] += r.Requests + r.Closed
		all += r.Requests + r.Closed
	}
	var out []Gap
	for to := range union(between, went) {
		if predicted, odd := odd(went[to], all, between[to]); odd {
			out = append(out, Gap{c, to, predicted, float64(went[to]) / float64(all), p.by})
			out[len(out)-1].Number = all
		}
	}
	slices.SortFunc(out, func(a, b Gap) int { return cmp.Compare(a.To.String(), b.To.String()) })
	return out
}

// odd tells whether k of n calls are another share than one of a range, by more than chance explains. By Chernoff's bound a share q of n
// throws comes up with a probability of at most exp(-n D), D being the divergence of q from the true share
// (https://en.wikipedia.org/wiki/Chernoff_bound#Additive_form_(absolute_error)). predicted is the end of the range that is nearest.
func odd(k, n uint64, between [2]float64) (predicted float64, odd bool) {
	if n < fewestCalls {
		return 0, false
	}
	q := float64(k) / float64(n)
	p := min(max(q, between[0]), between[1])
	part := func(q, p float64) float64 {
		if q == 0 {
			return 0
		}
		return q * math.Log(q/max(p, 0))
	}
	return p, math.Abs(q-p) > MostApart && float64(n)*(part(q, p)+part(1-q, 1-p)) > surprise
}
