package proxies

import "isthmus.dev/isthmus/mesh/limits"

// Limits returns the use of each share of the ledger.
func (l *Ledger) Limits() (readings []limits.Reading) {
	u := l.present.Load().usage
	for party, held := range u.byParty.All() {
		readings = append(readings, poolOf(party).Reading(limits.WorkloadCertificates, party, *held, u.total))
	}
	return readings
}
