package config

import (
	"encoding/json"
	"strings"
	"testing"

	"isthmus.dev/isthmus/test/kit/fakes"
)

// TestKeySet: what of a key set can verify is kept, and one without any is none.
func TestKeySet(t *testing.T) {
	ec := strings.TrimSuffix(strings.TrimPrefix(fakes.IssuerKeys(fakes.NewIssuer(t, "a")), `{"keys":[`), "]}")
	rsa := `{"kty":"RSA","e":"AQAB","kid":"r","n":"` + strings.Repeat("_", 342) + `"}`
	okp := `{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo","n":"left out"}`
	for _, c := range []struct {
		why, set string
		keys     int
	}{
		{"all types", ec + "," + rsa + "," + okp, 3},
		{"one that is good among others", `7, {"kty":"oct","k":"c2VjcmV0"}, {"kty":"new"}, ` + ec, 1},
		{"a secret", `{"kty":"oct","k":"c2VjcmV0"}`, 0},
		{"RSA of 1024 bits", `{"kty":"RSA","e":"AQAB","n":"` + strings.Repeat("_", 171) + `"}`, 0},
		{"an exponent of 1", `{"kty":"RSA","e":"AQ","n":"` + strings.Repeat("_", 342) + `"}`, 0},
		{"an algorithm of another type", strings.Replace(ec, "ES256", "RS256", 1), 0},
		{"a point that is not on the curve", strings.Replace(ec, `"x":"`, `"x":"AQAA`, 1), 0},
		{"a key to encrypt with", strings.Replace(ec, `"sig"`, `"enc"`, 1), 0},
		{"none", "", 0},
		{"too many", strings.Repeat(okp+",", maxKeys) + okp, 0},
		{"too large", okp + strings.Repeat(" ", MaxKeySet), 0},
	} {
		keys, problem := KeySet([]byte(`{"keys":[` + c.set + `]}`))
		var got struct{ Keys []map[string]string }
		if problem == "" && json.Unmarshal([]byte(keys), &got) != nil || len(got.Keys) != c.keys || (problem == "") != (c.keys > 0) {
			t.Errorf("%s: %q, %q", c.why, keys, problem)
		}
		if strings.Contains(keys+problem, "left out") || strings.Contains(problem, "c2Vj") {
			t.Errorf("%s: quoted by %q, %q", c.why, keys, problem)
		}
	}
	for _, text := range []string{"", "<html>", "[]", `{"key":[]}`, `{"keys":{}}`} {
		if keys, problem := KeySet([]byte(text)); keys != "" || problem == "" {
			t.Errorf("%q: %q", text, keys)
		}
	}
}
