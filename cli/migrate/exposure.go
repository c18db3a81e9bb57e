package migrate

import (
	"cmp"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
)

var (
	// bookkeeping matches the annotations that tools keep about one object.
	bookkeeping = regexp.MustCompile(`helm\.sh/|kubectl\.|argoproj\.io/|fluxcd\.io/|istio\.io/|/neg|-status$|allocated-from|` +
		`^service\.kubernetes\.io/((tcp|udp)-forwarding-rule|firewall-rule|backend-service|healthcheck)`)
	// ofOneBalancer matches the annotations with a load balancer's own address, name or ports, which a second one must not claim.
	ofOneBalancer = regexp.MustCompile(
		`(?i)dns|hostname|health|probe|ports?$|[ep]ip-|ips$|-ip$|ipv[46]$|address(es)?$|(balancer|elb)[-./](id|name)$`)
)

// exposure returns the Helm values with which our east-west gateway is as private as Istio's.
func (p *planner) exposure() fields {
	if p.group == nil {
		return fields{"type": "ClusterIP"} // no other cluster connects
	}
	service := p.exposedLike()
	if service == nil {
		return nil
	}
	out := fields{"type": cmp.Or(text(service.fields, "spec.type"), "ClusterIP")}
	for _, name := range []string{"loadBalancerSourceRanges", "loadBalancerClass"} {
		if value := at(service.fields, "spec."+name); value != nil {
			out[name] = value
		}
	}
	if copied, _ := splitAnnotations(service); len(copied) > 0 {
		out["annotations"] = copied
	}
	return out
}

// exposedLike returns the Service of Istio's east-west gateway: this cluster's, or else another one's. It prefers a load balancer.
func (p *planner) exposedLike() *object {
	all := slices.Clone(p.eastWestServices)
	for _, m := range p.group.members {
		if len(p.eastWestServices) == 0 {
			all = append(all, m.eastWestServices...)
		}
	}
	if len(all) == 0 {
		return nil
	}
	return all[max(0, slices.IndexFunc(all, func(o *object) bool { return text(o.fields, "spec.type") == "LoadBalancer" }))]
}

func splitAnnotations(service *object) (copied fields, omitted []string) {
	copied, all := fields{}, annotationsOf(service.fields)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		_, err := netip.ParseAddr(all[key])
		switch {
		case bookkeeping.MatchString(key):
		case err == nil, ofOneBalancer.MatchString(key):
			omitted = append(omitted, key)
		default:
			copied[key] = all[key]
		}
	}
	return copied, omitted
}

// checkExposure names what the installation cannot copy from Istio's east-west gateway.
func (m *member) checkExposure() {
	service := m.exposedLike()
	if service == nil || m.in.Installed {
		return
	}
	_, omitted := splitAnnotations(service)
	for _, name := range []string{"loadBalancerIP", "externalIPs"} {
		if at(service.fields, "spec."+name) != nil {
			omitted = append(omitted, name)
		}
	}
	f := mesh.Finding{
		Code: codeValue, Level: mesh.LevelWarning, Object: service.id(),
		Fix: "before the installation, check that the values under gateway make it reachable for the other clusters, and not public",
	}
	switch {
	case !slices.Contains(m.eastWestServices, service):
		f.Message = "Istio has no east-west gateway in this cluster, so Isthmus's is exposed like this one of another cluster"
	case len(omitted) > 0:
		f.Message = "not carried over to Isthmus's east-west gateway: " + strings.Join(omitted, ", ")
	default:
		return
	}
	m.Warnings = append(m.Warnings, f)
}
