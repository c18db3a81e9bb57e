package redirect

import (
	"encoding/binary"
	"slices"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"
)

// A close frame often shares a segment with earlier messages, and nftables reads only at fixed offsets from a header. These
// matches are therefore classic BPF programs, which need no capability beyond CAP_NET_ADMIN.

// maxInstructions is the size of a program (XT_BPF_MAX_NUM_INSTR). It has room for maxProbes.
const maxInstructions, maxProbes = 64, 10

// probe matches if the big-endian number at an offset in a segment's data is between first and first+span. A negative offset
// counts from the end.
type probe struct {
	offset      int
	size        uint16 // unix.BPF_H or unix.BPF_W
	first, span uint32
}

// startsWith101 matches a segment whose data starts with "HTTP/1.1 101".
func startsWith101(family Family) (matches []expr.Any) {
	text := func(offset int, word string) expr.Any {
		return anyProbe(family, probe{offset: offset, size: unix.BPF_W, first: binary.BigEndian.Uint32([]byte(word))})
	}
	return []expr.Any{text(0, "HTTP"), text(8, " 101")}
}

// endsWithClose returns matches of which one holds if a segment ends with a close frame (RFC 6455, sections 5.5.1 and 7.4.2).
// Random bytes look like a server's frame once in 7,500 times, and like a client's masked one once in 500 times.
func endsWithClose(family Family, masked bool) (matches []expr.Any) {
	const closeFrame, maskFlag, maxPayload, firstStatus, lastStatus = 0x8800, 0x80, 125, 1000, 4999
	var probes []probe // by length, because the first that exceeds the data ends a program
	for n := range maxPayload + 1 {
		switch header := uint32(closeFrame | n); {
		case masked:
			probes = append(probes, probe{-6 - n, unix.BPF_H, header | maskFlag, 0})
		case n == 0:
			probes = append(probes, probe{-2, unix.BPF_H, header, 0})
		case n > 1:
			probes = append(probes, probe{-2 - n, unix.BPF_W, header<<16 | firstStatus, lastStatus - firstStatus})
		}
	}
	for some := range slices.Chunk(probes, maxProbes) {
		matches = append(matches, anyProbe(family, some...))
	}
	return matches
}

// anyProbe matches if one of the probes does. They must all count from the same end.
func anyProbe(family Family, probes ...probe) expr.Any {
	ipHeader := uint32(20)
	if family == IPv6 {
		ipHeader = 40
	}
	length, toX := unix.SockFilter{Code: unix.BPF_LD | unix.BPF_LEN}, unix.SockFilter{Code: unix.BPF_MISC | unix.BPF_TAX}
	program := []unix.SockFilter{ // leaves the data's offset in X, and its length in memory
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: ipHeader + dataOffset},
		{Code: unix.BPF_ALU | unix.BPF_RSH, K: 4}, {Code: unix.BPF_ALU | unix.BPF_MUL, K: 4}, {Code: unix.BPF_ALU | unix.BPF_ADD, K: ipHeader},
		toX, length, {Code: unix.BPF_ALU | unix.BPF_SUB | unix.BPF_X}, {Code: unix.BPF_ST},
	}
	if probes[0].offset < 0 {
		program = append(program, length, toX)
	}
	for i, p := range probes {
		left := uint8(5 * (len(probes) - i)) // instructions until the two results
		program = append(program,
			unix.SockFilter{Code: unix.BPF_LD | unix.BPF_MEM},
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JGE, K: uint32(max(0, -p.offset)), Jf: left - 2}, // it would read the headers
			unix.SockFilter{Code: unix.BPF_LD | p.size | unix.BPF_IND, K: uint32(p.offset)},
			unix.SockFilter{Code: unix.BPF_ALU | unix.BPF_SUB, K: p.first},
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JGT, K: p.span, Jf: left - 4})
	}
	program = append(program, unix.SockFilter{Code: unix.BPF_RET, K: 0}, unix.SockFilter{Code: unix.BPF_RET, K: 1})
	info := struct { // xt_bpf_info of linux/netfilter/xt_bpf.h
		Length, _ uint16
		Program   [maxInstructions]unix.SockFilter
		_         [12]byte
	}{Length: uint16(len(program))}
	copy(info.Program[:], program)
	encoded, _ := binary.Append(nil, binary.NativeEndian, info) // it fails only for types without a fixed size
	return &expr.Match{Name: "bpf", Info: new(xt.Unknown(encoded))}
}
