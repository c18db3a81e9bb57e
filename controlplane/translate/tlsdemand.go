package translate

import (
	"net/netip"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/admission"
)

// tlsDemand returns this cluster's TLS settings for a port and subset, or nil if they allow plaintext.
func (h *Host) tlsDemand(rules rule.Effective, p mesh.Port, subset string) *rule.ClientTLS {
	if t := rules.Settings(p.Number, subsetOf(subset), h.Self.Cluster).TLS; t != nil && t.Mode != rule.ClearText {
		return t
	}
	return nil
}

// onlyMeshed reports whether endpoints that cannot use the mesh's mTLS must get no traffic.
func (d Destination) onlyMeshed() bool {
	t := d.Host.tlsDemand(d.Rules, d.Port, d.Subset)
	_, meshed := d.Host.MeshedAddress(d.Rules, d.Port, d.Subset)
	return !d.Host.Self.Lax && t != nil && t.Mode == rule.SidecarTLS && !meshed
}

// onlyMeshedAt is onlyMeshed for one exporter, which may be that of another host.
func (d Destination) onlyMeshedAt(e *Exporter) bool {
	return d.onlyMeshed() || e.standIn != nil && e.standIn.onlyMeshed()
}

// meshed reports whether clients use mTLS with a workload.
func (s Self) meshed(w *mesh.Workload) bool { return !w.Bare || s.istio != "" && admission.IsIstio(w) }

// TLSGaps returns the servers at which the TLS modes of the rules cannot be met, with or without strictGuards.
func (h *Host) TLSGaps(rules rule.Effective) (out []TLSGap) {
	for _, p := range h.Ports {
		for _, subset := range rules.Subsets() {
			t := h.tlsDemand(rules, p, subset)
			if t == nil {
				continue
			}
			if subset == "" && h.Outside != nil && h.Outside.KeepsDestination {
				for _, r := range h.Outside.Ranges {
					out = append(out, TLSGap{Demand: t, Server: r.String(), Prefix: r, Port: p.Number, Shared: !r.IsSingleIP()})
				}
			}
			if address, meshed := h.MeshedAddress(rules, p, subset); meshed {
				out = append(out, TLSGap{Demand: t, Server: string(h.Name), UnlessMeshed: address})
				continue
			}
			for i := range h.Exporters {
				out = append(out, h.gapsOf(&h.Exporters[i], p, selectorOf(rules, subset), t)...)
			}
		}
	}
	return out
}

func (h *Host) gapsOf(e *Exporter, p mesh.Port, part selector, t *rule.ClientTLS) (out []TLSGap) {
	has := func(zone string, labels map[string]string) bool {
		return inSubset(part.subset, e.Cluster, mesh.Locality{Region: e.Region, Zone: zone}, labels)
	}
	plaintext := func(s mesh.Slot) bool { return admission.IstioPlaintext(s) && has(s.Zone, s.Labels) }
	direct := !h.ClusterSet && e.Local != nil && e.Local.Headless && part.subset == nil
	switch {
	case t.Encrypts() && !direct: // the Envoy cluster originates TLS
	case h.Plain():
		out = append(out, TLSGap{Demand: t, Server: string(h.Name)})
	case e.Remote != nil && slices.ContainsFunc(e.Remote.Slots, plaintext):
		out = append(out, TLSGap{Demand: t, Server: "pods of " + string(h.Name) + " in cluster " + string(e.Cluster)})
	case e.Backends != nil && e.Backends.Bare:
		for _, w := range e.Backends.Instances {
			if h.Self.meshed(w) || !w.Address.IsValid() || !has(w.Zone, w.Labels) {
				continue
			}
			gap := TLSGap{Demand: t, Server: w.Name.Name + " of " + string(h.Name)}
			if direct {
				gap.Shared = w.HostNetwork || w.Node == ""
				gap.Prefix, gap.Port = netip.PrefixFrom(w.Address, w.Address.BitLen()), w.TargetPort(p)
			}
			out = append(out, gap)
			if direct && w.SecondAddress.IsValid() {
				gap.Prefix = netip.PrefixFrom(w.SecondAddress, w.SecondAddress.BitLen())
				out = append(out, gap)
			}
		}
	}
	return out
}

// withServerNames returns the host for clients that accept only the subjectAltNames of a rule with ISTIO_MUTUAL. t may be nil.
func (h *Host) withServerNames(t *rule.ClientTLS) *Host {
	if t == nil || t.Mode != rule.SidecarTLS || len(t.Names) == 0 || h.Self.Lax {
		return h
	}
	narrowed := *h
	narrowed.serverNames = t.Names
	return &narrowed
}

// acceptedServers returns the identities that the client accepts. Istio's trust domain stands for that of every exporter,
// as it does in a mesh of Istio's, so that such a rule does not turn failover off.
func (h *Host) acceptedServers(identities []string) []string {
	if h.serverNames == nil {
		return identities
	}
	return slices.DeleteFunc(identities, func(id string) bool {
		own, path, _ := strings.Cut(strings.TrimPrefix(id, "spiffe://"), "/")
		domains := append(strings.Fields(h.Self.TrustDomainAliases+" "+string(h.Self.istio)), own, "cluster.local")
		return !slices.ContainsFunc(domains, func(domain string) bool { return slices.Contains(h.serverNames, "spiffe://"+domain+"/"+path) })
	})
}
