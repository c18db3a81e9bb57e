package config

import (
	"bytes"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule/istiotrust"
)

// istioTrust returns the field trustIstio of MeshSettings, or nil.
func (m *maker) istioTrust() *istiotrust.Setting {
	const fix = "copy root-cert.pem from the ConfigMap istio-ca-root-cert as a block scalar (|); isthmus migrate prints the setting"
	value := m.setting(settings.TrustIstio)
	if len(value.Map) > 1 {
		m.invalid(value.at, "%d trust domains are listed, but only one is allowed", len(value.Map))(
			"list only the trustDomain of Istio's meshConfig")
		return nil
	}
	for domain, texts := range value.Map {
		out, at := &istiotrust.Setting{Domain: domain}, step{"spec", settings.TrustIstio.Field, domain}
		if domain == "" || len(domain) > 255 || strings.Trim(domain, "abcdefghijklmnopqrstuvwxyz0123456789.-_") != "" ||
			slices.Contains(strings.Split(domain, "."), "") {
			m.invalid(at, "%.64q is not a trust domain", domain)("use a lower-case name without spiffe://, path or wildcard, such as cluster.local")
			return nil
		}
		for _, text := range texts {
			roots, err := istiotrust.ParseRoots(text)
			if err != nil {
				m.invalid(at, "%v", err)(fix)
				return nil
			}
			out.Roots = append(out.Roots, roots...)
		}
		slices.SortFunc(out.Roots, bytes.Compare)
		if out.Roots = slices.CompactFunc(out.Roots, bytes.Equal); len(out.Roots) == 0 || len(out.Roots) > istiotrust.MaxRoots {
			m.invalid(at, "%d root certificates are listed, expected 1 to %d", len(out.Roots), istiotrust.MaxRoots)(fix)
			return nil
		}
		return out
	}
	return nil
}

// maxIstioGateways limits the addresses of one cluster.
const maxIstioGateways = 8

// istioGateways returns the field istioGateways of MeshSettings, or nil. trusted is whether that sets trustIstio.
func (m *maker) istioGateways(trusted bool) map[string][]string {
	const fix = "list the addresses of the Service istio-eastwestgateway, such as 203.0.113.7:15443; isthmus migrate prints the setting"
	value := m.setting(settings.IstioGateways)
	switch n := len(value.Map); {
	case n == 0:
		return nil
	case n > maxMeshClusters:
		m.invalid(value.at, "%d clusters exceed the limit of %d", n, maxMeshClusters)("list only the clusters that still run Istio")
		return nil
	case !trusted:
		m.warning(mesh.CodeNoEffect, value.at, "istioGateways has no effect without trustIstio")("set trustIstio, or remove this field")
	}
	out := map[string][]string{}
	for _, cluster := range slices.Sorted(maps.Keys(value.Map)) {
		at, addresses := step{"spec", settings.IstioGateways.Field, cluster}, value.Map[cluster]
		if err := mesh.ClusterName(cluster).Validate(); err != nil {
			m.invalid(at, "%v", err)("use the names from isthmus cluster list")
		}
		if n := len(addresses); n == 0 || n > maxIstioGateways {
			m.invalid(at, "%d addresses are listed, expected 1 to %d", n, maxIstioGateways)(fix)
			continue
		}
		for _, address := range addresses {
			if !isGatewayAddress(address) {
				m.invalid(at, "%.64q is not the HOST:PORT of a gateway", address)(fix)
			}
		}
		out[cluster] = slices.Compact(slices.Sorted(slices.Values(addresses)))
	}
	return out
}

func isGatewayAddress(address string) bool {
	if at, err := netip.ParseAddrPort(address); err == nil {
		return at.Port() != 0 && at.Addr().IsGlobalUnicast() && at.Addr().Zone() == ""
	}
	host, port, _ := strings.Cut(address, ":")
	number, err := strconv.ParseUint(port, 10, 16)
	return err == nil && number != 0 && mesh.IsSubdomain(host) && strings.Trim(host, "0123456789.") != ""
}
