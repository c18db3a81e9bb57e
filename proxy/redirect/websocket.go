package redirect

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// Envoy turns an application's FIN on a WebSocket into a stream reset, which discards the messages in the proxies' HTTP/2 buffers.
// These rules hide a FIN that follows the server's close frame, until the client's close frame shows that it has read everything.
// A server that crashes sends no close frame, so its FIN passes. KEY is the sidecar's port and the application's.
//
//	chain from_server {
//		type filter hook input priority srcnat + 2
//		ip daddr 127.0.0.6 STARTS-WITH-101 update @upgraded { KEY }
//		ip daddr 127.0.0.6 KEY @upgraded jump server_segment
//	}
//	chain server_segment {
//		tcp flags & (psh|fin) == psh delete @server_closed { KEY }
//		tcp flags psh,fin ENDS-WITH-CLOSE-FRAME update @server_closed { KEY }
//		tcp flags rst delete @upgraded { KEY } delete @server_closed { KEY } delete @client_closed { KEY }
//		tcp flags fin KEY @server_closed KEY != @client_closed tcp flags set tcp flags & ~fin
//	}
//
// from_client and client_segment maintain client_closed likewise. They forget a connection at the sidecar's SYN, FIN or RST, and
// at its first segment without [ipstack.HTTPPriority]: on a TCP port, Envoy passes a FIN on without loss.
//
// A close frame can end a segment of any length, and nftables reads only at fixed offsets, so classic BPF programs find it.
//
// Rejected alternatives:
//   - Delaying every WebSocket's FIN, or one that follows recent data. A client that only listens would notice a crash late.
//   - Dropping the segment with the FIN. It often carries the close frame too.
//   - Finding the close frame in an Envoy filter. Envoy can read the frame and the FIN together.

const (
	// closeHold is how long after its close frame a server's FIN is hidden at most. The kernel retransmits the FIN of a closed
	// socket for the last time after about 52 s, and that one must pass.
	closeHold = 45 * time.Second
	// webSocketLifetime only removes the connections whose end the rules have missed.
	webSocketLifetime = 30 * 24 * time.Hour
	// maxWebSockets limits each set. The FIN of a further WebSocket passes.
	maxWebSockets = 1 << 18
	dynsetDelete  = 2 // NFT_DYNSET_OP_DELETE, since Linux 5.4
)

// HoldWebSocketFIN adds the rules that keep a WebSocket's last messages to tables that lack them, in the network namespace of the
// calling thread. It uses its own transaction, because a sidecar works without them.
func HoldWebSocketFIN(tables ...*nftables.Table) error {
	install := func(mayRewrite bool) error {
		conn, err := nftables.New()
		for _, table := range tables {
			if err == nil {
				err = addWebSockets(conn, table, mayRewrite)
			}
		}
		if err != nil {
			return err
		}
		return conn.Flush()
	}
	err := install(true)
	if errors.Is(err, unix.EPERM) { // recent kernels let no rule in a user namespace rewrite packets
		err = install(false)
	}
	if err != nil {
		return hint.Wrap(fmt.Errorf("a WebSocket that its server closes can lose its last messages: add nftables rules: %w", err),
			"this needs Linux 5.4 or newer and the modules nft_compat and xt_bpf; load them, then restart the pod or the capture unit")
	}
	return nil
}

