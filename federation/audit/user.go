package audit

import (
	"context"
	"maps"
	"strconv"
)

// User is the person or program that requested an action through the admin API. The zero value means that nobody did:
// the control plane acted by itself, or for another cluster.
type User struct {
	// Name has its source as a prefix, such as "unix:alice", "credential:alice" or "kubernetes:alice@example.com".
	Name string
	// Verified is false if Name is only what the client reported.
	Verified bool
	// Credential identifies the verified Kubernetes token or admin credential that authorized the request, if there was one.
	Credential string
}

// By returns e with the details "user", "userVerified" and "credential" of u.
func (e Entry) By(u User) Entry {
	if u == (User{}) {
		return e
	}
	detail := map[string]string{}
	maps.Copy(detail, e.Detail)
	detail["user"], detail["userVerified"] = u.Name, strconv.FormatBool(u.Verified)
	if u.Credential != "" {
		detail["credential"] = u.Credential
	}
	e.Detail = detail
	return e
}

type userKey struct{}

// WithUser returns the context of a request by u.
func WithUser(ctx context.Context, u User) context.Context {
	return context.WithValue(ctx, userKey{}, u)
}

// UserFrom returns the user of a request, or the zero User.
func UserFrom(ctx context.Context) User {
	u, _ := ctx.Value(userKey{}).(User)
	return u
}
