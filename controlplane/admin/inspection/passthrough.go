package inspection

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/explain/forecast"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// anyDestination stands for an address that no service has. It is only evaluated, and is reserved for documentation (RFC 5737).
var anyDestination = netip.MustParseAddrPort("203.0.113.255:1")

// envoyHosts is the part of Envoy's /clusters that has the addresses of passthrough connections. Envoy forgets an address a few
// seconds after its last use, and metrics have none, because their number is unlimited.
type envoyHosts struct {
	Clusters []struct {
		Name  string `json:"observability_name"`
		Hosts []struct {
			Address struct {
				Socket struct {
					Address string `json:"address"`
					Port    uint16 `json:"port_value"`
				} `json:"socket_address"`
			} `json:"address"`
		} `json:"host_statuses"`
	} `json:"cluster_statuses"`
}

func (h envoyHosts) passthrough() (out []netip.AddrPort) {
	for _, c := range h.Clusters {
		for _, host := range c.Hosts {
			if address, err := netip.ParseAddr(host.Address.Socket.Address); err == nil && c.Name == translate.Passthrough {
				out = append(out, netip.AddrPortFrom(address, host.Address.Socket.Port))
			}
		}
	}
	return out
}

// restricts reports whether the files have an object that applies to the outbound traffic of a namespace.
func (p *preview) restricts(namespace string) bool {
	return slices.ContainsFunc(p.outbound, func(o mesh.ObjectName) bool {
		return o.Namespace == namespace || o.Kind == config.KindMeshSettings || p.After.Snapshot.IsRoot(o.Namespace)
	})
}

// judgeHidden adds this cluster's workloads that call a known host which they could no longer reach, as when a Sidecar omits it.
func (p *preview) judgeHidden(w telemetry.Window) {
	w = w.Only(func(row *telemetry.Row) bool {
		return row.Service != translate.Passthrough && p.restricts(row.Source.Namespace)
	})
	for i, calls := range forecast.Busiest(w, p.self) {
		if i >= maxChecks/2 {
			p.note(p.self, calls.Namespace, noteTooMany, calls.Workload)
		} else if call, running := calls.Question(p.Before); running && p.blocks(call) {
			p.out.Denials = append(p.out.Denials, &adminpb.ForecastDenial{
				Cluster: string(p.self), Namespace: calls.Namespace, Client: calls.Namespace + "/" + calls.Workload, Destination: string(calls.Host),
				Calls: max(calls.Number, 1), Extent: extentAll, Reason: "its sidecar would have no route to this host",
			})
		}
	}
}

// judgePassthrough adds this cluster's workloads whose connections to unknown destinations REGISTRY_ONLY would block.
func (p *preview) judgePassthrough(ctx context.Context, s *Server, w telemetry.Window) {
	calls := map[workloadName]uint64{}
	for row := range w.Rows() {
		passed := row.From == p.self && row.Reporter == traffic.Source && row.Service == translate.Passthrough
		if passed && row.InUse() && p.restricts(row.Source.Namespace) {
			calls[workloadName{row.Source.Namespace, row.Source.Workload}] += max(row.Requests, row.Opened, row.PeakOpen)
		}
	}
	workloads, online := workloadsOf(p.Before.Snapshot, p.restricts), connected(s.Proxies())
	var blocked []*mesh.Workload
	for _, name := range slices.SortedFunc(maps.Keys(calls), workloadName.compare) {
		if len(workloads[name]) == 0 {
			p.note(p.self, name.namespace, noteGone, name.name)
		}
		closed := func(w *mesh.Workload) bool { return !w.Bare && p.blocks(dial(w, anyDestination)) }
		if i := slices.IndexFunc(workloads[name], closed); i >= 0 {
			blocked = append(blocked, workloads[name][i])
		}
	}
	hosts := map[*mesh.Workload]envoyHosts{}
	if s.Inspect != nil {
		asked := slices.DeleteFunc(slices.Clone(blocked), func(w *mesh.Workload) bool { return !online[w.Name.String()] })
		hosts = askSidecars[envoyHosts](ctx, s, asked, workloadpb.Subject_SUBJECT_HOSTS)
	}
	for _, instance := range blocked {
		name := workloadName{instance.Name.Namespace, traffic.Of("", instance).Workload}
		d := &adminpb.ForecastDenial{
			Cluster: string(p.self), Namespace: name.namespace, Client: name.String(), Destination: "passthrough", Calls: max(calls[name], 1),
			Extent: extentAll, Reason: "outboundTrafficPolicy is REGISTRY_ONLY",
		}
		if p.addsEntries {
			d.Extent, d.Reason = extentSome, "destinations that no ServiceEntry covers, because "+d.Reason
		}
		for _, to := range hosts[instance].passthrough() {
			if len(d.Addresses) < maxNames && p.blocks(dial(instance, to)) {
				d.Addresses = union(d.Addresses, to.String())
			}
		}
		p.out.Denials = append(p.out.Denials, d)
		p.note(p.self, name.namespace, noteAddresses, name.name)
	}
}

func dial(from *mesh.Workload, to netip.AddrPort) explain.Call {
	return explain.Call{From: from.Name.String(), Host: to.Addr().String(), Port: uint32(to.Port())}
}

// blocks reports whether a call has a route before the change, and none after it.
func (p *preview) blocks(call explain.Call) bool {
	routed := func(m explain.Mesh) bool {
		answer, err := explain.Explain(m, call)
		return err == nil && answer.Verdict != explain.NoRoute
	}
	return routed(p.Before) && !routed(p.After)
}
