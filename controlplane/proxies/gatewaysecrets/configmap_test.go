package gatewaysecrets

import (
	"bytes"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/test/kit/fakes"
)

func TestConfigMapCAsEndWithTheirContent(t *testing.T) {
	api, reader, name := fakes.NewSecretServer(t, "shop"), mesh.ControlPlaneReader(), mesh.ConfigMapSecret("shop", "ca")
	f, ca := newFixture(t), fakes.TLSSecret(t, "a.example.com")["tls.crt"]
	valid := func(s *mesh.SecretState) bool {
		return s != nil && s.Credential != nil && bytes.Equal(s.Credential.CA, ca)
	}
	f.running.Go(func() { _ = Read(t.Context(), f, api.API) })

	policy := mesh.ObjectName{Kind: "BackendTLSPolicy", Namespace: "shop", Name: "api"}
	refs := []rule.Reference{{Kind: "ConfigMap", Namespace: "shop", Name: "ca"}}
	f.send(mesh.SetObject{Name: policy, Value: &rule.Object{Name: policy, BackendTLS: &rule.BackendTLS{CARefs: refs}}})
	f.await("the policy comes first", reader, name, has(mesh.SecretMissing, nil))
	for _, c := range []struct {
		why     string
		data    map[string][]byte
		problem mesh.SecretProblem
	}{
		{"emptied", map[string][]byte{"cacert": ca}, mesh.SecretInvalid},
		{"not PEM", map[string][]byte{caKey: []byte("text")}, mesh.SecretInvalid},
		{"deleted", nil, mesh.SecretMissing},
	} {
		api.Put(name, map[string][]byte{caKey: ca})
		f.await("valid", reader, name, valid)
		api.Put(name, c.data)
		f.await(c.why, reader, name, func(s *mesh.SecretState) bool { return s != nil && s.Problem == c.problem && s.Credential == nil })
	}
	f.send(mesh.SetObject{Name: policy})
	f.await("no policy names it", reader, name, withdrawn)
	if api.WasRead("ca") {
		t.Error("the Secret of the same name was read")
	}
}
