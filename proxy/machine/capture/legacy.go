//go:build linux

package capture

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"
)

// Of linux/netfilter_ipv4/ip_tables.h and linux/netfilter/x_tables.h. Sizes and offsets are in bytes.
const (
	getInfo, getEntries = 64, 65

	infoHooks, infoFirst, infoEntriesSize, infoSize = 32, 36, 80, 84 // struct ipt_getinfo
	entriesSize, entriesStart                       = 32, 40         // struct ipt_get_entries

	// struct ipt_entry
	entrySource, entryDestination, entryToMask = 0, 4, 8
	entryInterface, entryInterfaceMask         = 32, 64
	entryProtocol, entryFlags, entryInverted   = 80, 82, 83
	entryTarget, entryNext, entryMatches       = 88, 90, 112

	flagFragment, flagGoto                                    = 0x01, 0x02
	notInterface, notSource, notDestination, notProtocol byte = 0x02, 0x08, 0x10, 0x40

	extensionName, extensionRevision, extensionData = 2, 31, 32 // struct xt_entry_match and struct xt_entry_target

	legacyDrop, legacyAccept = -1, -2
)

// legacyChains returns the OUTPUT and POSTROUTING chains of iptables-legacy, translated to nftables expressions.
func legacyChains() (chains []outboundChain, err error) {
	names, _ := os.ReadFile("/proc/thread-self/net/ip_tables_names") // missing without the module; asking for other tables would create them
	for name := range strings.FieldsSeq(string(names)) {
		info := make([]byte, infoSize)
		copy(info, name)
		if err := legacyOption(getInfo, info); err != nil {
			return nil, fmt.Errorf("read iptables-legacy table %s: %w", name, err)
		}
		size := binary.NativeEndian.Uint32(info[infoEntriesSize:])
		entries := make([]byte, entriesStart+size)
		copy(entries, name)
		binary.NativeEndian.PutUint32(entries[entriesSize:], size)
		if err := legacyOption(getEntries, entries); err != nil {
			return nil, fmt.Errorf("read iptables-legacy table %s: %w", name, err)
		}
		table, starts := newRuleset(nil, nil), map[int]bool{}
		for hook, label := range []string{"PREROUTING", "INPUT", "FORWARD", "OUTPUT", "POSTROUTING"} {
			if binary.NativeEndian.Uint32(info[infoHooks:])&(1<<hook) == 0 {
				continue
			}
			start := int(binary.NativeEndian.Uint32(info[infoFirst+4*hook:]))
			if starts[start] = true; hook >= unix.NF_INET_LOCAL_OUT {
				chains = append(chains, outboundChain{
					rules: table, name: strconv.Itoa(start), description: fmt.Sprintf("chain %s of iptables-legacy table %s", label, name),
					postrouting:   hook == unix.NF_INET_POST_ROUTING,
					beforeCapture: hook == unix.NF_INET_LOCAL_OUT && slices.Contains([]string{"raw", "mangle", "nat"}, name),
				})
			}
		}
		translateLegacy(entries[entriesStart:], starts, table)
	}
	return chains, nil
}

func legacyOption(option uintptr, buffer []byte) error {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	size := uint32(len(buffer))
	_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(socket), unix.SOL_IP, option,
		uintptr(unsafe.Pointer(&buffer[0])), uintptr(unsafe.Pointer(&size)), 0)
	if err := unix.Close(socket); errno != 0 {
		return errors.Join(errno, err)
	}
	return nil
}

// translateLegacy stores entries that the kernel has validated. A chain is named by the offset of its first rule, as jumps name it.
// The last rule of a base chain is its policy.
func translateLegacy(entries []byte, starts map[int]bool, into *ruleset) {
	chain := ""
	for at, next := 0, 0; at < len(entries); at = next {
		entry := entries[at:]
		next = at + int(binary.NativeEndian.Uint16(entry[entryNext:]))
		targetAt := int(binary.NativeEndian.Uint16(entry[entryTarget:]))
		target, _, data := extension(entry[targetAt:])
		if starts[at] {
			chain = strconv.Itoa(at)
		}
		if target == "ERROR" { // the header of a user's chain
			starts[next] = true
			continue
		}
		exprs := legacyConditions(entry)
		for matches := entry[entryMatches:targetAt]; len(matches) > 0; matches = matches[binary.NativeEndian.Uint16(matches):] {
			name, revision, data := extension(matches)
			info, _ := xt.Unmarshal(name, unix.NFPROTO_IPV4, revision, data) // without it, the match is uncertain
			exprs = append(exprs, &expr.Match{Name: name, Rev: revision, Info: info})
		}
		if target != "" {
			exprs = append(exprs, &expr.Target{Name: target})
		} else if code := int(int32(binary.NativeEndian.Uint32(data))); code != next { // else the rule only counts
			exprs = append(exprs, legacyVerdict(code, entry[entryFlags]&flagGoto != 0))
		}
		into.chains[chain] = append(into.chains[chain], &nftables.Rule{Exprs: exprs})
	}
}

func extension(b []byte) (name string, revision uint32, data []byte) {
	name = unix.ByteSliceToString(b[extensionName:extensionRevision])
	return name, uint32(b[extensionRevision]), b[extensionData:binary.NativeEndian.Uint16(b)]
}

func legacyVerdict(code int, isGoto bool) *expr.Verdict {
	switch {
	case code == legacyDrop:
		return &expr.Verdict{Kind: expr.VerdictDrop}
	case code == legacyAccept:
		return &expr.Verdict{Kind: expr.VerdictAccept}
	case code < 0:
		return &expr.Verdict{Kind: expr.VerdictReturn}
	case isGoto:
		return &expr.Verdict{Kind: expr.VerdictGoto, Chain: strconv.Itoa(code)}
	}
	return &expr.Verdict{Kind: expr.VerdictJump, Chain: strconv.Itoa(code)}
}

// legacyConditions translates an entry's struct ipt_ip.
func legacyConditions(entry []byte) (exprs []expr.Any) {
	add := func(load expr.Any, value, mask []byte, inverted byte) {
		test := equals
		if entry[entryInverted]&inverted != 0 {
			test = differs
		}
		if mask[0] != 0 {
			exprs = append(exprs, load, masked(mask...), test(value...))
		}
	}
	add(networkHeader(register, sourceOffset, 4), entry[entrySource:][:4], entry[entrySource+entryToMask:][:4], notSource)
	add(networkHeader(register, destinationOffset, 4), entry[entryDestination:][:4], entry[entryDestination+entryToMask:][:4], notDestination)
	add(meta(expr.MetaKeyOIFNAME), entry[entryInterface:][:unix.IFNAMSIZ], entry[entryInterfaceMask:][:unix.IFNAMSIZ], notInterface)
	if number := binary.NativeEndian.Uint16(entry[entryProtocol:]); number != 0 {
		add(meta(expr.MetaKeyL4PROTO), []byte{byte(number)}, []byte{0xff}, notProtocol)
	}
	if entry[entryFlags]&flagFragment != 0 {
		exprs = append(exprs, &expr.Match{Name: "fragment"})
	}
	return exprs
}
