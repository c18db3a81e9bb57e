package meshtest

import "encoding/pem"

// ChainPEM returns the certificate and those that the proxy presents with it.
func (id *Identity) ChainPEM() (chain []byte) {
	for _, der := range id.certificate.Certificate {
		chain = append(chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return chain
}
