package inject

import (
	"strings"
	"testing"
)

func TestMistakenPodSettingsGetWarnings(t *testing.T) {
	for metadata, want := range map[string]string{
		"annotations: {isthmus.dev/preserveSource: 'true'}": "did you mean isthmus.dev/preserve-source?",
		"labels: {isthmus.dev/workload-api: disabled}":      "as an annotation",
		"annotations: {isthmus.dev/workload-api: Disabled}": "the default applies",
		"annotations: {isthmus.dev/boundary: region/eu}":    "DestinationRule",
		"annotations: {isthmus.dev/preserve-source: ''}":    "",
		"labels: {isthmus.dev/inject: enabled}":             "",
	} {
		got := mustAdmit(t, Config{}, "metadata: {"+metadata+"}\n"+plain)
		if text := strings.Join(got.Warnings, "\n"); !got.Injected || !strings.Contains(text, want) || want == "" && text != "" {
			t.Errorf("%s: injected %t with warnings %q, want %q", metadata, got.Injected, text, want)
		}
	}
}
