//go:build linux

package capture

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
)

// wantError checks that an error or its hint contains want. "" means no error.
func wantError(t *testing.T, what string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err, hint.Of(err)), want) {
		t.Errorf("%s: got %v (%s), want %q", what, err, hint.Of(err), want)
	}
}

func TestFirewallCheckReportsBlocksAndLostRestrictions(t *testing.T) {
	accept := part("", &expr.Verdict{Kind: expr.VerdictAccept})
	local, client := join(arrivesOn("lo"), accept), from(netip.MustParseAddr(peerIP))
	state := func(bits uint32) rule {
		return part("", &expr.Ct{Register: register, Key: expr.CtKeySTATE}, masked(native(bits)...), differs(native(0)...))
	}
	iptablesPort := func(port uint16) rule {
		return join(tcp.any(), part("", &expr.Match{Name: "tcp", Info: &xt.Tcp{SrcPorts: [2]uint16{0, 0xffff}, DstPorts: [2]uint16{port, port}}}))
	}
	const blocks, restricts = "blocks port 15006", "restricts port 80"
	original := func(port uint16) rule {
		return join(tcp.any(), part("", &expr.Ct{Register: register, Key: expr.CtKeyPROTODST}, equals(portBytes(port)...)))
	}
	both := func(parts ...rule) []rule {
		return []rule{local, join(append([]rule{tcp.port(80)}, parts...)...), join(append([]rule{tcp.port(15006)}, parts...)...)}
	}
	for name, c := range map[string]struct {
		dropByDefault, nat bool
		base, other        []rule
		want               string
	}{
		"no rules":                         {},
		"only the service's port":          {dropByDefault: true, base: []rule{local, join(state(expr.CtStateBitESTABLISHED), accept), join(tcp.port(80), accept)}, want: blocks},
		"the sidecar's port":               {dropByDefault: true, base: []rule{local, join(state(expr.CtStateBitNEW), tcp.port(15006), accept)}, want: restricts},
		"the original port":                {dropByDefault: true, base: []rule{local, join(original(80), client, accept)}},
		"another original port":            {base: []rule{join(original(81), accept), join(tcp.port(80), drop())}, want: restricts},
		"both ports":                       {dropByDefault: true, base: both(accept)},
		"both ports of one client":         {dropByDefault: true, base: both(client, accept)},
		"the port of one client":           {base: []rule{join(tcp.port(80), client, accept), join(tcp.port(80), drop())}, want: "ct original proto-dst"},
		"the port is closed to one client": {base: []rule{join(tcp.port(80), client, drop())}, want: "such as " + peerIP},
		"a wider rule for the sidecar":     {dropByDefault: true, base: append(both(client, accept), join(tcp.port(15006), accept)), want: restricts},
		"another port of one client":       {base: []rule{join(tcp.port(81), client, accept), join(tcp.port(81), drop())}},
		"all ports of one client":          {dropByDefault: true, base: []rule{local, join(client, accept)}},
		"no loopback":                      {dropByDefault: true, base: []rule{join(tcp.port(15006), accept)}, want: "iif lo accept"},
		"one client is blocked":            {base: []rule{join(client, drop())}},
		"a final reject":                   {base: []rule{local, jump("other")}, other: []rule{join(tcp.any(), reset())}, want: blocks},
		"a return before the drop":         {base: []rule{local, jump("other")}, other: []rule{join(client, leave()), drop()}},
		"iptables, another port":           {dropByDefault: true, base: []rule{local, jump("other")}, other: []rule{join(iptablesPort(80), accept)}, want: blocks},
		"iptables, the right port":         {dropByDefault: true, base: []rule{local, jump("other")}, other: []rule{join(iptablesPort(80), accept), join(iptablesPort(15006), accept)}},
		"NAT of the same port":             {nat: true, base: []rule{join(toMachine(), jump("other"))}, other: []rule{join(tcp.port(80), redirect(8080))}, want: "forwards port 80"},
		"NAT of another port":              {nat: true, base: []rule{join(tcp.port(81), redirect(8080))}},
	} {
		t.Run(name, func(t *testing.T) {
			newLab(t).nft(func(conn *nftables.Conn) {
				table := conn.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: "own"})
				base := &nftables.Chain{Table: table, Name: "base", Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookInput, Priority: nftables.ChainPriorityFilter}
				if c.nat {
					base.Type, base.Hooknum = nftables.ChainTypeNAT, nftables.ChainHookPrerouting
				}
				if c.dropByDefault {
					base.Policy = new(nftables.ChainPolicyDrop)
				}
				for chain, rules := range map[*nftables.Chain][]rule{conn.AddChain(base): c.base, conn.AddChain(&nftables.Chain{Table: table, Name: "other"}): c.other} {
					for _, r := range rules {
						conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: r.exprs})
					}
				}
			})
			wantError(t, name, CheckFirewall(web, Host{}, netip.MustParseAddr(machineIP)), c.want)
		})
	}
}

