package membership

import (
	"errors"
	"io/fs"

	"isthmus.dev/isthmus/internal/hint"
)

// A backup lacks later evictions, rejoins and rotations, and an evicted cluster does not report its own eviction. A restored
// cluster therefore holds the other members and the links: it trusts none of them until its authority has confirmed the
// document. If it is the authority, only an administrator can do that.

// distrustFile exists while a restore awaits a confirmation.
const distrustFile = "distrust"

// The contents of distrustFile. Under review nothing is held, because the restore made this cluster trust no one new.
const distrustHold, distrustReview = "hold\n", "review\n"

// loadDistrust applies distrustFile.
func (m *Membership) loadDistrust() error {
	mode, err := m.secrets.Read(distrustFile)
	switch d := m.roster.Current(); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case d == nil:
		return m.secrets.Remove(distrustFile)
	case string(mode) == distrustReview:
		return nil
	case len(d.Members) == 1 && len(d.Links) == 0:
		return m.RequestReview()
	}
	m.roster.Hold(true)
	return nil
}

// RequestReview makes AwaitsReview true, and holds nothing.
func (m *Membership) RequestReview() error {
	return m.secrets.Write(distrustFile, []byte(distrustReview))
}

// AwaitsReview reports whether the members, links and root CAs date from a restore and have not been confirmed.
func (m *Membership) AwaitsReview() bool {
	_, err := m.secrets.Read(distrustFile)
	return !errors.Is(err, fs.ErrNotExist)
}

// Reviewed trusts what the federation document lists, except for blocked members.
func (m *Membership) Reviewed() error {
	if err := m.secrets.Remove(distrustFile); err != nil {
		return err
	}
	m.roster.Hold(false)
	return nil
}

// Held returns an error with a hint while this cluster trusts no other member because of a restore.
func (m *Membership) Held() error {
	if !m.roster.OnHold() {
		return nil
	}
	err := errors.New("this cluster was restored from a backup, which lacks later evictions, and trusts no other member yet")
	fix := "review and confirm whom it trusts: isthmus cluster confirm"
	if !m.IsAuthority() {
		fix = "it resumes when it reaches the authority cluster; without that, " + fix
	}
	return hint.Wrap(hint.Code(err, CodeUnconfirmed), fix)
}
