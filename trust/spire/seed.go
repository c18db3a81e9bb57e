package spire

import (
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/store"
)

// The layout of Config.OwnDir, which the Helm chart repeats in SPIRE's configuration.
const ownUpstream, ownSocket = "upstream", "api.sock"

// Seed writes a placeholder upstream CA for the SPIRE server that belongs to one control plane replica; see Config.OwnDir.
// SPIRE exits without an upstream CA, but it must run before the cluster has joined and while the replica does not lead.
// Nothing trusts the placeholder.
func Seed(dir string) error {
	if err := CheckSocket(filepath.Join(dir, ownSocket)); err != nil {
		return fmt.Errorf("SPIRE's directory: %w", err)
	}
	files, err := store.Open(filepath.Join(dir, ownUpstream))
	if err != nil {
		return err
	}
	key, err := ca.NewKey()
	if err != nil {
		return err
	}
	placeholder, err := ca.NewRoot("placeholder.invalid", key, time.Now())
	if err != nil {
		return err
	}
	certificates := []*x509.Certificate{placeholder.Certificate}
	return errors.Join(files.WriteCertificates(rootsFile, certificates), files.WriteKey(keyFile, key),
		files.WriteCertificates(certificateFile, certificates))
}

// newOwn is New for Config.OwnDir. The files are not stored for the next leader, which has its own server.
func newOwn(c Config) (*Authority, error) {
	files, err := store.Open(filepath.Join(c.OwnDir, ownUpstream))
	if err != nil {
		return nil, err
	}
	a := &Authority{config: c, files: files, asks: make(chan ask)}
	return a, a.use(filepath.Join(c.OwnDir, ownSocket))
}

// Configured reports whether the socket of a SPIRE server is known.
func (a *Authority) Configured() bool { return a.server.Load() != nil }
