//go:build integration

package suspect

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	podAddress, gatewayAddress = netip.MustParseAddrPort("10.0.0.1:80"), netip.MustParseAddrPort("192.0.2.1:15443")

	pod     = target{peer: peer{address: podAddress}, addresses: []netip.AddrPort{podAddress}, serverName: "pod", pooled: true}
	gateway = target{peer: peer{cluster: "west", address: gatewayAddress}, addresses: []netip.AddrPort{gatewayAddress}, serverName: gatewayServerName}
	slot    = target{peer: peer{cluster: "west", slot: "s0"}, addresses: []netip.AddrPort{gatewayAddress}, serverName: "slot", pooled: true}
)

// path is what stands behind every connection.
type path []target

func (p *path) behind(ends) []target { return *p }

func (*path) reported(ends) bool { return true }

func (*path) stranded(ends) (target, bool) { return target{}, false }

func (p *path) find(of peer) (target, bool) {
	i := slices.IndexFunc(*p, func(t target) bool { return t.peer == of || of.cluster == "" && t.peer.address == of.address })
	if i < 0 {
		return target{}, false
	}
	return (*p)[i], true
}

// run drives a machine with one connection.
type run struct {
	*machine
	path    path
	now     time.Time
	socket  socket
	closed  bool
	alive   map[peer]bool // these answer probes at once; the others time out
	pending map[peer]time.Time
	probes  int
	latest  *marks
}

// newRun starts with a connection on which a PING has just been sent.
func newRun(targets ...target) *run {
	r := &run{path: targets, now: time.Unix(1e9, 0), alive: map[peer]bool{}, pending: map[peer]time.Time{}, latest: &marks{}}
	r.socket = socket{ends: ends{remote: podAddress}, received: 1000, sinceReceived: time.Second}
	r.machine = newMachine(&r.path)
	return r
}

func (r *run) pass(d time.Duration) *run {
	for end := r.now.Add(d); r.now.Before(end); r.now = r.now.Add(scanInterval) {
		sockets := []socket{r.socket}
		if r.closed {
			sockets = nil
		}
		for _, p := range r.scan(r.now, sockets) {
			r.pending[p.peer] = r.now.Add(p.timeout)
			r.probes++
		}
		for p, deadline := range r.pending {
			if r.alive[p] || !r.now.Before(deadline) {
				delete(r.pending, p)
				r.probed(result{peer: p, answered: r.alive[p]})
			}
		}
		if next, changed := r.marks(); changed {
			r.latest = next
		}
	}
	return r
}

func (r *run) reply() { r.socket.received, r.socket.sinceReceived = r.socket.received+39, 0 }

func (r *run) want(t *testing.T, want string) {
	t.Helper()
	var got []string
	for p, v := range r.latest.suspects {
		got = append(got, map[verdict]string{suspected: "suspect ", abandoned: "abandon "}[v]+strings.Fields(p.String())[0])
	}
	for p := range r.latest.reconnects {
		got = append(got, "reconnect "+strings.Fields(p.String())[0])
	}
	if slices.Sort(got); strings.Join(got, ", ") != want {
		t.Errorf("verdicts %q, want %q", got, want)
	}
}

func TestSuspectReturnsOnlyAfterAProbe(t *testing.T) {
	r := newRun(pod)
	r.pass(3*scanInterval).want(t, "")
	r.pass(scanInterval).want(t, "suspect endpoint")
	r.closed = true
	r.pass(abandonAfter-scanInterval).want(t, "suspect endpoint")
	r.pass(time.Minute-abandonAfter).want(t, "abandon endpoint")
	if r.probes > 21 {
		t.Errorf("%d probes in a minute, want one for each timeout", r.probes)
	}
	r.alive[pod.peer] = true
	r.pass(probeSpacing).want(t, "")
}

// After a cut, TCP repeats its last segment only seconds later, and Envoy may give up on the connection before that.
func TestRecoveredGatewayGetsNewConnectionsForSilentOnes(t *testing.T) {
	for replied, want := range map[bool]string{false: "reconnect slot", true: ""} {
		r := newRun(gateway, slot)
		r.pass(2*time.Second).want(t, "suspect gateway")
		if r.alive[gateway.peer] = true; replied {
			r.reply()
		}
		r.pass(probeTimeout).want(t, want)
	}
}

