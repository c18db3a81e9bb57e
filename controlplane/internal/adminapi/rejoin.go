package adminapi

import (
	"errors"
	"fmt"
	"slices"

	adminpb "isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/internal/hint"
)

// checkRotate returns why the rotation that a token would request could not start.
func (o *Federation) checkRotate(r *adminpb.CreateTokenRequest) error {
	switch a := o.membership.Authority(); {
	case !r.GetRotate():
		return nil
	case !r.GetRejoin():
		return hint.Wrap(errors.New("only a rejoin token can request a root CA rotation"), "add --rejoin, or omit --rotate")
	case a == nil:
		return nil // creating the token fails, and names the authority
	default:
		return a.CheckKept(false)
	}
}

// rejoinWarnings says what remains to be done after a join with this token.
func (o *Federation) rejoinWarnings(token string) []string {
	self, _ := o.membership.Self()
	t, err := join.Decode(token)
	if err != nil || !slices.Contains(o.membership.LostKeys(), self) {
		return nil
	}
	const lost = "proxies accept this cluster's lost CA key until the root CA is rotated; "
	if t.GetRotate() {
		return []string{fmt.Sprintf(lost+"cluster %s rotates it now; to watch: isthmus trust status", t.GetAuthority())}
	}
	return []string{fmt.Sprintf(lost+"run on cluster %s: isthmus trust rotate", t.GetAuthority())}
}
