package revocation

import (
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/tcpconn"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/xds"
)

// membersPEM are those of a federation with these members, as the control plane sends them.
func membersPEM(t *testing.T, members ...mesh.ClusterName) []byte {
	t.Helper()
	root := proxytest.Must(ca.NewRoot(proxytest.Federation, proxytest.Must(ca.NewKey())(t), time.Now()))(t)
	var hosts []mesh.TrustDomain
	for _, m := range members {
		hosts = append(hosts, mesh.TrustDomainOf(m, proxytest.Federation))
	}
	return proxytest.Must(anchor.Make([]*x509.Certificate{root.Certificate}, hosts, time.Now()))(t)
}

func published(t *testing.T, anchorPEM []byte) xds.State {
	return proxytest.WithAnchors(t, xds.State{}, memberSecret, anchorPEM)
}

// reported is what Envoy says of a client with these names, who called from port of 10.0.0.9.
func reported(port uint32, uris ...string) *dataaccesslogv3.AccessLogCommon {
	names := &dataaccesslogv3.TLSProperties_CertificateProperties{}
	for _, uri := range uris {
		names.SubjectAltName = append(names.SubjectAltName, &dataaccesslogv3.TLSProperties_CertificateProperties_SubjectAltName{
			San: &dataaccesslogv3.TLSProperties_CertificateProperties_SubjectAltName_Uri{Uri: uri},
		})
	}
	return &dataaccesslogv3.AccessLogCommon{
		DownstreamDirectRemoteAddress: &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
			Address: "10.0.0.9", PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: port},
		}}},
		TlsProperties: &dataaccesslogv3.TLSProperties{PeerCertificateProperties: names},
		CustomTags:    map[string]string{mesh.SocketTag: "10.0.0.1:15006"},
	}
}

// TestReports: exactly the connections end whose clients could not make them now.
func TestReports(t *testing.T) {
	client := func(host string) string {
		return "spiffe://" + host + "." + string(proxytest.Federation) + "/ns/shop/sa/caller"
	}
	all, without := published(t, membersPEM(t, "east", "west", "north")), published(t, membersPEM(t, "east", "west"))
	noSocket := reported(1, client("north"))
	noSocket.CustomTags = nil
	var log strings.Builder
	for _, test := range []struct {
		why    string
		state  xds.State
		report *dataaccesslogv3.AccessLogCommon
		closed bool
	}{
		{"a member", all, reported(1, client("north")), false},
		{"of this cluster", without, reported(2, client("east")), false},
		{"evicted", without, reported(3, client("north")), true},
		{"another federation", all, reported(4, "spiffe://west.other.test/ns/shop/sa/caller"), true},
		{"two names, one of them a member's", all, reported(5, client("west"), client("north")), true},
		{"no name", all, reported(6), true},
		{"no configuration yet", xds.State{}, reported(7, client("north")), false},
		{"no anchors", proxytest.WithAnchors(t, xds.State{}, "other", nil), reported(8, client("north")), false},
		{"anchors that cannot be read say of nobody that he is no member", published(t, []byte("junk")), reported(9, client("north")), false},
		{"a report without the socket", without, noSocket, false},
	} {
		var closed []string
		r := &Enforcer{
			log: slog.New(slog.NewTextHandler(&log, nil)), published: func() xds.State { return test.state }, failures: rate.Sometimes{Interval: time.Hour},
			close: func(local, remote netip.AddrPort) error {
				closed = append(closed, fmt.Sprint(local, " ", remote))
				return nil
			},
		}
		r.take(test.report)
		want := fmt.Sprintf("[10.0.0.1:15006 10.0.0.9:%d]", test.report.GetDownstreamDirectRemoteAddress().GetSocketAddress().GetPortValue())
		if got := fmt.Sprint(closed); test.closed && got != want || !test.closed && got != "[]" {
			t.Errorf("%s: closed %s, want that one: %v", test.why, got, test.closed)
		}
	}
}

// TestReportsFollowAnchors: the same connection lives until the anchors change, and a failure to end it is told with what to
// do.
func TestReportsFollowAnchors(t *testing.T) {
	state, fails, tried := published(t, membersPEM(t, "east", "north")), error(tcpconn.ErrGone), 0
	var log strings.Builder
	r := &Enforcer{
		log: slog.New(slog.NewTextHandler(&log, nil)), published: func() xds.State { return state }, failures: rate.Sometimes{Interval: time.Hour},
		close: func(netip.AddrPort, netip.AddrPort) error { tried++; return fails },
	}
	report := reported(1, "spiffe://north."+string(proxytest.Federation)+"/ns/shop/sa/caller")
	r.take(report)
	state = published(t, membersPEM(t, "east"))
	r.take(report)
	if tried != 1 || log.Len() > 0 {
		t.Errorf("closed %d times, want once; a connection that has just ended by itself is nobody's affair: %s", tried, &log)
	}
	fails = errors.New("not permitted")
	r.take(report)
	r.take(report)
	if tried != 3 || strings.Count(log.String(), "not permitted") != 1 {
		t.Errorf("tried %d times, want 3, and told once: %s", tried, &log)
	}
}

func TestOnlyConnectionsOfAReplacedCAAreClosed(t *testing.T) {
	west := mesh.TrustDomainOf("west", proxytest.Federation)
	state := published(t, anchor.WithReplaced(membersPEM(t, "east", "west"), []mesh.Issuer{{TrustDomain: west, Name: "CN=lost key"}}))
	for _, test := range []struct {
		cluster, issuer string
		closed          bool
	}{
		{"west", "CN=lost key", true},
		{"west", "CN=new key", false},
		{"east", "CN=lost key", false}, // a member can choose a key with the same name
		{"north", "CN=new key", true},  // the anchors are still read
	} {
		closed := false
		r := New(func() xds.State { return state }, slog.New(slog.DiscardHandler))
		r.close = func(netip.AddrPort, netip.AddrPort) error { closed = true; return nil }
		report := reported(1, "spiffe://"+test.cluster+"."+string(proxytest.Federation)+"/ns/shop/sa/caller")
		report.TlsProperties.PeerCertificateProperties.Issuer = test.issuer
		r.take(report)
		if closed != test.closed {
			t.Errorf("%s with the issuer %q: closed: %v, want %v", test.cluster, test.issuer, closed, test.closed)
		}
	}
}
