package config

import (
	"errors"
	"slices"
	"strings"
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh"
)

func vsJSON(spec string) []byte {
	return []byte(`{"apiVersion":"networking.istio.io/v1","kind":"VirtualService","metadata":{"name":"r","namespace":"shop"},"spec":` + spec + `}`)
}

func drJSON(spec string) []byte {
	return []byte(`{"apiVersion":"networking.istio.io/v1","kind":"DestinationRule","metadata":{"name":"r","namespace":"shop"},"spec":` + spec + `}`)
}

func TestProducer(t *testing.T) {
	good := vsJSON(`{"hosts":["reviews"],"http":[{"route":[{"destination":{"host":"reviews","subset":"v1"}}]}]}`)
	for _, c := range []struct {
		name    string
		vs, dr  [][]byte
		keepVS  int
		keepDR  int
		finding string
		why     string
	}{
		{"own host", [][]byte{good}, nil, 1, 0, "", "routes of the exported host are the producer's"},
		{"other host", [][]byte{vsJSON(`{"hosts":["payroll"],"http":[{"route":[{"destination":{"host":"reviews"}}]}]}`), good}, nil, 1, 0, "exported with service shop/reviews, but its host is another", "another host is not; the good rule stays"},
		{"other namespace", [][]byte{vsJSON(`{"hosts":["reviews"],"http":[{"route":[{"destination":{"host":"payroll.bank.svc.cluster.local"}}]}]}`)}, nil, 0, 0, "only to services in namespace shop", "requests must not leave the namespace"},
		{"external host", [][]byte{vsJSON(`{"hosts":["reviews"],"tcp":[{"route":[{"destination":{"host":"example.com"}}]}]}`)}, nil, 0, 0, "only to services in namespace shop", "nor the mesh"},
		{"other service", [][]byte{vsJSON(`{"hosts":["reviews"],"http":[{"route":[{"destination":{"host":"payroll"}}]}]}`)}, nil, 1, 0, "", "linking decides about services of the namespace"},
		{"unsupported field", [][]byte{vsJSON(`{"hosts":["reviews"],"http":[{"fault":{"abort":{"http2Error":"CANCEL"}},"route":[{"destination":{"host":"reviews"}}]}]}`)}, nil, 0, 0, "not supported", "what is refused at home is refused here"},
		{"a long delay", [][]byte{vsJSON(`{"hosts":["reviews"],"http":[{"fault":{"delay":{"fixedDelay":"1h"}},"route":[{"destination":{"host":"reviews"}}]}]}`)}, nil, 1, 0, "clamped to 10s", "faults have limits"},
		{"not JSON", [][]byte{[]byte("\x00")}, nil, 0, 0, "not YAML", "a damaged rule costs only itself"},
		{"rule for another", nil, [][]byte{drJSON(`{"host":"payroll"}`), drJSON(`{"host":"reviews"}`)}, 0, 1, "exported with service shop/reviews, but its host is another", "policies of other hosts are not the producer's"},
		{"wrong kind", [][]byte{drJSON(`{"host":"reviews"}`)}, nil, 0, 0, "", "a rule in the wrong list is not used"},
		{"a floor", [][]byte{vsJSON(`{"hosts":["reviews"],"http":[{"timeout":"1ms","route":[{"destination":{"host":"reviews"}}]}]}`)}, nil, 1, 0, "1ms is clamped to 100ms", "no caller is cut off by a time-out nobody could meet"},
		{"stays at home", [][]byte{vsJSON(`{"hosts":["reviews.shop.svc.clusterset.local"],"http":[{"route":[{"destination":{"host":"reviews"}}]}]}`)}, nil, 0, 0, "keeps requests in the exporting cluster", "a rule that keeps requests in its cluster says nothing to others"},
		{"chooses a cluster", [][]byte{vsJSON(`{"hosts":["reviews"],"http":[{"route":[{"destination":{"host":"reviews","subset":"w"}}]}]}`), good},
			[][]byte{drJSON(`{"host":"reviews","subsets":[{"name":"w","labels":{"topology.istio.io/cluster":"west"}},{"name":"v1","labels":{"version":"v1"}}]}`)}, 2, 1, "", "subsets may select clusters: rule.Host decides whose routes apply"},
		{"a wildcard", [][]byte{vsJSON(`{"hosts":["*.shop.svc.cluster.local"],"http":[{"route":[{"destination":{"host":"reviews"}}]}]}`)}, [][]byte{drJSON(`{"host":"*"}`)}, 1, 1, "", "a wildcard that covers the service applies to it"},
		{"another wildcard", nil, [][]byte{drJSON(`{"host":"*.bank.svc.cluster.local"}`)}, 0, 0, "its host is another", "one that does not cover it is ignored"},
		{"a warning", nil, [][]byte{drJSON(`{"host":"reviews","trafficPolicy":{"outlierDetection":{"consecutiveErrors":3}}}`)}, 0, 1, "deprecated", "a warning does not cost the rule"},
		{"a costly pattern", [][]byte{vsJSON(`{"hosts":["reviews"],"http":[{"match":[{"uri":{"regex":"((a{10}){10}){10}"}}],"route":[{"destination":{"host":"reviews"}}]}]}`), good}, nil, 1, 0, "instructions", "a short text can be a large program"},
		{"an operator", [][]byte{vsJSON(`{"hosts":["reviews"],"http":[{"headers":{"request":{"set":{"x":"%REQ(cookie)%"}}},"route":[{"destination":{"host":"reviews"}}]}]}`), good}, nil, 2, 0, "must be literal", "the header is skipped, not the route"},
		{"a header of a destination", [][]byte{vsJSON(`{"hosts":["reviews"],"http":[{"route":[{"destination":{"host":"reviews"},"headers":{"response":{"set":{"x":"y"}}}}]}]}`)}, nil, 1, 0, "", "the owner's server could set it too"},
		{"a redirect", [][]byte{vsJSON(`{"hosts":["reviews"],"http":[{"redirect":{"authority":"evil.example"}}]}`)}, nil, 1, 0, "", "or redirect"},
		{"an answer", [][]byte{vsJSON(`{"hosts":["reviews"],"http":[{"directResponse":{"status":200}}]}`)}, nil, 1, 0, "", "or respond"},
		{"a rewrite", [][]byte{vsJSON(`{"hosts":["reviews"],"http":[{"rewrite":{"uri":"/x"},"route":[{"destination":{"host":"reviews"}}]}]}`)}, nil, 1, 0, "", "linking decides about request changes"},
		{"a page", [][]byte{vsJSON(`{"hosts":["reviews"],"http":[{"corsPolicy":{"allowOrigins":[{"exact":"*"}]},"route":[{"destination":{"host":"reviews"}}]}]}`)}, nil, 1, 0, "", "the owner's server could allow the origin too"},
		{"certain callers", [][]byte{vsJSON(`{"hosts":["reviews"],"http":[{"match":[{"sourceNamespace":"bank"}],"route":[{"destination":{"host":"reviews"}}]}]}`)}, nil, 0, 0, "skip this match", "namespaces and labels of callers are another cluster's affair"},
		{"statistics", [][]byte{vsJSON(`{"hosts":["reviews"],"http":[{"match":[{"statPrefix":"x"}],"route":[{"destination":{"host":"reviews"}}]}]}`)}, nil, 1, 0, "importing clusters ignore the field", "the rule means the same without them"},
		{"query and scheme", [][]byte{vsJSON(`{"hosts":["reviews"],"http":[{"match":[{"queryParams":{"v":{"exact":"2"}},"scheme":{"exact":"http"}}],"route":[{"destination":{"host":"reviews"}}]}]}`)}, nil, 1, 0, "", "matches are the producer's"},
		{"a long query", [][]byte{vsJSON(`{"hosts":["reviews"],"http":[{"match":[{"queryParams":{"v":{"exact":"` + strings.Repeat("x", 256) + `"}}}],"route":[{"destination":{"host":"reviews"}}]}]}`)}, nil, 0, 0, "the limit for exported routes", "within bounds"},
		{"many", [][]byte{good, good, good, good, good, good, good, good, good}, nil, 8, 0, "more than 8", "their number is bounded"},
	} {
		svc := &mesh.ExportedService{Name: mesh.ServiceName{Namespace: "shop", Name: "reviews"}, VirtualServices: c.vs, DestinationRules: c.dr}
		got := Producer("west", svc)
		findings := string(render(got.Found))
		if len(got.Traffic) != c.keepVS || len(got.Policies) != c.keepDR || !strings.Contains(findings, c.finding) || (c.finding == "") != (findings == "") {
			t.Errorf("%s: kept %d and %d, want %d and %d; findings %q, want %q: %s", c.name,
				len(got.Traffic), len(got.Policies), c.keepVS, c.keepDR, findings, c.finding, c.why)
		}
	}
}

