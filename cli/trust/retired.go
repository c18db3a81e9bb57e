package trust

import (
	"context"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/terminal"
)

// retiredDoc is what remains of the root CA that a rotation has retired or rolled back.
type retiredDoc struct {
	RootID       string      `json:"rootId"`
	KeyToDisable *string     `json:"keyToDisable"` // nil: the key is destroyed
	Revoke       []revokeDoc `json:"certificatesToRevoke"`
}

type revokeDoc struct {
	Issuer   string  `json:"issuer"`
	Serial   string  `json:"serial"`
	NotAfter *string `json:"notAfter"`
}

// describeRetired returns nil unless the rotation has ended. A failure here does not make the rotation fail.
func (w *rotating) describeRetired(ctx context.Context, cp command.Client, course courseDoc) *retiredDoc {
	root := map[string]string{"done": course.From, "aborted": course.To}[course.State]
	if root == "" {
		return nil
	}
	r, err := cp.Roots.DescribeRetiredRoot(ctx, &adminrpc.DescribeRetiredRootRequest{RootId: root})
	if err != nil {
		w.g.Printer.Progressf("the control plane did not describe root %s; if its key is in Vault or an HSM, disable it there, "+
			"and revoke its certificates from a corporate CA", root)
		return nil
	}
	doc := &retiredDoc{RootID: root, KeyToDisable: terminal.Optional(r.GetKeyLocation()), Revoke: []revokeDoc{}}
	for _, c := range r.GetCertificates() {
		doc.Revoke = append(doc.Revoke, revokeDoc{c.GetIssuer(), c.GetSerial(), stamp(c.GetNotAfterUnix())})
	}
	return doc
}

// fate ends the sentence about the retired root. d may be nil.
func (d *retiredDoc) fate() string {
	switch {
	case d == nil:
		return ""
	case d.KeyToDisable == nil:
		return ", and its key is destroyed"
	}
	return ", but its key remains in the key store"
}

// printTasks prints what only the user can do. d may be nil.
func (d *retiredDoc) printTasks(p *terminal.Printer) {
	if d == nil {
		return
	}
	if d.KeyToDisable != nil {
		p.Printf("disable the key %s\n", terminal.Clean(*d.KeyToDisable))
	}
	for _, c := range d.Revoke {
		p.Printf("revoke the certificate with the serial number %s from %s, valid until %s\n",
			terminal.Clean(c.Serial), terminal.Clean(c.Issuer), orDash(c.NotAfter))
	}
}
