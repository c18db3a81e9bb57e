package machines

import "time"

// RevokeTokens revokes the open tokens in a data directory that was restored from a backup, because they may have been
// used since. Call it before the control plane opens the store.
func RevokeTokens(dataDir string, now time.Time) error {
	s, err := Open(dataDir, nil)
	if err != nil {
		return err
	}
	return s.update(now, func(next *state) error {
		for id, t := range next.Tokens {
			t.Revoked = t.Revoked || t.state(now) == stateOpen
			next.Tokens[id] = t
		}
		return nil
	})
}
