package rule

import (
	"isthmus.dev/isthmus/mesh"
)

// LocalityDefaults order the endpoints of hosts whose DestinationRule has no localityLbSetting.
type LocalityDefaults struct {
	// Setting is the localityLbSetting of MeshSettings; nil if there is none.
	Setting *Locality
	// SpreadZones is the platform's default: true on Kubernetes, where clients prefer their own zone only on request.
	SpreadZones bool
	// Spill applies to every host, unless its DestinationRule overrides it.
	Spill Spill `json:",omitzero"`
	// Boundaries is nil if MeshSettings sets none.
	Boundaries *mesh.MeshBoundary `json:",omitempty"`
}

// LocalityDefaults returns the mesh's defaults. m may be nil.
func (m *Mesh) LocalityDefaults() LocalityDefaults {
	if m == nil {
		return LocalityDefaults{}
	}
	return m.Localities
}

// resolve returns the locality order under a cluster's own settings for a host; nil means zone, cluster, region.
// service is where the host's Service or ServiceEntry requests zone preference, or nil.
//
// The precedence is Istio's: the DestinationRule, the Service, the mesh. Istio's default MeshConfig enables locality
// failover for every host with outlierDetection, so that field requests zone preference here too.
func (d LocalityDefaults) resolve(s Settings, service *Origin) *Locality {
	switch {
	case s.Locality != nil:
		if len(s.Locality.Distribute) == 0 || !d.SpreadZones {
			return s.Locality
		}
		own := *s.Locality
		own.SpreadZones = true // for the clients that no distribution covers
		return &own
	case service != nil:
		return &Locality{Origin: *service}
	case d.Setting != nil:
		return d.meshWide(s)
	case !d.SpreadZones:
		return nil
	case s.Ejection != nil:
		return &Locality{Origin: s.Ejection.Origin, Inherited: true}
	}
	return &Locality{Inherited: true, SpreadZones: true}
}

// meshWide adapts the mesh's setting to one host.
func (d LocalityDefaults) meshWide(s Settings) *Locality {
	out := *d.Setting
	out.Inherited = true
	if out.Disabled {
		// One rank for the whole federation would send every service's requests to other clusters.
		return &Locality{Origin: out.Origin, Inherited: true, SpreadZones: true}
	}
	out.SpreadZones = d.SpreadZones && len(out.Distribute) > 0
	if s.Hashed(true) || s.Hashed(false) {
		out.Distribute = nil // Envoy's hash tables omit localities without a weight
	}
	return &out
}

// PrefersZone reports whether a client's own zone comes before the rest of its cluster in the default order. l may be nil.
func (l *Locality) PrefersZone() bool {
	return l == nil || !l.SpreadZones && !l.Disabled && len(l.Priority) == 0
}
