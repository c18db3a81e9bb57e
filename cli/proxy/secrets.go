package proxy

import (
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"time"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/trust/ca"
)

// maxCertificates bounds those of one secret that are shown.
const maxCertificates = 64

func secretTable(p *terminal.Printer, d *dump, now time.Time) {
	grid := terminal.NewGrid("NAME", "TYPE", "VALID", "SUBJECT", "SERIAL", "NOT AFTER", "STATE")
	for _, it := range d.items("secrets") {
		kind, found := certificatesOf(it.body)
		if len(found) == 0 {
			grid.Cells(terminal.Cell{Text: it.name}, terminal.Cell{Text: kind}, terminal.Cell{}, terminal.Cell{}, terminal.Cell{}, terminal.Cell{}, stateCell(it.state))
		}
		for i, c := range found {
			valid := terminal.Cell{Text: "yes", Color: terminal.Green}
			switch {
			case now.After(c.NotAfter):
				valid = terminal.Cell{Text: "expired", Color: terminal.Red}
			case now.Before(c.NotBefore):
				valid = terminal.Cell{Text: "not yet", Color: terminal.Red}
			}
			role := kind
			if kind == "certificate" && i > 0 {
				role = "intermediate"
			}
			grid.Cells(terminal.Cell{Text: it.name}, terminal.Cell{Text: role}, valid, terminal.Cell{Text: subjectOf(c)}, terminal.Cell{Text: fmt.Sprintf("%x", c.SerialNumber)},
				terminal.Cell{Text: c.NotAfter.UTC().Format(time.RFC3339)}, stateCell(it.state))
		}
	}
	grid.Print(p, "no secrets")
}

// certificatesOf gives what a secret is and the certificates in it, leaf first; those that cannot be read are left out.
func certificatesOf(secret map[string]any) (kind string, found []*x509.Certificate) {
	for _, of := range []struct{ field, part, kind string }{
		{"tls_certificate", "certificate_chain", "certificate"}, {"validation_context", "trusted_ca", "anchor"},
	} {
		if part := command.JSONField(secret, of.field); part != nil {
			found = ca.CertificatesIn(bytesOf(command.JSONField(part, of.part)))
			return of.kind, found[:min(len(found), maxCertificates)]
		}
	}
	for _, other := range []string{"session_ticket_keys", "generic_secret"} {
		if command.JSONField(secret, other) != nil {
			return other, nil
		}
	}
	return "", nil
}

// bytesOf reads a source of data of Envoy's, as far as it is in the dump itself.
func bytesOf(source any) []byte {
	if s := command.JSONText(source, "inline_string"); s != "" {
		return []byte(s)
	}
	b, _ := base64.StdEncoding.DecodeString(command.JSONText(source, "inline_bytes")) // damaged: there is nothing to show
	return b
}

// subjectOf is whose certificate it is: its SPIFFE ID, else its name.
func subjectOf(c *x509.Certificate) string {
	if len(c.URIs) > 0 {
		return c.URIs[0].String()
	}
	return c.Subject.String()
}
