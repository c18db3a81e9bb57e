package traffic

import "testing"

func TestLabelsNameTheRoutedService(t *testing.T) {
	const pay, canary = "pay.shop.svc.cluster.local", "pay-canary.shop.svc.cluster.local"
	for _, c := range []struct{ reason, scope, tag, text, destination, requested string }{
		{"a route chose another Service", SourceScope, TagService, "http/" + pay + ":80>" + canary, canary, pay},
		{"on a detected port", SourceScope, TagService, "http/" + pay + ":80/http>" + canary, canary, pay},
		{"the server agrees", DestinationScope, TagPeer, "web/web/v1/http/" + pay + ":80>" + canary, canary, pay},
		{"the same Service", SourceScope, TagService, "http/" + pay + ":80>" + pay, pay, ""},
		{"the proxy responded itself", SourceScope, TagService, "http/" + pay + ":80>-", pay, ""},
		{"an earlier control plane", SourceScope, TagService, "http/" + pay + ":80", pay, ""},
		{"a client's nonsense", DestinationScope, TagPeer, "web/web/v1/http/" + pay + ":80>a b", pay, ""},
	} {
		tags := map[string]string{TagService: "http/" + pay, TagPrincipal: "spiffe://east.test/ns/shop/sa/web"}
		tags[c.tag] = c.text
		s, _, err := Read(Party{Principal: "east.test/ns/shop/sa/web"}, c.scope+".requests", tags)
		labels := map[string]string{}
		for _, l := range s.Labels() {
			labels[l.Name] = l.Value
		}
		if err != nil || s.Service != pay || labels["destination_service"] != c.destination || labels["requested_service"] != c.requested {
			t.Errorf("%s: service %s, labels %v (%v); want %s, requested as %q", c.reason, s.Service, labels, err, c.destination, c.requested)
		}
		if got := labels["source_principal"]; got != tags[TagPrincipal] {
			t.Errorf("%s: source_principal is %q, want the SPIFFE ID", c.reason, got)
		}
	}
}
