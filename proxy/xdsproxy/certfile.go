package xdsproxy

import (
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/store"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// maxCertFile is the largest certificate file, in bytes. It is also the limit of a Kubernetes Secret.
const maxCertFile = 1 << 20

// readFileSecret reads the files in the name of a secret, with their paths relative to root. Envoy receives only what was
// parsed and encoded again, and errors never quote a file's content.
func readFileSecret(root, name string) (xds.Resource, error) {
	certFile, keyFile := xdsname.SecretPaths(name)
	certs, err := readCertFile(root, certFile)
	if err != nil {
		return xds.Resource{}, err
	}
	secret := &tlsv3.Secret{Name: name}
	if keyFile == "" {
		cas := ca.CertificatesIn(certs)
		if len(cas) == 0 {
			return xds.Resource{}, fmt.Errorf("%s contains no valid PEM certificate", certFile)
		}
		secret.Type = &tlsv3.Secret_ValidationContext{ValidationContext: &tlsv3.CertificateValidationContext{TrustedCa: inlineBytes(store.CertificatesPEM(cas))}}
		return xds.New(name, secret)
	}
	key, err := readCertFile(root, keyFile)
	if err != nil {
		return xds.Resource{}, err
	}
	pair, err := parseKeyPair(certs, key)
	if err != nil {
		return xds.Resource{}, fmt.Errorf("load %s and %s: %w", certFile, keyFile, err)
	}
	secret.Type = &tlsv3.Secret_TlsCertificate{TlsCertificate: pair}
	return xds.New(name, secret)
}

// readCertFile reads a regular file below an allowed directory. It follows only relative symbolic links that stay in that
// directory, such as those of a Kubernetes volume.
func readCertFile(root, file string) ([]byte, error) {
	dir, rest, err := xdsname.SplitCertificatePath(file)
	if err != nil {
		return nil, err
	}
	within, err := os.OpenRoot(filepath.Join(root, dir))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	defer within.Close()
	f, err := within.OpenFile(rest, os.O_RDONLY|syscall.O_NONBLOCK, 0) // opening a FIFO must not block
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", file)
	}
	data, err := io.ReadAll(io.LimitReader(f, maxCertFile+1))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	if len(data) > maxCertFile {
		return nil, fmt.Errorf("%s exceeds the limit of %d bytes", file, maxCertFile)
	}
	return data, nil
}

// parseKeyPair checks a certificate chain and its key for what Envoy would reject.
func parseKeyPair(chainPEM, keyPEM []byte) (*tlsv3.TlsCertificate, error) {
	pair, err := tls.X509KeyPair(chainPEM, keyPEM)
	if err != nil {
		return nil, err
	}
	supported := false
	switch key := pair.PrivateKey.(type) {
	case *rsa.PrivateKey:
		supported = key.N.BitLen() >= 2048
	case *ecdsa.PrivateKey:
		supported = key.Params().BitSize >= 256
	}
	if !supported {
		return nil, errors.New("the key must be RSA with at least 2048 bits, or ECDSA on P-256, P-384 or P-521")
	}
	chain := make([]*x509.Certificate, len(pair.Certificate))
	for i, der := range pair.Certificate {
		if chain[i], err = x509.ParseCertificate(der); err != nil {
			return nil, fmt.Errorf("certificate %d: %w", i+1, err)
		}
	}
	der, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		return nil, err
	}
	return &tlsv3.TlsCertificate{
		CertificateChain: inlineBytes(store.CertificatesPEM(chain)),
		PrivateKey:       inlineBytes(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})),
	}, nil
}

func inlineBytes(b []byte) *corev3.DataSource {
	return &corev3.DataSource{Specifier: &corev3.DataSource_InlineBytes{InlineBytes: b}}
}
