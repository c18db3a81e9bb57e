package membership

import "slices"

// present is what the present document comes to; nil while alone. Every stream asks for it after a new document, and
// only the first one does the work.
func (m *Membership) present() (*derived, error) {
	if d := m.derived.Load(); m.isCurrent(d) {
		return d, nil
	}
	m.deriveMu.Lock()
	defer m.deriveMu.Unlock()
	if d := m.derived.Load(); m.isCurrent(d) {
		return d, nil
	}
	return m.derive()
}

func (m *Membership) isCurrent(d *derived) bool {
	return d != nil && d.standing == m.standing.Load() && d.document == m.roster.Current() &&
		d.held == m.roster.OnHold() && slices.Equal(d.blocked, m.roster.Blocked())
}
