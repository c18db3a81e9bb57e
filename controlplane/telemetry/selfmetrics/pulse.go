package selfmetrics

import (
	"iter"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// Called are the calls to this cluster in the last [observe.PulsePeriod].
type Called struct {
	// All is nil where proxies do not tell.
	All *health.Calls
	// Services are those to each.
	Services map[mesh.ServiceName]health.Calls
}

// CalledOf takes them out of what was seen.
func CalledOf(s stat.Seen, self mesh.ClusterName) Called {
	out := Called{Services: map[mesh.ServiceName]health.Calls{}}
	s.Window = s.Window.Only(func(r *telemetry.Row) bool { return r.Destination.Cluster == self }) // of many clusters, hardly any
	for _, row := range stat.Of(s, stat.Clusters, []stat.Subject{{Name: string(self), Cluster: self}}) {
		if row.Cluster == self && row.State == stat.Fresh {
			out.All = row.Calls
		}
	}
	for _, row := range stat.Of(s, stat.Services, nil) {
		if row.Cluster == self {
			out.Services[mesh.ServiceName{Namespace: row.Namespace, Name: row.Name}] = *row.Calls
		}
	}
	return out
}

// Pulse is the short form of the facts that every other cluster is told: numbers alone. It is nil while the state is not complete, since
// what is only not loaded would be missing in it.
func (f *Facts) Pulse(called Called) *observe.Pulse {
	if !f.Snapshot.Ready {
		return nil
	}
	behind := uint32(f.behind())
	p := &observe.Pulse{
		At: f.Now, Services: &observe.PulseServices{}, Proxies: &observe.PulseProxies{Synced: uint32(len(f.Proxies)) - behind, Behind: behind},
		Findings:        &observe.PulseFindings{Errors: uint32(f.found(mesh.LevelError)), Warnings: uint32(f.found(mesh.LevelWarning))},
		CertificateEnds: f.leafEnds(), IntermediateEnds: f.IntermediateEnds,
	}
	for name, is := range f.answering() {
		state := called.Services[name].State()
		switch {
		case is.ready == 0 && is.unready == 0: // nobody runs it
		case is.ready == 0:
			p.Services.Unanswered++
		case state == health.Failing:
			p.Services.Failing++
		default:
			p.Services.Well++
			if state == health.Denying {
				p.Services.Denying++
			}
		}
	}
	if all := called.All; all != nil {
		p.Calls = &observe.PulseCalls{Number: all.Number, Failed: all.Errors}
		if ms := all.Latency().Quantile(0.99); ms != nil {
			p.Calls.P99 = time.Duration(*ms * float64(time.Millisecond))
		}
	}
	if f.Document != nil {
		for _, root := range f.Document.Roots {
			if end := root.Certificate.NotAfter; p.RootEnds.IsZero() || end.Before(p.RootEnds) {
				p.RootEnds = end
			}
		}
	}
	return p
}

// instances are the workloads behind a service, by whether they answer.
type instances struct{ ready, unready int }

// answering are this cluster's services, but for hosts outside of the mesh.
func (f *Facts) answering() iter.Seq2[mesh.ServiceName, instances] {
	return func(yield func(mesh.ServiceName, instances) bool) {
		for name, service := range f.Snapshot.Services.All() {
			if service.Outside != nil {
				continue
			}
			var is instances
			if b := f.Snapshot.Backends.At(name); b != nil {
				for _, w := range b.Instances {
					if w.Answers(service) {
						is.ready++
					} else {
						is.unready++
					}
				}
			}
			if !yield(name, is) {
				return
			}
		}
	}
}

// behind is how many proxies have not taken everything.
func (f *Facts) behind() (n int) {
	for _, p := range f.Proxies {
		if !p.Synced {
			n++
		}
	}
	return n
}

// found is how many findings there are of a level.
func (f *Facts) found(level mesh.Level) (n int) {
	for _, found := range f.Findings {
		if found.Level == level {
			n++
		}
	}
	return n
}

// leafEnds is when the next connected proxy loses its certificate; zero: none is known.
func (f *Facts) leafEnds() (first time.Time) {
	for _, p := range f.Proxies {
		if end := p.CertificateEnds; !end.IsZero() && (first.IsZero() || end.Before(first)) {
			first = end
		}
	}
	return first
}
