package machines

import (
	"strings"
	"testing"
)

func TestTokenAddressMayListReplicas(t *testing.T) {
	for given, want := range map[string]string{
		"cp.example.com:15012":                         "cp.example.com:15012",
		"192.0.2.1:15012, 192.0.2.2:15012":             "192.0.2.1:15012,192.0.2.2:15012",
		"192.0.2.1,192.0.2.2:15012":                    "",
		"unix:///run/isthmus/workload.sock":            "",
		strings.Repeat("192.0.2.1:15012,", 70) + "a:1": "",
	} {
		if got, err := new(Service).address(t.Context(), given); got != want || (err == nil) != (want != "") {
			t.Errorf("%.60q: got %q, %v; want %q", given, got, err, want)
		}
	}
}
