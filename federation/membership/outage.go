package membership

import (
	"encoding/json"
	"time"
)

// A proxy may renew a certificate for a week after it expires. That week does not include the time in which the cluster
// could not issue one, because its control plane was down or its intermediate CA had expired.

const (
	// outageFile holds an outageRecord.
	outageFile = "outage.json"
	// noteEvery is how often a cluster that can issue certificates records that. A gap of leastOutage is an outage.
	noteEvery, leastOutage = 12 * time.Hour, 2 * 24 * time.Hour
)

type outageRecord struct {
	// Issuing is a recent time at which the cluster could issue certificates.
	Issuing time.Time `json:"issuing"`
	// From and To delimit the last outage that has ended.
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to,omitzero"`
}

// at returns the record of a cluster that can issue certificates at the given time.
func (r outageRecord) at(now time.Time) outageRecord {
	if !r.Issuing.IsZero() && now.Sub(r.Issuing) >= leastOutage {
		if r.Issuing.Sub(r.To) > formerLate { // else proxies may not have returned from the previous outage
			r.From = r.Issuing
		}
		r.To = now
	}
	r.Issuing = now
	return r
}

// readOutage returns the zero record if there is no valid one, which extends no certificate.
func (m *Membership) readOutage() (r outageRecord) {
	if data, err := m.secrets.Read(outageFile); err != nil || json.Unmarshal(data, &r) != nil {
		return outageRecord{}
	}
	return r
}

// noteIssuing updates outageFile. Only Run calls it.
func (m *Membership) noteIssuing() {
	s, now, r := m.standing.Load(), m.now(), m.readOutage()
	switch {
	case s == nil:
		return
	case m.Expired() && r.Issuing.IsZero(): // it expired under a release that kept no record
		r.Issuing = s.issuer.Certificate.NotAfter
	case m.Expired() || now.Sub(r.Issuing) < noteEvery:
		return
	default:
		r = r.at(now)
	}
	data, err := json.Marshal(r)
	if err == nil {
		err = m.secrets.Write(outageFile, data)
	}
	if err != nil {
		m.log.Warn("cannot record that this cluster issues certificates", "err", err)
	}
}

// Outage returns how long this cluster could not issue certificates, if that ended within the last week; otherwise 0.
func (m *Membership) Outage() time.Duration {
	now := m.now()
	r := m.readOutage().at(now) // a proxy may be faster than Run
	if now.Sub(r.To) > formerLate {
		return 0
	}
	return r.To.Sub(r.From)
}

// Expired reports whether this cluster's intermediate CA has expired.
func (m *Membership) Expired() bool {
	s := m.standing.Load()
	return s != nil && m.now().After(s.issuer.Certificate.NotAfter)
}
