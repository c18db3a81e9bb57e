package install

import (
	"context"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/cmd/isthmus/internal/client"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/internal/health"
	"isthmus.dev/isthmus/internal/several"
	"isthmus.dev/isthmus/mesh"
)

// gatewayService has the fields of a Service that decide which clients reach it.
type gatewayService struct {
	Metadata struct{ Annotations map[string]string }
	Spec     struct {
		Type                     string
		Selector                 map[string]string
		LoadBalancerSourceRanges []string
	}
	Status struct {
		LoadBalancer struct{ Ingress []struct{ IP string } }
	}
}

// unguarded returns an address of the load balancer that its source ranges do not restrict, or "". kube-proxy ignores the ranges
// of the other IP family, and admits every client if none remains.
func (s gatewayService) unguarded() string {
	ranges := s.Spec.LoadBalancerSourceRanges
	for _, ingress := range s.Status.LoadBalancer.Ingress {
		sameFamily := func(cidr string) bool { return strings.Contains(cidr, ":") == strings.Contains(ingress.IP, ":") }
		if ingress.IP != "" && len(ranges) > 0 && !slices.ContainsFunc(ranges, sameFamily) {
			return ingress.IP
		}
	}
	return ""
}

// restricting matches KEY=VALUE of the usual annotations for an internal load balancer or for source ranges.
var restricting = regexp.MustCompile(`(?i)^[^=]*(internal[^=]*=(true|0\.0\.0\.0/0)|(type|scheme)=(internal|intranet)|source-ranges=.+)$`)

func (s gatewayService) public() bool {
	for key, value := range s.Metadata.Annotations {
		if restricting.MatchString(key + "=" + value) {
			return false
		}
	}
	return s.Spec.Type == "LoadBalancer" && len(s.Spec.LoadBalancerSourceRanges) == 0
}

// checkExposure warns if the chart's ingress gateway is public, and another one that the same Gateways select is not,
// or if source ranges miss an IP family of a load balancer of the mesh. It returns nothing if the user may not list Services.
func checkExposure(ctx context.Context, platform client.Platform) []health.Check {
	const own = "Service " + chart.Namespace + "/isthmus-ingressgateway"
	var private, inner, unguarded []string
	var exposed, wasPublic bool
	err := platform.List(ctx, "services", func(name string, object []byte) {
		var s gatewayService
		if json.Unmarshal(object, &s) != nil {
			return
		}
		ours := strings.HasPrefix(name, "Service "+chart.Namespace+"/") || mesh.RoleOf(s.Spec.Selector) != "" ||
			s.Spec.Selector[mesh.LabelGatewayName] != ""
		if address := s.unguarded(); ours && address != "" {
			unguarded = append(unguarded, name+" at "+address)
		}
		switch {
		case name == own:
			exposed = s.public()
		case mesh.RoleOf(s.Spec.Selector) != mesh.IngressRole:
		case s.public():
			wasPublic = true
		case s.Spec.Type == "LoadBalancer":
			private = append(private, name)
		default:
			inner = append(inner, name)
		}
	})
	if !wasPublic { // a public gateway often has a second Service, for metrics or for clients in the cluster
		private = append(private, inner...)
	}
	switch {
	case err != nil:
	case len(unguarded) > 0:
		return []health.Check{{
			ID: "gateway-exposure", Status: health.Warn,
			Message: "every client can reach a load balancer whose source ranges are of the other IP family: " + several.Of(unguarded, 3),
			Hint:    "add ranges of that address's IP family to loadBalancerSourceRanges",
		}}
	case exposed && len(private) > 0:
		return []health.Check{{
			ID: "gateway-exposure", Status: health.Warn,
			Message: own + " is an unrestricted load balancer, and its pods match the Gateways of a private gateway: " + several.Of(private, 3),
			Hint:    "set the Helm value ingress.enabled=false, or set ingress.type, ingress.annotations or ingress.loadBalancerSourceRanges",
		}}
	}
	return nil
}
