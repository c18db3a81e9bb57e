package testbed

import (
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
)

// LimitIdle makes a node behave like a cloud load balancer until the demo ends: it forgets a TCP flow that has carried
// no packet for limit, and silently drops the flow's later packets. This covers the flows between clusters and those
// between the node's gateways and its pods.
func (n Network) LimitIdle(tb testing.TB, limit time.Duration) {
	tb.Helper()
	n.Do(tb, func() error {
		for name, value := range map[string]int{
			"nf_conntrack_tcp_timeout_established": int(limit.Seconds()),
			"nf_conntrack_tcp_loose":               0, // only a SYN starts a flow
		} {
			if err := os.WriteFile("/proc/sys/net/netfilter/"+name, []byte(strconv.Itoa(value)), 0); err != nil {
				return fmt.Errorf("configure conntrack: %w", err)
			}
		}
		c, err := nftables.New()
		if err != nil {
			return err
		}
		table := c.AddTable(&nftables.Table{Name: "testbed_idle", Family: nftables.TableFamilyIPv4})
		hooks := map[string]*nftables.ChainHook{"prerouting": nftables.ChainHookPrerouting, "output": nftables.ChainHookOutput}
		for name, hook := range hooks {
			chain := c.AddChain(&nftables.Chain{
				Name: name, Table: table, Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: nftables.ChainPriorityFilter,
			})
			// ct state invalid drop
			c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{
				&expr.Ct{Key: expr.CtKeySTATE, Register: 1},
				&expr.Bitwise{
					SourceRegister: 1, DestRegister: 1, Len: 4,
					Mask: binaryutil.NativeEndian.PutUint32(expr.CtStateBitINVALID), Xor: make([]byte, 4),
				},
				&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: make([]byte, 4)},
				&expr.Verdict{Kind: expr.VerdictDrop},
			}})
		}
		return c.Flush()
	})
}
