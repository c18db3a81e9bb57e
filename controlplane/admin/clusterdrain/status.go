package clusterdrain

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

const (
	// quiet is the time without requests after which traffic has left. It covers two reports of each proxy.
	quiet = 4 * time.Second
	// remoteDelay is the further time that another cluster's denials take to arrive.
	remoteDelay = 2 * time.Second
	// maxFlows limits a response. The busiest come first.
	maxFlows = 5000
)

// Status reports where the traffic of a service, or of this cluster, goes while that is drained, and how much arrives now. open has
// the connections that the east-west gateways hold, and may be nil.
func (c *Controller) Status(
	ctx context.Context, service mesh.ServiceName, open map[stat.Service]uint64,
) (*adminrpc.DrainStatusResponse, error) {
	c.mu.Lock()
	out := &adminrpc.DrainStatusResponse{Drained: c.drained}
	c.mu.Unlock()
	s, whole := c.config.Previewer.Folded().Snapshot(), service == mesh.ServiceName{}
	var consumers []mesh.ClusterName
	if !whole {
		export, err := exportOf(s, service)
		if err != nil {
			return nil, err
		}
		out.Drained, consumers = export.Drained, export.To
	}
	if s.Trust == nil {
		return out, nil
	}
	self := s.Trust.Self
	own, err := c.config.Previewer.outcomes(self, service)
	if err != nil {
		return nil, err
	}
	outcomes, previews := map[mesh.ClusterName]map[mesh.Host]outcome{self: own}, c.config.Federation.PreviewDrain(ctx, service)
	acknowledged, age := c.config.Federation.DrainAcknowledged(service, out.Drained)
	for _, m := range s.Trust.Members {
		switch done, connected := acknowledged[m.Name]; {
		case m.Name == self || !mesh.Admits(consumers, m.Name):
			continue
		case !connected:
			out.Unreachable = append(out.Unreachable, string(m.Name))
		case !done:
			out.Pending = append(out.Pending, string(m.Name))
		}
		if preview := previews[m.Name]; preview != nil {
			outcomes[m.Name] = outcomesOf(s, preview, service)
			continue
		}
		out.Assumed = append(out.Assumed, string(m.Name))
		if !whole { // its pods are about to be deleted, so nothing is assumed
			outcomes[m.Name] = map[mesh.Host]outcome{service.ClusterSetHost(): {stays: noReport}}
		}
	}
	now := time.Now()
	rates, history := arrivals(c.config.Window(now, quiet), service), c.config.Window(now, time.Hour)
	var earlier map[flowKey]float64
	if !whole {
		earlier = arrivals(history, service)
		// The connections of another member's edge proxy stay, but its new ones move.
		maps.DeleteFunc(earlier, func(k flowKey, _ float64) bool { return k.noSidecar && outcomes[k.from] != nil && k.from != self })
	}
	out.Cluster, out.Measured = string(self), age >= quiet+remoteDelay
	out.Flows, out.Sessions = flows(s, outcomes, rates, earlier), sessions(s, history, open)
	if !whole {
		maps.DeleteFunc(out.Sessions, func(host string, _ uint64) bool { return !covers(service, mesh.Host(host)) })
		out.Service = describeExport(s, service, out.Flows, history.Span)
	}
	return out, nil
}

// flowKey identifies a flow.
type flowKey struct {
	host      mesh.Host
	from      mesh.ClusterName
	noSidecar bool
}

// flows combines the traffic that arrives with its predicted outcomes. Exported services are listed without traffic too, and so
// are the flows that have arrived earlier.
func flows(
	s *world.Snapshot, outcomes map[mesh.ClusterName]map[mesh.Host]outcome, rates, earlier map[flowKey]float64,
) []*adminrpc.DrainFlow {
	for k := range earlier {
		rates[k] += 0
	}
	for from, of := range outcomes {
		for host, o := range of {
			if _, clusterSet, _ := mesh.ParseHost(host); clusterSet || len(o.deniedBy) > 0 {
				rates[flowKey{host: host, from: from}] += 0
			}
		}
	}
	keys := slices.SortedFunc(maps.Keys(rates), func(a, b flowKey) int {
		return cmp.Or(cmp.Compare(rates[b], rates[a]), cmp.Compare(a.host, b.host), cmp.Compare(a.from, b.from))
	})
	var out []*adminrpc.DrainFlow
	for _, k := range keys[:min(len(keys), maxFlows)] {
		o := k.outcome(s, outcomes)
		_, recent := earlier[k]
		out = append(out, &adminrpc.DrainFlow{
			Host: string(k.host), From: string(k.from), PerSecond: rates[k], To: o.to, Stays: o.stays, Detail: o.detail, DeniedBy: o.deniedBy,
			Recent: recent,
		})
	}
	return out
}

