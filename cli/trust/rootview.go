package trust

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/trust/crosscert"
)

type rootDoc struct {
	RootID    string `json:"rootId"`
	State     string `json:"state"`
	NotBefore string `json:"notBefore"`
	NotAfter  string `json:"notAfter"`
	Bridged   bool   `json:"bridged"`
	// Key is where the private key is. KeyError is why its last signature failed. Only the authority knows them.
	Key      *string `json:"key,omitempty"`
	KeyError *string `json:"keyError,omitempty"`
	// Chain is the certificate from a corporate CA, then the CAs above it.
	Chain []certificateDoc `json:"chain,omitempty"`
}

type certificateDoc struct {
	Subject  string  `json:"subject"`
	Issuer   string  `json:"issuer"`
	NotAfter *string `json:"notAfter"`
}

type issuerDoc struct {
	Name  string  `json:"name"`
	Error *string `json:"error"`
}

func rootDocOf(r *adminpb.TrustRoot) rootDoc {
	return rootDoc{
		RootID: r.GetRootId(), State: r.GetState(), NotBefore: *stamp(r.GetNotBeforeUnix()), NotAfter: *stamp(r.GetNotAfterUnix()),
		Bridged: r.GetBridged(), Key: terminal.Optional(r.GetKeyLocation()), KeyError: terminal.Optional(r.GetKeyError()),
		Chain: terminal.Map(r.GetChain(), func(c *adminpb.TrustCertificate) certificateDoc {
			return certificateDoc{c.GetSubject(), c.GetIssuer(), stamp(c.GetNotAfterUnix())}
		}),
	}
}

func issuerDocOf(r *adminpb.TrustStatusResponse) *issuerDoc {
	if r.GetIssuer() == "" {
		return nil
	}
	return &issuerDoc{r.GetIssuer(), terminal.Optional(r.GetIssuerError())}
}

func orDash(s *string) string {
	if s == nil {
		return "-"
	}
	return terminal.Clean(*s)
}

// printRoots prints the root CAs and their corporate chains. The issuer's error is among the alarms.
func printRoots(p *terminal.Printer, doc *trustDoc) {
	columns := []string{"ROOT", "STATE", "EXPIRES"}
	if slices.ContainsFunc(doc.Roots, func(r rootDoc) bool { return r.Key != nil || len(r.Chain) > 0 }) {
		columns = append(columns, "KEY", "ISSUER")
	}
	roots, chains := terminal.NewGrid(columns...), terminal.NewGrid("ROOT", "CORPORATE CHAIN", "EXPIRES")
	for _, r := range doc.Roots {
		color, issuer := terminal.Plain, ""
		if r.State == "tainted" {
			color = terminal.Red
		}
		for _, c := range r.Chain {
			issuer = cmp.Or(issuer, terminal.Clean(c.Issuer))
			chains.Row(r.RootID, terminal.Clean(c.Subject), orDash(c.NotAfter))
		}
		cells := []terminal.Cell{
			{Text: r.RootID}, {Text: r.State, Color: color}, {Text: r.NotAfter}, {Text: orDash(r.Key)}, {Text: cmp.Or(issuer, "self-signed")},
		}
		roots.Cells(cells[:len(columns)]...)
	}
	roots.Print(p, "no roots")
	if slices.ContainsFunc(doc.Roots, func(r rootDoc) bool { return len(r.Chain) > 0 }) {
		p.Printf("\n")
		chains.Print(p, "")
	}
	if doc.Issuer != nil {
		p.Printf("\nroot CAs are certified automatically by %s\n", terminal.Clean(doc.Issuer.Name))
	}
}

// certificateNeeded returns the instructions of a rotation that waits for the corporate CA, or "".
func certificateNeeded(waiting []waitingDoc) string {
	for _, w := range waiting {
		if w.Reason == crosscert.WaitReason {
			return terminal.Clean(w.Message)
		}
	}
	return ""
}
