//go:build integration

package proxyserver

import (
	"crypto/tls"
	"testing"

	"isthmus.dev/isthmus/trust/anchor"
)

// atEpoch is a follower.
type atEpoch struct {
	Backend
	epoch uint64
}

func (b atEpoch) Outdated(epoch uint64) bool { return epoch > b.epoch }

func TestOutdatedReplicaFailsTheHandshake(t *testing.T) {
	s := &Server{}
	s.SetBackend(atEpoch{epoch: 2})
	for protocol, want := range map[string]bool{"other": true, anchor.EpochProtocol(2) + "x": true, anchor.EpochProtocol(2): true, anchor.EpochProtocol(3): false} {
		if _, err := s.serverTLS().GetConfigForClient(&tls.ClientHelloInfo{SupportedProtos: []string{"h2", protocol}}); (err == nil) != want {
			t.Errorf("%s: got %v, want accepted %v", protocol, err, want)
		}
	}
}
