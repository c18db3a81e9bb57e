package inject

import (
	"strings"
	"testing"
)

func TestPodDrainDurationOverridesTheCluster(t *testing.T) {
	for _, test := range []struct{ annotation, cluster, want string }{
		{"", "", ""},
		{"", "45s", "--drain=45s"},
		{"concurrency: 2", "45s", "--drain=45s"},
		{"terminationDrainDuration: 2m", "45s", "--drain=2m0s"},
		{`{"terminationDrainDuration": "0s"}`, "45s", "--drain=1ms"},
	} {
		args, err := drainOf(map[string]string{proxyConfig: test.annotation}, test.cluster)
		if got := strings.Join(args, " "); err != nil || got != test.want {
			t.Errorf("annotation %q, cluster default %q: got %q, %v; want %q", test.annotation, test.cluster, got, err, test.want)
		}
	}
}
