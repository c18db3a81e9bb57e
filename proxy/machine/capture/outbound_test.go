//go:build linux

package capture

import (
	"context"
	"encoding/binary"
	"log/slog"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"

	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
)

// outputChain installs rules as the only output chain of the table ip site.
func (l *lab) outputChain(rules ...rule) {
	l.nft(func(conn *nftables.Conn) {
		table := conn.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: "site"})
		chain := conn.AddChain(&nftables.Chain{
			Table: table, Name: "out", Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityFilter,
		})
		for _, r := range rules {
			conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: r.exprs})
		}
	})
}

func TestOutboundCheckFindsRulesThatTheSidecarDefeats(t *testing.T) {
	accept, peer := part("", &expr.Verdict{Kind: expr.VerdictAccept}), to(netip.MustParseAddr(peerIP))
	group := part("", meta(expr.MetaKeySKGID), equals(native(50)...))
	info, err := binary.Append(nil, binary.NativeEndian, ownerMatch{Users: [2]uint32{me, me}, Tested: ownerUser})
	check(t, err)
	iptablesOwner := part("", &expr.Match{Name: "owner", Rev: 1, Info: new(xt.Unknown(append(info, 0, 0, 0, 0, 0, 0)))})
	excluding := func(network string) sidecarfile.File {
		return sidecarfile.File{Name: "web", ExcludeOutboundRanges: []netip.Prefix{netip.MustParsePrefix(network)}}
	}
	block := join(user(me), toNetwork(netip.MustParsePrefix("10.8.0.0/16")), drop())
	for name, c := range map[string]struct {
		file  sidecarfile.File
		rules []rule
		want  string
	}{
		"no rule about a user":      {web, []rule{join(peer, drop())}, ""},
		"another user":              {web, []rule{join(user(7), peer, drop())}, ""},
		"another user, captured":    {all, []rule{join(user(7), peer, drop())}, "user ID 7 is no longer denied 10.9.0.2"},
		"a denied address":          {web, []rule{join(user(me), peer, drop())}, "--exclude-outbound-range 10.9.0.2/32,"},
		"a denied port":             {web, []rule{join(user(me), tcp.port(25), drop())}, "--exclude-outbound-port 25,"},
		"a port that is not ours":   {web, []rule{join(user(me), tcp.port(15012), drop())}, ""},
		"an address only for root":  {all, []rule{join(peer, user(me), accept), join(peer, drop())}, "user ID 0 can no longer reach 10.9.0.2"},
		"a group":                   {web, []rule{join(group, peer, drop())}, "table ip site"},
		"iptables":                  {web, []rule{join(peer, iptablesOwner, drop())}, "no longer denied"},
		"the sidecar is denied too": {web, []rule{join(user(me), peer, drop()), join(user(somebody), peer, drop())}, ""},
		"an allowlist":              {web, []rule{join(toNetwork(loopback), accept), join(user(me), drop())}, "the same rules"},
		"the network is excluded":   {excluding("10.8.0.0/16"), []rule{block}, ""},
		"half of it is excluded":    {excluding("10.8.0.0/17"), []rule{block}, "--exclude-outbound-range 10.8.128.0/17,"},
		"only a counter":            {web, []rule{join(user(me), part("", &expr.Counter{}))}, ""},
		"DNS":                       {web, []rule{join(user(me), udp.port(dnsPort), drop())}, "--exclude-outbound-port 53"},
		"Azure's agent":             {all, []rule{join(toNetwork(azurePlatform), tcp.any(), otherUser(me), drop())}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			newLab(t).outputChain(c.rules...)
			host := asUser
			host.Nameservers = []netip.Addr{netip.MustParseAddr("10.9.0.53")}
			wantError(t, name, checkOutbound(c.file, host), c.want)
		})
	}
}

// The check's model of a redirected packet must be the kernel's.
func TestOutputChainSeesTheOriginalInterfaceOfACapturedConnection(t *testing.T) {
	l := newLab(t)
	l.sidecar(web)
	l.apply(web, asUser)
	l.outputChain(join(leavesOn("eth0"), to(localhost), tcp.port(web.Listeners().Outbound), reset()))
	l.reaches("a captured user", map[string]string{peerIP + ":80": "refused"})
}

func TestRunReportsARuleThatIsAddedLater(t *testing.T) {
	l := newLab(t)
	var checked, defeated atomic.Bool
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	cfg := Config{File: web, Ready: func() {}, Log: slog.New(slog.DiscardHandler), Firewall: func(err error) {
		defeated.Store(err != nil && strings.Contains(err.Error(), "table ip site"))
		checked.Store(true)
	}}
	go func() {
		ended <- run(ctx, cfg, func() (Host, error) { return asUser, nil }, func(context.Context) error { return nil })
	}()
	l.await("the first check", checked.Load)
	l.outputChain(join(user(me), tcp.port(25), drop()))
	l.await("the report", defeated.Load)
	cancel()
	check(t, <-ended)
	check(t, Remove(web.Name))
}