// arrivals returns the rates at which this cluster's servers get traffic. A server does not know which of a service's names
// a local client has called, so the clients' own counts take precedence.
func arrivals(w telemetry.Window, service mesh.ServiceName) map[flowKey]float64 {
	rates, byClients := map[flowKey]float64{}, map[mesh.ServiceName]bool{}
	for _, reporter := range []traffic.Reporter{traffic.Source, traffic.Destination} {
		for r := range w.Rows() {
			key, n := flowKey{host: cmp.Or(r.Backend, r.Service), from: r.Source.Cluster}, r.Requests+r.Opened
			if !r.InUse() || r.From != w.Self || r.Reporter != reporter || key.host == "" || !covers(service, key.host) {
				continue
			}
			name, _, isService := mesh.ParseHost(key.host)
			key.noSidecar = reporter == traffic.Destination && lacksSidecar(r.Source)
			switch {
			case reporter == traffic.Source && isService && r.Destination.Cluster == w.Self:
				byClients[name] = true
			case reporter == traffic.Source, byClients[name] && key.from == w.Self && !key.noSidecar:
				continue
			}
			rates[key] += float64(n) / max(1, w.Span.Seconds())
		}
	}
	return rates
}

// lacksSidecar reports whether a client's requests arrive on a connection that no proxy can redirect between two of them.
func lacksSidecar(client traffic.Party) bool {
	return client.Principal == "" || strings.HasSuffix(client.Principal, "/ns/"+mesh.SystemNamespace+"/sa/"+mesh.EdgeAccount)
}

// outcome returns the prediction of the flow's cluster. Without one, the traffic is expected to move if it has a place to go.
func (k flowKey) outcome(s *world.Snapshot, outcomes map[mesh.ClusterName]map[mesh.Host]outcome) outcome {
	if _, member := s.Trust.Member(k.from); k.noSidecar || !member {
		return outcome{stays: noSidecar}
	}
	name, _, _ := mesh.ParseHost(k.host)
	for _, host := range []mesh.Host{k.host, name.ClusterSetHost()} { // a global name can stand for the clusterset name
		if o, found := outcomes[k.from][host]; found {
			return o
		}
	}
	if whyStays(s, name.ClusterSetHost(), s.Trust.Self, false) == noOtherExporter {
		return outcome{stays: noOtherExporter}
	}
	return outcome{}
}

// sessions counts the open TCP sessions and streams by host. Metrics know the long ones, and those opened within w.
// Gateways know all that come from other clusters, but cannot tell them from HTTP connections,
// so their count applies to services without an HTTP port.
func sessions(s *world.Snapshot, w telemetry.Window, open map[stat.Service]uint64) map[string]uint64 {
	balance, long := map[mesh.Host]int64{}, map[mesh.Host]int64{}
	for r := range w.Rows() {
		if r.From == w.Self && r.Reporter == traffic.Destination && r.Service != "" {
			host := r.Service
			if name, _, ok := mesh.ParseHost(host); ok && r.Source.Cluster != "" && r.Source.Cluster != w.Self {
				host = name.ClusterSetHost() // as the gateways count it
			}
			balance[host] += int64(r.Opened) - int64(r.Closed)
			long[host] += int64(r.Open)
		}
	}
	for host, n := range long {
		balance[host] = max(balance[host], n)
	}
	for name, n := range open {
		service := s.Services.At(mesh.ServiceName(name))
		if service != nil && !slices.ContainsFunc(service.Ports, mesh.Port.CarriesHTTP) {
			host := service.Name.ClusterSetHost()
			balance[host] = max(balance[host], int64(n))
		}
	}
	out := map[string]uint64{}
	for host, n := range balance {
		if n > 0 {
			out[string(host)] = uint64(n)
		}
	}
	return out
}
