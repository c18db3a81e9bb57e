package authority

import (
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/trust/crosscert"
)

// Issued identifies a certificate from a corporate CA, for its revocation.
type Issued struct {
	Issuer, Serial string
	// NotAfter is when the certificate or one above it expires.
	NotAfter time.Time
}

// Issued returns the unexpired certificates that the audit log lists for a root, including replaced and unusable ones.
func (c *Certifier) Issued(root string) (out []Issued) {
	for _, e := range c.Records.Audit.Since(0) {
		if e.Object != root || e.Action != certificateAction && e.Action != requestAction {
			continue
		}
		end, err := time.Parse(time.RFC3339, e.Detail["expires"])
		one := Issued{Issuer: e.Detail["issuer"], Serial: formatSerial(e.Detail["serial"]), NotAfter: end}
		if err == nil && time.Now().Before(end) && !slices.Contains(out, one) {
			out = append(out, one)
		}
	}
	return out
}

// formatSerial converts a hexadecimal number to the form that Vault and AWS Private CA accept for a revocation.
func formatSerial(number string) string {
	raw, err := hex.DecodeString(strings.Repeat("0", len(number)%2) + number)
	if err != nil {
		return number
	}
	return strings.ToLower(crosscert.FormatKeyID(raw))
}
