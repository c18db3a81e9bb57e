package translate_test

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh"
)

// security writes an object of security.istio.io.
func security(kind, namespace, name, spec string) string {
	return fmt.Sprintf("---\napiVersion: security.istio.io/v1\nkind: %s\nmetadata: {name: %s, namespace: %s}\nspec: %s\n", kind, name, namespace, spec)
}

// guarded runs the sidecar of a pod of west, whose reviews are exported to east, under policies; at gives its address.
func guarded(t *testing.T, policies string) (l *lab, at func(port int) string) {
	t.Helper()
	l = newLab(t)
	west := l.cluster("west", l.podIP(1))
	west.Config.Rules = compiled(t, policies)
	l.server(west, 0)
	return l, func(port int) string { return fmt.Sprintf("%s:%d", l.podIP(1), port) }
}

func id(cluster, namespace, account string) string {
	return "spiffe://" + cluster + "." + testFederation + "/ns/" + namespace + "/sa/" + account
}

// TestWhoMayCall: what policies say is what a real Envoy does, to callers of this cluster and of others.
func TestWhoMayCall(t *testing.T) {
	parallel(t)
	l, at := guarded(t, security("AuthorizationPolicy", "shop", "bank", "{rules: [{from: [{source: {namespaces: [bank]}}]}]}")+
		security("AuthorizationPolicy", "isthmus-system", "thieves", "{action: DENY, rules: [{from: [{source: {principals: [cluster.local/ns/bank/sa/thief]}}]}]}")+
		security("AuthorizationPolicy", "shop", "watched", "{action: AUDIT, rules: [{from: [{source: {serviceAccounts: [bank/teller]}}]}]}"))
	const refused = "refused"
	for _, c := range []struct{ uri, web, raw, why string }{
		{id("west", "bank", "teller"), "200", "hello from west-0", "the namespace is let in"},
		{id("west", "bank", "thief"), "403", refused, "but for whom the mesh keeps out"},
		{id("west", "shop", "teller"), "403", refused, "another namespace is not"},
		{id("east", "bank", "teller"), "403", refused, "nor is that of another cluster, which names itself"},
		{id("north", "bank", "teller"), "403 elsewhere", refused, "what is not exported to a cluster it may get elsewhere"},
	} {
		if got := l.knockAt("https://"+at(httpPort)+"/", "x", []string{c.uri}); got != c.web {
			t.Errorf("%s: HTTP answered %s, want %s: %s", c.uri, got, c.web, c.why)
		}
		if got := l.greeted(at(tcpPort), c.uri); got != c.raw {
			t.Errorf("%s: TCP %q, want %q: %s", c.uri, got, c.raw, c.why)
		}
	}
	for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		log := l.said("west-0")
		if strings.Contains(log, "audit: "+id("west", "bank", "teller")) && strings.Contains(log, "called GET ") && strings.Contains(log, ", answered 200") {
			if strings.Contains(log, id("west", "shop", "teller")+" from") {
				t.Errorf("who is not watched is in the log:\n%s", log)
			}
			break
		}
		if time.Since(start) > 20*time.Second {
			t.Fatalf("the call is not in the log:\n%s", log)
		}
	}
}

// greeted connects to a TCP port by mTLS, says nothing and gives what the server says first; or "refused".
func (l *lab) greeted(addr, uri string) string {
	own := l.ca.leaf(l.t, uri)
	cert, err := tls.X509KeyPair(own.chainPEM, own.keyPEM)
	if err != nil {
		l.t.Fatal(err)
	}
	c, err := tls.DialWithDialer(&net.Dialer{Timeout: 5 * time.Second}, "tcp", addr, &tls.Config{
		MinVersion: tls.VersionTLS13, InsecureSkipVerify: true, Certificates: []tls.Certificate{cert}, // only what the other side accepts is of interest
	})
	if err != nil {
		return "refused"
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(5 * time.Second))
	line, err := bufio.NewReader(c).ReadString('\n')
	if err != nil {
		return "refused"
	}
	return strings.TrimSpace(line)
}

// TestClearText: STRICT, which is the default, takes mTLS alone; PERMISSIVE both, and policies hold for who has no identity.
func TestClearText(t *testing.T) {
	parallel(t)
	t.Run("by default", func(t *testing.T) {
		l, at := guarded(t, "")
		if got := l.plain(at(httpPort)); got != "refused" {
			t.Errorf("clear text is answered %s", got)
		}
	})
	l, at := guarded(t, security("PeerAuthentication", "isthmus-system", "mesh", "{mtls: {mode: PERMISSIVE}}")+
		security("PeerAuthentication", "shop", "boss", fmt.Sprintf("{selector: {matchLabels: {app: reviews}}, portLevelMtls: {%d: {mode: STRICT}}}", bossPort))+
		security("AuthorizationPolicy", "shop", "known", fmt.Sprintf("{action: DENY, rules: [{to: [{operation: {paths: [/secret], ports: ['%d']}}], from: [{source: {notPrincipals: ['*']}}]}]}", httpPort)))
	sidecar := mesh.SNI(8080, "", reviews.LocalHost())
	for why, c := range map[string][2]string{
		"clear text":                             {l.plain(at(httpPort)), "200"},
		"what a policy refuses to who is nobody": {l.plain(at(httpPort) + "/secret"), "403"},
		"a port that is strict":                  {l.plain(at(bossPort)), "refused"},
		"mTLS":                                   {l.knock(at(httpPort), sidecar, []string{id("west", "shop", "a")}), "200"},
		"mTLS of a cluster that nothing is exported to": {l.knock(at(httpPort), sidecar, []string{id("north", "shop", "a")}), "403"},
	} {
		if c[0] != c[1] {
			t.Errorf("%s: answered %s, want %s", why, c[0], c[1])
		}
	}
	if line, err := hello(at(tcpPort)); err != nil || line != "hello from west-0\n" {
		t.Errorf("clear text to a server that speaks first: %q, %v", line, err)
	}
}

// plain sends a request in clear text and gives the status, or "refused".
func (l *lab) plain(url string) string {
	resp, err := l.http.Get("http://" + url)
	if err != nil {
		return "refused"
	}
	defer resp.Body.Close()
	return fmt.Sprint(resp.StatusCode)
}
