package vault

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"path"
	"strings"

	"isthmus.dev/isthmus/trust/crosscert"
)

// PKI implements crosscert.Issuer.
type PKI struct{ *Client }

// String omits the address, which may differ between the clusters that can become the authority.
func (p PKI) String() string { return "Vault PKI " + p.options.PKI }

// Issue signs the request as an intermediate CA. Vault allows as many CA levels below it as its issuer does.
func (p PKI) Issue(ctx context.Context, r crosscert.Request) ([]byte, error) {
	at := p.options.PKI + "/root/sign-intermediate"
	if parent := path.Dir(p.options.PKI); strings.HasSuffix(parent, "/issuer") {
		at = p.options.PKI + "/sign-intermediate"
	}
	data, err := p.write(ctx, at, map[string]any{
		"csr": string(r.CSR), "use_csr_values": true, "common_name": r.CommonName, "exclude_cn_from_sans": true,
		// Vault derives another key identifier than Go, and OpenSSL finds an issuer by that identifier.
		"skid": hex.EncodeToString(r.KeyID),
		"ttl":  fmt.Sprintf("%ds", int64(r.Lifetime.Seconds())), "format": "pem",
	})
	if errors.As(err, new(badRequest)) {
		return nil, crosscert.Rejection{Err: err}
	} else if err != nil {
		return nil, err
	}
	var issued struct {
		Certificate string   `json:"certificate"`
		Issuer      string   `json:"issuing_ca"`
		Chain       []string `json:"ca_chain"`
	}
	if err := decode(data, &issued); err != nil || issued.Certificate == "" {
		return nil, fmt.Errorf("the response of Vault to %s contains no certificate", at)
	}
	if len(issued.Chain) == 0 {
		issued.Chain = []string{issued.Issuer}
	}
	return []byte(issued.Certificate + "\n" + strings.Join(issued.Chain, "\n") + "\n"), nil
}
