package quota

import "isthmus.dev/isthmus/mesh/limits"

// Reading returns the party's share or the unreserved units, whichever is fuller. It warns when [Pool.Warning] does.
func (p Pool) Reading(l *limits.Limit, party Party, held, used int) limits.Reading {
	all, own := l.Of("", int64(used), int64(p.Size-p.Reserve)), l.Of(string(party), int64(held), int64(p.Share))
	if party != Administrator && own.Ratio() > all.Ratio() {
		return own
	}
	return all
}

// Reading is [Pool.Reading] for the party that holds the most.
func (t *Table[K]) Reading(l *limits.Limit) limits.Reading {
	party, held := t.largest()
	return t.Pool.Reading(l, party, held, len(t.holders))
}
