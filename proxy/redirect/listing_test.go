//go:build integration

package redirect

import (
	"os/exec"
	"strings"
	"testing"
)

// nft(8) aborts on a rule that it cannot decode, and then lists no table at all.
func TestKernelRulesOfAPodCanBeListed(t *testing.T) {
	network(t)
	for _, args := range []string{
		"",
		"--preserve-source",
		"--exclude-inbound=8080 --exclude-outbound=9090 --exclude-interface=net1 --exclude-outbound-ranges=10.1.0.0/16",
		"--include-inbound=8080 --include-outbound-ranges= --include-outbound=8080",
	} {
		pod, err := ParsePod(strings.Fields("--user=1337 " + args))
		if err == nil {
			err = pod.Install([]string{"10.96.0.10"}, func(err error) { t.Error(err) })
		}
		if err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command("sh", "-ec", "PATH=$PATH:/usr/sbin; nft list tables; nft list ruleset").CombinedOutput()
		if err != nil || !strings.Contains(string(out), "table ip6 "+table) || !strings.Contains(string(out), "ip daddr 127.0.0.6") {
			t.Errorf("%q: %v\n%s", args, err, out)
		}
	}
}
