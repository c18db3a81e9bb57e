// Package revocation closes the open connections of peers whose trust domain or intermediate CA is no longer trusted.
//
// With CAP_NET_ADMIN, as in the demo, it uses SOCK_DESTROY. Sidecars in pods and on machines lack that capability, and trigger an
// nftables rule instead. The edge proxy has no nftables rules, so Envoy resets the socket (package reset). An eviction also changes
// the edge proxy's filter chains, which closes the inbound connections of all clusters after 30 s. Outbound sessions are found in
// Envoy's reports of long sessions, which come every 20 s.
//
// Rejected alternatives:
//   - Change the filter chain, or have one per member. It closes every client's connections, or every join changes every sidecar.
//   - RBAC with CONTINUOUS enforcement. It keeps the rules from when the connection was opened, and never checks a client that only
//     reads.
//   - ext_authz for each connection. It delays all new connections and misses open ones.
//   - pidfd_getfd. It needs ptrace, which containers forbid.
package revocation

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"
	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/redirect"
	"isthmus.dev/isthmus/proxy/tcpconn"
	"isthmus.dev/isthmus/proxy/tcpconn/reset"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/xds"
)

// LogName is the access log in which Envoy reports the connections that clients have open.
const LogName = "connections"

// memberSecret is the secret whose anchors say which trust domains may have connections here: those of members and of links.
const memberSecret = "ROOTCA"

// Enforcer takes what Envoy says of connections that clients have open, again and again as long as they are, and closes
// those that nobody could make now: new anchors end no connection. Nothing is remembered, so nothing is lost with an agent
// or a stream.
type Enforcer struct {
	log       *slog.Logger
	published func() xds.State
	// close ends a connection; tests put their own here.
	close func(local, remote netip.AddrPort) error
	// endings and failures are how often it is told that one was closed, or cannot be.
	endings, failures rate.Sometimes
	members           atomic.Pointer[members]
}

// members are those of one version of the anchors.
type members struct {
	version string
	anchors *anchor.Verifier // nil: not known, so everybody is one
	// replaced are the intermediate CAs that members have lost.
	replaced []mesh.Issuer
}

// New returns an Enforcer that reads the trust anchors from the configuration that Envoy was last given.
func New(published func() xds.State, log *slog.Logger) *Enforcer {
	return &Enforcer{
		log: log, published: published, close: closeConnection,
		// Thousands may end together.
		endings: rate.Sometimes{First: 10, Interval: time.Second}, failures: rate.Sometimes{Interval: time.Minute},
	}
}

// closeConnection destroys the socket, or, where the agent lacks CAP_NET_ADMIN as in a Kubernetes pod, has the packet
// filter reset the connection.
func closeConnection(local, remote netip.AddrPort) error {
	err := tcpconn.Close(local, remote)
	if err == nil || errors.Is(err, tcpconn.ErrGone) {
		return err
	}
	if failed := redirect.Revoke(remote); failed != nil {
		return errors.Join(failed, err)
	}
	return nil
}

// WithoutPacketFilter is for a pod that has no init container, and so lacks the rules of [redirect.AllowRevoke]. Envoy then
// resets its inbound connections too, with the next batch of o. Call it before Check.
func (r *Enforcer) WithoutPacketFilter(o *Outbound) {
	r.close = func(local, remote netip.AddrPort) error {
		o.enqueue(reset.Target{Local: local, Remote: remote})
		return nil
	}
}

// connection is one that a client has made to this proxy.
type connection struct {
	local, remote netip.AddrPort // of the proxy's socket
	// peer is what the client's certificate says it is; empty: nothing, or several things.
	peer string
	// issuer is the subject of the CA that signed the client's certificate.
	issuer string
}

// Check closes the untrusted connections among those in a message of Envoy's access log service.
func (r *Enforcer) Check(message *accesslogv3.StreamAccessLogsMessage) {
	for _, entry := range message.GetTcpLogs().GetLogEntry() {
		r.take(entry.GetCommonProperties())
	}
	for _, entry := range message.GetHttpLogs().GetLogEntry() {
		r.take(entry.GetCommonProperties())
	}
}

func (r *Enforcer) take(report *dataaccesslogv3.AccessLogCommon) {
	c, err := read(report)
	if err != nil {
		r.failures.Do(func() { r.log.Warn("envoy sent an invalid connection report", "err", err) })
		return
	}
	if why := r.unwelcome(c); why != nil {
		r.end(c, why)
	}
}

// unwelcome says why a connection has to end; nil: it may go on. It is asked about every connection, of every age, every
// few seconds.
func (r *Enforcer) unwelcome(c connection) error {
	td, err := mesh.TrustDomainIn(c.peer)
	if err != nil {
		return err
	}
	switch m := r.known(); {
	case m.anchors != nil && !m.anchors.Admits(td):
		return fmt.Errorf("%s belongs to a blocked cluster, or to a trust domain that is neither a member nor linked", c.peer)
	case slices.Contains(m.replaced, mesh.Issuer{TrustDomain: td, Name: c.issuer}):
		return fmt.Errorf("the certificate of %s is from a CA key that its cluster has lost", c.peer)
	}
	return nil
}

// end closes a connection.
func (r *Enforcer) end(c connection, why error) {
	switch err := r.close(c.local, c.remote); {
	case err == nil:
		r.endings.Do(func() {
			r.log.Info("closed a connection of an untrusted peer", "peer", c.peer, "address", c.remote, "err", why)
		})
	case !errors.Is(err, tcpconn.ErrGone):
		r.failures.Do(func() {
			r.log.Error("cannot close a connection of an untrusted peer", "peer", c.peer, "err", err, "hint", hint.Of(err))
		})
	}
}

// known gives the members according to the newest anchors that Envoy was given.
func (r *Enforcer) known() *members {
	secret, ok := r.published().Get(xds.SecretType, memberSecret)
	if !ok {
		return &members{}
	}
	if m := r.members.Load(); m != nil && m.version == secret.Version {
		return m
	}
	m := &members{version: secret.Version}
	var message tlsv3.Secret
	err := secret.Body.UnmarshalTo(&message)
	if err == nil {
		anchorPEM := message.GetValidationContext().GetTrustedCa().GetInlineBytes()
		m.replaced = anchor.Replaced(anchorPEM)
		m.anchors, err = anchor.NewVerifier(anchorPEM, nil)
	}
	if err != nil {
		r.log.Error("cannot read the trust anchors; connections of removed clusters stay open", "err", err)
	}
	r.members.Store(m)
	return m
}

// read reads a report as controlplane/translate asks for it.
func read(report *dataaccesslogv3.AccessLogCommon) (c connection, err error) {
	if c.local, err = netip.ParseAddrPort(report.GetCustomTags()[mesh.SocketTag]); err != nil {
		return c, err
	}
	if c.remote, err = addressOf(report.GetDownstreamDirectRemoteAddress()); err != nil {
		return c, err
	}
	if names := report.GetTlsProperties().GetPeerCertificateProperties().GetSubjectAltName(); len(names) == 1 {
		c.peer = names[0].GetUri()
	}
	c.issuer = report.GetTlsProperties().GetPeerCertificateProperties().GetIssuer()
	return c, nil
}

func addressOf(a *corev3.Address) (netip.AddrPort, error) {
	s := a.GetSocketAddress()
	ip, err := netip.ParseAddr(s.GetAddress())
	return netip.AddrPortFrom(ip, uint16(s.GetPortValue())), err
}