func TestProducerClamps(t *testing.T) {
	svc := &mesh.ExportedService{
		Name: mesh.ServiceName{Namespace: "shop", Name: "reviews"},
		VirtualServices: [][]byte{vsJSON(`{"hosts":["reviews","payroll"],"http":[{"timeout":"20h","retries":{"attempts":50,"perTryTimeout":"1h","backoff":"1h","retryRemoteLocalities":false},
			"route":[{"destination":{"host":"reviews"}}]}]}`)},
		DestinationRules: [][]byte{drJSON(`{"host":"reviews","trafficPolicy":{"connectionPool":{"tcp":{"connectTimeout":"1ms","maxConnections":1}},
			"outlierDetection":{"interval":"1ms","baseEjectionTime":"10h"},"loadBalancer":{"localityLbSetting":{"enabled":false}}}}`)},
	}
	got := Producer("west", svc)
	if len(got.Traffic) != 1 || len(got.Policies) != 1 {
		t.Fatalf("the rules were not kept: %+v", got)
	}
	action, cluster := &routev3.RouteAction{}, &clusterv3.Cluster{}
	routes, policy := got.Traffic[0], got.Policies[0]
	if err := errors.Join(proto.Unmarshal(routes.HTTP[0].Other, action), proto.Unmarshal(slices.Concat(policy.Pool.HTTP, policy.Ejection.HTTP), cluster)); err != nil {
		t.Fatal(err)
	}
	const failover = 6 // retries that are added to those of a rule with a long backoff
	if len(routes.Hosts) != 1 || action.Timeout.AsDuration() != maxProducerTimeout || action.RetryPolicy.NumRetries.Value != maxProducerAttempts+failover ||
		action.RetryPolicy.PerTryTimeout.AsDuration() != maxProducerPerTry || action.RetryPolicy.RetryBackOff.BaseInterval.AsDuration() != maxProducerPause ||
		action.RetryPolicy.RetryPriority == nil {
		t.Errorf("the routes are not bounded: %v %v", routes.Hosts, action)
	}
	limits, ejection := cluster.CircuitBreakers.Thresholds[0], cluster.OutlierDetection
	if policy.Locality != nil || cluster.ConnectTimeout.AsDuration() != minProducerConnect || limits.MaxConnections.Value != minProducerLimit ||
		ejection.Interval.AsDuration() != minProducerInterval || ejection.BaseEjectionTime.AsDuration() != maxProducerEjection {
		t.Errorf("the policy is not bounded: %v %v", policy.Locality, cluster)
	}
	for _, path := range []string{"spec.http[0].timeout", "spec.http[0].retries.attempts", "connectTimeout", "maxConnections", "outlierDetection.interval", "localityLbSetting"} {
		if !strings.Contains(string(render(got.Found)), path) {
			t.Errorf("no finding says that %s counts otherwise:\n%s", path, render(got.Found))
		}
	}
}
