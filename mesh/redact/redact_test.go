package redact

import (
	"strings"
	"testing"
)

func TestEnvoyFilterLosesScriptsAndCredentials(t *testing.T) {
	got := string(JSON([]byte(`{"spec": {"configPatches": [{"patch": {"value": {"name": "jwt", "typed_config": {
		"inlineCode": "secret 1", "local_jwks": {"inline_string": "secret 2"},
		"headers_to_add": [{"key": "authorization", "value": "secret 3"}, {"key": "x-team", "value": "shop"}]}}}}]}}`)))
	if strings.Contains(got, "secret") || strings.Count(got, redacted) != 3 || !strings.Contains(got, `"shop"`) {
		t.Errorf("got %s", got)
	}
}
