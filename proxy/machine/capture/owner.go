//go:build linux

package capture

import (
	"encoding/binary"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
)

// owner is the process that sends a packet.
type owner struct {
	uid, gid uint32
	sidecar  bool
}

// opaque is the result of a condition on the owner that the tracer cannot evaluate, such as a cgroup. It is assumed to be
// about some application, and not about the sidecar.
func (o owner) opaque() match {
	if o.sidecar {
		return no
	}
	return maybe
}

// isAboutOwner reports whether an expression loads or matches the user, group or cgroup of a packet's socket.
func isAboutOwner(e expr.Any) bool {
	switch e := e.(type) {
	case *expr.Meta:
		return e.Key == expr.MetaKeySKUID || e.Key == expr.MetaKeySKGID || e.Key == expr.MetaKeyCGROUP
	case *expr.Match:
		return e.Name == "owner" || e.Name == "cgroup"
	}
	return false
}

// ownerMatch is struct xt_owner_match_info of linux/netfilter/xt_owner.h.
type ownerMatch struct {
	Users, Groups   [2]uint32 // the first and the last
	Tested, Negated uint8
}

const ownerUser, ownerGroup = 1, 2

func parseOwnerMatch(e *expr.Match) (m ownerMatch, ok bool) {
	data, ok := e.Info.(*xt.Unknown)
	if !ok || e.Name != "owner" {
		return m, false
	}
	_, err := binary.Decode(*data, binary.NativeEndian, &m)
	return m, err == nil
}

// matchExtension evaluates the iptables extensions owner and cgroup.
func (o owner) matchExtension(e *expr.Match) match {
	m, ok := parseOwnerMatch(e)
	if !ok {
		return o.opaque()
	}
	passes := func(test uint8, id uint32, ids [2]uint32) bool {
		return m.Tested&test == 0 || (ids[0] <= id && id <= ids[1]) == (m.Negated&test == 0)
	}
	return matchIf(passes(ownerUser, o.uid, m.Users) && passes(ownerGroup, o.gid, m.Groups))
}

// ordered returns a loaded value for a comparison by order. nft converts an ID to network byte order for that, with an expression
// that the library omits.
func ordered(value []byte, loaded expr.Any) []byte {
	if !isAboutOwner(loaded) || len(value) != 4 {
		return value
	}
	return binary.BigEndian.AppendUint32(nil, binary.NativeEndian.Uint32(value))
}