func TestOffsetAvoidsSidecarsAndPortsInUse(t *testing.T) {
	l := newLab(t)
	l.serve("other", "127.0.0.1:15120")
	l.serveUDP("other", "127.0.0.1:15253")
	if offset, err := ChooseOffset(sidecarfile.File{InboundPorts: []uint16{15301}}, []sidecarfile.File{web}); offset != 400 || err != nil {
		t.Errorf("got offset %d, %v; want 400", offset, err)
	}
	wantError(t, "offset 100", CheckPorts(db), "needs port 15120")
}

func TestApplicationMustListenWhereTheSidecarConnects(t *testing.T) {
	newLab(t).serve("app", ":80", "127.0.0.1:81", machineIP+":82")
	for _, c := range []struct {
		port     uint16
		loopback bool
		host     Host
		want     string
	}{
		{port: 80}, {port: 82}, {port: 83}, {port: 81, loopback: true}, {port: 81, want: "add --loopback"}, {port: 82, loopback: true, want: "omit --loopback"},
		{port: 80, host: asGateway, want: "gateway listens"},
	} {
		f := sidecarfile.File{InboundPorts: []uint16{c.port}, Loopback: c.loopback}
		wantError(t, fmt.Sprintf("%+v", c), CheckApplication(f, c.host, netip.MustParseAddr(machineIP)), c.want)
	}
}

func TestConflictsAreRejected(t *testing.T) {
	others := []sidecarfile.File{{Name: "web", Users: []string{"33"}, InboundPorts: []uint16{80}}, all}
	for _, c := range []struct {
		port uint16
		uid  uint32
		all  bool
		want string
	}{
		{port: 81}, {port: 80, want: "already uses port 80"}, {port: 15220, want: "already uses port"}, {port: 2222, want: "SSH"}, {port: 15012, want: "reserved"},
		{port: 81, uid: 33, want: "already captures user 33"}, {port: 81, all: true, want: "already captures all users"},
	} {
		f := sidecarfile.File{InboundPorts: []uint16{c.port}, AllUsers: c.all}
		wantError(t, fmt.Sprintf("%+v", c), CheckConflicts(f, Host{Users: []uint32{c.uid}, SSHPorts: []uint16{2222}}, others), c.want)
	}
}

func TestSystemFilesAreReadAsTheirProgramsDo(t *testing.T) {
	etc := t.TempDir()
	for name, text := range map[string]string{
		"ssh/sshd_config":                      "Include sshd_config.d/*.conf sshd_config\n#Port 1\n  port=2200 # comment\r\nListenAddress ::1\nListenAddress 10.0.0.1\n",
		"ssh/sshd_config.d/a.conf":             "ListenAddress [::]:2201\nListenAddress host:2202 rdomain x\nPort \"2203\"",
		"systemd/system/ssh.socket.d/own.conf": "[Socket]\nListenStream=\nListenStream=2204\n",
		"resolv.conf":                          "; nameserver 192.0.2.9\nsearch example\nnameserver 192.0.2.1 # first\nnameserver fe80::1%eth0\nnameserver 0.0.0.0\nnameserver bad\n",
	} {
		check(t, os.MkdirAll(filepath.Dir(filepath.Join(etc, name)), 0o700))
		check(t, os.WriteFile(filepath.Join(etc, name), []byte(text), 0o600))
	}
	got := fmt.Sprint(sshPorts(etc), Nameservers(filepath.Join(etc, "resolv.conf")), Nameservers(filepath.Join(etc, "missing")))
	if want := "[22 2200 2201 2202 2203 2204] [192.0.2.1 fe80::1%eth0 127.0.0.1] [127.0.0.1]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestPlanDoesNotCaptureALocalForwardersUpstream(t *testing.T) {
	host := asUser
	host.Nameservers = []netip.Addr{localhost, netip.MustParseAddr("192.0.2.1")}
	for f, want := range map[*sidecarfile.File]bool{&web: true, &all: false} {
		text := NewPlan(*f, host).String()
		if !strings.Contains(text, "127.0.0.1 udp dport 53 redirect") || strings.Contains(text, "192.0.2.1 udp dport 53 redirect") != want {
			t.Errorf("%s: want the second server captured: %t\n%s", f.Name, want, text)
		}
	}
}

func TestPlanLeavesForwardedTrafficAndTrackingAlone(t *testing.T) {
	text := NewPlan(all, asUser).String()
	local := strings.Count(text, "fib daddr type local jump inbound")
	if local == 0 || strings.Count(text, "jump inbound") != local || strings.Contains(text, "notrack") {
		t.Errorf("want only local destinations redirected, and no notrack:\n%s", text)
	}
}
