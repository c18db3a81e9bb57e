package gatewaysecrets

import (
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
)

// Steps replace the control plane's certificates, which have no keys, by the gateway's own key pairs. A key pair stays for as
// long as the configuration names it. A certificate without one is withheld, because Envoy would reject it.
func (s *Store) Steps() []rewrite.Step {
	all := s.states.Load()
	served := map[string]*mesh.Credential{} // by the name of the resource
	prepare := func(pass *rewrite.Pass) {
		before := all
		all = s.states.Load()
		for name := range immutable.Diff(*before, *all) {
			pass.Redo(xds.SecretType, mesh.CredentialPrefix+name)
		}
	}
	complete := func(_ *rewrite.Call, r xds.Resource) xds.Resource {
		name, isCredential := strings.CutPrefix(r.Name, mesh.CredentialPrefix)
		if !isCredential || strings.Contains(name, "/") { // CA bundles are complete
			return r
		}
		if now := all.At(name); now != nil && now.Credential != nil && len(now.Credential.Key) > 0 {
			served[r.Name] = now.Credential
		}
		if served[r.Name] == nil {
			return xds.Resource{}
		}
		r, err := resourceOf(r.Name, served[r.Name])
		if err != nil {
			s.cfg.Log.Error("cannot send a TLS Secret to envoy", "secret", name, "err", err)
		}
		return r
	}
	forget := func(typeURL, name string) {
		if typeURL == xds.SecretType {
			delete(served, name)
		}
	}
	return []rewrite.Step{{Prepare: prepare, Each: rewrite.Funcs{xds.SecretType: complete}, Forget: forget}}
}

func resourceOf(name string, c *mesh.Credential) (xds.Resource, error) {
	inline := func(pem []byte) *corev3.DataSource {
		return &corev3.DataSource{Specifier: &corev3.DataSource_InlineBytes{InlineBytes: pem}}
	}
	certificate := &tlsv3.TlsCertificate{CertificateChain: inline(c.Chain), PrivateKey: inline(c.Key)}
	return xds.New(name, &tlsv3.Secret{Name: name, Type: &tlsv3.Secret_TlsCertificate{TlsCertificate: certificate}})
}
