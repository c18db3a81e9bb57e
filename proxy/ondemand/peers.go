package ondemand

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/mesh/ipstack"
)

// tcpPeers returns the peers of the network namespace's TCP sockets. The workload's sockets have the address that it
// dialled, whatever the redirect does. Java and others reach IPv4 addresses through IPv6 sockets, so both tables count.
func tcpPeers() (map[netip.Addr]bool, error) {
	peers := map[netip.Addr]bool{}
	for _, path := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		f, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) && strings.HasSuffix(path, "6") {
			continue // the kernel has no IPv6
		}
		if err == nil {
			err = errors.Join(readPeers(f, peers), f.Close())
		}
		if err != nil {
			return peers, fmt.Errorf("list TCP sockets: %w", err)
		}
	}
	return peers, nil
}

// readPeers reads a table of proc_net(5). Its third column is ADDRESS:PORT, with the address as 32-bit words in hexadecimal.
func readPeers(table io.Reader, peers map[netip.Addr]bool) error {
	const column, word = 2, 8
	lines := bufio.NewScanner(table)
	lines.Buffer(make([]byte, 32<<10), 32<<10)
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) <= column {
			continue
		}
		var raw []byte
		for text, _, _ := strings.Cut(fields[column], ":"); len(text) >= word; text = text[word:] {
			n, err := strconv.ParseUint(text[:word], 16, 32)
			if err != nil {
				break // the heading
			}
			raw = binary.NativeEndian.AppendUint32(raw, uint32(n))
		}
		if address, ok := netip.AddrFromSlice(raw); ok {
			peers[ipstack.Stored(address)] = true
		}
	}
	return lines.Err()
}
