package spire

import (
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/store"
)

// What SPIRE's UpstreamAuthority "disk" reads, at its start and whenever it makes an authority of its own.
const (
	certificateFile = "upstream.pem"
	keyFile         = "upstream.key"
	rootsFile       = "roots.pem"
	// socketFile has the path of SPIRE's admin socket.
	socketFile = "socket"
)

// longestSocket is the longest path of a Unix socket, in bytes.
const longestSocket = 107

func readSocket(files *store.Dir) (string, error) {
	text, err := files.Read(socketFile)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(text), err
}

// CheckSocket says why a path cannot be that of a socket.
func CheckSocket(path string) error {
	if !filepath.IsAbs(path) || len(path) > longestSocket {
		return hint.Wrapf(fmt.Errorf("invalid socket path %q", path), "use an absolute path of at most %d bytes", longestSocket)
	}
	return nil
}

// plugin is the part of SPIRE's configuration that these files are for, in its language.
func (a *Authority) plugin() string {
	return fmt.Sprintf(`UpstreamAuthority "disk" { plugin_data { cert_file_path = %q, key_file_path = %q, bundle_file_path = %q } }`,
		a.files.Path(certificateFile), a.files.Path(keyFile), a.files.Path(rootsFile))
}

// write writes what is new, the certificate last: it is what makes SPIRE's next authority another.
func (a *Authority) write(socket string, p *Place) error {
	if socket != "" {
		if err := CheckSocket(socket); err != nil {
			return err
		}
		if err := a.use(socket); err != nil {
			return err
		}
		if err := a.files.Write(socketFile, []byte(socket)); err != nil {
			return err
		}
	}
	if w := a.written; w != nil && w.Issuer.Certificate.Equal(p.Issuer.Certificate) && slices.EqualFunc(w.Roots, p.Roots, (*x509.Certificate).Equal) {
		return nil
	}
	if err := a.files.WriteCertificates(rootsFile, p.Roots); err != nil {
		return err
	}
	if err := a.files.WriteKey(keyFile, p.Issuer.Signer); err != nil {
		return err
	}
	if err := a.files.WriteCertificates(certificateFile, []*x509.Certificate{p.Issuer.Certificate}); err != nil {
		return err
	}
	a.written = p
	return nil
}

// forget removes all files: the key of a former membership is in them.
func (a *Authority) forget() {
	a.written = nil
	if dir := a.config.OwnDir; dir != "" { // that server must still be able to restart
		if err := Seed(dir); err != nil {
			a.config.Log.Warn("cannot replace the SPIRE files of a previous membership", "err", err)
		}
		return
	}
	for _, name := range []string{keyFile, certificateFile, rootsFile, socketFile} {
		if err := a.files.Remove(name); err != nil {
			a.config.Log.Warn("cannot remove SPIRE files of a previous membership", "err", err)
		}
	}
}

// preliminary is a place for SPIRE before the cluster has one: the present one where that is for the same key, for a server may
// have been started with it, else a new one.
func (a *Authority) preliminary(c mesh.ClusterName, f mesh.FederationName, key crypto.Signer) (*Place, error) {
	td, now := mesh.TrustDomainOf(c, f), a.config.Now()
	if p := a.kept(td, key, now); p != nil {
		return p, nil
	}
	throwAway, err := ca.NewKey()
	if err != nil {
		return nil, err
	}
	above, err := ca.NewRoot(f, throwAway, now)
	if err != nil {
		return nil, err
	}
	cert, err := above.NewDelegating(td, key.Public(), now)
	if err != nil {
		return nil, err
	}
	return &Place{TrustDomain: td, Issuer: &ca.Issuer{Certificate: cert, Signer: key}, Roots: []*x509.Certificate{above.Certificate}}, nil
}

// kept is the place that the files speak of; nil if that is another, or will soon be none.
func (a *Authority) kept(td mesh.TrustDomain, key crypto.Signer, now time.Time) *Place {
	certs, err := a.files.ReadCertificates(certificateFile)
	if err != nil {
		return nil
	}
	roots, err := a.files.ReadCertificates(rootsFile)
	if err != nil || ca.CheckIntermediate(certs[0], roots[0], td, key.Public(), now.Add(ca.IntermediateRenewAfter)) != nil {
		return nil
	}
	return &Place{TrustDomain: td, Issuer: &ca.Issuer{Certificate: certs[0], Signer: key}, Roots: roots}
}
