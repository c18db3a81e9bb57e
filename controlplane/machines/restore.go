package machines

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/trust/store"
)

// MarkRestored revokes the open tokens of state that was restored from a backup, because they may have been used since.
// Unless confirmed is set, it also holds the machines, which may have been revoked since, until [Store.Release].
// Call it before the control plane opens the store.
func MarkRestored(dataDir string, keeper store.Keeper, confirmed bool, now time.Time) error {
	s, err := Open(dataDir, keeper)
	if err != nil {
		return err
	}
	return s.update(now, func(next *state) error {
		for id, t := range next.Tokens {
			t.Revoked = t.Revoked || t.state(now) == stateOpen
			next.Tokens[id] = t
		}
		next.hold(!confirmed)
		return nil
	})
}

func (s *state) hold(held bool) {
	for name, m := range s.Machines {
		m.Held = held
		s.Machines[name] = m
	}
}

// Held lists the machines that are rejected until Release.
func (s *Store) Held() (out []*adminrpc.HeldTrust) {
	all := s.current.Load().Machines
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if m := all[name]; m.Held {
			out = append(out, &adminrpc.HeldTrust{Kind: "machine", Name: name, Grant: fmt.Sprintf("%s as %s/%s", m.role(), m.Namespace, m.Account)})
		}
	}
	return out
}

// Release accepts the held machines again.
func (s *Store) Release(now time.Time) error {
	return s.update(now, func(next *state) error { next.hold(false); return nil })
}
