package redirect

import (
	"fmt"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Envoy can bind to a client's address only with IP_TRANSPARENT, which needs a capability. Instead it connects from the
// pod's address to the client's address, on a socket with [mesh.PreserveSourcePriority]. These rules swap the two:
//
//	table ip isthmus_source {
//		chain to_pod {
//			type nat hook output priority dstnat - 1
//			meta skuid USER meta l4proto tcp meta priority 0:5 dnat to ip saddr
//		}
//		chain from_client {
//			type nat hook postrouting priority srcnat - 1
//			meta skuid USER oifname "lo" meta l4proto tcp meta priority 0:5 snat to ct original ip daddr
//		}
//	}
//
// No packet leaves the pod. Connection tracking translates the application's replies back, so they need no routing rule.

const sourceTable = "isthmus_source"

// PreserveSource installs the rules that show the application its clients' addresses, for the sidecar's user in config,
// in the network namespace of the calling thread. It needs CAP_NET_ADMIN there.
func PreserveSource(config Config) error {
	conn, err := nftables.New()
	if err != nil {
		return explain(fmt.Errorf("open nftables: %w", err))
	}
	kernel := &nftables.Table{Family: nftables.TableFamilyIPv4, Name: sourceTable}
	conn.AddTable(kernel)
	conn.DelTable(kernel)
	conn.AddTable(kernel)
	add := func(name string, hook *nftables.ChainHook, priority nftables.ChainPriority, outInterface string, address expr.Any, nat expr.NATType) {
		chain := conn.AddChain(&nftables.Chain{Table: kernel, Name: name, Type: nftables.ChainTypeNAT, Hooknum: hook, Priority: &priority})
		conn.AddRule(&nftables.Rule{Table: kernel, Chain: chain, Exprs: append(matches(Rule{User: config.User, OutInterface: outInterface, Protocol: TCP}),
			&expr.Meta{Key: expr.MetaKeyPRIORITY, Register: register},
			&expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: binaryutil.NativeEndian.PutUint32(mesh.PreserveSourcePriority)},
			address,
			&expr.NAT{Type: nat, Family: unix.NFPROTO_IPV4, RegAddrMin: register},
		)})
	}
	add("to_pod", nftables.ChainHookOutput, outputPriority-1, "",
		IPv4.Source(register), expr.NATTypeDestNAT)
	add("from_client", nftables.ChainHookPostrouting, *nftables.ChainPriorityNATSource-1, "lo",
		&expr.Ct{Register: register, Key: expr.CtKeyDST}, expr.NATTypeSourceNAT) // direction 0 is the original one
	if err := conn.Flush(); err != nil {
		return hint.Wrap(fmt.Errorf("apply nftables table ip %s: %w", sourceTable, err),
			"the node's kernel needs the modules nft_nat and nft_ct; load them, or remove the annotation "+mesh.PreserveSourceAnnotation)
	}
	return nil
}
