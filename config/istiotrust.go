package config

import (
	"bytes"
	"slices"
	"strings"

	"isthmus.dev/isthmus/internal/istiotrust"
	"isthmus.dev/isthmus/internal/settings"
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
