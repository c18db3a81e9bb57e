package install_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	istioconfig "isthmus.dev/isthmus/config/istio"
)

type platformWithIstio struct {
	*platform
	istio istioconfig.Configuration
}

func (p platformWithIstio) IstioConfiguration(context.Context, []string) istioconfig.Configuration {
	return p.istio
}

func (p platformWithIstio) Apply(_ context.Context, documents []byte, _ func(object, outcome string)) error {
	p.applied = append(p.applied, string(documents))
	return nil
}

func TestInstallKeepsIstiosProtections(t *testing.T) {
	istio := func(meshConfig string) []istioconfig.Source {
		return []istioconfig.Source{{Kind: "ConfigMap", Namespace: "istio-system", Name: "istio", Text: meshConfig}}
	}
	closed, open := istio("outboundTrafficPolicy: {mode: REGISTRY_ONLY}"), []byte(`{"spec": {}}`)
	matching := []byte(`{"spec": {"outboundTrafficPolicy": {"mode": "REGISTRY_ONLY"}}}`)
	type cluster = istioconfig.Configuration
	for name, c := range map[string]struct {
		cluster
		check, says      string
		rejects, creates bool
	}{
		"no MeshSettings":  {cluster: cluster{MeshConfigs: closed}, check: "warn", says: "to keep outboundTrafficPolicy", creates: true},
		"matching":         {cluster: cluster{MeshConfigs: closed, Settings: matching}, check: "ok  "},
		"nothing to keep":  {cluster: cluster{MeshConfigs: istio("accessLogFile: /dev/stdout")}, check: "ok  "},
		"the user's lacks": {cluster: cluster{MeshConfigs: closed, Settings: open}, check: "fail", says: "outboundTrafficPolicy", rejects: true},
		"not YAML":         {cluster: cluster{MeshConfigs: istio("[")}, check: "fail", says: "does not parse", rejects: true},
		"upgrade":          {cluster: cluster{MeshConfigs: closed, Installed: true}, check: "warn", says: "outboundTrafficPolicy"},
		"upgrade, bad":     {cluster: cluster{MeshConfigs: istio("["), Installed: true}, check: "warn", says: "does not parse"},
		"a tenant's":       {cluster: cluster{Ignored: []string{"ConfigMap lab/istio"}}, check: "warn", says: "--istio-namespace"},
		"may not list":     {cluster: cluster{Unlisted: errors.New("forbidden")}, check: "warn", says: "forbidden"},
	} {
		p := platformWithIstio{&platform{}, c.cluster}
		if out, _, code := run(t, p, "check", "--pre"); !strings.Contains(out, c.check+" istio: ") || (code != 0) != c.rejects {
			t.Errorf("%s: check --pre exits with %d, want %s:\n%s", name, code, c.check, out)
		}
		_, errs, code := run(t, p, "install")
		if (code != 0) != c.rejects || c.rejects && len(p.applied) > 0 || !strings.Contains(errs, c.says) {
			t.Errorf("%s: install exits with %d after %d writes, want %q in: %s", name, code, len(p.applied), c.says, errs)
		}
		// The MeshSettings comes after the CRDs and the namespace, and before the chart.
		if created := len(p.applied) == 4 && strings.Contains(p.applied[2], `"REGISTRY_ONLY"`); created != c.creates {
			t.Errorf("%s: created MeshSettings: %v, want %v", name, created, c.creates)
		}
	}
}

func TestInstallCopiesNoMembersAlias(t *testing.T) {
	p := platformWithIstio{&platform{}, istioconfig.Configuration{
		MeshConfigs: []istioconfig.Source{{Text: "trustDomainAliases: [old.example, west.mesh.example]"}},
	}}
	_, errs, _ := run(t, p, "install", "--cluster", "east", "--federation", "mesh.example", "--timeout", "1s")
	if len(p.applied) < 3 || !strings.Contains(p.applied[2], `"trustDomainAliases":["old.example"]`) {
		t.Errorf("got %.300q: %s", p.applied, errs)
	}
}

type platformWithPod struct {
	platformWithIstio
	proxy, restart string
}

func (p platformWithPod) List(_ context.Context, _ string, visit func(string, []byte)) error {
	visit("Pod a/b", fmt.Appendf(nil, `{"metadata": {"annotations": {"sidecar.istio.io/status": %q}}, "spec": {"restartPolicy": %q}}`,
		`{"containers":["`+p.proxy+`"]}`, p.restart))
	return nil
}

func TestInjectorsOverlapOnlyAfterAMove(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	ca := &x509.Certificate{IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, ca, ca, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	trusting := fmt.Sprintf(`{"spec": {"trustIstio": {"cluster.local": [%q]}}}`,
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	for name, c := range map[string]struct {
		settings, proxy, restart string
		accepted                 bool
	}{
		"moved":        {trusting, "isthmus-proxy", "Always", true},
		"finished Job": {trusting, "istio-proxy", "Never", true},
		"moving":       {trusting, "istio-proxy", "Always", false},
		"no move":      {"{}", "isthmus-proxy", "Always", false},
	} {
		p := platformWithIstio{
			&platform{checks: []*adminpb.Check{{Id: "injectors", Status: "fail", Message: "another injector"}}},
			istioconfig.Configuration{Installed: true, Settings: []byte(c.settings)},
		}
		_, errs, code := run(t, platformWithPod{p, c.proxy, c.restart}, "install")
		if (code == 0) != c.accepted || !strings.Contains(errs, "another injector") {
			t.Errorf("%s: exit %d: %s", name, code, errs)
		}
	}
}

func TestInstallRejectsAFederationThatCoversIstiosDomain(t *testing.T) {
	istio := []istioconfig.Source{{Kind: "ConfigMap", Namespace: "istio-system", Name: "istio", Text: "trustDomain: prod.example.com"}}
	for _, installed := range []bool{false, true} {
		p := platformWithIstio{&platform{}, istioconfig.Configuration{MeshConfigs: istio, Installed: installed}}
		_, errs, code := run(t, p, "install", "--cluster", "east", "--federation", "example.com")
		if code == 0 || len(p.applied) > 0 || !strings.Contains(errs, "within the federation's name") {
			t.Errorf("installed %t: exit %d after %d applies: %s", installed, code, len(p.applied), errs)
		}
	}
}
