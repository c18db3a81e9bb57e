package chart

import (
	"strings"
	"testing"
)

func TestRootKeyValues(t *testing.T) {
	const vault = "vault.address=https://vault.test:8200,vault.transitKeys={transit/b,transit/a},"
	for _, c := range []struct {
		set       string
		want      map[string]int // how often the manifests contain each text
		wantError string
	}{
		{set: "rootCA.keyLocation=null", want: map[string]int{"--vault": 0, "--root-key": 0, "name: vault": 0}},
		{set: "rootCA.signerCommand=/hsm/signer", want: map[string]int{`"--root-key-command=/hsm/signer"`: 1, "--vault": 0}},
		{set: vault + "vault.kubernetes.role=isthmus,vault.caSecret=ca,vault.pki=pki,controlPlane.hostNetwork=true", want: map[string]int{
			`"--vault-transit-key=transit/b,transit/a"`: 1, `"--vault-kubernetes-role=isthmus"`: 1, `"--vault-pki=pki"`: 1,
			`"--vault-kubernetes-token-file=/etc/isthmus/vault/jwt"`: 1, `audience: "vault"`: 1, `name: "ca", optional: true`: 1,
			"mountPath: /etc/isthmus/vault": 1, "--vault-token-file": 0,
		}},
		{set: vault + "vault.kubernetes.role=isthmus,vault.kubernetes.audience=", want: map[string]int{"/etc/isthmus/vault": 0}},
		{set: vault + "vault.tokenSecret=t,rootCA.keyLocation=local", want: map[string]int{
			`"--vault-token-file=/etc/isthmus/vault/token"`: 1, `"--root-key=local"`: 1, "--vault-kubernetes": 0, `audience: "vault"`: 0,
		}},
		{set: "rootCA.certificateLifetime=90d", want: map[string]int{`"--root-certificate-lifetime=90d"`: 1}},
		{set: "rootCA.certificateLifetime=30m", wantError: "rootCA.certificateLifetime"},
		{set: vault + "vault.pki=pki", wantError: "exactly one of"},
		{set: vault + "vault.tokenSecret=t,rootCA.signerCommand=/signer", wantError: "are both set"},
		{set: vault + "vault.tokenSecret=hvs.CAESIAbc", wantError: "vault.tokenSecret"},
		{set: "vault.transitKeys={transit/a}", wantError: "need vault.address"},
		{set: "vault.transitKeys={root}", wantError: "transitKeys"},
		{set: "rootCA.keyLocation=vault", wantError: "needs vault.transitKeys"},
		{set: "rootCA.signerCommand=signer", wantError: "rootCA.signerCommand"},
	} {
		values := map[string]any{}
		if err := Set(values, c.set); err != nil {
			t.Fatal(err)
		}
		text, err := Render(Options{Values: values})
		if (err != nil) != (c.wantError != "") || err != nil && !strings.Contains(err.Error(), c.wantError) {
			t.Errorf("%s: got the error %v, want %q", c.set, err, c.wantError)
		}
		for part, want := range c.want {
			if got := strings.Count(string(text), part); got != want {
				t.Errorf("%s: the manifests contain %s %d times, want %d", c.set, part, got, want)
			}
		}
	}
}
