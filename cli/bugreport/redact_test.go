package bugreport

import (
	"encoding/base64"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestTextKeepsWhatADiagnosisNeeds(t *testing.T) {
	for _, text := range []string{
		"spiffe://east.demo.isthmus.internal/ns/shop/sa/reviews",
		"type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
		"outbound|8080|v1|reviews.shop.svc.clusterset.local isthmus-controlplane-7d9f8b6c5-x2x4z",
		"time=2026-01-02T15:04:05.678Z sha256:9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08",
		"--vault-token-file=/var/run/vault/token IsthmusIntermediateCertificateExpiring",
		"#\t0x820931\tcrypto/tls.(*serverHandshakeStateTLS13).handshake+0x71",
		"cannot read the token: permission denied",
	} {
		if got := new(Redactor).Text(text); got != text {
			t.Errorf("got  %s\nwant %s", got, text)
		}
	}
}

func TestTextRemovesRandomSecretsWithoutContext(t *testing.T) {
	random, raw, r := rand.NewChaCha8([32]byte{1}), make([]byte, 32), &Redactor{}
	for range 5000 {
		_, _ = random.Read(raw) // never fails
		for _, encoding := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
			if got := r.Text("got " + encoding.EncodeToString(raw)); !strings.HasPrefix(got, "got ") || !strings.HasSuffix(got, redactedMark) {
				t.Errorf("not redacted: %s", got)
			}
		}
	}
}

func TestValuesOfAnyHeaderAreRememberedOnlyIfTheyLookLikeKeys(t *testing.T) {
	const pod, key = "reviews-v1-7d9f8b6c5-x2x4z", "3f2b8c1e-9a47-4d05-b6e3-71c0aa52d9f8"
	var r Redactor
	r.Variable("x-pod", pod)
	r.Variable("x-tenant", key)
	if got := r.Text(pod + " sent " + key); got != pod+" sent "+redactedMark {
		t.Errorf("got %q", got)
	}
}