func addWebSockets(conn *nftables.Conn, table *nftables.Table, mayRewrite bool) error {
	upgraded := portPairs(table, "upgraded", webSocketLifetime)
	serverClosed, clientClosed := portPairs(table, "server_closed", closeHold), portPairs(table, "client_closed", webSocketLifetime)
	for _, set := range []*nftables.Set{upgraded, serverClosed, clientClosed} {
		if err := conn.AddSet(set, nil); err != nil {
			return fmt.Errorf("add set %s: %w", set.Name, err)
		}
	}
	family := familyOf(table)
	sidecar := func(load expr.Any) []expr.Any {
		address := ipstack.Source4
		if family == IPv6 {
			address = ipstack.Source6
		}
		return slices.Concat(onlyIPv4(table), []expr.Any{load, &expr.Cmp{Op: expr.CmpOpEq, Register: key, Data: address.AsSlice()}}, isTCP())
	}
	forget := []expr.Any{remove(upgraded), remove(serverClosed), remove(clientClosed)}
	jump := func(chain string) []expr.Any {
		return []expr.Any{lookup(upgraded, true), &expr.Verdict{Kind: expr.VerdictJump, Chain: chain}}
	}

	var afterClose []expr.Any
	hide := clearFIN()
	if !mayRewrite { // a FIN that shares a segment with the close frame must then pass
		afterClose, hide = []expr.Any{&expr.Verdict{Kind: expr.VerdictReturn}}, []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}}
	}
	toSidecar, pair, inert := sidecar(family.Destination(key)), ports(destinationPort, sourcePort), inertIfSaved(expr.MetaKeyIIFNAME)
	addChain(conn, &nftables.Chain{Table: table, Name: "server_segment"},
		append(trackClose(serverClosed, endsWithClose(family, false), inert, pair, afterClose),
			slices.Concat(isTCP(), hasFlag(rst), pair, forget),
			slices.Concat(isTCP(), hasFlag(fin), pair, []expr.Any{lookup(serverClosed, true), lookup(clientClosed, false)}, inert, hide))...)
	addChain(conn, afterNAT(table, "from_server"),
		slices.Concat(toSidecar, inert, startsWith101(family), pair, []expr.Any{update(upgraded)}),
		slices.Concat(toSidecar, pair, jump("server_segment")))

	pair, inert = ports(sourcePort, destinationPort), inertIfSaved(expr.MetaKeyOIFNAME)
	opaque := []expr.Any{
		&expr.Meta{Key: expr.MetaKeyPRIORITY, Register: key},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: key, Data: binaryutil.NativeEndian.PutUint32(ipstack.HTTPPriority)},
	}
	addChain(conn, &nftables.Chain{Table: table, Name: "client_segment"},
		append(trackClose(clientClosed, endsWithClose(family, true), inert, pair, nil),
			slices.Concat(isTCP(), hasFlag(syn|fin|rst), pair, forget),
			slices.Concat(isTCP(), opaque, pair, forget))...)
	addChain(conn, beforeNAT(table, "from_client"), slices.Concat(sidecar(family.Source(key)), pair, jump("client_segment")))
	return nil
}

// trackClose returns rules that keep in closed the connections whose latest data is one of closeFrames. A retransmitted FIN can
// have the PSH flag without data.
func trackClose(closed *nftables.Set, closeFrames, inert, pair, then []expr.Any) [][]expr.Any {
	onlyPush := append(someFlags(push|fin), &expr.Cmp{Op: expr.CmpOpEq, Register: key, Data: []byte{push}})
	rules := [][]expr.Any{slices.Concat(isTCP(), onlyPush, pair, []expr.Any{remove(closed)})}
	for _, frame := range closeFrames {
		rules = append(rules, slices.Concat(isTCP(), hasFlag(push|fin), inert, []expr.Any{frame}, pair, []expr.Any{update(closed)}, then))
	}
	return rules
}

func portPairs(table *nftables.Table, name string, timeout time.Duration) *nftables.Set {
	return &nftables.Set{
		Table: table, Name: name, KeyType: nftables.MustConcatSetType(nftables.TypeInetService, nftables.TypeInetService),
		Dynamic: true, HasTimeout: true, Timeout: timeout, Size: maxWebSockets,
	}
}

// ports loads a key of portPairs from two offsets in the TCP header.
func ports(sidecar, application uint32) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: key, Base: expr.PayloadBaseTransportHeader, Offset: sidecar, Len: 2},
		&expr.Payload{DestRegister: key + 1, Base: expr.PayloadBaseTransportHeader, Offset: application, Len: 2},
	}
}

func remove(set *nftables.Set) expr.Any {
	return &expr.Dynset{SrcRegKey: key, SetName: set.Name, SetID: set.ID, Operation: dynsetDelete}
}

// clearFIN lets a segment's data pass without its FIN. The loopback interface uses no checksums.
func clearFIN() []expr.Any {
	return append(someFlags(^byte(fin)),
		&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: key, Base: expr.PayloadBaseTransportHeader, Offset: flags, Len: 1})
}

// inertIfSaved always matches, and makes nft(8) list the rest of its rule as a comment. nft cannot list a BPF program or
// clearFIN in a form that it loads, and a machine's firewall that was saved with `nft list ruleset` must still load.
func inertIfSaved(interfaceName expr.MetaKey) []expr.Any {
	name := make([]byte, unix.IFNAMSIZ)
	copy(name, `/" #`) // no interface has a slash in its name
	return []expr.Any{&expr.Meta{Key: interfaceName, Register: key}, &expr.Cmp{Op: expr.CmpOpNeq, Register: key, Data: name}}
}
