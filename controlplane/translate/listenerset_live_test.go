package translate_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"isthmus.dev/isthmus/controlplane/translate"
)

func TestListenerSetServesHTTPAndTCPRoutes(t *testing.T) {
	parallel(t)
	l, web, tcp := newLab(t), freePort(t), freePort(t)
	route := func(kind, name, parent, rule string) string {
		return apiObject(kind, "shop", name, "{parentRefs: [{"+parent+"}], rules: ["+rule+"]}")
	}
	const set = "kind: ListenerSet, name: more"
	east, app := l.cluster("east", l.podIP(1)), httptest.NewServer(http.HandlerFunc(echoHeaders))
	t.Cleanup(app.Close)
	east.Config.Rules = compiled(t,
		apiObject("Gateway", "shop", "web", fmt.Sprintf("{gatewayClassName: isthmus, allowedListeners: {namespaces: {from: Same}}, "+
			"listeners: [{name: a, port: %d, protocol: HTTP}]}", web))+
			apiObject("ListenerSet", "shop", "more", fmt.Sprintf("{parentRef: {name: web}, listeners: ["+
				"{name: a, port: %d, protocol: HTTP, hostname: set.test}, {name: tcp, port: %d, protocol: TCP}]}", web, tcp))+
			route("HTTPRoute", "gateway", "name: web", marked("gateway", ""))+route("HTTPRoute", "set", set, marked("set", ""))+
			route("TCPRoute", "first", set, "{backendRefs: [{name: reviews, port: 7000}]}")+
			route("TCPRoute", "second", set, "{backendRefs: [{name: gone, port: 1}]}"))
	l.door(east, map[string]string{
		translate.ClusterName(8080, "", reviews.LocalHost()): app.Listener.Addr().String(),
		translate.ClusterName(7000, "", reviews.LocalHost()): app.Listener.Addr().String(),
	})
	for _, c := range []struct {
		port       int
		host, rule string
	}{{web, "other.test", "gateway"}, {web, "set.test", "set"}, {tcp, "set.test", ""}} {
		response := rawRequest(t, loopback(c.port), requestText("GET /", c.host))
		if got := response.Header.Get("Rule"); response.StatusCode != http.StatusOK || got != c.rule {
			t.Errorf("%s on port %d: status %d from rule %q, want 200 from %q", c.host, c.port, response.StatusCode, got, c.rule)
		}
		if err := response.Body.Close(); err != nil {
			t.Error(err)
		}
	}
}
