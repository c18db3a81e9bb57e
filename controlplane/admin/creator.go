package admin

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/observer"
)

// issue creates a credential. If the caller has an admin credential, the new one expires and is revoked with that.
func issue(ctx context.Context, book *observer.Book, r observer.Request) (*x509.Certificate, error) {
	p, remote := remoteFrom(ctx)
	if !remote {
		return book.IssueWith(r)
	}
	creator, err := p.Credential()
	if err != nil {
		return nil, err
	}
	r.Parent = creator
	certificate, err := book.IssueWith(r)
	if err != nil {
		return nil, err
	}
	if _, err := p.Credential(); err != nil { // a concurrent revocation may have missed the new one
		_, failed := book.Revoke(certificate.SerialNumber.Text(16))
		return nil, errors.Join(err, failed)
	}
	return certificate, nil
}

// revoke revokes the admin credentials with a name or a serial number, and the admin and observer credentials that
// descend from them. It returns how many there were.
func (c *Config) revoke(admins *observer.Book, name string) (int, error) {
	revoked, err := admins.Revoke(name)
	if err != nil || c.Observers == nil {
		return revoked, err
	}
	observers, err := c.Observers.Book()
	if err != nil {
		return revoked, hint.Wrap(err, revokeObservers)
	}
	issued := observers.List() // first, so that valid has every parent that is not revoked
	valid := admins.List()
	for _, o := range issued {
		if o.Parent == "" || slices.ContainsFunc(valid, func(a observer.Credential) bool { return a.Serial == o.Parent }) {
			continue
		}
		n, err := observers.Revoke(o.Serial)
		if err != nil {
			return revoked, hint.Wrap(err, revokeObservers)
		}
		revoked += n
	}
	return revoked, nil
}

const revokeObservers = "the admin credential is revoked; revoke the observer credentials that it created with: " +
	"isthmus observe credential revoke NAME"

// limitToken shortens the lifetime in a request for a join or enrollment token to what its creator has left.
func limitToken(request any, creator observer.Credential) {
	left := max(int64(time.Until(creator.Ends)/time.Second), 1)
	switch r := request.(type) {
	case *admin.CreateTokenRequest:
		r.TtlSeconds = min(cmp.Or(r.TtlSeconds, int64(join.DefaultLife/time.Second)), left)
	case *admin.CreateMachineTokenRequest:
		r.TtlSeconds = min(r.TtlSeconds, left)
	}
}
