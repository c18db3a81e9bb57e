package admin

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
)

// checkRotate returns why the rotation that a token would request could not start.
func (o *Membership) checkRotate(r *adminpb.CreateTokenRequest) error {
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

// rejoinWarnings announces the root CA rotation that follows this cluster's rejoin.
func (o *Membership) rejoinWarnings() []string {
	self, _ := o.membership.Self()
	d := o.membership.Roster().Current()
	if d == nil || !slices.ContainsFunc(d.LostKeys(time.Now()), func(b document.Burnt) bool { return b.Name == self }) {
		return nil
	}
	return []string{fmt.Sprintf("proxies accept this cluster's previous CA key until cluster %s has rotated the root CA; "+
		"isthmus check there shows the progress", d.Authority().Name)}
}
