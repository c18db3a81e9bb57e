package authority

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// A request that the issuer denied, or answered with an unusable certificate, is not repeated until a user asks for
// that or changes the issuer or the lifetime. The audit log stores this state, so it survives restarts and transfers.

const (
	// requestAction is the audit action of a rejected request, whose object is the root, and of a retry.
	requestAction audit.Action = "root_request"
	// certificateAction is the action with which package membership records a published certificate.
	certificateAction audit.Action = "root_certificate"
)

// discarded is why an issued certificate is unusable. The certificate is nil if the response had none for the root's key.
type discarded struct {
	error
	certificate *x509.Certificate
}

func (d discarded) Unwrap() error { return d.error }

// reject records that a request is not to be repeated, and returns the error for users.
func (c *Certifier) reject(root mesh.RootID, why error) error {
	detail := map[string]string{
		"result": "rejected", "source": c.Issuer.String(), "lifetime": c.lifetime().String(), "message": why.Error(), "hint": hint.Of(why),
	}
	var unusable discarded
	if errors.As(why, &unusable) && unusable.certificate != nil {
		cert := unusable.certificate
		detail["issuer"], detail["serial"] = cert.Issuer.String(), cert.SerialNumber.Text(16)
		detail["expires"] = cert.NotAfter.UTC().Format(time.RFC3339)
	}
	entry := audit.Entry{Action: requestAction, Object: root.String(), Detail: detail}
	if err := c.Records.Record(context.Background(), entry); err != nil {
		c.Log.Error("cannot record a rejected request, so a restart will repeat it", "root", root.String(), "err", err)
	}
	err := rejection(entry)
	c.Log.Warn("cannot certify the root CA, waiting for a change", "err", err, "hint", hint.Of(err))
	return err
}

func rejection(e audit.Entry) error {
	fix := cmp.Or(e.Detail["hint"], "check the issuer")
	if serial := e.Detail["serial"]; serial != "" {
		fix += "; revoke the unused certificate with the serial number " + formatSerial(serial)
	}
	err := fmt.Errorf("%s did not certify root CA %s, and the request is not repeated until you run isthmus trust root retry: %s",
		e.Detail["source"], e.Object, e.Detail["message"])
	return hint.Wrap(err, fix)
}

// storedRejection returns the rejection of root's last request, unless the settings have changed or a user asked for a retry.
func (c *Certifier) storedRejection(root mesh.RootID) error {
	for _, e := range slices.Backward(c.Records.Audit.Since(0)) {
		switch {
		case e.Action == requestAction && e.Detail["result"] == "retry":
			return nil
		case e.Object != root.String():
		case e.Action == certificateAction && e.Detail["source"] != "import":
			return nil
		case e.Action == requestAction:
			if e.Detail["source"] != c.Issuer.String() || e.Detail["lifetime"] != c.lifetime().String() {
				return nil
			}
			return rejection(e)
		}
	}
	return nil
}

// Retry repeats the issuer's failed requests in the background. It reports whether there are any.
func (c *Certifier) Retry(user audit.User) (bool, error) {
	if _, err := Require(c.Membership, user, "trust root retry"); err != nil {
		return false, err
	}
	issuer, failure := c.Automatic()
	if issuer == "" {
		return false, hint.Wrap(errors.New("this control plane has no automatic issuer"),
			"set --vault-pki or --cert-manager-issuer, or certify the root CA yourself: isthmus trust root csr")
	}
	if failure == nil {
		return false, nil
	}
	entry := audit.Entry{Action: requestAction, Object: "all", Detail: map[string]string{"result": "retry", "source": issuer}}
	if err := c.Records.Record(context.Background(), entry.By(user)); err != nil {
		return false, err
	}
	c.retried.Ring()
	return true, nil
}
