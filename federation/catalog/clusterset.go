package catalog

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/mesh"
)

// This file merges what clusters export under one name. It is pure: the same exports in the same order give the
// same import in every cluster, so that clusters never disagree about a service.

// MaxPorts bounds the ports of an import, each of which is a listener of every sidecar.
const MaxPorts = 64

// ImportPart is what one cluster exports; exactly one of Local and Remote is set.
type ImportPart struct {
	Cluster mesh.ClusterName
	Region  string
	Local   *mesh.Service
	Remote  *mesh.ExportedService
	// Served says that the service has ever had endpoints in that cluster.
	Served bool
	// Lost, Withdrawn, Drained and LatencyBand are those of [mesh.Exporter].
	Lost, Withdrawn, Drained bool
	LatencyBand              uint8
}

func (p *ImportPart) ports() []mesh.Port {
	if p.Local != nil {
		return p.Local.Ports
	}
	return p.Remote.Ports
}

// MergeImport makes the import of a service of its parts, which are in document order. It is nil without a part.
func MergeImport(name mesh.ServiceName, parts []ImportPart) *mesh.Import {
	if len(parts) == 0 {
		return nil
	}
	owner := max(0, slices.IndexFunc(parts, func(p ImportPart) bool { return p.Served }))
	out := &mesh.Import{Service: name, Owner: parts[owner].Cluster}
	add := func(p *ImportPart) {
		for _, port := range p.ports() {
			if port.Number == 0 || port.Number > 65535 || len(out.Ports) == MaxPorts {
				continue
			}
			if _, taken := findPort(out.Ports, port.Number); !taken {
				out.Ports = append(out.Ports, port)
			}
		}
	}
	add(&parts[owner])
	for i := range parts {
		add(&parts[i])
	}
	slices.SortFunc(out.Ports, func(a, b mesh.Port) int { return cmp.Compare(a.Number, b.Number) })
	for i := range parts {
		p := &parts[i]
		e := mesh.Exporter{Cluster: p.Cluster, Region: p.Region, Local: p.Local, Remote: p.Remote, Lost: p.Lost, Withdrawn: p.Withdrawn}
		e.Drained, e.LatencyBand = p.Drained, p.LatencyBand
		if p.Remote != nil && p.Remote.Draining && !p.Drained {
			e.Lost = true // it is about to be
		}
		for _, port := range p.ports() {
			merged, ok := findPort(out.Ports, port.Number)
			switch {
			case !ok:
			case merged.Protocol == port.Protocol:
				e.Ports = append(e.Ports, port.Number)
				if merged.Detect && !port.Detect { // this exporter accepts only opaque bytes
					out.Ports[slices.Index(out.Ports, merged)].Detect = false
				}
			default:
				out.Conflicts = append(out.Conflicts, mesh.Conflict{
					Cluster: p.Cluster, Port: port.Number, Protocol: port.Protocol, OwnerProtocol: merged.Protocol,
				})
			}
		}
		out.Exporters = append(out.Exporters, e)
	}
	return out
}

func findPort(ports []mesh.Port, number uint32) (mesh.Port, bool) {
	for _, p := range ports {
		if p.Number == number {
			return p, true
		}
	}
	return mesh.Port{}, false
}