func TestConnectionThatOvertakesTheProbeIsKept(t *testing.T) {
	r := newRun(gateway, slot)
	r.pass(2*time.Second).want(t, "suspect gateway")
	r.reply()
	r.socket.sinceReceived = time.Second // on a long link, it soon waits again
	r.pass(2 * scanInterval)
	r.alive[gateway.peer] = true
	r.pass(scanInterval).want(t, "")
}

func TestSuspectIsForgottenWithItsEndpoint(t *testing.T) {
	r := newRun(pod)
	r.pass(time.Second).want(t, "suspect endpoint")
	r.path = nil
	r.pass(2*probeTimeout).want(t, "")
}

func TestVerdicts(t *testing.T) {
	tcp, plain, twoGateways := pod, pod, slot
	tcp.pooled, plain.pooled, plain.serverName = false, false, ""
	twoGateways.addresses = []netip.AddrPort{gatewayAddress, podAddress}
	handshake := func(r *run) { r.socket.received = 0 }
	for _, c := range []struct {
		why    string
		path   path
		alive  []target
		change func(*run)
		want   string
	}{
		{"a slow application behind a live sidecar", path{pod}, []target{pod}, nil, ""},
		{"a reply is not overdue", path{pod}, nil, func(r *run) { r.socket.sinceSent = r.socket.sinceReceived }, ""},
		{"an upload has filled the peer's buffer", path{pod}, nil, func(r *run) { r.socket.sinceSent, r.socket.queued = time.Second, true }, "suspect endpoint"},
		{"a distant peer gets more time", path{pod}, nil, func(r *run) { r.socket.rtt = 600 * time.Millisecond }, ""},
		{"a late reply arrives during the probe", path{pod}, nil, func(r *run) { r.pass(2 * scanInterval).reply() }, ""},
		{"Envoy gives up during the probe", path{pod}, nil, func(r *run) { r.pass(2 * scanInterval).closed = true }, "suspect endpoint"},
		{"a TCP session may be silent", path{tcp}, nil, nil, ""},
		{"its handshake may not", path{tcp}, nil, handshake, "suspect endpoint"},
		{"a server without a sidecar need not speak", path{plain}, nil, handshake, ""},
		{"but it must accept", path{plain}, nil, func(r *run) { r.socket.received, r.socket.connecting = 0, true }, "suspect endpoint"},
		{"an address that is no endpoint", nil, nil, nil, ""},
		{"the only gateway hangs", path{gateway, slot}, nil, nil, "suspect gateway"},
		{"one of two gateways hangs", path{gateway, twoGateways}, []target{slot}, func(r *run) { r.socket.remote = gatewayAddress }, "reconnect slot, suspect gateway"},
		{"a remote pod hangs", path{gateway, slot}, []target{gateway}, nil, "suspect slot"},
		{"one gateway behind a load balancer hangs", path{gateway, slot}, []target{gateway, slot}, nil, "reconnect slot"},
	} {
		t.Run(c.why, func(t *testing.T) {
			r := newRun(c.path...)
			for _, a := range c.alive {
				r.alive[a.peer] = true
			}
			if c.change != nil {
				c.change(r)
			}
			r.pass(2*time.Second).want(t, c.want)
		})
	}
}

// A database on a port without a declared protocol answers each query after 2 s.
func TestSlowQueriesCauseFewProbes(t *testing.T) {
	r := newRun(pod)
	r.alive[pod.peer] = true
	for range 30 {
		r.pass(2 * time.Second).reply()
		r.socket.sinceReceived = time.Second
	}
	if r.want(t, ""); r.probes > 12 { // a reply may end the first probe after each trustFor before it is judged
		t.Errorf("%d probes in a minute, want at most two in %v", r.probes, trustFor)
	}
	r.alive[pod.peer], r.socket.received = false, 0
	r.pass(2*time.Second).want(t, "suspect endpoint") // a handshake is never trusted
}

func TestIdleConnectionsAreScannedRarely(t *testing.T) {
	r := newRun(pod)
	r.reply()
	r.socket.sent += 39
	if r.pass(scanInterval).need() != resting {
		t.Error("busy after one PING")
	}
	r.socket.sent += 500
	if r.pass(scanInterval).need() != watching {
		t.Error("idle after a request")
	}
}
