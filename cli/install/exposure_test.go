package install

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/cli/command"
)

// gatewayServices lists the chart's Service, and then others.
type gatewayServices struct {
	command.Platform
	objects []string
}

func (p gatewayServices) List(_ context.Context, _ string, visit func(string, []byte)) error {
	visit("Service isthmus-system/isthmus-ingressgateway", []byte(p.objects[0]))
	for _, object := range p.objects[1:] {
		visit("Service istio-ingress/front", []byte(object))
	}
	return nil
}

func TestCheckNamesPublicCopyOfPrivateGateway(t *testing.T) {
	service := func(kind, annotation, ranges string) string {
		return fmt.Sprintf(`{"metadata": {"annotations": {%s}},
			"spec": {"type": %q, "selector": {"istio": "ingressgateway"}, "loadBalancerSourceRanges": [%s]}}`, annotation, kind, ranges)
	}
	annotated := func(annotation string) string { return service("LoadBalancer", annotation, "") }
	public, ranges, inner := annotated(""), service("LoadBalancer", "", `"10.0.0.0/8"`), service("ClusterIP", "", "")
	const prefix = `"service.beta.kubernetes.io/`
	for name, c := range map[string]struct {
		services []string
		warnings int
	}{
		"source ranges":      {[]string{public, ranges}, 1},
		"a range of all":     {[]string{service("LoadBalancer", "", `"0.0.0.0/0"`), ranges}, 1},
		"annotated ranges":   {[]string{public, annotated(prefix + `load-balancer-source-ranges": "10.0.0.0/8"`)}, 1},
		"no load balancer":   {[]string{public, inner}, 1},
		"internal on GKE":    {[]string{public, annotated(`"networking.gke.io/load-balancer-type": "Internal"`)}, 1},
		"internal on Azure":  {[]string{public, annotated(prefix + `azure-load-balancer-internal": "true"`)}, 1},
		"internal on AWS":    {[]string{public, annotated(prefix + `aws-load-balancer-scheme": "internal"`)}, 1},
		"public on Azure":    {[]string{public, annotated(prefix + `azure-load-balancer-internal": "false"`)}, 0},
		"both restricted":    {[]string{ranges, ranges}, 0},
		"a second Service":   {[]string{public, inner, public}, 0},
		"another workload's": {[]string{public, `{"spec": {"selector": {"app": "web"}}}`}, 0},
	} {
		if got := checkExposure(t.Context(), gatewayServices{objects: c.services}); len(got) != c.warnings {
			t.Errorf("%s: got %+v, want %d warnings", name, got, c.warnings)
		}
	}
}

func TestCheckNamesFamilyThatSourceRangesMiss(t *testing.T) {
	service := func(selector, ranges, families string) string {
		const form = `{"spec": {"type": "LoadBalancer", "selector": {%s}, "loadBalancerSourceRanges": [%s], "ipFamilies": [%s]}}`
		return fmt.Sprintf(form, selector, ranges, families)
	}
	const range4, range6, four, six = `"10.0.0.0/8"`, `"fd00::/8"`, `"IPv4"`, `"IPv6"`
	for name, c := range map[string]struct {
		services []string
		named    string
	}{
		"IPv6":               {[]string{service("", range4, six)}, "isthmus-ingressgateway over IPv6"},
		"dual stack":         {[]string{service("", range6, six+","+four)}, "isthmus-ingressgateway over IPv4"},
		"an Istio gateway":   {[]string{"{}", service(`"istio": "ingress"`, range4, six)}, "front over IPv6"},
		"a Gateway":          {[]string{"{}", service(`"gateway.networking.k8s.io/gateway-name": "a"`, range4, six)}, "front over IPv6"},
		"both families":      {[]string{service("", range4+","+range6, four+","+six)}, ""},
		"no ranges":          {[]string{service("", "", six)}, ""},
		"another workload's": {[]string{"{}", service(`"app": "web"`, range4, six)}, ""},
	} {
		got := checkExposure(t.Context(), gatewayServices{objects: c.services})
		if (len(got) == 0) != (c.named == "") || len(got) > 0 && !strings.HasSuffix(got[0].Message, c.named) {
			t.Errorf("%s: got %+v, want %q", name, got, c.named)
		}
	}
}
