// Package quota divides a limited resource between parties that do not trust each other, and reserves a part of it
// for the administrator.
//
// Only growth is refused. A party that is beyond its share, for example after an upgrade, keeps what it holds.
package quota

import (
	"fmt"

	"isthmus.dev/isthmus/internal/hint"
)

// Code is the error code of every refusal.
const Code = "quota_exceeded"

// Party names a holder as messages do, such as "machine web-1" or "cluster west".
type Party string

// Administrator has no share, and may use the reserve.
const Administrator Party = ""

// Pool is a limited resource.
type Pool struct {
	// Unit is what the pool counts, in the plural. Fix is the hint of a refusal.
	Unit, Fix string
	// Size is the capacity. Only the administrator gets its last Reserve units.
	Size, Reserve int
	// Share is the most that one party may hold.
	Share int
}

// minShare keeps a small pool usable: one service can have this many ports.
const minShare = 64

// Sized returns the pool with a size, of which a quarter is the reserve. A share is half of the rest.
func (p Pool) Sized(size int) Pool {
	p.Size = max(size, 0)
	p.Reserve = p.Size / 4
	p.Share = max((p.Size-p.Reserve)/2, minShare)
	return p
}

// Allows reports whether a party may take more units. It has held units, and all parties together have used.
func (p Pool) Allows(party Party, held, used, more int) bool {
	switch {
	case more <= 0:
		return true
	case party == Administrator:
		return used+more <= p.Size
	}
	return held+more <= p.Share && used+more <= p.Size-p.Reserve
}

// Admit is Allows with the reason for a refusal.
func (p Pool) Admit(party Party, held, used, more int) error {
	if p.Allows(party, held, used, more) {
		return nil
	}
	return p.describe(party, held, used, held+more > p.Share)
}

// Warning returns an error if a party has nine tenths of its share, or nine tenths of the unreserved units are used.
func (p Pool) Warning(party Party, held, used int) error {
	ownShare := party != Administrator && held*10 >= p.Share*9
	if used == 0 || !ownShare && used*10 < (p.Size-p.Reserve)*9 {
		return nil
	}
	return p.describe(party, held, used, ownShare)
}

func (p Pool) describe(party Party, held, used int, ownShare bool) error {
	err := fmt.Errorf("%d of %d %s are in use, and the last %d are reserved", used, p.Size, p.Unit, p.Reserve)
	if ownShare && party != Administrator {
		err = fmt.Errorf("%s holds %d %s, and its share is %d", party, held, p.Unit, p.Share)
	}
	return hint.Wrap(hint.Code(err, Code), p.Fix)
}
