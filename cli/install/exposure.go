package install

import (
	"context"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// gatewayService has the fields of a Service that decide which clients reach it.
type gatewayService struct {
	Metadata struct{ Annotations map[string]string }
	Spec     struct {
		Type                     string
		Selector                 map[string]string
		LoadBalancerSourceRanges []string
		IPFamilies               []string
	}
}

// unrestrictedFamily returns an IP family of the load balancer that its source ranges lack, or "". kube-proxy ignores the ranges
// of the other family, and admits every client if none remains. The chart prevents that, but users write such Services too.
func (s gatewayService) unrestrictedFamily() string {
	ranges := s.Spec.LoadBalancerSourceRanges
	for _, family := range s.Spec.IPFamilies {
		ofFamily := func(cidr string) bool { return strings.Contains(cidr, ":") == (family == "IPv6") }
		if s.Spec.Type == "LoadBalancer" && len(ranges) > 0 && !slices.ContainsFunc(ranges, ofFamily) {
			return family
		}
	}
	return ""
}

// restricting matches KEY=VALUE of the usual annotations for an internal load balancer.
var restricting = regexp.MustCompile(`(?i)^[^=]*(internal[^=]*=(true|0\.0\.0\.0/0)|(type|scheme)=(internal|intranet))$`)

func (s gatewayService) public() bool {
	everyone := func(cidr string) bool { return strings.HasSuffix(strings.TrimSpace(cidr), "/0") }
	ranges := s.Spec.LoadBalancerSourceRanges
	for key, value := range s.Metadata.Annotations {
		if strings.HasSuffix(key, "source-ranges") && value != "" {
			ranges = slices.Concat(ranges, strings.Split(value, ","))
		} else if restricting.MatchString(key + "=" + value) {
			return false
		}
	}
	return s.Spec.Type == "LoadBalancer" && (len(ranges) == 0 || slices.ContainsFunc(ranges, everyone))
}

// checkExposure warns if the chart's ingress gateway is public, and another one that the same Gateways select is not,
// or if source ranges miss an IP family of a load balancer of the mesh.
func checkExposure(ctx context.Context, platform command.Platform) []health.Check {
	const own = "Service " + chart.Namespace + "/isthmus-ingressgateway"
	var private, inner, unrestricted []string
	var exposed, wasPublic bool
	err := platform.List(ctx, "services", func(name string, object []byte) {
		var s gatewayService
		if json.Unmarshal(object, &s) != nil {
			return
		}
		ours := strings.HasPrefix(name, "Service "+chart.Namespace+"/") || mesh.RoleOf(s.Spec.Selector) != "" ||
			s.Spec.Selector[mesh.LabelGatewayName] != ""
		if family := s.unrestrictedFamily(); ours && family != "" {
			unrestricted = append(unrestricted, name+" over "+family)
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
	if err != nil {
		return []health.Check{{
			ID: "gateway-exposure", Status: health.Warn, Message: "not tried: " + err.Error(),
			Hint: "run the command as a user who may list Services",
		}}
	}
	if len(unrestricted) > 0 {
		return []health.Check{{
			ID: "gateway-exposure", Status: health.Warn,
			Message: "every client can reach a load balancer whose source ranges are of the other IP family: " + hint.Several(unrestricted, 3),
			Hint:    "add ranges of that IP family to loadBalancerSourceRanges",
		}}
	}
	if exposed && len(private) > 0 {
		return []health.Check{{
			ID: "gateway-exposure", Status: health.Warn,
			Message: own + " is an unrestricted load balancer, and its pods match the Gateways of a private gateway: " + hint.Several(private, 3),
			Hint:    "set the Helm value ingress.enabled=false, or set ingress.type, ingress.annotations or ingress.loadBalancerSourceRanges",
		}}
	}
	return nil
}
