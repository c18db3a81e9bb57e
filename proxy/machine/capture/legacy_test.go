//go:build linux

package capture

import (
	"encoding/hex"
	"os"
	"strings"
	"testing"
)

// testdata/legacy.hex has the entries that a little-endian kernel returned for these rules of iptables-legacy:
//
//	-A OUTPUT -o lo -j ACCEPT
//	-A OUTPUT -m owner --uid-owner 61002 -j app
//	-A app -d 198.51.100.0/24
//	-A app -d 203.0.113.0/24 -p tcp -m multiport --dports 80,443 -j REJECT
func TestOutboundCheckReadsIptablesLegacy(t *testing.T) {
	text, err := os.ReadFile("testdata/legacy.hex")
	check(t, err)
	entries, err := hex.DecodeString(strings.ReplaceAll(string(text), "\n", ""))
	check(t, err)
	table := newRuleset(nil, nil)
	translateLegacy(entries, map[int]bool{0: true, 152: true, 304: true}, table) // INPUT, FORWARD and OUTPUT
	for uid, want := range map[uint32]string{61002: "with --exclude-outbound-range 203.0.113.0/24,", 61003: ""} {
		c := comparison{file: web, host: Host{Sidecar: somebody, Users: []uint32{uid}}, chain: outboundChain{rules: table, name: "304"}}
		wantError(t, "iptables-legacy", c.check(), want)
	}
}
