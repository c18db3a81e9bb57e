//go:build integration

package redirect

import (
	"net/netip"
	"os/exec"
	"strings"
	"testing"
)

func TestKernelExcludedPortReachesTheRealAddress(t *testing.T) {
	network(t).do(t, func() error { listen(t, "remote", remoteAddress+":8080"); return nil })
	config := Config{ExcludeOutbound: []uint16{8080}}
	sidecar(t, config)
	nat, vip := VIPNAT{Mark: DefaultMark, Port: DefaultInboundPort}, netip.MustParseAddr("240.240.0.9")
	if err := nat.Set(vip, netip.MustParseAddr(remoteAddress), false); err == nil {
		t.Error("a translation without its rules reports no error")
	}
	for _, address := range []string{podAddress, remoteAddress} { // the name moves
		if err := TranslateExternal(config); err != nil {
			t.Fatal(err)
		}
		if err := nat.Set(vip, netip.MustParseAddr(address), true); err != nil {
			t.Fatal(err)
		}
	}
	for address, want := range map[string]string{"240.240.0.9:8080": "remote ", "240.240.0.9:80": "outbound 240.240.0.9:80"} {
		if got := ask(address, caller{}); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", address, got, want)
		}
	}
}

// Administrators save and restore a machine's rules with nft(8), which aborts on a rule that it cannot decode.
func TestKernelTranslationCanBeSavedAndRestored(t *testing.T) {
	network(t)
	if err := TranslateExternal(Config{}); err != nil {
		t.Fatal(err)
	}
	nat := VIPNAT{Mark: DefaultMark, Port: DefaultInboundPort}
	if err := nat.Set(netip.MustParseAddr("240.240.0.9"), netip.MustParseAddr(remoteAddress), false); err != nil {
		t.Fatal(err)
	}
	const script = `PATH=$PATH:/usr/sbin; saved=$(nft list table ip $0)
		nft delete table ip $0; echo "$saved" | nft -f -; nft list table ip $0`
	out, err := exec.Command("sh", "-ec", script, externalTable).CombinedOutput()
	for _, want := range []string{"240.240.0.9 : " + remoteAddress, "daddr 240.240.0.0/12"} {
		if err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("want %q (error: %v):\n%s", want, err, out)
		}
	}
	if err := TranslateExternal(Config{}); err != nil {
		t.Errorf("over the restored table: %v", err)
	}
}

// The map has no size of its own, so its capacity is the kernel's default.
func TestKernelTranslatesManyAddresses(t *testing.T) {
	network(t)
	for range 2 { // a second installation must not change the limit
		if err := TranslateExternal(Config{}); err != nil {
			t.Fatal(err)
		}
	}
	out, err := exec.Command("sh", "-ec", "PATH=$PATH:/usr/sbin; nft list map ip $0 real", externalTable).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "size 65535") {
		t.Errorf("want a limit of 65535 (error: %v):\n%s", err, out)
	}
}
