package federation

import (
	"cmp"
	"log/slog"
	"path/filepath"
	"time"

	"isthmus.dev/isthmus/federation/authority"
	"isthmus.dev/isthmus/federation/gateways/addresses"
	"isthmus.dev/isthmus/federation/gateways/resolve"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/trust/rootkey"
	"isthmus.dev/isthmus/trust/store"
)

// StateConfig locates a State. Its fields are those of [Config].
type StateConfig struct {
	Dir    string
	Keeper store.Keeper
	Now    func() time.Time
	Log    *slog.Logger
	// RootKeys is that of [membership.Config].
	RootKeys *rootkey.Keys
}

// State is what a cluster has stored about its federation. Open it before the Core if the functions in Config need the membership.
type State struct {
	records  *authority.Records
	gateways *resolve.Book
	moves    *addresses.Table
}

// Open reads the membership, the audit logs and the last known addresses of other clusters' gateways.
func Open(c StateConfig) (*State, error) {
	s, log := &State{}, cmp.Or(c.Log, slog.New(slog.DiscardHandler))
	var err error
	s.records, err = authority.Open(membership.Config{
		Dir: c.Dir, Keeper: c.Keeper, Now: c.Now, Log: log, OnLoopback: func() bool { return s.gateways.OnLoopback() }, RootKeys: c.RootKeys,
	})
	if err != nil {
		return nil, err
	}
	found, err := store.Open(filepath.Join(c.Dir, "federation", "gateways"))
	if err != nil {
		return nil, err
	}
	m := s.Membership()
	moves, err := store.OpenKept(filepath.Join(c.Dir, "federation", "addresses"), c.Keeper)
	if err != nil {
		return nil, err
	}
	s.moves = addresses.OpenTable(moves, m.Trust, log)
	s.gateways = resolve.Open(resolve.Config{Dir: found, Trust: s.moves.Trust, Watch: s.moves.Watch, Log: log})
	return s, nil
}

// Membership returns this cluster's membership.
func (s *State) Membership() *membership.Membership { return s.records.Membership }
