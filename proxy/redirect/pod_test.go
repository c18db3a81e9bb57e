//go:build integration

package redirect

import (
	"net"
	"strings"
	"testing"
)

func TestPodArgumentsBecomeRules(t *testing.T) {
	for _, test := range []struct {
		args    string
		servers []string
		want    string // consecutive rules, or part of the error
	}{
		{"", nil, "udp dport 53 redirect to :15053; tcp dport 53 redirect to :15053; "},
		{"", []string{"10.96.0.10", "fd00::a"}, `return; ip daddr 10.96.0.10/32 udp dport 53 redirect to :15053; ip daddr 10.96.0.10/32 tcp dport 53 redirect to :15053; oifname`},
		{"--exclude-outbound=53", nil, `meta skuid 1 return; oifname "lo" return; tcp dport 53 return; `},
		{"--exclude-outbound-ranges=0.0.0.0/0", nil, "ip daddr 240.240.0.0/12 meta l4proto tcp redirect to :15001; ip daddr 0.0.0.0/0 meta l4proto tcp return; "},
		{"--include-outbound-ranges=10.0.0.0/8 --include-outbound=80", nil, "tcp dport 80 redirect to :15001; ip daddr 10.0.0.0/8 meta l4proto tcp redirect to :15001; }"},
		{"--include-inbound=", nil, `iifname "lo" return; }`},
		{"--include-inbound=81,80", nil, "tcp dport 80 redirect to :15006; tcp dport 81 redirect to :15006; }"},
		{"--include-inbound=http", nil, `--include-inbound: "http" is not a valid port`},
		{"--exclude-inbound=70000", nil, "70000 is not a valid port"},
		{"--exclude-outbound-ranges=fd00::/8", nil, "not an IPv4 network"},
		{"--future", nil, "unknown flag"},
	} {
		got := ""
		pod, err := ParsePod(strings.Fields("redirect --user=1 " + test.args))
		if err == nil {
			var plan Plan
			plan, err = pod.Plan(test.servers)
			got = strings.NewReplacer("\t", "", "\n", "; ").Replace(plan.String())
		}
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%q: got %s, want %s", test.args, got, test.want)
		}
	}
}

func TestKernelAppliesRangesAndDNSServers(t *testing.T) {
	r := network(t)
	r.do(t, func() error {
		for _, port := range []string{":53", ":80"} {
			l, err := net.Listen("tcp4", remoteAddress+port)
			if err != nil {
				return err
			}
			t.Cleanup(func() { l.Close() })
			go func() {
				for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
					conn.Write([]byte("remote\n"))
					conn.Close()
				}
			}()
		}
		return nil
	})
	sidecar(t, Config{})
	pod, err := ParsePod([]string{"--user=1337", "--exclude-outbound-ranges=" + remoteAddress + "/32", "--include-outbound-ranges=10.0.0.0/8"})
	if err == nil {
		err = pod.Install([]string{"10.96.0.10"}, func(err error) { t.Log(err) })
	}
	if err != nil {
		t.Fatal(err)
	}
	for address, want := range map[string]string{
		remoteAddress + ":80": "remote", remoteAddress + ":53": "remote", "10.96.0.10:53": "dns", "10.96.0.11:80": "outbound", "240.240.0.9:80": "outbound",
	} {
		if got := ask(address, caller{}); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %s", address, got, want)
		}
	}
}
