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

// judgePassthrough adds this cluster's workloads whose connections to unknown destinations REGISTRY_ONLY would block.
func (p *preview) judgePassthrough(ctx context.Context, s *Server, w telemetry.Window) {
	covered := func(namespace string) bool {
		return slices.ContainsFunc(p.outbound, func(o mesh.ObjectName) bool {
			return o.Namespace == namespace || o.Kind == config.KindMeshSettings || p.After.Snapshot.IsRoot(o.Namespace)
		})
	}
	calls := map[workloadName]uint64{}
	for row := range w.Rows() {
		passed := row.From == p.self && row.Reporter == traffic.Source && row.Service == translate.Passthrough
		if passed && row.InUse() && covered(row.Source.Namespace) {
			calls[workloadName{row.Source.Namespace, row.Source.Workload}] += max(row.Requests, row.Opened, row.PeakOpen)
		}
	}
	workloads, online := workloadsOf(p.Before.Snapshot, covered), connected(s.Proxies())
	var blocked []*mesh.Workload
	for _, name := range slices.SortedFunc(maps.Keys(calls), workloadName.compare) {
		if len(workloads[name]) == 0 {
			p.note(p.self, name.namespace, noteGone, name.name)
		}
		if i := slices.IndexFunc(workloads[name], func(w *mesh.Workload) bool { return p.blocks(w, anyDestination) }); i >= 0 {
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
			if len(d.Addresses) < maxNames && p.blocks(instance, to) {
				d.Addresses = union(d.Addresses, to.String())
			}
		}
		p.out.Denials = append(p.out.Denials, d)
		p.note(p.self, name.namespace, noteAddresses, name.name)
	}
}

// blocks reports whether an instance reaches an address before the change, and not after it.
func (p *preview) blocks(w *mesh.Workload, to netip.AddrPort) bool {
	reaches := func(m explain.Mesh) bool {
		answer, err := explain.Explain(m, explain.Call{From: w.Name.String(), Host: to.Addr().String(), Port: uint32(to.Port())})
		return err == nil && answer.Verdict == explain.Forwarded
	}
	return !w.Bare && reaches(p.Before) && !reaches(p.After)
}
