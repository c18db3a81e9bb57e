package proxies

import (
	"fmt"
	"time"

	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/quota"
)

const (
	// renewalRoom is the least that a proxy's certificates count as: the one in use and its successor. A proxy that
	// has a certificate can therefore renew it at any share. Its application's certificates count separately.
	renewalRoom = 2
	// The shares of a namespace and of a machine, and the reserve for the mesh's own gateways.
	namespaceShare, machineShare, ledgerReserve = 24576, 4096, 8192
)

func partyOf(e Leaf) quota.Party {
	return quota.OfProxy(e.Namespace, e.UID, e.Namespace == mesh.SystemNamespace)
}

func poolOf(party quota.Party) quota.Pool {
	pool := quota.Pool{
		Unit: "workload certificates", Size: maxLeaves, Reserve: ledgerReserve, Share: namespaceShare,
		Fix: "start fewer workloads under new names, or wait until their certificates expire; running proxies still renew",
	}
	if party.IsEnrollment() {
		pool.Share = machineShare
	}
	return pool
}

// costOf returns what the certificates of one proxy count as.
func costOf(of []Leaf) (cost int) {
	application := count(of, func(e Leaf) bool { return e.Application })
	for _, n := range []int{application, len(of) - application} {
		if n > 0 {
			cost += max(n, renewalRoom)
		}
	}
	return cost
}

// usage is the cost of the ledger's certificates by party. Like leaves, it is a value.
type usage struct {
	byParty immutable.Map[quota.Party, int]
	total   int
}

func (u usage) of(party quota.Party) int {
	if held := u.byParty.At(party); held != nil {
		return *held
	}
	return 0
}

// replace returns the usage after the certificates of one proxy have changed.
func (u usage) replace(old, next []Leaf) usage {
	return u.plus(old, -costOf(old)).plus(next, costOf(next))
}

func (u usage) plus(of []Leaf, cost int) usage {
	if len(of) == 0 {
		return u
	}
	party := partyOf(of[len(of)-1])
	u.total += cost
	if held := u.of(party) + cost; held > 0 {
		u.byParty = u.byParty.With(map[quota.Party]*int{party: &held})
	} else {
		u.byParty = u.byParty.With(nil, party)
	}
	return u
}

// admit is add for a new certificate. Beyond its party's share, it can only replace the oldest of the same proxy.
func (l leaves) admit(e Leaf, now time.Time) (leaves, error) {
	next, err := l.add(e, now)
	party := partyOf(e)
	if err == nil && party != quota.Administrator { // add has checked the ledger's size
		err = poolOf(party).Admit(party, l.usage.of(party), l.usage.total, next.usage.total-l.usage.total)
	}
	if err == nil {
		return next, nil
	}
	if renewed, full := l.addWithin(e, now, renewalRoom); full == nil && renewed.usage.total <= l.usage.total {
		return renewed, nil
	}
	return l, fmt.Errorf("issue a certificate to %s: %w", e.ProxyID, err)
}

// NearLimit returns an error while a namespace or a machine has nearly used its share, or the ledger is nearly full.
func (l *Ledger) NearLimit() error {
	u := l.present.Load().usage
	for party, held := range u.byParty.All() {
		if err := poolOf(party).Warning(party, *held, u.total); err != nil {
			return err
		}
	}
	return nil
}
