package proxy

import (
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"time"

	"isthmus.dev/isthmus/cmd/isthmus/internal/jsontree"
	"isthmus.dev/isthmus/internal/output"
	"isthmus.dev/isthmus/trust/ca"
)

// maxCertificates bounds those of one secret that are shown.
const maxCertificates = 64

func secretTable(p *output.Printer, d *dump, now time.Time) {
	grid := output.NewGrid("NAME", "TYPE", "VALID", "SUBJECT", "SERIAL", "NOT AFTER", "STATE")
	for _, it := range d.items("secrets") {
		kind, found := certificatesOf(it.body)
		if len(found) == 0 {
			grid.Cells(output.Cell{Text: it.name}, output.Cell{Text: kind}, output.Cell{}, output.Cell{}, output.Cell{}, output.Cell{}, stateCell(it.state))
		}
		for i, c := range found {
			valid := output.Cell{Text: "yes", Color: output.Green}
			switch {
			case now.After(c.NotAfter):
				valid = output.Cell{Text: "expired", Color: output.Red}
			case now.Before(c.NotBefore):
				valid = output.Cell{Text: "not yet", Color: output.Red}
			}
			role := kind
			if kind == "certificate" && i > 0 {
				role = "intermediate"
			}
			grid.Cells(output.Cell{Text: it.name}, output.Cell{Text: role}, valid, output.Cell{Text: subjectOf(c)}, output.Cell{Text: fmt.Sprintf("%x", c.SerialNumber)},
				output.Cell{Text: c.NotAfter.UTC().Format(time.RFC3339)}, stateCell(it.state))
		}
	}
	grid.Print(p, "no secrets")
}

// certificatesOf gives what a secret is and the certificates in it, leaf first; those that cannot be read are left out.
func certificatesOf(secret map[string]any) (kind string, found []*x509.Certificate) {
	for _, of := range []struct{ field, part, kind string }{
		{"tls_certificate", "certificate_chain", "certificate"}, {"validation_context", "trusted_ca", "anchor"},
	} {
		if part := jsontree.Field(secret, of.field); part != nil {
			found = ca.CertificatesIn(bytesOf(jsontree.Field(part, of.part)))
			return of.kind, found[:min(len(found), maxCertificates)]
		}
	}
	for _, other := range []string{"session_ticket_keys", "generic_secret"} {
		if jsontree.Field(secret, other) != nil {
			return other, nil
		}
	}
	return "", nil
}

// bytesOf reads a source of data of Envoy's, as far as it is in the dump itself.
func bytesOf(source any) []byte {
	if s := jsontree.Text(source, "inline_string"); s != "" {
		return []byte(s)
	}
	b, _ := base64.StdEncoding.DecodeString(jsontree.Text(source, "inline_bytes")) // damaged: there is nothing to show
	return b
}

// subjectOf is whose certificate it is: its SPIFFE ID, else its name.
func subjectOf(c *x509.Certificate) string {
	if len(c.URIs) > 0 {
		return c.URIs[0].String()
	}
	return c.Subject.String()
}
