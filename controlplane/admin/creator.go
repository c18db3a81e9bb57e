package admin

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"maps"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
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
	if err != nil || c.Telemetry.Observers == nil {
		return revoked, err
	}
	observers, err := c.Telemetry.Observers.Book()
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

// revokeTokens revokes the open join and enrollment tokens whose creator is no longer valid.
func (c *Config) revokeTokens(ctx context.Context, admins *observer.Book) (failed error) {
	ctx = context.WithoutCancel(ctx) // the caller may have revoked its own credential
	for id := range orphanedTokens(c.Federation, admins) {
		_, err := c.Federation.RevokeToken(ctx, &adminpb.RevokeTokenRequest{Id: id})
		failed = errors.Join(failed, err)
	}
	for id := range orphanedTokens(c.Machines, admins) {
		_, err := c.Machines.RevokeMachineToken(ctx, &adminpb.RevokeMachineTokenRequest{Id: id})
		failed = errors.Join(failed, err)
	}
	return hint.Wrap(failed, "repeat the command to revoke the tokens that the credential created")
}

func orphanedTokens(service any, admins *observer.Book) (creators map[string]string) {
	if s, ok := service.(interface{ TokenCreators() map[string]string }); ok {
		creators = s.TokenCreators() // first, so that valid has every creator that is not revoked
	}
	valid := admins.List()
	maps.DeleteFunc(creators, func(_, serial string) bool {
		return serial == "" || slices.ContainsFunc(valid, func(a observer.Credential) bool { return a.Serial == serial })
	})
	return creators
}

// checkCreator withholds a new token if its creator was revoked meanwhile, because revokeTokens may have missed it.
func checkCreator(ctx context.Context, response any) (err error) {
	switch response.(type) {
	case *adminpb.CreateTokenResponse, *adminpb.CreateMachineTokenResponse:
		if p, remote := remoteFrom(ctx); remote {
			_, err = p.Credential()
		}
	}
	return err
}

// limitToken shortens the lifetime in a request for a join or enrollment token to what its creator has left.
func limitToken(request any, creator observer.Credential) {
	left := max(int64(time.Until(creator.Ends)/time.Second), 1)
	switch r := request.(type) {
	case *adminpb.CreateTokenRequest:
		r.TtlSeconds = min(cmp.Or(r.TtlSeconds, int64(join.DefaultLife/time.Second)), left)
	case *adminpb.CreateMachineTokenRequest:
		r.TtlSeconds = min(r.TtlSeconds, left)
	}
}
