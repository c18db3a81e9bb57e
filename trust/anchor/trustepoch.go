package anchor

import (
	"strconv"
	"strings"
)

// This file lets a proxy name the trust epoch of its certificate in a TLS ClientHello, as an ALPN protocol that no
// server selects. A replica with outdated root CAs can then fail the handshake, which makes the proxy try another replica.

const prefix = "isthmus-epoch/"

// EpochProtocol returns the ALPN protocol for an epoch.
func EpochProtocol(epoch uint64) string { return prefix + strconv.FormatUint(epoch, 10) }

// EpochOf returns the epoch among a client's ALPN protocols, or 0 if it names none.
func EpochOf(protocols []string) uint64 {
	for _, p := range protocols {
		if number, ok := strings.CutPrefix(p, prefix); ok {
			if epoch, err := strconv.ParseUint(number, 10, 64); err == nil {
				return epoch
			}
		}
	}
	return 0
}
