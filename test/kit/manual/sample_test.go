package manual_test

import (
	"os"
	"strings"
	"testing"
)

func TestSampleOutputIsComparedByItsConstantWords(t *testing.T) {
	const output = "echo 'POD P99 MTLS'; echo 'echo-7f9c 2 s true'"
	for _, c := range []struct {
		name, between, sample, mode string
		reported, fails             bool
	}{
		{"numbers, units and generated names vary", "", "POD   P99  MTLS\nweb-12ab  6.4 ms  true", "strict", false, false},
		{"a sample may omit lines and columns", "", "... MTLS\n…", "strict", false, false},
		{"a stale value", "\n", "echo-7f9c 2 s false", "strict", true, true},
		{"swapped columns", "", "MTLS POD", "strict", true, true},
		{"a part of a word", "", "TLS", "strict", true, true},
		{"words of different lines", "", "POD true", "strict", true, true},
		{"a block after prose is no sample", "For example:\n", "false", "strict", false, false},
		{"by default a difference is only reported", "", "it's $(exit 1) false", "", true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			page, err := read(t, header+visible(output)+c.between+"```text\n"+c.sample+"\n```\n")
			if err != nil {
				t.Fatal(err)
			}
			cmd := page.Command(t.Context())
			cmd.Env = append(os.Environ(), "MANUAL_SAMPLES="+c.mode)
			out, err := cmd.CombinedOutput()
			if (err != nil) != c.fails || strings.Contains(string(out), "the output lacks this sample line: "+c.sample) != c.reported {
				t.Errorf("got %v and this output, want failure %t and a report %t:\n%s", err, c.fails, c.reported, out)
			}
		})
	}
}
